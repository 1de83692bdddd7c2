package admin

import "osteon/dicomsvc/browse"

// browseAPI serves the study list of the console.
type browseAPI struct{ lister *browse.Lister }

func newBrowseAPI(cfg Config) *browseAPI {
	return &browseAPI{browse.New(browse.Config{
		Guard: cfg.Guard, Catalog: cfg.Member.Catalog(), Backlog: cfg.Backlog, Query: cfg.Query,
	})}
}

func (h *browseAPI) list(c call, q browse.Request) (browse.Page, error) {
	return h.lister.List(c.ctx, c.by, q)
}
