package safety

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"osteon/dicomsvc/load"
	"osteon/erasure/place"
	"osteon/erasure/plant"
	"osteon/node/member"
	"osteon/raft/catalog"
	"osteon/raft/link"
	"osteon/raft/setting"
)

const (
	drainEvery = 2 * time.Second
	// drainShare keeps the looking through the catalog below a twentieth of the time.
	drainShare = 20
	// drainSeal bounds how long one study may take to be sealed before the others have their turn.
	drainSeal = 10 * time.Minute
	// drainRefills is how often a drain seals the journal before it stops waiting for it to be empty.
	// Scanners may never pause for long enough.
	drainRefills = 3
	// A node that is being removed has leaveTimeout to empty its journal. It accepts stores again if it
	// is still a member leaveHold later.
	leaveTimeout = 30 * time.Second
	leaveHold    = 10 * time.Second
	leavePoll    = 250 * time.Millisecond
	// callersKept is how long an AE counts as a caller. Some devices are used once a week.
	callersKept = 7 * day
)

// A node that drains loses its shards to the ring's repair, or to a reseal if a move would weaken
// their pack. When no shard names it any more and no pack is weak, it seals its journal and says
// that it is drained. It accepts stores until an admin removes it.

// Run does this node's part of its own drain and removal until ctx ends.
func (du *Duties) Run(ctx context.Context) {
	du.member.Handle(member.CallLeave, du.answerLeave)
	const name = "drain this node"
	pause := drainEvery
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(pause):
		}
		pause = drainEvery
		duty := du.topo.Duty(du.id.Node).Duty
		if duty != catalog.DutyRemoved {
			du.isDrained.Store(duty == catalog.DutyDrained)
		}
		if !du.id.Witness && duty != catalog.DutyRemoved && du.leaving.Load() == 0 {
			du.journal.Reinstate() // a removal may have failed
		}
		switch duty {
		case catalog.DutyDraining:
			began := du.env.Now()
			err := du.drain(ctx)
			if errors.As(err, new(drainWait)) {
				du.env.Log.Info("draining", "waits", err)
				err = nil
			}
			du.member.Jobs().Report(ctx, name, err)
			pause = max(pause, drainShare*du.env.Now().Sub(began))
		default:
			du.member.Jobs().Forget(name)
			du.refills = 0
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
		return drainWait{fmt.Errorf("shards left to move: %d", held.Shards)}
	}
	if plant.Is(plant.DrainedEarly) {
		return du.member.Do(ctx, du.member.System(), catalog.SetDuty{Node: du.id.Node, Duty: catalog.DutyDrained})
	}
	if s := du.repair(); s.Outdated || s.Weak > 0 {
		return drainWait{fmt.Errorf("weak packs left to reseal: %d", s.Weak)}
	}
	studies, err := du.emptyJournal(ctx)
	du.refills += min(studies, 1)
	if err != nil && !(errors.As(err, new(drainWait)) && du.isOnlyBusy(ctx)) {
		return err
	}
	return du.member.Do(ctx, du.member.System(), catalog.SetDuty{Node: du.id.Node, Duty: catalog.DutyDrained})
}

// isOnlyBusy reports whether new images keep the journal in use, and no weak or damaged pack does.
// It is false during an upgrade, because an earlier release takes a drained node to be empty.
func (du *Duties) isOnlyBusy(ctx context.Context) bool {
	as, nodes := du.assessor, du.topo.Placed()
	if du.refills < drainRefills || !du.cat.Reached(setting.EditionVacancies) || as.damaged != nil && len(as.damaged()) > 0 {
		return false
	}
	f, err := as.Preflight(ctx, nodes, du.member.Voters(), place.NodeID{}, nil)
	return err == nil && f.Now.Data.Meets(commitFloor(nodes))
}

// emptyJournal seals this node's studies. It returns a drainWait while the ring needs the journal.
func (du *Duties) emptyJournal(ctx context.Context) (studies int, err error) {
	if studies, err = du.sealOwn(ctx); err != nil {
		return 0, err
	}
	left, err := du.journal.Owed(ctx)
	if err == nil && left > 0 {
		err = drainWait{fmt.Errorf("instances left to seal: %d", left)}
	}
	return studies, err
}

