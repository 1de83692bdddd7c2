package transfer

import "osteon/dicomsvc/share"

// openLinks connects the service behind shared links.
func (s *Services) openLinks(cfg Config) {
	s.Links = share.New(share.Config{
		Archive: cfg.Archive, Catalog: cfg.Catalog, Projects: s.Projects, Now: cfg.Env.Now, Rand: cfg.Env.Rand, Log: cfg.Env.Log,
	})
	s.loops = append(s.loops, s.Links.Run)
	s.Holders = append(s.Holders, s.Links)
}
