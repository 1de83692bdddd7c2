package offsite

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/dicomsvc/status"
	"osteon/erasure/bucket"
	"osteon/erasure/plant"
	"osteon/erasure/shard"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// The off-ring copy keeps for a while what the ring has given up, lest that was a mistake. What two approvers had erased it gives up as soon as
// the bucket allows it. The catalog lists of which packs the copy may still have shards (catalog.LeftInCopy), and whose study they were.

// Remains describes the shards of erased studies that an off-ring copy still holds.
type Remains struct {
	Place string `json:"place"`
	// Shards are still there: locked until Until, or removed within minutes when that is zero.
	Shards int       `json:"shards"`
	Until  time.Time `json:"until,omitzero"`
	// Why tells what keeps this node from knowing; empty when it knows.
	Why string `json:"why,omitempty"`
}

// Remains looks for shards of erased studies in every copy that the ring has started. Each study is
// given by its catalog.UIDHash.
func (c *Copier) Remains(ctx context.Context, studies [][32]byte) ([]Remains, error) {
	places, err := setting.CopyPlace.All(ctx, c.cfg.Catalog)
	if len(places) == 0 || err != nil {
		return nil, err
	}
	left, err := c.cfg.Catalog.LeftInCopies(ctx)
	if err != nil {
		return nil, err
	}
	left = slices.DeleteFunc(left, func(l catalog.LeftInCopy) bool { return !slices.Contains(studies, l.Study) })
	var all []Remains
	for _, p := range places {
		own := c.to() != nil && c.placeID() == p.ID
		r := Remains{Place: "a place that copy.to of this node does not name"}
		if own {
			r.Place = c.to().String()
		}
		switch listed, err := setting.CopyListed.Key(p.ID).Get(c.cfg.Catalog); {
		case err != nil && !status.IsNotFound(err):
			return nil, err
		case !listed:
			r.Why = "unknown until the ring's next check of the copy"
		case len(left) > 0 && !own:
			r.Why = "ask a node whose copy.to names it; if that copy was destroyed, run osteon copy --anew"
		case len(left) > 0:
			if err := c.remains(ctx, string(p.Stored), left, &r); err != nil {
				r.Why = err.Error()
			}
		}
		all = append(all, r)
	}
	return all, nil
}

// remains counts what is there of packs that were given up, in the place that has a marker.
func (c *Copier) remains(ctx context.Context, marker string, left []catalog.LeftInCopy, r *Remains) error {
	if have, err := c.marker(ctx, marker); err != nil || have != marker {
		return errors.Join(errors.New("the copy is missing: check that its volume is mounted"), err)
	}
	for _, l := range left {
		for i := range l.Shards {
			until, err := c.to().Locked(ctx, leftName(&l, i))
			if errors.Is(err, bucket.ErrNotFound) {
				continue
			}
			if err != nil {
				return err
			}
			r.Shards++
			if until.After(r.Until) {
				r.Until = until
			}
		}
	}
	return nil
}

func leftName(l *catalog.LeftInCopy, i int) string {
	return shard.Path(vfs.Default, copiedShards, l.Encode, i)
}

// erase removes what the copy has of studies that were erased. What is locked has its turn when the lock ends.
func (c *Copier) erase(ctx context.Context) error {
	if !c.looksAfter() || plant.Is(plant.ErasedStaysInCopy) || c.cfg.Now().Before(c.leftAt) {
		return nil
	}
	left, err := c.cfg.Catalog.LeftInCopies(ctx)
	if len(left) > leftPerLook {
		c.leftAt = c.cfg.Now().Add(time.Duration(len(left)/leftPerLook) * copyLook)
	}
	if len(left) == 0 || err != nil {
		return err
	}
	var failed error
	var free []catalog.LeftInCopy
	for _, l := range left {
		now := c.cfg.Now()
		if !l.Erased || now.Before(c.eraseAt[l.Encode]) {
			continue
		}
		final, err := c.final(ctx, &l)
		var until time.Time
		if err == nil {
			until, err = c.eraseShards(ctx, &l)
		}
		if err != nil {
			failed = fmt.Errorf("erase shards of encode %s: %w", l.Encode, err)
			until = now.Add(copyAgain)
		}
		if until.IsZero() {
			if until = now.Add(copyAgain); final {
				free = append(free, l)
			}
		}
		c.eraseAt[l.Encode] = until
	}
	return errors.Join(failed, c.forgetLeft(ctx, free))
}

// final reports whether no node has shards of an encode any more, nor is copying one: what the copy does not have of it then, it never will.
func (c *Copier) final(ctx context.Context, l *catalog.LeftInCopy) (bool, error) {
	_, err := c.cfg.Catalog.Encode(ctx, l.Encode)
	if status.IsNotFound(err) {
		return true, nil
	}
	return false, err
}

// eraseShards removes the shards of one encode, with all their versions. If some are locked, it
// returns when the first of these locks ends.
func (c *Copier) eraseShards(ctx context.Context, l *catalog.LeftInCopy) (locked time.Time, err error) {
	for i := range l.Shards {
		until, err := c.to().RemoveUnlocked(ctx, leftName(l, i), c.cfg.Now())
		if err == nil && until.IsZero() {
			c.note(func(s *Status) { s.Removed++ })
		}
		if err != nil && !errors.Is(err, bucket.ErrNotFound) {
			return locked, err
		}
		if !until.IsZero() && (locked.IsZero() || until.Before(locked)) {
			locked = until
		}
	}
	return locked, nil
}

// forgetLeft takes encodes off the list that were final before the copy was looked through, which has nothing of them. With a copy in another place
// besides, which nobody looks after, all stay.
func (c *Copier) forgetLeft(ctx context.Context, free []catalog.LeftInCopy) error {
	places, err := setting.CopyPlace.All(ctx, c.cfg.Catalog)
	if len(free) == 0 || len(places) != 1 || err != nil {
		return err
	}
	if err := c.there(ctx); err != nil { // on a volume that is away there is nothing of anything
		return err
	}
	for _, l := range free {
		if err := c.cfg.Ring.Propose(ctx, l.Forget()); err != nil {
			return err
		}
		delete(c.eraseAt, l.Encode)
	}
	return nil
}
