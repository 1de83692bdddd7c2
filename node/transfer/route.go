package transfer

import (
	"context"

	"osteon/dicomsvc/deid/results"
	"osteon/dicomsvc/dispatch"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/route"
	"osteon/raft/catalog"
)

// openRoutes connects the routing rules to the queue and the de-identification profiles.
func (s *Services) openRoutes(cfg Config) {
	ring := cfg.Archive.Ring()
	s.Routes = route.New(route.Config{
		Catalog: cfg.Catalog, Ring: ring, Guard: cfg.Archive.Guard(), Now: cfg.Env.Now, Log: cfg.Env.Log,
		Check: func(ctx context.Context, r route.Rule) error {
			return s.Dispatch.Check(ctx, itemOf(r, catalog.ChangeEntry{}))
		},
		Queue: func(ctx context.Context, r route.Rule, changes []catalog.ChangeEntry) error {
			items := make([]dispatch.Item, len(changes))
			for i, c := range changes {
				items[i] = itemOf(r, c)
			}
			_, err := s.Dispatch.Add(ctx, ring.AsSystem(), items...)
			return err
		},
		Follow: func(ctx context.Context, r route.Rule, c catalog.ChangeEntry) error {
			return s.Dispatch.Follow(ctx, itemOf(r, c))
		},
		Cancel:   s.Dispatch.CancelRoute,
		IsResult: results.Is,
		IsCopy: func(ctx context.Context, study string) (bool, error) {
			origin, err := s.Projects.Reverse(ctx, study, "")
			return origin != nil, err
		},
	})
	s.DeviceRules = route.NewDevices(s.Routes, cfg.Archive.Source(), cfg.Archive.Curation())
	cfg.Archive.ScreenWith(s.DeviceRules.Screen)
	query.RuleWith(cfg.Archive.Queries(), s.DeviceRules.Ruler)
	s.Projects.AddUser(func(ctx context.Context, profile string) (string, error) {
		name, err := s.Routes.UsingProfile(ctx, profile)
		if name != "" {
			name = "the route " + name
		}
		return name, err
	})
	s.Holders = append(s.Holders, s.Routes)
	s.loops = append(s.loops, s.Routes.Run)
}

func itemOf(r route.Rule, c catalog.ChangeEntry) dispatch.Item {
	item := dispatch.Item{Study: c.StudyInstanceUID, Change: c.Number, To: r.To, Profile: r.Profile, Route: r.Name}
	if r.Webhook != "" {
		item.Kind, item.To = dispatch.KindWebhook, r.Webhook
	}
	return item
}

// objection implements dispatch.Config.Objection.
func (s *Services) objection(ctx context.Context, item dispatch.Item, isBegun bool) (string, error) {
	r := route.Rule{Name: item.Route, To: item.To, Profile: item.Profile}
	if item.Kind == dispatch.KindWebhook {
		r.To, r.Webhook = "", item.To
	}
	return s.Routes.Objection(ctx, r, item.Study, isBegun)
}
