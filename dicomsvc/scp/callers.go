package scp

import (
	"maps"
	"time"
)

// callersMax bounds the remembered titles, because a promiscuous server accepts any.
const callersMax = 1024

// Callers returns when the server last accepted an association from each AE title.
func (s *Server) Callers() map[string]time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.called)
}

func (s *Server) noteCaller(title string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.called == nil {
		s.called = map[string]time.Time{}
	}
	if _, known := s.called[title]; known || len(s.called) < callersMax {
		s.called[title] = s.cfg.Now()
	}
}
