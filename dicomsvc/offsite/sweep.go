package offsite

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"osteon/dicomsvc/status"
	"osteon/erasure/bucket"
	"osteon/erasure/shard"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// sweepDue goes through the copy when it is time, also in the middle of a long copy. Until a sweep that failed has
// its next turn, its error is returned again.
func (c *Copier) sweepDue(ctx context.Context) error {
	now, pause := c.cfg.Now(), c.policy.Keep/copySweeps
	if !c.looksAfter() {
		return nil
	}
	if c.sweepAt.IsZero() {
		c.sweepAt = c.loadDue(dueSweep, c.marked)
	}
	if now.Before(c.sweepAt) {
		return c.unswept
	}
	if c.unswept = c.sweep(ctx); c.unswept != nil {
		pause = min(pause, copyAgain)
	}
	c.sweepAt = now.Add(pause)
	return c.unswept
}

// sweep goes through the whole copy: it removes what the ring gave up longer than Keep ago, by the time
// of most nodes. A ring that was recovered from an old state so has that long to notice what it lacks.
func (c *Copier) sweep(ctx context.Context) error {
	if err := c.cfg.Ring.Wait(ctx); err != nil {
		return err
	}
	now, err := c.cfg.Ring.Time(ctx)
	if err != nil {
		return err
	}
	gone, err := c.gone(ctx)
	if err != nil {
		return err
	}
	listing := c.cfg.Catalog.Reached(3)
	listed, err := c.finalLeft(ctx)
	if err != nil {
		return err
	}
	before := now.Add(-c.policy.Keep / 2)
	missing, err := c.sealed(ctx, before)
	if err != nil {
		return err
	}
	var failed error // the last: one refusal must not hold up the others
	givenUp, objects := map[string]bool{}, 0
	for all, err := range c.to().ListVersions(ctx, copiedShards+"/") {
		if err != nil {
			return err
		}
		o := all[0]
		objects++
		name, ok := shard.NameOf(path.Base(o.Name))
		if !ok {
			continue
		}
		encode, err := c.cfg.Catalog.Encode(ctx, name.Encode)
		if err != nil && !errors.Is(err, catalog.ErrNotFound) {
			return err
		}
		if err != nil || encode.State != catalog.EncodeSealed {
			givenUp[o.Name] = true
			continue
		}
		if p, err := c.cfg.Catalog.Pack(ctx, encode.Pack); err == nil && name.Index < p.Geometry.K && p.SealedAt.Before(before) && len(bucket.WithContent(all)) > 0 {
			missing--
		}
	}
	for _, prefix := range []string{copiedShards + "/", c.policy.KeysName} {
		if prefix == "" {
			continue
		}
		c.cfg.Ring.Jobs().Report(ctx, "remove unfinished uploads of the off-ring copy", c.to().RemoveUnfinished(ctx, prefix, now))
	}
	for name := range givenUp {
		file := path.Base(name)
		if err := c.giveUp(ctx, name, gone[file], now, missing <= 0); err != nil {
			failed = err
		}
		delete(gone, file)
	}
	for _, note := range gone { // their shards are removed, or wanted again
		if err := c.to().Remove(ctx, note.name); err != nil {
			failed = err
		}
	}
	if listing {
		failed = errors.Join(failed, c.settle(ctx, listed, givenUp))
	}
	if err := errors.Join(failed, ctx.Err()); err != nil {
		return err
	}
	c.note(func(s *Status) { s.Swept = c.cfg.Now() })
	return c.saveDue(dueSweep, c.marked, objects, c.cfg.Now().Add(c.policy.Keep/copySweeps))
}

// sealed returns how many shards the copy has to have of what was sealed before a time.
func (c *Copier) sealed(ctx context.Context, before time.Time) (shards int, err error) {
	for p, err := range c.cfg.Catalog.AllPacks(ctx) {
		if err != nil {
			return 0, err
		}
		if p.SealedAt.Before(before) {
			shards += p.Geometry.K
		}
	}
	return shards, nil
}

// goneNote says since when the ring has not had a shard.
type goneNote struct {
	name  string
	since time.Time
}

func (c *Copier) gone(ctx context.Context) (map[string]goneNote, error) {
	gone := map[string]goneNote{}
	for o, err := range c.to().List(ctx, copiedGone+"/") {
		if err != nil {
			return nil, err
		}
		seconds, file, _ := strings.Cut(path.Base(o.Name), "-")
		if at, err := strconv.ParseInt(seconds, 10, 64); err == nil {
			gone[file] = goneNote{o.Name, time.Unix(at, 0)}
		}
	}
	return gone, nil
}

// giveUp removes a shard that the ring gave up Keep ago, once the copy is whole: until then it keeps what other packs took the place of.
func (c *Copier) giveUp(ctx context.Context, name string, gone goneNote, now time.Time, whole bool) error {
	to := c.to()
	switch {
	case gone.name == "":
		note := fmt.Sprintf("%s/%d-%s", copiedGone, now.Unix(), path.Base(name))
		return to.Put(ctx, note, int64(len(copiedGone)), strings.NewReader(copiedGone), time.Time{})
	case !whole || now.Sub(gone.since) < c.policy.Keep:
		return nil
	}
	if err := to.Remove(ctx, name); err != nil {
		return err
	}
	c.note(func(s *Status) { s.Removed++ })
	return to.Remove(ctx, gone.name)
}

// finalLeft returns those on the list of what the copy may have that are final.
func (c *Copier) finalLeft(ctx context.Context) (list []catalog.LeftInCopy, err error) {
	left, err := c.cfg.Catalog.LeftInCopies(ctx)
	for _, l := range left {
		if final, err := c.final(ctx, &l); err != nil {
			return nil, err
		} else if final {
			list = append(list, l)
		}
	}
	return list, err
}

// settle compares the list with what a sweep has found that the ring gave up. listed are those that were on it before, and final.
func (c *Copier) settle(ctx context.Context, listed []catalog.LeftInCopy, givenUp map[string]bool) error {
	if err := c.there(ctx); err != nil { // else it has seen nothing
		return err
	}
	now, err := c.cfg.Catalog.LeftInCopies(ctx)
	if err != nil {
		return err
	}
	known := map[string]bool{}
	for _, l := range now {
		for i := range l.Shards {
			known[leftName(&l, i)] = true
		}
	}
	whole := true
	for name := range givenUp {
		whole = whole && known[name]
	}
	if key := setting.CopyListed.Key(c.placeID()); whole {
		if _, err := key.Get(c.cfg.Catalog); status.IsNotFound(err) {
			err = c.cfg.Ring.Propose(ctx, key.Put(true))
			if err != nil {
				return err
			}
		}
	}
	free := slices.DeleteFunc(listed, func(l catalog.LeftInCopy) bool {
		for i := range l.Shards {
			if givenUp[leftName(&l, i)] {
				return true
			}
		}
		return false
	})
	return c.forgetLeft(ctx, free)
}
