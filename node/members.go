package node

import (
	"context"
	"errors"
	"slices"
	"time"

	"osteon/erasure/place"
	"osteon/raft/catalog"
	"osteon/raft/ring"
)

const (
	membersEvery  = time.Second
	topologyEvery = 250 * time.Millisecond
	// voterGrace is how long a dead node keeps its vote before another takes over: a reboot must not
	// move votes around.
	voterGrace = 10 * time.Minute
)

// membersLoop keeps Raft's configuration in line with the catalog's members while this node leads: every
// member is in it, and 3 or 5 of them, spread over the sites, have a vote.
func (n *Node) membersLoop(ctx context.Context) {
	deadSince := map[place.NodeID]time.Time{}
	for range ticks(ctx, membersEvery) {
		n.noteDeaths(deadSince)
		if !n.ring.IsLeader() {
			continue
		}
		if err := n.reconcileMembers(ctx, deadSince); err != nil && ctx.Err() == nil && !errors.Is(err, ring.ErrBehind) {
			n.env.Log.Debug("members not yet as wanted", "err", err)
		}
	}
}

func (n *Node) noteDeaths(since map[place.NodeID]time.Time) {
	for _, m := range n.topo.placed() {
		_, dead := since[m.ID]
		switch {
		case m.Live && dead:
			delete(since, m.ID)
		case !m.Live && !dead:
			since[m.ID] = n.env.Now()
		}
	}
}

// reconcileMembers makes at most one change; the next tick makes the next. The catalog of a node that leads since a moment ago may
// not have applied the log again yet, and list fewer members than there are: so nothing is changed before it has.
func (n *Node) reconcileMembers(ctx context.Context, deadSince map[place.NodeID]time.Time) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	if n.memberChange(deadSince) == nil {
		return nil
	}
	if !n.catchUp(ctx) {
		return errNotCaughtUp
	}
	n.topo.refresh(ctx)
	if change := n.memberChange(deadSince); change != nil {
		return change(ctx)
	}
	return nil
}

var errNotCaughtUp = errors.New("the catalog here has not applied what is committed yet")

// memberChange returns what is to be done next so that Raft's configuration is as the catalog here wants it; nil: nothing.
func (n *Node) memberChange(deadSince map[place.NodeID]time.Time) func(context.Context) error {
	servers := n.ring.Servers()
	remove := func(id place.NodeID) func(context.Context) error {
		return func(ctx context.Context) error { return n.ring.Remove(ctx, id) }
	}
	for _, m := range n.topo.nodes() {
		at := slices.IndexFunc(servers, func(s ring.Server) bool { return s.Node == m.ID })
		switch {
		case m.State == catalog.NodeRemoved && at >= 0:
			return remove(m.ID)
		case m.State != catalog.NodeRemoved && at < 0:
			return func(ctx context.Context) error { return n.ring.AddNonvoter(ctx, m.ID, m.Incarnation) }
		case at >= 0 && servers[at].Incarnation < m.Incarnation:
			return remove(m.ID) // its log is lost; the next tick adds the new incarnation
		}
	}
	return n.voterChange(n.wantedVoters(servers, deadSince))
}

// voterChange returns the next step from the current voters to those that are wanted; nil: none.
func (n *Node) voterChange(want, current []place.NodeID) func(context.Context) error {
	if id, ok := nextVoter(n.topo.placed(), want, current); ok {
		return func(ctx context.Context) error { return n.ring.Promote(ctx, id) }
	}
	if len(current) <= len(want) && slices.ContainsFunc(want, func(id place.NodeID) bool { return !slices.Contains(current, id) }) {
		return nil // wait for the wanted ones before taking votes away
	}
	for _, id := range current {
		switch {
		case slices.Contains(want, id):
		case id == n.id.Node:
			return n.ring.Transfer
		default:
			return func(ctx context.Context) error { return n.ring.Demote(ctx, id) }
		}
	}
	return nil
}

// nextVoter returns the live node that should get a vote next: one of the site with the fewest, so that on the way to
// the wanted spread no site holds a majority longer than it must.
func nextVoter(nodes []place.Node, want, current []place.NodeID) (next place.NodeID, ok bool) {
	votes := map[place.SiteID]int{}
	for _, m := range nodes {
		if slices.Contains(current, m.ID) {
			votes[m.Site]++
		}
	}
	fewest := 0
	for _, id := range want {
		at := slices.IndexFunc(nodes, func(m place.Node) bool { return m.ID == id })
		if at < 0 || !nodes[at].Live || slices.Contains(current, id) {
			continue
		}
		if v := votes[nodes[at].Site]; !ok || v < fewest {
			next, fewest, ok = id, v, true
		}
	}
	return next, ok
}

func (n *Node) wantedVoters(servers []ring.Server, deadSince map[place.NodeID]time.Time) (want, current []place.NodeID) {
	for _, s := range servers {
		if s.Voter {
			current = append(current, s.Node)
		}
	}
	nodes := slices.DeleteFunc(slices.Clone(n.topo.placed()), func(m place.Node) bool {
		return n.topo.duty(m.ID).Duty == catalog.DutyRevoked
	})
	for i := range nodes {
		since, dead := deadSince[nodes[i].ID]
		nodes[i].Live = !dead || n.env.Now().Sub(since) < voterGrace
	}
	return wantedVotes(nodes, current), current
}

// wantedVotes returns who should vote. Nodes that only get nothing new vote as before. Those that are drained give their vote up where
// that does not leave the ring with fewer votes; else they keep it until they are removed.
func wantedVotes(nodes []place.Node, current []place.NodeID) []place.NodeID {
	nodes = slices.Clone(nodes)
	for i := range nodes {
		nodes[i].Cordoned = nodes[i].Draining
	}
	want, _ := place.Voters(nodes, current)
	for i := range nodes {
		nodes[i].Cordoned = false
	}
	if all, _ := place.Voters(nodes, current); len(all) > len(want) {
		return all
	}
	return want
}

// spares reports whether Raft can go on without a node: it has no vote, or a majority of the votes is at other live nodes.
func (n *Node) spares(id place.NodeID, nodes []place.Node) bool {
	voters := n.voters()
	others := 0
	for _, m := range nodes {
		if m.ID != id && m.Live && voters[m.ID] {
			others++
		}
	}
	return !voters[id] || 2*others > len(voters)
}

// topologyLoop keeps the view of the ring fresh.
func (n *Node) topologyLoop(ctx context.Context) {
	tick := time.NewTicker(topologyEvery)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		case <-n.ring.Changes():
		case <-n.gossipChanged:
		}
		n.topo.refresh(ctx)
		if err := n.keepPeers(); err != nil {
			n.env.Log.Error("write node identity", "err", err)
		}
	}
}

func (n *Node) voters() map[place.NodeID]bool {
	voters := map[place.NodeID]bool{}
	for _, s := range n.ring.Servers() {
		if s.Voter {
			voters[s.Node] = true
		}
	}
	return voters
}
