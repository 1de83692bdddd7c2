package member

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/cluster"
	"osteon/erasure/place"
)

const (
	// firstRoundMax is how long a read waits for all nodes to hand in their own images. That takes
	// one batch and one commit, unless a node is slow.
	firstRoundMax = 400 * time.Millisecond
	// sightMax is how long a read waits for slow nodes that matter. It waits lackingMax if the study
	// is recent, and as long again for the images that the answers name.
	sightMax, lackingMax = time.Second, 5 * time.Second
	// electionMax is for how long after the leader was last heard a read hopes for another one.
	electionMax = 5 * time.Second
)

// Hear implements cluster.Config.Hear. lacks reports whether a Sight has images that this node
// cannot list.
//
// In a sound ring, one round is enough: each node hands in the images that it has received, and
// says at which index. Otherwise the nodes say what they hold, second copies included. Every image
// has two holders, so one node need not answer that.
func (g *Gatherer) Hear(ctx context.Context, study string, isRecent bool, lacks func(backlog.Sight) bool) cluster.Hearing {
	others := g.others()
	isDown := func(n place.Node) bool { return !n.Live }
	if study == "" || !slices.ContainsFunc(others, isDown) {
		if g.hearAll(ctx, study) {
			return cluster.Hearing{}
		}
	}
	sights := g.askSights(ctx, study, isRecent, others)
	var h cluster.Hearing
	h.Lacks, h.Trails = g.awaitSights(ctx, sights, lacks)
	unheard := slices.DeleteFunc(others, func(n place.Node) bool { _, heard := sights[n.ID]; return heard })
	if len(unheard) > g.spare() {
		h.Unheard = g.contacts.endedAtSitesOf(unheard, g.m.topo.Nodes())
		h.IsSlow = slices.ContainsFunc(unheard, func(n place.Node) bool { return n.Live })
	}
	return h
}

// spare returns how many nodes need not answer.
func (g *Gatherer) spare() int {
	if g.m.cfg.AckSingle {
		return 0
	}
	return 1
}

// hearAll reports whether the local catalog has caught up with every other data node.
func (g *Gatherer) hearAll(ctx context.Context, study string) bool {
	patience := firstRoundMax
	if study == "" { // no second round can name the images of all studies
		patience = sightMax
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	return g.gather(ctx, study, func() bool { return true }) && ctx.Err() == nil
}

// askSights returns what the nodes know of a study. It stops waiting once enough have answered.
func (g *Gatherer) askSights(ctx context.Context, study string, isRecent bool, others []place.Node) map[place.NodeID]backlog.Sight {
	patience := sightMax
	if isRecent {
		patience = lackingMax
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	sights := map[place.NodeID]backlog.Sight{}
	if len(others) <= g.spare() {
		return sights
	}
	question := Request{Sight: study, SightAfter: g.m.cat.Applied()}
	if study == "" {
		question.Sight = noStudy
	}
	g.askLive(ctx, question, func() bool { return !isRecent }, func(from place.NodeID, answer []byte) {
		var sight backlog.Sight
		if json.Unmarshal(answer, &sight) == nil {
			sights[from] = sight
		}
		if len(others)-len(sights) <= g.spare() {
			cancel()
		}
	})
	return sights
}

// noStudy is the UID of no study. A Sight of it has only the node's log index.
const noStudy = "0"

// awaitSights waits until the local catalog has what the sights name, while there is hope of that.
func (g *Gatherer) awaitSights(ctx context.Context, sights map[place.NodeID]backlog.Sight, lacks func(backlog.Sight) bool) (isLacking, trails bool) {
	ctx, cancel := context.WithTimeout(ctx, lackingMax)
	defer cancel()
	for {
		applied, isLed := g.m.cat.Applied(), g.m.ring.LastContact() < electionMax
		isLacking, trails = false, false
		for _, sight := range sights {
			isLacking = isLacking || lacks(sight)
			trails = trails || sight.Applied > applied
			isLed = isLed || sight.Led
		}
		// A node that has trailed for long will not catch up now, and its answers say so anyway.
		if !isLed || ctx.Err() != nil || !isLacking && (!trails || g.m.Lag() >= cluster.StaleAfter) {
			return isLacking, trails && isLed
		}
		if g.m.cat.WaitApplied(ctx, applied+1) != nil {
			cancel() // the next round is the last
		}
	}
}
