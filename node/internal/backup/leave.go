package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"osteon/dicomsvc/load"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// This file replaces the generations when a key epoch ends.
//
// A rewritten pack takes minutes or more to reach the off-ring copy. Until then a restore from the copy
// needs the earlier pack, whose row and key are only in the old generations. So the copy changes first,
// and no node destroys a key before it has.

const (
	// leaveLook is the least pause between two looks at the copy. A look takes one part in leaveShare
	// of the time at most.
	leaveLook  = 5 * time.Second
	leaveShare = 10
	// leaveQuiet is the usual time that a pack needs to reach the copy. A longer wait is reported.
	leaveQuiet = 3 * time.Minute
	// leavePatience bounds a wait without progress, because it holds a state of the catalog.
	leavePatience = 15 * time.Minute
)

// errCopyLags means that the wait for the off-ring copy can go on.
var errCopyLags = errors.New("the old keys stay")

// Rewritten is what a Keeper asks of the shards in the off-ring copy. offsite.Copier has these methods.
type Rewritten interface {
	EarlierOnly(context.Context) (studies []string, err error)
	HasPack(context.Context, *catalog.Pack) (bool, error)
}

// LeaveCopy returns nil once the off-ring copy has a generation that needs no key from before an epoch,
// or if the copy has no backup. Nothing in the catalog may need such a key any more. The node that tends
// the copy writes that generation, and the others wait for it. An error says why the old keys must
// stay. During a long wait, report gets such errors too.
func (k *Keeper) LeaveCopy(ctx context.Context, before uint32, report func(error)) error {
	if !k.hasCopy.Load() {
		return nil
	}
	recipients, err1 := k.Recipients()
	places, err2 := setting.CopyPlace.All(ctx, k.cfg.Catalog)
	if err := errors.Join(err1, err2); len(recipients) == 0 || err != nil {
		return err
	}
	if !k.leavingCopy.TryLock() {
		return fmt.Errorf("%w until the off-ring copy answers; see osteon copy", errCopyLags)
	}
	defer k.leavingCopy.Unlock()
	if len(places) == 0 { // the copy was never begun, or osteon copy --anew is about to take it up again
		if old, _ := k.copy.opensBefore(ctx, before); !old {
			return nil
		}
	}
	err := k.await(ctx, report, func() error {
		if left, err := k.copyHasLeft(ctx, before); left || err != nil {
			return err
		}
		tends, err := k.cfg.Tends(ctx)
		if !tends {
			return cmp.Or(err, fmt.Errorf("%w until the off-ring copy has a backup under the new keys. "+
				"Another node writes that backup; see osteon doctor --all. Check with osteon copy that every node reaches the copy", errCopyLags))
		}
		return k.beginWithout(ctx, before, report)
	})
	if err != nil && !errors.Is(err, errCopyLags) {
		err = fmt.Errorf("%w until the backup in the off-ring copy can be replaced: %w", errCopyLags, err)
	}
	return err
}

// await repeats look while the copy lags. It gives up if k.earlierOnly has not shrunk for leavePatience.
func (k *Keeper) await(ctx context.Context, report func(error), look func() error) error {
	for waited, stalled := time.Duration(0), time.Duration(0); ; {
		began, studies := k.cfg.Now(), len(k.earlierOnly)
		err := look()
		took := k.cfg.Now().Sub(began).Abs()
		if waited, stalled = waited+took, stalled+took; len(k.earlierOnly) < studies {
			stalled = 0
		}
		if !errors.Is(err, errCopyLags) || stalled >= leavePatience {
			return err
		}
		if waited >= leaveQuiet {
			report(err)
		}
		pause := max(leaveLook, min(leaveShare*took, leavePatience-stalled))
		if err := load.Pause(ctx, pause); err != nil {
			return err
		}
		waited, stalled = waited+pause, stalled+pause
	}
}

func (k *Keeper) copyHasLeft(ctx context.Context, before uint32) (bool, error) {
	all, err := k.copy.own(ctx)
	for _, g := range all {
		if g.ringEpoch != k.cfg.RingEpoch || g.keyEpoch < before || len(g.keys) == 0 || len(g.steps) == 0 {
			continue
		}
		if counts, err := k.copy.counts(ctx, g); counts || err != nil {
			return err == nil, err
		}
	}
	return false, err
}

