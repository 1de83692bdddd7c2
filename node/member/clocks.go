package member

import (
	"context"
	"sync"
	"time"

	"osteon/dicomsvc/cluster"
	"osteon/erasure/place"
	"osteon/node/internal/clock"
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
type Clocks struct {
	m      *Member
	clock  *clock.Clock  // it is the Now of the member's Env
	saving chan struct{} // holds a token while clockFile is written
}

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

// Median returns the time by the median of the members' clocks. It returns config.ErrRing unless a
// majority answers and the ring trusts that time.
func (cl *Clocks) Median(ctx context.Context) (time.Time, error) {
	_, err := cl.compare(ctx)
	if err == nil && !cl.State().IsSettled {
		err = errUnsettled{}
	}
	return cl.Trusted(), err
}

func (cl *Clocks) askClock(ctx context.Context, p place.Node) PeerClock {
	c := PeerClock{Name: p.Name}
	began := cl.clock.Machine()
	facts, err := cl.m.AskFacts(ctx, p.ID)
	c.RTT = cl.clock.Machine().Sub(began)
	if c.Err = err; err == nil {
		c.Ahead = facts.Now.Sub(began.Add(c.RTT / 2))
		c.MTU = cl.m.link.PathMTU(ctx, p.ID)
	}
	return c
}

// clockLook is how often a node looks whether a delay waits for its clock.
const clockLook = 10 * time.Second

// clockLoop keeps this node's time, and tells it to the ring while a delay waits for it.
func (cl *Clocks) clockLoop(ctx context.Context) {
	cl.m.jobs.Run(ctx, nil, append(cl.timeJobs(), cluster.Job{Name: "report the time", Every: clockLook, Step: func(ctx context.Context) error {
		if !cl.m.caughtUp.Load() {
			return ring.ErrNoQuorum
		}
		return cl.Report(ctx)
	}})...)
}

// IsBehind reports whether this node's clock is earlier than its own certificate, as after a start
// without a clock battery.
func (cl *Clocks) IsBehind() bool {
	return cl.m.env.Now().Before(cl.m.link.CertificateExpiry().Add(-CertificateValidity - 24*time.Hour))
}

// HoldUp reports whether the delay of a request cannot begin or end, because this node does not
// trust the clocks yet.
func (cl *Clocks) HoldUp(r *catalog.RequestRecord) bool {
	st := cl.State()
	hasDelay := r.State == catalog.RequestApproved || r.State == catalog.RequestOpen && r.Kind == catalog.AdmitApprover
	return st.IsCompared && !st.IsSettled && hasDelay && !r.Ends.After(st.Most)
}

// Report tells the ring this node's time, if a delay is waiting for it and the time is trusted.
func (cl *Clocks) Report(ctx context.Context) error {
	if wanted, err := cl.m.cat.ClockWanted(ctx, cl.m.id.Node, cl.m.env.Now()); !wanted || err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, clockLook)
	defer cancel()
	if !cl.State().IsSettled {
		if _, err := cl.Median(ctx); err != nil {
			return nil // the delay waits
		}
	}
	return cl.m.Do(ctx, cl.m.System(), catalog.ReportNode{Node: cl.m.id.Node, At: cl.Trusted()})
}
