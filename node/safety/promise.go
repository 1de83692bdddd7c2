package safety

import (
	"fmt"
	"slices"

	"osteon/erasure/place"
	"osteon/node/member"
	"osteon/raft/catalog"
)

// editionResealFirst is the first edition whose nodes reseal a pack in place of a move that weakens it.
const editionResealFirst = 8

// releaseStops names the nodes that would weaken packs during a drain, because their release is too
// old. Each node decides for itself which shards it takes.
func releaseStops(nodes []member.Release) (stops []string) {
	for _, n := range nodes {
		if n.Edition > 0 && n.Edition < editionResealFirst {
			stops = append(stops, fmt.Sprintf("the earlier release on node %s leaves packs weak (upgrade that node first)", n.Node))
		}
	}
	return stops
}

// brokenPromises names the levels that the nodes in then meet less well than those in before.
// ring is the level for studies without a rule. Auto stands for what before gives by default.
func (pol *Policy) brokenPromises(before, then []place.Node, ring place.Survive) (stops []string) {
	check := func(studies string, want place.Survive) {
		promise := place.Goal(before, want)
		level := place.Goal(then, promise)
		stop := fmt.Sprintf("%s %s, but should survive %s", studies, protection(level), promise.Phrase())
		if level == place.SurviveLost {
			stop = belowTarget(level, promise)
		}
		if !level.Meets(promise) && !slices.Contains(stops, stop) {
			stops = append(stops, stop)
		}
	}
	check("studies", ring)
	for _, rule := range pol.Rules() {
		check("studies with a rule", rule.Survive)
	}
	return stops
}

// withoutCordons returns the nodes without the cordons that are no part of a drain. Such a cordon
// is no decision to give up protection.
func withoutCordons(nodes []place.Node) []place.Node {
	nodes = slices.Clone(nodes)
	for i := range nodes {
		nodes[i].Cordoned = nodes[i].Draining
	}
	return nodes
}

// promiseStops names the promises that the ring cannot keep if the node at that index of before
// gets the duty. then is the ring after the change.
func (pol *Policy) promiseStops(before, then []place.Node, at int, duty catalog.Duty) []string {
	before = slices.Clone(before)
	switch {
	case duty == catalog.DutyDraining:
		before[at].Draining = false
		return pol.brokenPromises(withoutCordons(before), then, pol.Survive())
	case place.IsEmptying(then): // the packs that are resealed meanwhile would get less
		return pol.brokenPromises(before, then, pol.Survive())
	case duty == catalog.DutyCordoned: // stored packs stay as they are
		before[at].Cordoned = false
		return pol.brokenPromises(before, then, pol.promise())
	case pol.Survive() == place.SurviveAuto: // the node is drained or dead, and the default follows the ring
		return pol.brokenPromises(withoutCordons(before), withoutCordons(then), place.SurviveNone)
	}
	return pol.brokenPromises(withoutCordons(before), withoutCordons(then), pol.Survive())
}

// RetirementStops says why the ring could not empty a disk of a node and keep its promises. The
// shards of a cordoned node cannot move to its other disks.
func (as *Assessor) RetirementStops(node place.NodeID) []string {
	nodes := as.topo.Placed()
	if !slices.ContainsFunc(nodes, func(n place.Node) bool { return n.ID == node && n.Cordoned && !n.Draining }) {
		return nil
	}
	stops := as.policy.brokenPromises(withoutCordons(nodes), nodes, as.policy.Survive())
	for i := range stops {
		stops[i] = "while its node is cordoned, " + stops[i]
	}
	return stops
}
