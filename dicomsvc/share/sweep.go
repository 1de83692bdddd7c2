package share

import (
	"context"
	"slices"

	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/identity"
	"osteon/erasure/place"
	"osteon/raft/catalog"
)

// Run empties the caches regularly. At one node of the ring, it also removes the links that ended
// KeptFor ago. It returns when ctx ends.
func (s *Service) Run(ctx context.Context) {
	for range s.ring.SettledTicks(ctx, sweepEvery) {
		s.entries.clear()
		s.originals.clear()
		s.contents.clear()
		if !s.ring.Owns("ended links", place.NodeID{}) {
			continue
		}
		if err := s.sweep(ctx); err != nil && ctx.Err() == nil {
			s.cfg.Log.Warn("ended links not removed, will be tried again", "err", err)
		}
	}
}

func (s *Service) sweep(ctx context.Context) error {
	now, err := s.ring.Time(ctx)
	if err != nil {
		return err
	}
	removals, err := s.removals(ctx, indexAt(now.Add(-KeptFor)), func(*record) bool { return true })
	for i := 0; i < len(removals) && err == nil; i++ {
		deciding, cancel := context.WithTimeout(ctx, cluster.DecideTimeout)
		err = s.ring.Propose(deciding, removals[i])
		cancel()
	}
	return err
}

// Erasable implements identity.Holder. A link to an erased study is removed whole, because its note
// may name the patient.
func (s *Service) Erasable(ctx context.Context, erased identity.Erased) ([]catalog.PutWork, error) {
	return s.removals(ctx, linkIndex, func(r *record) bool {
		return slices.ContainsFunc(r.Studies, func(uid string) bool { return erased.Studies[uid] })
	})
}

// removals returns the commands that remove the chosen links up to an index.
func (s *Service) removals(ctx context.Context, upTo string, chosen func(*record) bool) (list []catalog.PutWork, err error) {
	for r, err := range s.records(ctx, upTo) {
		if err != nil {
			return nil, err
		}
		if !chosen(r) {
			continue
		}
		u, err := s.usage(ctx, r.id())
		if err != nil {
			return nil, err
		}
		if u.stored.Number != 0 {
			list = append(list, u.stored.Removal())
		}
		list = append(list, r.stored.Removal())
	}
	return list, nil
}
