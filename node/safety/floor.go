package safety

import (
	"context"
	"errors"
	"fmt"
	"time"

	"osteon/erasure/place"
	"osteon/node/config"
	"osteon/raft/catalog"
	"osteon/raft/ring"
	"osteon/raft/setting"
)

const (
	// loweredMax bounds a lowered floor, so that an admin decides again during a long outage.
	loweredMax = 7 * day
	// loweredSkewMax is how far the clock of the node that lowered the floor may have been ahead.
	loweredSkewMax = time.Hour
	loweredVersion = 1
)

const noQuorumRemedy = "Requests are kept, and scanners keep their images.\n" +
	"If the other nodes are running but cut off, point the scanners at them.\n" +
	"If they are down, start them. If they are lost for good, see osteon recover --help."

// A FloorReport gives the loss that images must survive before Storage Commitment confirms them.
type FloorReport struct {
	// Level applies now, and Normal applies unless an admin has lowered the floor.
	Level  place.Survive `json:"level"`
	Normal place.Survive `json:"normal"`
	// Until is when the floor returns to Normal. It is zero unless the floor is lowered.
	Until time.Time `json:"until,omitzero"`
	// Lowered describes the risk of a lowered floor.
	Lowered *Advice `json:"lowered,omitempty"`
	// Blocked is set while new images cannot be committed.
	Blocked *Advice `json:"blocked,omitempty"`
}

// CurrentFloor is Floor, unless an admin has lowered the floor. until is then the end of that period.
func (pol *Policy) CurrentFloor(nodes []place.Node) (level place.Survive, until time.Time) {
	normal := pol.Floor(nodes)
	low, err := setting.CommitFloor.Get(pol.cat)
	if err != nil || low.Version != loweredVersion || low.Level.Meets(normal) {
		return normal, time.Time{}
	}
	left := low.Until.Sub(pol.env.Now())
	isOwn := low.Ring == pol.id.Ring && low.RingEpoch == pol.member.Identity().Epoch
	if !isOwn || left <= 0 || left > loweredMax+loweredSkewMax {
		return normal, time.Time{}
	}
	return low.Level, low.Until
}

// LowerFloor lowers the floor of Storage Commitment on all nodes for a period. It replaces an
// earlier lowering. Errors: ErrUsage, ring.ErrNoQuorum, catalog.ErrEdition.
func (pol *Policy) LowerFloor(ctx context.Context, by catalog.Principal, level place.Survive, period time.Duration) error {
	switch normal := pol.Floor(pol.topo.Placed()); {
	case level == place.SurviveAuto || !level.Valid():
		return fmt.Errorf("%w: %.20q is not a level; use none, node, site or site+node", config.ErrUsage, level)
	case period < time.Second || period > loweredMax:
		return fmt.Errorf("%w: say how long the floor stays lowered, such as --for 8h; "+
			"the limit is %d days", config.ErrUsage, loweredMax/day)
	case level.Meets(normal):
		return fmt.Errorf("%w: %q is not below the normal floor, which is %q", config.ErrUsage, level, normal)
	case !pol.cat.Reached(setting.EditionSites):
		return fmt.Errorf("%w; until then, set commit.floor on each node and restart it", catalog.ErrEdition)
	}
	low := setting.LoweredFloor{
		Version: loweredVersion, Level: level, Until: pol.env.Now().Add(period).UTC(),
		Ring: pol.id.Ring, RingEpoch: pol.member.Identity().Epoch,
	}
	if err := pol.changeFloor(ctx, by, setting.CommitFloor.Put(low)); err != nil {
		return err
	}
	pol.env.Log.Warn("Storage Commitment floor lowered by an admin", "floor", level, "until", low.Until)
	return nil
}

// ResetFloor ends a lowering early. Errors: ring.ErrNoQuorum.
func (pol *Policy) ResetFloor(ctx context.Context, by catalog.Principal) error {
	if err := pol.changeFloor(ctx, by, setting.CommitFloor.Remove()); err != nil {
		return err
	}
	pol.env.Log.Info("Storage Commitment floor reset by an admin")
	return nil
}

func (pol *Policy) changeFloor(ctx context.Context, by catalog.Principal, change catalog.Command) error {
	err := pol.member.CheckQuorum(ctx)
	if errors.Is(err, ring.ErrNoQuorum) && pol.member.LeftBehind() == nil {
		return fmt.Errorf("%w: the floor was not changed.\n"+
			"Without a quorum this node cannot seal images, so it cannot commit them at any floor.\n%s",
			ring.ErrNoQuorum, noQuorumRemedy)
	}
	if err != nil {
		return err
	}
	return pol.member.Do(ctx, by, change)
}

// Floor reports the floor of Storage Commitment, and whether the ring meets it. It needs no quorum.
func (as *Assessor) Floor() FloorReport {
	nodes := as.topo.Placed()
	r := FloorReport{Normal: as.policy.Floor(nodes)}
	if r.Level, r.Until = as.policy.CurrentFloor(nodes); !r.Until.IsZero() {
		r.Lowered = &Advice{
			Found: fmt.Sprintf("the floor is lowered until %s, so scanners may delete images that %s",
				r.Until.Local().Format(time.DateTime+" MST"), protection(r.Level)),
			Remedy: "To end this sooner, run osteon commitment floor normal.",
		}
	}
	switch possible := as.newPacksSurvive(nodes); {
	case !hasQuorum(nodes, as.member.Voters()):
		r.Blocked = &Advice{
			Found:  "Storage Commitment waits, because this node has no quorum",
			Remedy: "Start or reconnect the nodes that are down. A lower floor would not help here.",
		}
	case !possible.Meets(r.Level):
		r.Blocked = &Advice{
			Found:  "Storage Commitment waits: " + belowTarget(possible, r.Level),
			Remedy: "Bring back the nodes that are down, paused or cordoned.",
		}
		if !as.policy.Wanted(nodes).Meets(r.Level) {
			r.Blocked.Remedy = fmt.Sprintf("Raise the protection with osteon survive set %s.", r.Level)
		}
		if possible != place.SurviveLost {
			r.Blocked.Remedy += fmt.Sprintf(" If scanners are running out of space, "+
				"run osteon commitment floor %s --for 8h --reason WHY.", possible)
		}
	}
	return r
}

// advice lists the weaknesses that the placement of packs does not show.
func (as *Assessor) advice() (list []Advice) {
	floor := as.Floor()
	for _, a := range []*Advice{floor.Blocked, floor.Lowered, as.Majority().Advice} {
		if a != nil {
			list = append(list, *a)
		}
	}
	return list
}
