package safety

import (
	"context"
	"errors"
	"slices"
	"time"

	"osteon/dicomsvc/cluster"
	"osteon/erasure/place"
	"osteon/raft/catalog"
)

const (
	drillLook   = 10 * time.Minute
	drillRetry  = 6 * time.Hour
	drillLength = 6 * time.Hour // longer than that no scheduled drill takes
)

// Run runs the scheduled drills until ctx ends. Only the leader drills.
func (dr *Driller) Run(ctx context.Context) {
	every := time.Duration(dr.schedule.Interval())
	if every <= 0 {
		return
	}
	const name = "run scheduled drills"
	var tried time.Time
	for range cluster.Ticks(ctx, min(drillLook, every)) {
		now := dr.env.Now()
		if !dr.member.Ring().IsLeader() || !dr.member.CaughtUp() {
			dr.member.Jobs().Forget(name)
			continue
		}
		due, err := dr.drillDue(ctx, now, every)
		if err == nil && due {
			if now.Sub(tried) < min(drillRetry, every) {
				continue
			}
			tried = now
			err = dr.scheduledDrill(ctx)
		}
		if errors.Is(err, catalog.ErrEdition) {
			err = nil // the ring is being upgraded
		}
		dr.member.Jobs().Report(ctx, name, err)
	}
}

func (dr *Driller) scheduledDrill(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, drillLength)
	defer cancel()
	r, err := dr.drill(ctx, dr.member.System(), DrillRequest{Studies: dr.schedule.Studies}, true)
	if err == nil && !r.Good {
		dr.env.Log.Error("drill found unreadable studies; run osteon drill show to list them", "drill", r.ID, "studies", r.FailedStudies)
	}
	return err
}

// drillDue reports whether the last drill, or the first pack, is old enough. While a node is down none is: it would only find that.
func (dr *Driller) drillDue(ctx context.Context, now time.Time, every time.Duration) (bool, error) {
	nodes := DataNodes(dr.topo.Placed())
	if len(nodes) < 2 || slices.ContainsFunc(nodes, func(m place.Node) bool { return !m.Live }) {
		return false, nil
	}
	var last time.Time
	for rec, err := range dr.cat.Drills(ctx) {
		if err != nil {
			return false, err
		}
		last = rec.At
	}
	if last.IsZero() {
		p, err := dr.cat.PackNumbered(ctx, 0)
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

// LastGood returns the end of the last good drill in Unix seconds. Before the first good drill it
// returns when the first pack was sealed, and without a pack 0.
func (dr *Driller) LastGood() float64 {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	drills, err := dr.Drills(ctx)
	if err != nil {
		return 0
	}
	for _, d := range drills {
		if d.Good && d.SignedBy != "" && d.Instances > 0 {
			return float64(d.At.Add(time.Duration(d.Took)).Unix())
		}
	}
	p, err := dr.cat.PackNumbered(ctx, 0)
	if err != nil {
		return 0
	}
	return float64(p.SealedAt.Unix())
}
