package node

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"time"

	"osteon/erasure/place"
	"osteon/raft/catalog"
	"osteon/raft/link"
)

// peerFacts is what a member says of itself when it is asked.
type peerFacts struct {
	Now     time.Time `json:"now"`
	Release string    `json:"release"`
	Edition int       `json:"edition"` // catalog.Edition of its program
	// Destroyed is the KEK epoch before which no member has keys, apart from the one that asks; 0 when that is not known.
	Destroyed uint32 `json:"destroyed,omitempty"`
}

// askFacts asks another member about itself.
func (n *Node) askFacts(ctx context.Context, id place.NodeID) (facts peerFacts, err error) {
	ctx, cancel := context.WithTimeout(ctx, doctorCall)
	defer cancel()
	answer, err := n.link.Call(ctx, id, link.KindAdmin, []byte(`{"facts":true}`))
	if err != nil {
		return facts, err
	}
	return facts, json.Unmarshal(answer, &facts)
}

// peerClock is how far a member's clock is ahead, give or take half of the round trip.
type peerClock struct {
	name  string
	ahead time.Duration
	rtt   time.Duration
	mtu   int // of the path; 0: not known
	err   error
}

// askClocks asks all peers at once and returns their answers in the same order.
func (n *Node) askClocks(ctx context.Context, peers []place.Node) []peerClock {
	clocks := make([]peerClock, len(peers))
	var asking sync.WaitGroup
	for i, p := range peers {
		asking.Go(func() { clocks[i] = n.askClock(ctx, p) }) // ends within doctorCall
	}
	asking.Wait()
	return clocks
}

// middleTime returns the time by the median of the members' clocks, this node's included; of two in the middle, by the earlier. It is an
// error when no majority of them answers.
func (n *Node) middleTime(ctx context.Context) (time.Time, error) {
	peers := slices.DeleteFunc(slices.Clone(n.topo.placed()), func(m place.Node) bool { return m.ID == n.id.Node })
	ahead, err := middleClock(n.askClocks(ctx, peers))
	return n.env.Now().Add(ahead), err
}

// middleClock returns how far the median of the peers' clocks and this node's own is ahead of the latter.
func middleClock(peers []peerClock) (time.Duration, error) {
	ahead := []time.Duration{0}
	for _, c := range peers {
		if c.err == nil {
			ahead = append(ahead, c.ahead)
		}
	}
	if all := len(peers) + 1; 2*len(ahead) <= all {
		return 0, fmt.Errorf("%w: %d of %d nodes tell their time; a majority has to", ErrRing, len(ahead), all)
	}
	slices.Sort(ahead)
	return ahead[(len(ahead)-1)/2], nil
}

func (n *Node) askClock(ctx context.Context, p place.Node) peerClock {
	c := peerClock{name: p.Name}
	began := n.env.Now()
	facts, err := n.askFacts(ctx, p.ID)
	c.rtt = n.env.Now().Sub(began)
	if c.err = err; err == nil {
		c.ahead = facts.Now.Sub(began.Add(c.rtt / 2))
		c.mtu = n.link.PathMTU(ctx, p.ID)
	}
	return c
}

// clockLook is how often a node looks whether a delay waits for its clock.
const clockLook = 10 * time.Second

// clockLoop tells the ring this node's time while a delay waits for it.
func (n *Node) clockLoop(ctx context.Context) {
	for range ticks(ctx, clockLook) {
		if !n.caughtUp.Load() {
			continue
		}
		if err := n.tellClock(ctx); err != nil && ctx.Err() == nil {
			n.env.Log.Debug("the ring has not heard this node's time", "err", err)
		}
	}
}

// clockIsBehind reports whether this node's clock shows a time before its certificate was made, as after a start without a battery: once it is set,
// every delay would seem to be over.
func (n *Node) clockIsBehind() bool {
	return n.env.Now().Before(n.link.CertificateExpiry().Add(-certificateValidity - 24*time.Hour))
}

// tellClock tells the ring this node's time if anything waits for it.
func (n *Node) tellClock(ctx context.Context) error {
	if n.clockIsBehind() {
		return nil
	}
	if wanted, err := n.cat.ClockWanted(ctx, n.id.Node, n.env.Now()); !wanted || err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, clockLook)
	defer cancel()
	return n.do(ctx, catalog.ReportNode{Node: n.id.Node, At: n.env.Now()})
}
