package repair

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"time"

	"osteon/erasure/place"
	"osteon/raft/local"
)

// awayName is where the node's local database keeps the IDs of nodes that have been away for longer than the grace, one after the other.
const awayName = "repair/away"

// awayFor returns for how long a node has been away, 0 for one that is there or has gone just now.
func (r *Repairer) awayFor(id place.NodeID, now time.Time) time.Duration {
	since, away := r.away[id]
	if !away {
		return 0
	}
	return now.Sub(since)
}

// recallAway takes up what noteAway wrote: those nodes are not waited for once more because this one was started anew.
func (r *Repairer) recallAway() error {
	db := r.cfg.Local
	if db == nil {
		return nil
	}
	value, err := db.Get(awayName)
	if errors.Is(err, local.ErrNotFound) {
		return nil
	}
	if err == nil && len(value)%len(place.NodeID{}) != 0 {
		err = fmt.Errorf("%w: %s", local.ErrFormat, awayName)
	}
	if err != nil {
		return err
	}
	for id := range slices.Chunk(value, len(place.NodeID{})) {
		r.givenUp = append(r.givenUp, place.NodeID(id))
	}
	return nil
}

// noteAway writes down which nodes have been away for longer than the grace, when these are others than before.
func (r *Repairer) noteAway(now time.Time) error {
	db := r.cfg.Local
	var long []place.NodeID
	for id := range r.away {
		if r.awayFor(id, now) >= r.cfg.Policy.Grace {
			long = append(long, id)
		}
	}
	slices.SortFunc(long, func(a, b place.NodeID) int { return bytes.Compare(a[:], b[:]) })
	if db == nil || slices.Equal(long, r.givenUp) {
		return nil
	}
	var value []byte
	for _, id := range long {
		value = append(value, id[:]...)
	}
	if err := db.Put(awayName, value); err != nil {
		return err
	}
	r.givenUp = long
	return nil
}
