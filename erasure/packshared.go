package erasure

import (
	"context"
	"sync"
	"time"

	"osteon/erasure/dense"
	"osteon/erasure/place"
)

// sharedPacks are the packs that are open for more than one reader. The instances of a study are read one by one, a few at a time: each of them would
// else open streams to the holders, and these the shards, and learn anew who is down.
type sharedPacks struct {
	mu sync.Mutex

	open map[sharedKey]*sharedPack
	// decoded outlasts the open packs, because each instance of a series needs the same model.
	decoded dense.Cache
}

type sharedKey struct {
	encode     place.EncodeID
	generation uint64
}

type sharedPack struct {
	*SealedPack
	since time.Time
	users int
}

// OpenShared is OpenSealed for one who reads a little of a pack that others may be reading too: all of them use the same streams and files, until the last
// has closed it. ref.Away must be nil.
func (s *Store) OpenShared(ctx context.Context, ref PackRef) (*SealedPack, error) {
	key, now := sharedKey{ref.Encode, ref.Generation}, s.cfg.Now()
	s.shared.mu.Lock()
	defer s.shared.mu.Unlock()
	p := s.shared.open[key]
	if p == nil || now.Sub(p.since).Abs() > sharedFor {
		opened, err := s.OpenSealed(ctx, ref) // reads nothing
		if err != nil {
			return nil, err
		}
		opened.reader.decoded = &s.shared.decoded
		p = &sharedPack{SealedPack: opened, since: now}
		s.shared.open[key] = p
	}
	p.users++
	return &SealedPack{reader: p.reader, size: p.size, leave: sync.OnceValue(func() error { return s.shared.leave(key, p) })}, nil
}

func (c *sharedPacks) leave(key sharedKey, p *sharedPack) error {
	c.mu.Lock()
	p.users--
	last := p.users == 0
	if last && c.open[key] == p {
		delete(c.open, key)
	}
	c.mu.Unlock()
	if !last {
		return nil
	}
	return p.Close()
}
