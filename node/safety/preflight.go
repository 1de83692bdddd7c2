package safety

import (
	"context"
	"slices"

	"osteon/erasure/place"
	"osteon/raft/catalog"
)

// Preflight says what a change of members does to the ring, before it is made.
type Preflight struct {
	Now   Survival `json:"now"`
	After Survival `json:"after"`
	// Lost is how many studies could not be read whole any more, however long one waits, if the nodes in question were gone for good.
	Lost int `json:"lost_studies,omitempty"`
	// Shards and Bytes are what the nodes in question hold of packs, Copies the instances that only journals have, theirs among them.
	Shards int   `json:"shards"`
	Bytes  int64 `json:"bytes"`
	Copies int   `json:"copies"`
}

// Preflight compares the ring with one that has only the nodes in then, with the given voters. It
// also counts the shards and copies in the slots that inQuestion selects. The shards of the node
// leaving, unless it is zero, move to other nodes first, or their packs are resealed. An empty
// archive survives what a new pack would.
func (as *Assessor) Preflight(ctx context.Context, then []place.Node, voters map[place.NodeID]bool, leaving place.NodeID, inQuestion func(place.Slot) bool) (f Preflight, err error) {
	now := as.topo.Placed()
	f.Now, f.After = as.RingSurvival(now, as.member.Voters()), as.RingSurvival(then, voters)
	before, after := weakest{nodes: now, lost: place.Lost(now)}, weakest{nodes: then, lost: place.Lost(then), leaving: leaving}
	if !leaving.IsZero() {
		after.nodes = as.reserve(ctx, then).Limit(then, 0)
		after.before, after.goal, after.resealed = now, place.Goal(then, as.policy.Survive()), f.After.Data
		for _, rule := range as.policy.Rules() {
			after.ruled = append(after.ruled, place.Goal(then, rule.Survive))
		}
	}
	lostCopies, lostDisks := map[string]bool{}, place.Lost(now)
	weigh := func(g place.Geometry, p place.Placement) (concerned int, isLost bool) {
		left := 0
		for _, slot := range lostDisks.Strike(p) {
			switch {
			case inQuestion != nil && inQuestion(slot):
				concerned++
			case slices.ContainsFunc(now, func(m place.Node) bool { return m.ID == slot.Node }):
				left++
			}
		}
		before.note(g, p)
		after.note(g, p)
		return concerned, concerned > 0 && left < g.K
	}
	// The copies come first, so that a version that is sealed meanwhile is found in its pack.
	err = as.eachCopied(ctx, func(study string, holders []place.NodeID) {
		if p := mirrorOf(now, holders); len(p) > 0 {
			concerned, isLost := weigh(place.Geometry{K: 1, M: len(p) - 1}, p)
			if f.Copies += min(concerned, 1); isLost {
				lostCopies[study] = true
			}
		}
	})
	if err != nil {
		return f, err
	}
	packs, err := catalog.GroupPacks(ctx, as.cat.Reader, catalog.Grouping{State: func(s place.Slot) any {
		return [...]any{inQuestion != nil && inQuestion(s), before.stateOf(s), after.stateOf(s)}
	}})
	if err != nil {
		return f, err
	}
	defer packs.Close()
	lostPacks := map[*catalog.PackGroup]bool{}
	for _, g := range packs.Groups {
		concerned, isLost := weigh(g.Sample.Geometry, g.Sample.Placement)
		f.Shards += concerned * int(g.Packs)
		f.Bytes += int64(concerned) * (g.ShardBytes + g.Packs)
		lostPacks[g] = isLost
	}
	if before.found != "" {
		f.Now.Data, f.After.Data = before.found, after.found
	}
	f.Lost, err = countStudies(packs, lostPacks, lostCopies)
	return f, err
}

// countStudies counts the studies that have a pack in a chosen group, or are among the others.
func countStudies(packs *catalog.PackGroups, chosen map[*catalog.PackGroup]bool, others map[string]bool) (int, error) {
	n, err := packs.Studies(chosen)
	if err != nil {
		return 0, err
	}
	for study := range others {
		counted, err := packs.HasStudy(study, chosen)
		if err != nil {
			return 0, err
		}
		if !counted {
			n++
		}
	}
	return n, nil
}

// ShardBytes returns the approximate size of each shard of a pack.
func ShardBytes(p *catalog.Pack) int64 { return p.StreamBytes/int64(max(1, p.Geometry.K)) + 1 }

// eachCopied calls f with the holders of every version that only journals have.
func (as *Assessor) eachCopied(ctx context.Context, f func(study string, holders []place.NodeID)) error {
	due, err := as.cat.Unsealed(ctx)
	if err != nil {
		return err
	}
	for _, d := range due {
		for v, err := range as.versions(ctx, d.Study) {
			if err != nil {
				return err
			}
			if v.State == catalog.VersionJournalled {
				f(d.Study, v.Holders)
			}
		}
	}
	return nil
}

// mirrorOf is the placement of whole copies at those holders that are nodes.
func mirrorOf(nodes []place.Node, holders []place.NodeID) (p place.Placement) {
	for _, m := range nodes {
		if slices.Contains(holders, m.ID) {
			p = append(p, place.Slot{Node: m.ID, Disk: m.Disk, Site: m.Site})
		}
	}
	return p
}

