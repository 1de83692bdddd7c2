package bench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"
)

// The work of a Step.InTurn is cut into turnsMax parts, or into fewer where they would be shorter than turnLeast.
const (
	turnsMax  = 10
	turnLeast = 400 * time.Millisecond
)

// newTwin starts a second ring with so many instances, in the place of the one before.
func newTwin(instances int) Event {
	return func(ctx context.Context, p *play) error {
		if err := p.endTwin(); err != nil {
			return err
		}
		cfg := p.ring.cfg
		cfg.Dir += "2"
		ring, err := StartRing(ctx, cfg)
		if err != nil {
			return err
		}
		p.twin = &play{Options: p.Options, scenario: p.scenario, ring: ring, profile: p.profile}
		if _, err := filling(instances)(ctx, p.twin); err != nil {
			return err
		}
		return await(ctx, p.twin.patience(), sealed.Name, func() bool { return sealed.Met(ctx, p.twin) })
	}
}

func endTwin(_ context.Context, p *play) error { return p.endTwin() }

func (p *play) endTwin() error {
	if p.twin == nil {
		return nil
	}
	ring := p.twin.ring
	p.twin = nil
	ring.Close()
	return os.RemoveAll(ring.cfg.Dir)
}

// inTurn plays a Step.InTurn. Its conditions are awaited at the ring whose turn it was, so that what one puts off does not slow the other.
func (p *play) inTurn(ctx context.Context, s Step) error {
	if p.twin == nil || len(s.Work) != 1 {
		return errors.New("a step in turn needs a twin, and one work")
	}
	var sums [2]*Result
	turns := min(max(p.Duration/turnLeast, 2), turnsMax)
	for turn := range 2 * int(turns) {
		side := (turn + 1) / 2 % 2 // each is first as often as the other
		at := []*play{p, p.twin}[side]
		result, err := at.briefly(ctx, s.Work[0], p.Duration/turns)
		if err != nil {
			return err
		}
		for _, c := range s.Until {
			if err := await(ctx, at.patience(), c.Name, func() bool { return c.Met(ctx, at) }); err != nil {
				return err
			}
		}
		if sums[side] == nil {
			sums[side] = result
		} else {
			sums[side].add(result)
		}
	}
	own, base, work := sums[0], sums[1], sums[0].Scenario
	twin := fmt.Sprintf("%d instances", p.twin.stored().count)
	if err := errors.Join(p.judge(s, own), p.judge(Step{Name: twin + " beside " + s.Name}, base)); err != nil {
		return err
	}
	p.compare(s.Name, work, own, base, "with "+twin)
	for _, at := range []float64{50, 99} {
		p.find(s.Name, fmt.Sprintf("%s, p%.0f against that with %s", work, at, twin),
			float64(own.Latency.ValueAtPercentile(at))/float64(max(base.Latency.ValueAtPercentile(at), 1)), "")
	}
	return nil
}

// briefly does a work for another time than that of the options.
func (p *play) briefly(ctx context.Context, work Work, d time.Duration) (*Result, error) {
	defer func(whole time.Duration) { p.Duration = whole }(p.Duration)
	p.Duration = d
	return work(ctx, p)
}