// askToLeave adds a running node's callers to r. If closes is set, the node also refuses stores and
// empties its journal. A drained node of an earlier release has done that already.
func (du *Duties) askToLeave(ctx context.Context, n catalog.Node, closes bool, r *DutyResult) error {
	if n.ID == du.id.Node {
		r.Callers = du.recentCallers()
		return nil
	}
	timeout := member.QuorumTimeout
	if closes {
		timeout += leaveTimeout
	}
	asking, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	answer, err := du.member.Link().Call(asking, n.ID, link.KindAdmin, fmt.Appendf(nil, `{"leave":%t}`, closes))
	r.CallersUnknown = err != nil || json.Unmarshal(answer, &r.Callers) != nil
	switch refused, ok := errors.AsType[*link.RemoteError](err); {
	case !closes || ok && refused.Code == member.CodeRefused:
		return nil
	case err != nil && du.topo.Live(n.ID):
		return fmt.Errorf("node %s has not handed over its last images: %v.\n"+
			"Check osteon repair status, and try again. To proceed anyway, add --force", n.Name, err)
	}
	return du.member.CatchUp(ctx)
}

func (du *Duties) answerLeave(ctx context.Context, _ place.NodeID, req member.Request) ([]byte, error) {
	if *req.Leave {
		du.isDrained.Store(true) // the ring asks only a drained node
		du.leaving.Add(1)
		defer time.AfterFunc(leaveHold, func() { du.leaving.Add(-1) })
		ctx, cancel := context.WithTimeout(ctx, leaveTimeout)
		defer cancel()
		for {
			du.journal.Retire()
			_, err := du.emptyJournal(ctx)
			if err == nil {
				break
			}
			if load.Pause(ctx, leavePoll) != nil {
				return nil, member.Refuse(member.CodeUnavailable, "%v", err)
			}
		}
		du.closing.Add(1)
		defer time.AfterFunc(leaveHold, func() { du.closing.Add(-1) })
		du.flush(ctx)
	}
	return json.Marshal(du.recentCallers())
}

// IsLeaving reports whether this node is drained, and is being removed or would not hear of its removal.
func (du *Duties) IsLeaving() bool {
	return du.closing.Load() > 0 ||
		du.isDrained.Load() && !slices.ContainsFunc(du.topo.Placed(), func(n place.Node) bool { return n.Live && n.ID != du.id.Node })
}

func (du *Duties) recentCallers() map[string]time.Time {
	if du.callers == nil {
		return nil
	}
	callers := du.callers()
	maps.DeleteFunc(callers, func(_ string, at time.Time) bool { return du.env.Now().Sub(at) > callersKept })
	return callers
}

// sealOwn seals the studies of which this node's journal has something that is not sealed.
func (du *Duties) sealOwn(ctx context.Context) (count int, err error) {
	studies := map[string]bool{}
	err = du.assessor.eachCopied(ctx, func(study string, holders []place.NodeID) {
		if slices.Contains(holders, du.id.Node) {
			studies[study] = true
		}
	})
	if err != nil {
		return 0, err
	}
	for study := range studies {
		sealing, cancel := context.WithTimeout(ctx, drainSeal)
		if serr := du.seal(sealing, study); serr != nil {
			err = fmt.Errorf("seal the studies in this node's journal: %w", serr)
		}
		cancel()
	}
	return len(studies), err
}

// HoldsNothing reports whether this node is drained, and the ring needs nothing of its journal.
func (du *Duties) HoldsNothing(ctx context.Context) bool {
	if !du.isDrained.Load() || du.member.Following() {
		return false
	}
	held, err1 := du.assessor.Holdings(ctx, du.id.Node)
	owed, err2 := du.journal.Owed(ctx)
	return held.Shards+owed == 0 && err1 == nil && err2 == nil
}
