package member

import (
	"context"
	"errors"
	"slices"
	"time"

	"osteon/dicomsvc/cluster"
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

// votes keeps Raft's servers and voters in line with the members in the catalog.
type votes struct{ m *Member }

// membersLoop keeps Raft's configuration in line with the catalog's members while this node leads: every
// member is in it, and 3 or 5 of them, spread over the sites, have a vote.
func (v *votes) membersLoop(ctx context.Context) {
	const name = "assign votes"
	deadSince := map[place.NodeID]time.Time{}
	for range cluster.Ticks(ctx, membersEvery) {
		v.noteDeaths(deadSince)
		if !v.m.ring.IsLeader() {
			v.m.jobs.Forget(name)
			continue
		}
		err := v.reconcileMembers(ctx, deadSince)
		if errors.Is(err, ring.ErrBehind) || errors.Is(err, errNotCaughtUp) {
			err = nil
		}
		v.m.jobs.Report(ctx, name, err)
	}
}

func (v *votes) noteDeaths(since map[place.NodeID]time.Time) {
	for _, m := range v.m.topo.Placed() {
		_, dead := since[m.ID]
		switch {
		case m.Live && dead:
			delete(since, m.ID)
		case !m.Live && !dead:
			since[m.ID] = v.m.env.Now()
		}
	}
}

// reconcileMembers makes at most one change; the next tick makes the next. The catalog of a node that leads since a moment ago may
// not have applied the log again yet, and list fewer members than there are: so nothing is changed before it has.
func (v *votes) reconcileMembers(ctx context.Context, deadSince map[place.NodeID]time.Time) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	if v.memberChange(deadSince) == nil {
		return nil
	}
	if !v.m.catchUpWithKeys(ctx) {
		return errNotCaughtUp
	}
	v.m.topo.Refresh(ctx)
	if change := v.memberChange(deadSince); change != nil {
		return change(ctx)
	}
	return nil
}

var errNotCaughtUp = errors.New("this node's catalog is still catching up")

// memberChange returns what is to be done next so that Raft's configuration is as the catalog here wants it; nil: nothing.
func (v *votes) memberChange(deadSince map[place.NodeID]time.Time) func(context.Context) error {
	servers := v.m.ring.Servers()
	remove := func(id place.NodeID) func(context.Context) error {
		return func(ctx context.Context) error { return v.m.ring.Remove(ctx, id) }
	}
	for _, m := range v.m.topo.Nodes() {
		at := slices.IndexFunc(servers, func(s ring.Server) bool { return s.Node == m.ID })
		switch {
		case m.State == catalog.NodeRemoved && at >= 0:
			return remove(m.ID)
		case m.State != catalog.NodeRemoved && at < 0:
			return func(ctx context.Context) error { return v.m.ring.AddNonvoter(ctx, m.ID, m.Incarnation) }
		case at >= 0 && servers[at].Incarnation < m.Incarnation:
			return remove(m.ID) // its log is lost; the next tick adds the new incarnation
		}
	}
	return v.voterChange(v.wantedVoters(servers, deadSince))
}

// voterChange returns the next step from the current voters to those that are wanted; nil: none.
func (v *votes) voterChange(want, current []place.NodeID) func(context.Context) error {
	if id, ok := nextVoter(v.m.topo.Placed(), want, current); ok {
		return func(ctx context.Context) error { return v.m.ring.Promote(ctx, id) }
	}
	if len(current) <= len(want) && slices.ContainsFunc(want, func(id place.NodeID) bool { return !slices.Contains(current, id) }) {
		return nil // wait for the wanted ones before taking votes away
	}
	// Nodes that are down or revoked go first, or the voters that remain could lack a majority.
	down := slices.DeleteFunc(slices.Clone(current), v.m.topo.Live)
	for _, id := range append(down, current...) {
		switch {
		case slices.Contains(want, id):
		case id == v.m.id.Node:
			return v.m.ring.Transfer
		default:
			return func(ctx context.Context) error { return v.m.ring.Demote(ctx, id) }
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

func (v *votes) wantedVoters(servers []ring.Server, deadSince map[place.NodeID]time.Time) (want, current []place.NodeID) {
	for _, s := range servers {
		if s.Voter {
			current = append(current, s.Node)
		}
	}
	nodes := slices.DeleteFunc(slices.Clone(v.m.topo.Placed()), func(m place.Node) bool {
		return v.m.topo.Duty(m.ID).Duty == catalog.DutyRevoked
	})
	for i := range nodes {
		since, dead := deadSince[nodes[i].ID]
		nodes[i].Live = !dead || v.m.env.Now().Sub(since) < voterGrace
	}
	return v.m.PlanVotes(nodes, current), current
}

// WantedVotes returns the nodes that should vote. Cordoned nodes vote as before. A draining node
// gives up its vote unless that leaves the ring with fewer voters; then it votes until it is
// removed.
func WantedVotes(nodes []place.Node, current []place.NodeID) []place.NodeID {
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
func (v *votes) spares(id place.NodeID, nodes []place.Node) bool {
	voters := v.m.Voters()
	others := 0
	for _, m := range nodes {
		if m.ID != id && m.Live && voters[m.ID] {
			others++
		}
	}
	return !voters[id] || 2*others > len(voters)
}

// topologyLoop keeps the view of the ring fresh.
func (m *Member) topologyLoop(ctx context.Context) {
	tick := time.NewTicker(topologyEvery)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		case <-m.ring.Changes():
		case <-m.livenessChanged:
		}
		m.jobs.Report(ctx, "read the list of nodes", m.topo.refresh(ctx))
		m.jobs.Report(ctx, "read the trusted keys", m.FollowTrust(ctx))
		m.jobs.Report(ctx, "save the addresses of other nodes", errors.Join(m.keepPeers(), m.tenure.keepShunned()))
	}
}

// Voters returns the nodes that have a vote in Raft's current configuration.
func (m *Member) Voters() map[place.NodeID]bool {
	voters := map[place.NodeID]bool{}
	for _, s := range m.ring.Servers() {
		if s.Voter {
			voters[s.Node] = true
		}
	}
	return voters
}
