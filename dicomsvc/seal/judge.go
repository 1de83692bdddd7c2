package seal

import (
	"cmp"
	"slices"

	"osteon/erasure/place"
	"osteon/erasure/plant"
	"osteon/erasure/room"
	"osteon/raft/catalog"
)

// renewal is what an encode replaces, and the plan that was the reason for it.
type renewal struct {
	packs []place.PackID
	plan  place.Plan
	why   string
	lazy  bool // it saves space, no more
	lost  bool // the old pack cannot be read; journals have its instances
	// leaves is set if the reseal only empties a node or a disk. Any pack that meets promise will do then.
	leaves  bool
	promise place.Survive

	reserve room.Reserve // what the new pack must leave; nil if it counts as a new study's

	shardsMin int // the new pack is not narrowed to fewer shards

	// dense asks for a dense pack. It must be gainMin percent smaller than bytesBefore.
	dense       bool
	gainMin     int
	bytesBefore int64
}

// accepts reports whether a pack of the plan is worth the reseal. The plan lacks the nodes that are
// full, or that did not take their shard.
func (r *renewal) accepts(plan place.Plan) bool {
	if r.leaves {
		return plan.Survives.Meets(r.promise)
	}
	return plan.Geometry == r.plan.Geometry && plan.Survives.Meets(r.plan.Survives)
}

// narrow is place.Narrow within the bound of a renewal, which may be nil.
func (r *renewal) narrow(wide place.Plan, bytes int64) place.Plan {
	if plan := place.Narrow(wide, bytes); r == nil || plan.Geometry.N() >= r.shardsMin {
		return plan
	}
	return wide
}

// resealJudge decides which packs of a study are worth being sealed anew. Whatever it finds due is not due any more once that is done
// on the same nodes, so that nothing is sealed over and over.
type resealJudge struct {
	nodes []place.Node
	plan  place.Plan    // of a new pack on the nodes that are up
	floor place.Survive // that somebody waits for, with the nodes that are up; empty: nobody
	bytes int64         // the most that one pack takes, counted as received
	hold  bool          // reseals that only save space must wait, because they would make backups stale

	reserve room.Reserve // what repair leaves free; only set while a node or a disk is emptied
	lowered bool         // an admin has lowered the floor for a time
}

// due returns what to do for the packs of a study; nil when they are best left as they are.
func (j *resealJudge) due(packs []catalog.StudyPack) *renewal {
	r := &renewal{plan: j.plan, lazy: true}
	room, versions := j.bytes, catalog.MaxPackVersions
	take := func(p *catalog.StudyPack, why string, lazy bool) {
		size, left := p.ReceivedBytes()-p.Dead.Bytes, p.Instances-p.Dead.Versions
		if len(r.packs) > 0 && (size > room || left > versions || len(r.packs) == catalog.MaxReplaced) {
			return
		}
		room, versions = room-size, versions-left
		r.packs, r.dense = append(r.packs, p.ID), (r.dense || p.Dense) && lazy && r.lazy
		if r.why == "" || r.lazy && !lazy {
			r.why = why
		}
		r.lazy = r.lazy && lazy
	}
	for i := range packs {
		if why, lazy := j.reason(&packs[i]); why != "" && !(lazy && j.hold) {
			take(&packs[i], why, lazy)
		}
	}
	if r.lazy && j.floor == "" {
		for i := range packs {
			if p := &packs[i].Pack; j.leavesByReseal(p, j.reserve.Limit(j.nodes, p.StreamBytes/int64(max(1, p.Geometry.K)))) {
				leaving := &renewal{packs: []place.PackID{p.ID}, plan: j.plan, leaves: true, promise: Promise(p, j.nodes, j.plan.Wanted)}
				leaving.why = "a move of its shard off a node or a disk would weaken it"
				return leaving
			}
		}
	}
	if len(r.packs) == 0 && j.floor == "" && !j.hold {
		for _, p := range j.many(packs) {
			take(p, "many small packs", true)
		}
	}
	if len(r.packs) == 0 {
		return nil
	}
	return r
}

