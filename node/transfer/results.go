package transfer

import (
	"context"
	"iter"

	"osteon/dicomsvc/deid/results"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/retrieve"
)

// openResults files the objects that come back under a pseudonym with their original patient.
func (s *Services) openResults(cfg Config) {
	cfg.Archive.RefileWith(results.New(results.Config{
		Projects: s.Projects, Catalog: cfg.Catalog, CatchUp: cfg.Archive.Ring().Wait, Headers: cfg.headers, Now: cfg.Env.Now,
	}))
}

// headers yields the headers of a study as it is served, for the archive's own use.
func (cfg Config) headers(ctx context.Context, study string) iter.Seq2[*retrieve.Described, error] {
	return cfg.Archive.Queries().Headers(ctx, cfg.Archive.Ring().AsSystem(), query.Selection{StudyInstanceUIDs: []string{study}})
}
