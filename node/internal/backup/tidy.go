package backup

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"osteon/erasure/bucket"
	"osteon/node/statefile"
	"osteon/raft/catalog"
	"osteon/raft/setting"
	"osteon/raft/vault"
)

// This file decides which generation goes on, and which are removed.

// own returns the generations of this ring.
func (c *chain) own(ctx context.Context) ([]*generation, error) {
	all, err := list(ctx, c.in)
	return slices.DeleteFunc(all, func(g *generation) bool { return g.ring != ringTag(c.cfg.Vault.Ring()) }), err
}

func (c *chain) tidy(ctx context.Context) error {
	c.listed = time.Time{}
	all, err := c.own(ctx)
	if err != nil {
		return err
	}
	var newest *generation
	c.keyEpoch = 0
	for _, g := range all {
		if len(g.steps) > 0 && g.ringEpoch == c.cfg.RingEpoch && g.keyEpoch > c.keyEpoch {
			if counts, err := c.counts(ctx, g); err != nil {
				return err
			} else if counts {
				c.keyEpoch = g.keyEpoch
			}
		}
		isMisdated := g.last().at.Sub(c.cfg.Now()) > generationMin && (c.now == nil || g.name != c.now.name)
		if len(g.steps) > 0 && (newest == nil || !isMisdated && (c.now == nil || newest.name != c.now.name)) {
			newest = g
		}
	}
	if err := c.resume(ctx, newest); err != nil {
		return err
	}
	err = c.relock(ctx, newest)
	for i, g := range all {
		ended := g.last().at
		if i+1 < len(all) && all[i+1].began.After(ended) {
			ended = all[i+1].began
		}
		if !c.cfg.Catalog.Restoring() && g.ringEpoch <= c.cfg.RingEpoch {
			err = errors.Join(err, c.prune(ctx, g, newest, c.cfg.Trusted().Sub(ended)))
		}
	}
	if newest != nil {
		newest.files = nil // tens of megabytes, which only this listing needs
	}
	if c.listed = c.cfg.Now(); err != nil { // so the next step tries again
		c.listed = c.listed.Add(-tidyEvery)
	}
	return err
}

// counts reports whether a generation with steps begins at a key epoch of this ring. A rollback of
// all machines may have undone that epoch, and the ring may have given its number to another key
// since.
func (c *chain) counts(ctx context.Context, g *generation) (bool, error) {
	if g.keyEpoch <= c.cfg.Vault.Epochs().Oldest {
		return true, nil
	}
	if _, has := c.cfg.Vault.EpochCheck(g.keyEpoch); !has { // this node may have been away
		last, err := c.cfg.Catalog.KeyEpoch(ctx)
		return g.keyEpoch <= last.Number, err
	}
	return c.opens(ctx, g)
}

// opens reports whether this node's keys open a generation with steps. Its error is one that may
// pass.
func (c *chain) opens(ctx context.Context, g *generation) (bool, error) {
	for _, s := range slices.Backward(g.steps[max(0, len(g.steps)-2):]) { // the last one may be damaged
		switch err := g.read(ctx, c.cfg.Vault, s, func(content) error { return nil }); {
		case err == nil:
			return true, nil
		case errors.Is(err, errOutage):
			return false, err
		case errors.Is(err, vault.ErrUnknownEpoch) || errors.Is(err, vault.ErrTampered):
			return false, nil
		}
	}
	return false, ctx.Err()
}

// resume continues a generation if it can, which another node or process may have written.
func (c *chain) resume(ctx context.Context, g *generation) error {
	if g == nil || g.ringEpoch != c.cfg.RingEpoch || g.name == c.damaged || !g.whole() || len(c.recipients) == 0 {
		c.use(nil, Head{})
		return nil
	}
	head := c.head
	if c.now == nil || c.now.stepName(c.now.last()) != g.stepName(g.last()) {
		head = Head{Audit: map[string]int64{}}
		for _, s := range slices.Backward(g.steps) {
			err := g.read(ctx, c.cfg.Vault, s, func(step content) error {
				if step.Index > head.Index {
					head.Index, head.RingTime = step.Index, step.RingTime
				}
				for log, size := range step.Audit {
					head.Audit[log] = max(head.Audit[log], size)
				}
				return nil
			})
			if errors.Is(err, errOutage) || ctx.Err() != nil {
				return errors.Join(err, ctx.Err())
			} else if err != nil {
				c.cfg.Log.Warn("backup cannot be continued, so a new generation begins", "step", g.stepName(s), "err", err)
				c.use(nil, Head{})
				return nil
			}
			if s.number%sizesEvery == 0 {
				break
			}
		}
	}
	c.use(g, head)
	c.spent = g.spent(c.cfg.Now())
	return nil
}

