package transfer

import (
	"osteon/dicomsvc/deid/project"
	"osteon/dicomsvc/export"
	"osteon/dicomsvc/hl7/reports"
	"osteon/dicomsvc/query"
)

func newExports(cfg Config, projects *project.Service) *export.Service {
	query.RankWith(cfg.Archive.Queries(), reports.NewRanker())
	return export.New(export.Config{
		Query: cfg.Archive.Queries(), Retrieve: cfg.Archive.Retrieval(), Projects: projects, Now: cfg.Env.Now,
		Codecs: cfg.Codecs, Linked: cfg.Archive.Identities().Linked,
	})
}
