package transfer

import (
	"context"
	"iter"

	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/deid/project"
	"osteon/dicomsvc/identity"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/retrieve"
)

func newProjects(cfg Config) *project.Service {
	a := cfg.Archive
	return project.New(project.Config{
		Catalog: cfg.Catalog, Ring: a.Ring(), Guard: a.Guard(), Codecs: cfg.Codecs, Rand: cfg.Env.Rand, Linked: a.Identities().Linked,
		Headers: func(ctx context.Context, study string) iter.Seq2[*retrieve.Described, error] {
			return a.Queries().Headers(ctx, a.Ring().AsSystem(), query.Selection{StudyInstanceUIDs: []string{study}})
		},
		Certain: func(ctx context.Context, study string) error {
			questioned, err := a.Identities().Questioned(ctx, cfg.Catalog.Reader, study)
			if questioned {
				return identity.ErrQuestioned
			}
			return err
		},
		Applied: func(ctx context.Context, study string) {
			ctx, cancel := context.WithTimeout(ctx, cluster.CatchUpTimeout)
			defer cancel()
			a.Backlog().Applied(ctx, study)
			a.Ring().GatherAll(ctx, study)
		},
	})
}