// reason says why one pack should be sealed anew, "" when it should not, and whether that can wait.
func (j *resealJudge) reason(p *catalog.StudyPack) (why string, lazy bool) {
	whole := place.Survives(p.Geometry, p.Placement, nil)
	if j.floor != "" {
		if j.lowered && whole.Meets(place.SurviveSite) && !j.plan.Survives.Meets(place.SurviveSite) {
			return "", false // earlier commitments rely on its shards at the absent site
		}
		now := place.Survives(p.Geometry, place.Lost(j.nodes).Strike(p.Placement), func(id place.NodeID) bool {
			return slices.ContainsFunc(j.nodes, func(n place.Node) bool { return n.ID == id && n.Live })
		})
		if !now.Meets(j.floor) && now != place.SurviveLost && j.plan.Survives.Meets(j.floor) {
			return "a commitment waits for it", false
		}
		return "", false
	}
	if !whole.Meets(j.plan.Wanted) && j.plan.Survives.Meets(whole) && j.plan.Survives != whole && !j.spreads(p) {
		return "it survives less than it should", false
	}
	if !j.plan.Survives.Meets(j.plan.Wanted) && !j.plan.Survives.Meets(whole) && !plant.Is(plant.ResealWeaker) {
		return "", false // nothing is worth being weaker
	}
	if j.isCordonedOff(whole) {
		return "", false
	}
	if p.Dead.Bytes > 0 && p.Dead.Bytes >= p.ReceivedBytes()/resealDeadShare {
		return "part of it was deleted", true
	}
	if !j.plan.Fallback && j.wastesSpace(p) {
		return "it takes more space than it needs", true
	}
	return "", false
}

// leavesByReseal reports whether shards of p must leave their node or disk, a move would break the
// pack's promise or finds no room among the takers, and a new pack keeps the promise. Repair makes no such move.
func (j *resealJudge) leavesByReseal(p *catalog.Pack, takers []place.Node) bool {
	away := place.Leaving(p.Placement, j.nodes)
	if len(away) == 0 || !j.plan.Survives.Meets(Promise(p, j.nodes, j.plan.Wanted)) {
		return false
	}
	moves := place.Moves(p.Geometry, p.Placement, away, takers, p.ID[:])
	return !place.Kept(p.Geometry, p.Placement, moves, j.nodes).Meets(place.Goal(j.nodes, j.plan.Wanted)) ||
		len(moves) < len(away) && len(moves) < len(place.Moves(p.Geometry, p.Placement, away, j.nodes, p.ID[:]))
}

// Promise returns what a pack must survive that replaces p for a drain or a disk's retirement.
func Promise(p *catalog.Pack, nodes []place.Node, want place.Survive) place.Survive {
	return place.Weaker(place.Goal(nodes, want), place.Survives(p.Geometry, p.Placement, nil))
}

// isCordonedOff reports whether a cordon may be the reason why a new pack would survive less than
// an old one. A cordon is no decision to shrink the ring.
func (j *resealJudge) isCordonedOff(old place.Survive) bool {
	return !j.plan.Survives.Meets(old) &&
		slices.ContainsFunc(j.nodes, func(n place.Node) bool { return n.Data && n.Cordoned && !n.Draining })
}

// WouldReseal reports whether a ring of these nodes replaces p by a pack of the plan.
func WouldReseal(p catalog.Pack, plan place.Plan, nodes []place.Node) bool {
	why, _ := (&resealJudge{nodes: nodes, plan: plan}).reason(&catalog.StudyPack{Pack: p})
	return why != ""
}

// wastesSpace reports whether a new pack would be a tenth smaller.
func (j *resealJudge) wastesSpace(p *catalog.StudyPack) bool {
	saves := func(g place.Geometry) bool { return 10*g.N()*p.Geometry.K <= 9*p.Geometry.N()*g.K }
	return saves(j.plan.Geometry) && saves(place.Narrow(j.plan, p.ReceivedBytes()-p.ManifestSize-p.Dead.Bytes).Geometry)
}

// spreads reports whether a pack is weak only because nodes that hold two of its shards stand in for others: these come back, or repair
// moves shards, which costs less than a new pack.
func (j *resealJudge) spreads(p *catalog.StudyPack) bool {
	if !isCrowded(&p.Pack) {
		return false
	}
	_, better := place.Better(p.Geometry, p.Placement, j.nodes, j.plan.Wanted, p.ID[:])
	return better || j.plan.Fallback
}

// many returns the small packs of a study that are worth being joined: as many as are together no smaller than the largest of them, so
// that what is joined grows by half at least each time and nothing is written too often.
func (j *resealJudge) many(packs []catalog.StudyPack) []*catalog.StudyPack {
	var small []*catalog.StudyPack
	for i := range packs {
		whole := place.Survives(packs[i].Geometry, packs[i].Placement, nil)
		if packs[i].ReceivedBytes() < j.bytes/2 && (j.plan.Survives.Meets(whole) || j.plan.Survives.Meets(j.plan.Wanted)) && !j.isCordonedOff(whole) {
			small = append(small, &packs[i])
		}
	}
	slices.SortStableFunc(small, func(a, b *catalog.StudyPack) int { return cmp.Compare(a.ReceivedBytes(), b.ReceivedBytes()) })
	var total int64
	joined := 0
	for i, p := range small {
		if total += p.ReceivedBytes(); total > j.bytes {
			break
		}
		if total >= 2*p.ReceivedBytes() {
			joined = i + 1
		}
	}
	if joined < resealManyMin {
		return nil
	}
	return small[:joined]
}
