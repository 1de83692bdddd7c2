package nodetest

import (
	"errors"
	"reflect"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"osteon/erasure/place"
	"osteon/node/config"
	"osteon/node/safety"
	"osteon/raft/catalog"
)

// What a ring of three sites says that it survives is what the shard map says; drills find the same, by order and by themselves.
func TestWhatARingSurvives(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		every := config.Duration(3 * time.Minute)
		s := newScenario(t, 7, 3, 1, func(cfg *config.Config) {
			cfg.Seal.Quiet, cfg.Survive, cfg.Drill.Every = config.Duration(time.Hour), place.SurviveSite, &every
		})
		ctx := t.Context()
		if r, err := s.node("a1").Node().Assessor().Survive(ctx, 0); err != nil || r.Survives.Data != place.SurviveSite { // not what three copies would
			t.Errorf("nothing kept: got %+v, %v", r, err)
		}
		sealed, fresh := s.store("a1", false), s.store("a1", false)
		for fresh.study == sealed.study {
			fresh = s.store("a1", false)
		}
		s.ring.Await("both are known", func() bool { return !waiting(s.ring) })
		if err := s.node("b1").Node().Archive().Sealer().SealNow(ctx, sealed.study); err != nil {
			t.Fatal(err)
		}
		n := s.node("a1").Node()
		s.ring.Await("the seal is known", func() bool {
			study, err := n.Catalog().Study(ctx, sealed.study)
			return err == nil && study.Unsealed == 0
		})
		r, err := n.Assessor().Survive(ctx, 10)
		if err != nil {
			t.Fatal(err)
		}
		// The pack has 2+1 shards on three sites; the other study has two copies.
		if r.Wanted != place.SurviveSite || r.Survives.Data != place.SurviveSite || len(r.Stored) != 1 || r.Stored[0].Packs != 1 ||
			r.Stored[0].Journalled == 0 || len(r.Weakest) != 0 || len(r.Down) != 0 {
			t.Errorf("all up: got %+v", r)
		}
		if r, err := n.Assessor().Durability(ctx, safety.Assumed{}); err != nil || r.New.Stored != "2+1 shards on 3 sites (1, 1, 1)" || len(r.Stored) != 2 ||
			r.Stored[0].Packs+r.Stored[1].Packs != 1 || r.ExpectedYear <= r.New.Year || r.New.Path == "" || len(r.NotModelled) == 0 {
			t.Errorf("durability: got %+v, %v", r, err)
		}
		rule := catalog.PutSetting{Key: "ring/survive/a", Value: []byte(`{"site":"a","survive":"two-sites"}`)}
		for _, weak := range []int{2, 0} { // with the rule, and without it
			if _, _, err := n.Catalog().Do(ctx, catalog.Principal{}, rule); err != nil {
				t.Fatal(err)
			}
			if r, err := n.Assessor().Survive(ctx, 10); err != nil || len(r.Weakest) != weak {
				t.Errorf("by the rule %s: %+v, %v; want %d weak studies", rule.Value, r.Weakest, err, weak)
			}
			rule.Value = nil
		}
		holders := s.holdersOf(fresh)
		both := []string{"site=" + holders[0], "site=" + holders[1]}
		w, err := n.Assessor().WhatIf(ctx, holders, nil, nil)
		if err != nil {
			t.Fatal(err)
		}
		if w.Unreadable.Studies < 2 || w.Readable.Studies != 0 && w.Readable.Instances == 0 || w.Quorum || w.Commits || w.Stores != "refused" ||
			w.Survives != (safety.Survival{Data: place.SurviveLost, Stores: place.SurviveLost, Commitment: place.SurviveLost, Quorum: place.SurviveLost}) || len(w.First) == 0 {
			t.Errorf("without %v: got %+v", both, w)
		}
		w, err = n.Assessor().WhatIf(ctx, nil, []string{"c1"}, nil)
		if err != nil || w.Unreadable != (safety.Amount{}) || w.Readable.Studies < 2 || !w.Quorum || !w.Commits || w.Stores != "two-sites" ||
			!reflect.DeepEqual(w.Away, []string{"c1"}) || len(w.First) != 0 {
			t.Errorf("without c1: got %+v, %v", w, err)
		}
		if _, err := n.Assessor().WhatIf(ctx, []string{"nowhere"}, nil, nil); !errors.Is(err, config.ErrUsage) {
			t.Errorf("an unknown site: got %v, want ErrUsage", err)
		}

		d, err := n.Driller().Drill(ctx, operator, safety.DrillRequest{Sites: []string{"b"}, Studies: 100})
		if err != nil || !d.Good || d.Studies != w.Readable.Studies || d.Instances != w.Readable.Instances || d.Bytes == 0 {
			t.Errorf("drill without b: got %+v, %v", d, err)
		}
		d, err = n.Driller().Drill(ctx, operator, safety.DrillRequest{Sites: holders, Studies: 100})
		if err != nil || d.Good || d.FailedStudies < 2 || len(d.Failures) != d.FailedStudies {
			t.Errorf("drill without %v: got %+v, %v", both, d, err)
		}
		time.Sleep(2 * time.Duration(every))
		s.ring.Await("a scheduled drill", func() bool {
			drills, err := s.node("c1").Node().Driller().Drills(ctx)
			return err == nil && slices.ContainsFunc(drills, func(d safety.DrillReport) bool { return d.Scheduled && d.Good && d.SignedBy != "" })
		})
		drills, err := s.node("c1").Node().Driller().Drills(ctx)
		if err != nil || len(drills) < 3 || drills[len(drills)-1].Asked[0] != "site=b" || drills[len(drills)-1].SignedBy != "a1" || len(drills[0].Asked) != 1 || drills[0].Asked[0] == "site=b" {
			t.Errorf("drills as c1 lists them: got %+v, %v", drills, err)
		}
		s.finish()
	})
}

// holdersOf returns the sites that have an instance in their journals.
func (s *scenario) holdersOf(o *object) (sites []string) {
	s.Helper()
	l, err := s.node("a1").Node().Catalog().Find(s.Context(), o.version)
	if err != nil {
		s.Fatal(err)
	}
	for _, n := range s.ring.Nodes() {
		if slices.Contains(l.Holders, n.Node().ID()) {
			sites = append(sites, n.Name[:1])
		}
	}
	if len(sites) != 2 {
		s.Fatalf("%s is at %v, want two sites", o, sites)
	}
	return sites
}