// relock renews the locks of the newest generation.
func (c *chain) relock(ctx context.Context, g *generation) error {
	now := c.cfg.Now()
	if g == nil || c.lockFor == 0 || len(c.recipients) == 0 || now.Sub(c.relocked).Abs() < c.lockFor/8 || setting.Rehearsing(c.cfg.Catalog) {
		return nil
	}
	for _, f := range g.files {
		if i := slices.Index(g.keys, f.Name); i >= 0 && i < len(g.keys)-1 || strings.HasPrefix(c.relockedUpTo, g.name) && f.Name <= c.relockedUpTo {
			continue
		}
		if err := errors.Join(c.in.RenewVersion(ctx, f, c.cfg.LockFrom(), c.lockFor), c.keepUp(ctx)); err != nil {
			return err
		}
		c.relockedUpTo = f.Name
	}
	c.relocked, c.relockedUpTo = now, ""
	return nil
}

// prune removes a generation that is unfinished, too old, or under destroyed keys. The last two need a
// successor. Of any other generation, it replaces the keys that former recipients could open.
func (c *chain) prune(ctx context.Context, g, newest *generation, age time.Duration) error {
	succeeded := len(c.recipients) == 0 || newest != nil && newest != g && newest.keyEpoch >= c.floor() && (c.now != nil || age >= kept && newest.whole())
	unfinished := len(g.steps) == 0 && (c == c.local || age > generationMin) // another node may be writing it
	if !unfinished && (!succeeded || g.keyEpoch >= c.floor() && age < kept) {
		if g.ringEpoch != c.cfg.RingEpoch { // its key epochs may be others of the same numbers
			return nil
		}
		if bundle, _ := c.dueKeys(g); bundle != nil && len(g.steps) > 0 {
			if opens, err := c.opens(ctx, g); err != nil {
				return err
			} else if !opens { // so these keys must not replace its own
				c.cfg.Log.Warn("backup generation cannot be opened, so it keeps its keys and recipients until it expires", "generation", g.name, "in", c.in.String())
				return nil
			}
		}
		err := c.putKeys(ctx, g)
		for i := len(g.keys) - 1; i > 0 && err == nil; i-- {
			var guarded bool
			if guarded, err = Guarded(ctx, c.cfg.Catalog, c.cfg.Trusted().Sub(g.keyed(i))); !guarded && err == nil {
				return c.remove(ctx, g.keys[:i]...)
			}
		}
		return err
	}
	if c == c.local {
		return errors.Join(c.cfg.FS.RemoveAll(c.cfg.FS.PathJoin(c.cfg.Dir, g.name)), statefile.SyncDir(c.cfg.FS, c.cfg.FS.PathJoin(c.cfg.Dir, Dir)))
	}
	var names []string
	for _, f := range slices.Backward(g.files) { // the keys go first
		names = append(names, f.Name)
	}
	return c.remove(ctx, names...)
}

// Guarded reports whether backups must outlast a change of keys that one admin made so long ago. That is
// so during a freeze, and for a week in a ring with approvers.
func Guarded(ctx context.Context, cat *catalog.Catalog, ago time.Duration) (bool, error) {
	guard, err1 := cat.Safeguard(ctx)
	approvers, err2 := cat.Approvers(ctx)
	return !guard.Frozen.IsZero() || len(approvers) >= 2 && ago < 7*24*time.Hour, errors.Join(err1, err2)
}

// remove deletes files, up to the first that is locked.
func (c *chain) remove(ctx context.Context, names ...string) error {
	for _, name := range names {
		if locked, err := c.in.RemoveUnlocked(ctx, name, c.cfg.Now()); !locked.IsZero() || err != nil && !errors.Is(err, bucket.ErrNotFound) {
			return err
		}
		if err := c.keepUp(ctx); err != nil {
			return err
		}
	}
	return nil
}
