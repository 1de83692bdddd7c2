package member

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"osteon/dicomsvc/cluster"
	"osteon/erasure/place"
	"osteon/node/config"
	"osteon/raft/catalog"
	"osteon/raft/ring"
)

// PeerClock is how far a member's clock is ahead, give or take half of the round trip.
type PeerClock struct {
	Name  string
	Ahead time.Duration
	RTT   time.Duration
	MTU   int // of the path; 0: not known
	Err   error
}

// Clocks compares this node's clock with those of the other members. It is safe for concurrent use.
type Clocks struct{ m *Member }

// Ask compares clocks with all peers at once, and returns the results in the same order.
func (cl *Clocks) Ask(ctx context.Context, peers []place.Node) []PeerClock {
	clocks := make([]PeerClock, len(peers))
	var asking sync.WaitGroup
	for i, p := range peers {
		asking.Go(func() { clocks[i] = cl.askClock(ctx, p) }) // ends within factsTimeout
	}
	asking.Wait()
	return clocks
}

// Median returns the time by the median of all members' clocks; of two in the middle, it takes the
// earlier. It returns config.ErrRing unless a majority answers.
func (cl *Clocks) Median(ctx context.Context) (time.Time, error) {
	peers := slices.DeleteFunc(slices.Clone(cl.m.topo.Placed()), func(m place.Node) bool { return m.ID == cl.m.id.Node })
	ahead, err := middleClock(cl.Ask(ctx, peers))
	return cl.m.env.Now().Add(ahead), err
}

// middleClock returns how far the median of the peers' clocks and this node's own is ahead of the latter.
func middleClock(peers []PeerClock) (time.Duration, error) {
	ahead := []time.Duration{0}
	for _, c := range peers {
		if c.Err == nil {
			ahead = append(ahead, c.Ahead)
		}
	}
	if all := len(peers) + 1; 2*len(ahead) <= all {
		return 0, fmt.Errorf("%w: only %d of %d nodes reported their time, and a majority is needed; start the nodes that are down", config.ErrRing, len(ahead), all)
	}
	slices.Sort(ahead)
	return ahead[(len(ahead)-1)/2], nil
}

func (cl *Clocks) askClock(ctx context.Context, p place.Node) PeerClock {
	c := PeerClock{Name: p.Name}
	began := cl.m.env.Now()
	facts, err := cl.m.AskFacts(ctx, p.ID)
	c.RTT = cl.m.env.Now().Sub(began)
	if c.Err = err; err == nil {
		c.Ahead = facts.Now.Sub(began.Add(c.RTT / 2))
		c.MTU = cl.m.link.PathMTU(ctx, p.ID)
	}
	return c
}

// clockLook is how often a node looks whether a delay waits for its clock.
const clockLook = 10 * time.Second

// clockLoop tells the ring this node's time while a delay waits for it.
func (cl *Clocks) clockLoop(ctx context.Context) {
	cl.m.jobs.Run(ctx, nil, cluster.Job{Name: "report the time", Every: clockLook, Step: func(ctx context.Context) error {
		if !cl.m.caughtUp.Load() {
			return ring.ErrNoQuorum
		}
		return cl.Report(ctx)
	}})
}

// IsBehind reports whether this node's clock is earlier than its own certificate, as after a start
// without a clock battery. Such a time must not be recorded: once the clock is corrected, every
// delay would seem to be over.
func (cl *Clocks) IsBehind() bool {
	return cl.m.env.Now().Before(cl.m.link.CertificateExpiry().Add(-CertificateValidity - 24*time.Hour))
}

// Report tells the ring this node's time, if a delay is waiting for it.
func (cl *Clocks) Report(ctx context.Context) error {
	if cl.IsBehind() {
		return nil
	}
	if wanted, err := cl.m.cat.ClockWanted(ctx, cl.m.id.Node, cl.m.env.Now()); !wanted || err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, clockLook)
	defer cancel()
	return cl.m.Do(ctx, cl.m.System(), catalog.ReportNode{Node: cl.m.id.Node, At: cl.m.env.Now()})
}
