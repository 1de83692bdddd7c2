package safety

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"osteon/erasure/place"
	"osteon/erasure/plant"
	"osteon/raft/catalog"
)

const (
	drainEvery = 2 * time.Second
	// drainShare keeps the looking through the catalog below a twentieth of the time.
	drainShare = 20
	// drainSeal bounds how long one study may take to be sealed before the others have their turn.
	drainSeal = 10 * time.Minute
)

// A node that drains loses its shards to the ring's repair and goes on taking stores meanwhile, for that may take days. When no shard
// names it any more it refuses stores, has sealed what only journals have, and says that it is drained.

// Run does this node's part of its own drain until ctx ends. It accepts stores again if the drain
// is called off.
func (du *Duties) Run(ctx context.Context) {
	const name = "drain this node"
	pause := drainEvery
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(pause):
		}
		pause = drainEvery
		switch du.topo.Duty(du.id.Node).Duty {
		case catalog.DutyDraining:
			began := du.env.Now()
			err := du.drain(ctx)
			if errors.As(err, new(drainWait)) {
				du.env.Log.Info("draining", "waits", err)
				err = nil
			}
			du.member.Jobs().Report(ctx, name, err)
			pause = max(pause, drainShare*du.env.Now().Sub(began))
		case catalog.DutyDrained:
			du.member.Jobs().Forget(name)
			du.journal.Retire()
		default:
			du.member.Jobs().Forget(name)
			if !du.id.Witness {
				du.journal.Reinstate()
			}
		}
	}
}

// A drainWait names the work that a healthy drain still waits for.
type drainWait struct{ error }

// drain returns what is left to be done, or nil when the ring knows that this node is drained.
func (du *Duties) drain(ctx context.Context) error {
	held, err := du.assessor.Holdings(ctx, du.id.Node)
	if err != nil {
		return err
	}
	if held.Shards > 0 {
		du.journal.Reinstate() // it may have got some since
		return drainWait{fmt.Errorf("shards left to move: %d", held.Shards)}
	}
	if plant.Is(plant.DrainedEarly) {
		return du.member.Do(ctx, du.member.System(), catalog.SetDuty{Node: du.id.Node, Duty: catalog.DutyDrained})
	}
	du.journal.Retire()
	if err := du.sealOwn(ctx); err != nil {
		return err
	}
	left, err := du.journal.Owed(ctx)
	if err != nil {
		return err
	}
	if left > 0 {
		return drainWait{fmt.Errorf("instances left to seal: %d", left)}
	}
	return du.member.Do(ctx, du.member.System(), catalog.SetDuty{Node: du.id.Node, Duty: catalog.DutyDrained})
}

// sealOwn seals the studies of which this node's journal has something that is not sealed.
func (du *Duties) sealOwn(ctx context.Context) error {
	studies := map[string]bool{}
	err := du.assessor.eachCopied(ctx, func(study string, holders []place.NodeID) {
		if slices.Contains(holders, du.id.Node) {
			studies[study] = true
		}
	})
	if err != nil {
		return err
	}
	for study := range studies {
		sealing, cancel := context.WithTimeout(ctx, drainSeal)
		if serr := du.seal(sealing, study); serr != nil {
			err = fmt.Errorf("seal the studies in this node's journal: %w", serr)
		}
		cancel()
	}
	return err
}
