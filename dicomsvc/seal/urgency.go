package seal

import (
	"context"
	"sync/atomic"

	"osteon/erasure/flow"
)

const (
	// While clients use the node, sealing takes one byte for every sealShare that arrive, and
	// sealFloor a second besides. In a ring of three nodes, that is half of what is stored at 200 CT
	// slices a second. So the backlog stays bounded, and is cleared in the first pause.
	sealShare, sealFloor = 8, 8 << 20
	// denseBusyRate is what the dense job reads meanwhile, which takes about a tenth of a core.
	denseBusyRate = 2 << 20
)

// urgency decides how far sealing gives way. It is safe for concurrent use.
type urgency struct {
	pace    *flow.Pace
	awaited atomic.Int32 // callers that wait for a seal
	behind  atomic.Bool  // the backlog is too large to give way
	busy    atomic.Bool  // senders send in bulk somewhere in the ring, where the shards must go
	isTight atomic.Bool  // the first disk will soon lack room for new images
}

// hurry lifts the rates until done is called.
func (u *urgency) hurry() (done func()) {
	u.awaited.Add(1)
	return func() { u.awaited.Add(-1) }
}

// isPressed reports whether optional work should wait.
func (u *urgency) isPressed() bool { return u.behind.Load() || u.busy.Load() }

// rates returns r, or no limit if a seal cannot wait.
func (u *urgency) rates(r flow.Rates) func() flow.Rates {
	return func() flow.Rates {
		if r.IsBusy = u.busy.Load(); u.awaited.Load() > 0 || u.behind.Load() {
			return flow.Rates{}
		}
		return r
	}
}

// wait blocks until n more bytes may be sealed or ctx ends.
func (u *urgency) wait(ctx context.Context, n int64) error {
	return u.pace.Wait(ctx, n, u.rates(flow.Rates{Busy: sealFloor, Share: sealShare}))
}

// rank is the class of the seals of new studies. They exceed the site's limit while a caller waits for
// a seal, and once the journal would otherwise refuse images.
func (u *urgency) rank() flow.Class {
	if u.isTight.Load() || u.awaited.Load() > 0 {
		return flow.Heavy
	}
	return flow.Background
}
