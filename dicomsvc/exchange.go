package dicomsvc

import "osteon/dicomsvc/exchange"

// Deliverer returns the sender of studies to subscribed AEs.
func (a *Archive) Deliverer() *exchange.Deliverer { return exchange.NewDeliverer(a.delivererConfig()) }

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
	}
}
