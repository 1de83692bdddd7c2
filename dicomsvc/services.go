package dicomsvc

import (
	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/exchange"
	"osteon/dicomsvc/internal/handover"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/workflow"
)

// Curation returns the service that corrects, rejects and deletes.
func (a *Archive) Curation() *curate.Service { return a.curateService }

// Queries returns the service that searches the catalog.
func (a *Archive) Queries() *query.Service { return a.queryService }

// Retrieval returns the service that reads instances.
func (a *Archive) Retrieval() *retrieve.Service { return a.retrieveService }

// Workflow returns the service for worklists, performed steps and workitems.
func (a *Archive) Workflow() *workflow.Service { return a.workflowService }

func (a *Archive) delivererConfig() exchange.DelivererConfig {
	return exchange.DelivererConfig{
		Catalog: a.catalog, Ring: a.ring, Directory: a.cfg.Directory, Tasks: a.tasks, Queries: a.queryService, Finder: a.finder,
		Call: a.cfg.Call, Send: a.cfg.Send, Now: a.cfg.Now, Rand: a.cfg.Rand, Log: a.cfg.Log,
	}
}

func (a *Archive) fetcherConfig() exchange.FetcherConfig {
	return exchange.FetcherConfig{
		Guard: a.guard, Catalog: a.catalog, Backlog: a.backlog, Ingest: a.ingestService,
		Call: a.cfg.Call, AETitle: a.cfg.AETitle, Now: a.cfg.Now,
		Taker: &handover.Taker{Catalog: a.catalog, Ring: a.Ring(), Backlog: a.backlog, Curate: a.curateService, Identities: a.identities},
	}
}

// GiverOf returns what describes the studies of an archive to another ring.
func GiverOf(a *Archive) handover.Giver {
	return handover.Giver{Catalog: a.catalog, Guard: a.guard, Identities: a.identities, Finder: a.finder}
}