// RingSurvival returns the losses that stores, commitment, the quorum and new packs survive with
// the given nodes and voters.
func (as *Assessor) RingSurvival(nodes []place.Node, voters map[place.NodeID]bool) Survival {
	floor, _ := as.policy.CurrentFloor(nodes)
	s := Survival{
		Data:   as.newPacksSurvive(nodes),
		Stores: storesSurvive(nodes, as.ack.Single), Commitment: commitmentSurvives(nodes, floor),
		Quorum: quorumSurvives(nodes, voters),
	}
	if as.storesWith(nodes) == storesRefused {
		s.Stores = place.SurviveLost
	}
	if !hasQuorum(nodes, voters) {
		s.Quorum = place.SurviveLost
	}
	switch {
	case !s.Data.Meets(floor):
		s.Commitment = place.SurviveLost
	case !s.Quorum.Meets(s.Commitment): // nothing is sealed without one
		s.Commitment = s.Quorum
	}
	return s
}

// newPacksSurvive is what a pack survives that is placed on these nodes as the ring wants it.
func (as *Assessor) newPacksSurvive(nodes []place.Node) place.Survive {
	plan, err := place.Choose(nodes, as.policy.Wanted(nodes), []byte("what if"))
	if err != nil {
		return place.SurviveLost
	}
	return plan.Survives
}

// weakest is the least that anything noted survives among nodes. It matters on which nodes the shards are, and not which shard is where: so few
// placements are to be tried, each once.
type weakest struct {
	nodes   []place.Node
	lost    place.LostDisks // of them
	leaving place.NodeID    // zero, or a node whose shards go to these first
	found   place.Survive
	tried   map[string]bool

	// These matter only if a node leaves.
	before         []place.Node    // with that node
	goal, resealed place.Survive   // what a pack without a rule must survive, and does after a reseal
	ruled          []place.Survive // what the rules ask for
}

// triedMax bounds the placements that are remembered; more are tried again.
const triedMax = 1 << 16

// slotState holds all that note asks about a slot.
type slotState struct {
	listed, live, lost bool

	// These matter only if shards move.
	leaving, diskLeaves, takes bool
	takersAtSite               int // with the node that leaves
}

func (w *weakest) stateOf(slot place.Slot) slotState {
	s, moves := slotState{lost: w.lost[slot.Disk], leaving: slot.Node == w.leaving}, !w.leaving.IsZero()
	for _, m := range w.nodes {
		takes := moves && m.Data && m.Live && !m.Cordoned && !m.Draining && !m.Paused && m.Free != place.NoRoom
		if m.ID == slot.Node {
			s.listed, s.live, s.takes, s.diskLeaves = true, m.Live, takes, s.leaving && m.Leaves(slot.Disk)
		}
		if m.Site == slot.Site && (takes || m.ID == w.leaving) {
			s.takersAtSite++
		}
	}
	return s
}

func (w *weakest) note(g place.Geometry, p place.Placement) {
	p = w.lost.Strike(p)
	ids := make([]place.NodeID, 0, len(p))
	for _, slot := range p {
		ids = append(ids, slot.Node)
	}
	slices.SortFunc(ids, func(a, b place.NodeID) int { return slices.Compare(a[:], b[:]) })
	key := []byte{byte(g.K), byte(g.M)}
	for i := range ids {
		key = append(key, ids[i][:]...)
	}
	if w.tried[string(key)] {
		return
	}
	if w.tried == nil || len(w.tried) >= triedMax {
		w.tried = map[string]bool{}
	}
	w.tried[string(key)] = true
	moves := w.moves(g, p)
	s := place.Survives(g, place.Moved(p, moves...), func(id place.NodeID) bool {
		return slices.ContainsFunc(w.nodes, func(m place.Node) bool { return m.ID == id && m.Live })
	})
	if len(moves) > 0 {
		s = w.afterReseal(g, p, moves, s)
	}
	if w.found == "" || !s.Meets(w.found) {
		w.found = s
	}
}

// afterReseal returns what a pack survives if a reseal takes the place of moves that would break
// its promise. moved is what it survives after the moves. A group of packs names no study, so the
// promise is taken to be the strongest level in use that the pack meets.
func (w *weakest) afterReseal(g place.Geometry, p place.Placement, moves []place.Move, moved place.Survive) place.Survive {
	whole, goal, resealed := place.Survives(g, p, nil), w.goal, w.resealed
	for _, level := range w.ruled {
		if whole.Meets(level) && (level.Meets(goal) || !whole.Meets(goal)) {
			goal, resealed = level, level
		}
	}
	if place.Kept(g, p, moves, w.before).Meets(goal) {
		return moved
	}
	return resealed
}

// moves returns the moves that take a pack off the node that leaves.
func (w *weakest) moves(g place.Geometry, p place.Placement) []place.Move {
	if w.leaving.IsZero() {
		return nil
	}
	var away []int
	for i, slot := range p {
		if slot.Node == w.leaving {
			away = append(away, i)
		}
	}
	return place.Moves(g, p, away, w.nodes, nil)
}
