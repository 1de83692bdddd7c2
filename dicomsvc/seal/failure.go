package seal

import (
	"errors"
	"slices"
	"time"

	"osteon/dicomsvc/status"
	"osteon/erasure"
	"osteon/erasure/place"
	"osteon/raft/catalog"
	"osteon/raft/ring"
)

// after is next for an attempt that ended with err.
func (r sealRetry) after(now time.Time, err error) sealRetry {
	r = r.next(now)
	r.err = err
	return r
}

// failure returns the latest error among the studies that this node still has to retry, or nil.
func (s *Sealer) failure(retries map[string]sealRetry, mine func(study string) bool) error {
	var last sealRetry
	now := s.cfg.Now()
	for study, retry := range retries {
		if retry.at.After(last.at) && s.isFailure(retry.err) && (mine(study) || s.cfg.Commitments.Wants(study, now)) {
			last = retry
		}
	}
	return last.err
}

// isFailure is false for an attempt that was overtaken, or that only waits for other nodes.
func (s *Sealer) isFailure(err error) bool {
	is := func(targets ...error) bool {
		return slices.ContainsFunc(targets, func(target error) bool { return errors.Is(err, target) })
	}
	if is(nil, errNoGain, catalog.ErrEdition, ring.ErrNoQuorum, ring.ErrUnknownOutcome) {
		return false
	}
	return !is(status.ErrUnavailable, erasure.ErrUnavailable, erasure.ErrTooFewShards, place.ErrCannotMeet, place.ErrNoNodes) ||
		!slices.ContainsFunc(s.cfg.Ring.Nodes(), func(n place.Node) bool { return n.Data && !n.Live && !n.Vacant })
}
