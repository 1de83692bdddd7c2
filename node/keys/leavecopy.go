package keys

import (
	"context"
	"time"
)

// destroying names the job that ends key epochs.
const destroying = "destroy old keys"

// copyStopWait bounds the wait for a call that was stopped, because a network share can hang in a system
// call for ever.
const copyStopWait = 3 * time.Second

// leaveCopy reports whether the backup in the off-ring copy needs no key from before an epoch any more.
// It can wait for a long time, so it gives way to a freeze, a restore and a rotation.
func (k *Keeper) leaveCopy(ctx context.Context, before uint32) (bool, error) {
	if k.cfg.Backups == nil {
		return true, nil
	}
	waiting, stop := context.WithCancel(ctx)
	defer stop()
	done := make(chan error, 1)
	report := func(err error) { k.m.Jobs().Report(waiting, destroying, err) }
	go func() { done <- k.cfg.Backups().LeaveCopy(waiting, before, report) }() // ends with waiting, unless the share hangs
	for waiting.Err() == nil {
		select {
		case err := <-done:
			if err != nil {
				k.returning.Store(false)
			}
			return err == nil, err
		case <-time.After(rotationLook):
			k.returning.Store(false) // the node can serve while it waits
			if frozen, err := k.frozen(ctx); frozen && err == nil {
				stop()
			}
		case <-ctx.Done():
		}
	}
	select {
	case <-done:
	case <-time.After(copyStopWait):
	}
	return false, ctx.Err()
}
