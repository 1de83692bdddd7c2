package share

import "context"

// Sweep removes the ended links now.
func (s *Service) Sweep(ctx context.Context) error { return s.ring.Records().Expire(ctx, s.cfg.Now()) }

// CacheUpTo sets the size of the largest object that is cached.
func (s *Service) CacheUpTo(bytes int64) {
	s.cachedMax = bytes
	s.caches.Store(new(caches))
}
