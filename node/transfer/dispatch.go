package transfer

import (
	"context"

	"osteon/dicomsvc/deid/results"
	"osteon/dicomsvc/dispatch"
	"osteon/dicomsvc/retrieve"
)

// openDispatch connects the queue of studies that wait for their destinations.
func (s *Services) openDispatch(cfg Config) {
	a := cfg.Archive
	s.Dispatch = dispatch.New(dispatch.Config{
		Catalog: cfg.Catalog, Ring: a.Ring(), Guard: a.Guard(), Queries: a.Queries(), Retrieval: a.Retrieval(),
		Ship: cfg.Ship, Web: s.Web, Codecs: cfg.Codecs, Projects: s.Projects, Local: cfg.Local, Backlog: a.Backlog(),
		Select: func(ctx context.Context, route string, all []*retrieve.Instance) ([]*retrieve.Instance, error) {
			return s.DeviceRules.Select(ctx, route, all)
		},
		Objection: s.objection, Copies: a.Deliverer(),
		Skip: func(in *retrieve.Instance) bool { return results.Is(in.Located().Instance.CallingAE) },
		Now:  cfg.Env.Now, Log: cfg.Env.Log,
	})
	s.Holders = append(s.Holders, s.Dispatch)
	s.loops = append(s.loops, s.Dispatch.Run)
}
