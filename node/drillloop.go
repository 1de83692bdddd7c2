package node

import (
	"context"
	"errors"
	"slices"
	"time"

	"osteon/erasure/place"
	"osteon/raft/catalog"
)

const (
	drillLook   = 10 * time.Minute
	drillRetry  = 6 * time.Hour
	drillLength = 6 * time.Hour // longer than that no scheduled drill takes
)

// drillLoop runs the scheduled drills while this node leads.
func (n *Node) drillLoop(ctx context.Context) {
	every := time.Duration(n.cfg.Drill.Interval())
	if every <= 0 {
		return
	}
	var tried time.Time
	for range ticks(ctx, min(drillLook, every)) {
		now := n.env.Now()
		if !n.ring.IsLeader() || !n.caughtUp.Load() || now.Sub(tried) < min(drillRetry, every) {
			continue
		}
		due, err := n.drillDue(ctx, now, every)
		if err == nil && due {
			tried = now
			err = n.scheduledDrill(ctx)
		}
		if errors.Is(err, catalog.ErrEdition) {
			continue // the ring is being upgraded
		}
		if err != nil && ctx.Err() == nil {
			n.env.Log.Error("scheduled drill not done, it is tried again later", "err", err)
		}
	}
}

func (n *Node) scheduledDrill(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, drillLength)
	defer cancel()
	r, err := n.drill(ctx, DrillRequest{Studies: n.cfg.Drill.Studies}, true)
	if err == nil && !r.Good {
		n.env.Log.Error("drill: studies cannot be read without a site: osteon drill show says which", "drill", r.ID, "studies", r.FailedStudies)
	}
	return err
}

// drillDue reports whether the last drill, or the first pack, is old enough. While a node is down none is: it would only find that.
func (n *Node) drillDue(ctx context.Context, now time.Time, every time.Duration) (bool, error) {
	nodes := dataNodes(n.topo.placed())
	if len(nodes) < 2 || slices.ContainsFunc(nodes, func(m place.Node) bool { return !m.Live }) {
		return false, nil
	}
	var last time.Time
	for rec, err := range n.cat.Drills(ctx) {
		if err != nil {
			return false, err
		}
		last = rec.At
	}
	if last.IsZero() {
		p, err := n.cat.PackNumbered(ctx, 0)
		if errors.Is(err, catalog.ErrNotFound) {
			return false, nil
		}
		if err != nil {
			return false, err
		}
		last = p.SealedAt
	}
	return now.Sub(last) >= every, nil
}

// lastGoodDrill is since when nothing has been proven, in Unix seconds: the end of the last good drill, or, without one, when the first pack was sealed;
// 0: there is none.
func (n *Node) lastGoodDrill() float64 {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	drills, err := n.Drills(ctx)
	if err != nil {
		return 0
	}
	for _, d := range drills {
		if d.Good && d.SignedBy != "" && d.Instances > 0 {
			return float64(d.At.Add(time.Duration(d.Took)).Unix())
		}
	}
	p, err := n.cat.PackNumbered(ctx, 0)
	if err != nil {
		return 0
	}
	return float64(p.SealedAt.Unix())
}