// beginWithout begins the copy's first generation without the old keys. It takes the state first, and
// then waits for the packs that were rewritten by then. A pack that is replaced later has its row in
// that state, or else a key that follows from the new epoch. So no job needs to pause.
func (k *Keeper) beginWithout(ctx context.Context, before uint32, report func(error)) error {
	if err := k.checkRewritten(ctx); err != nil { // a new listing can take hours
		return err
	}
	from, err := k.takeStart(before)
	if err != nil {
		return err
	}
	defer from.close()
	keep := context.AfterFunc(ctx, from.close) // a share can hang, and Purge waits for from
	defer keep()
	if k.earlierOnly, err = k.cfg.Shards.EarlierOnly(ctx); err != nil {
		return err
	}
	if err := k.await(ctx, report, func() error { return k.checkRewritten(ctx) }); err != nil {
		return err
	}
	unwritten := fmt.Errorf("%w until the backup in the off-ring copy is written; see osteon copy", errCopyLags)
	err = k.tend(ctx, func() error {
		c := k.copy
		if err := c.advance(ctx); c.now == nil || c.readOnly() { // its own job reports lesser failures
			return err
		}
		guard, err := k.cfg.Catalog.Safeguard(ctx)
		if !guard.Frozen.IsZero() || err != nil {
			return err
		}
		if !keep() {
			return ctx.Err()
		}
		if err := c.beginAt(ctx, from); err != nil {
			return err
		}
		unwritten = nil
		return c.extend(ctx)
	})
	return cmp.Or(err, unwritten)
}

// checkRewritten drops from k.earlierOnly the studies whose packs have reached the copy. It returns
// errCopyLags at the first other one.
func (k *Keeper) checkRewritten(ctx context.Context) error {
	for ; len(k.earlierOnly) > 0; k.earlierOnly = k.earlierOnly[1:] {
		packs, err := k.cfg.Catalog.StudyPacks(ctx, k.earlierOnly[0])
		if err != nil {
			return err
		}
		for _, p := range packs {
			if has, err := k.cfg.Shards.HasPack(ctx, &p.Pack); !has {
				return cmp.Or(err, fmt.Errorf("%w because the off-ring copy has only an earlier form of some studies (%d at most). "+
					"It still lacks pack %s. See osteon copy on each node, and replace the nodes that are gone", errCopyLags, len(k.earlierOnly), p.ID))
			}
		}
	}
	k.earlierOnly = nil
	return nil
}

// Leave replaces the node's generations by one that needs no key from before an epoch. Call LeaveCopy
// first. The old generations in the off-ring copy then go by themselves.
func (k *Keeper) Leave(ctx context.Context, before uint32) error {
	k.leaving.Store(before)
	return k.local.with(ctx, func() error {
		k.local.listed = time.Time{}
		if err := k.local.advance(ctx); err != nil {
			return fmt.Errorf("replace the backup: %w", err)
		}
		if left, err := k.local.opensBefore(ctx, before); left || err != nil {
			return cmp.Or(err, errors.New("the folder backup has a generation of a later ring epoch with old keys; move it away"))
		}
		return nil
	})
}

func (c *chain) opensBefore(ctx context.Context, epoch uint32) (bool, error) {
	all, err := c.own(ctx)
	return slices.ContainsFunc(all, func(g *generation) bool { return g.keyEpoch < epoch && len(g.keys) > 0 }), err
}

// CopyOpensBefore reports whether the off-ring copy may still have keys from before an epoch.
func (k *Keeper) CopyOpensBefore(ctx context.Context, epoch uint32) (bool, error) {
	if !k.hasCopy.Load() { // other nodes may keep one
		places, err := setting.CopyPlace.All(ctx, k.cfg.Catalog)
		recipients, _ := setting.Escrow.Get(k.cfg.Catalog)
		return len(places) > 0 && len(recipients) > 0 && k.cfg.Catalog.Reached(catalog.EditionBackup), err
	}
	return k.copy.opensBefore(ctx, epoch)
}
