package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"osteon/dicomsvc/migrate/ledger"
	"osteon/dicomsvc/status"
)

// Demand fetches a study for a reader, even while its job is paused or outside its hours, and
// without the rate limit. It returns nil once every source's instances are in the ring, and at once
// if no job has the study pending. All callers in the ring share one fetch, which goes on if ctx
// ends. Demand checks no permission. Its error wraps status.ErrUnavailable, unless ctx has ended.
func (s *Service) Demand(ctx context.Context, uid string) error {
	pending, err := s.ledger.Pending(ctx, uid)
	for _, study := range pending {
		err = cmp.Or(err, s.demand(ctx, flightKey{study.Source, uid}))
	}
	if err != nil && ctx.Err() == nil {
		return fmt.Errorf("%w: %w", status.ErrUnavailable, err)
	}
	return err
}

func (s *Service) demand(ctx context.Context, key flightKey) error {
	for {
		f, _ := s.launch(key, nil)
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-f.answered:
		}
		if f.err == nil {
			return nil
		}
		if !errors.Is(f.err, errInterrupted) || s.life.Err() != nil {
			return fmt.Errorf("the study is not yet copied from %s: %w", key.source, f.err)
		}
		select { // the copier gave the study up just as the reader came
		case <-ctx.Done():
			return ctx.Err()
		case <-f.ended:
		}
	}
}

// claimedElsewhere reports whether another node is fetching a study.
func (s *Service) claimedElsewhere(study ledger.Study) bool {
	node := study.Fetcher
	return !node.IsZero() && node != s.cfg.Ring.Self() && s.cfg.Ring.IsLive(node) && !s.passed(study.Changed, claimLease)
}
