package member

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/load"
	"osteon/erasure/place"
	"osteon/raft/catalog"
)

const (
	// firstRoundMax is how long a read waits for all nodes to hand in their own images. That takes
	// one batch and one commit, unless a node is slow.
	firstRoundMax = 400 * time.Millisecond
	// sightMax is how long a read waits for slow nodes that matter. It waits lackingMax if the study
	// is recent, and as long again for the images that the answers name.
	sightMax, lackingMax = time.Second, 5 * time.Second
	// lackingLook is how often it looks for them.
	lackingLook = 25 * time.Millisecond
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
	holders := g.holders()
	isDown := func(n place.Node) bool { return !n.Live }
	// Nobody hands in a whole backlog for a read, so only the second round finds its studies.
	if !slices.ContainsFunc(holders.nodes, isDown) && g.hearAll(ctx, study) && study != "" && len(g.m.topo.Nodes()) == len(holders.listed) {
		return cluster.Hearing{}
	}
	sights := g.askSights(ctx, study, isRecent, holders)
	var h cluster.Hearing
	h.Lacks, h.Trails = g.awaitSights(ctx, sights, lacks)
	for _, sight := range sights {
		if h.Waiting == nil {
			h.Waiting = map[string]string{}
		}
		maps.Copy(h.Waiting, sight.Studies)
		h.Lacks = h.Lacks || sight.IsCut
	}
	if unheard := holders.without(sights); g.mayHideImages(unheard) {
		h.Unheard = g.contacts.endedAtSitesOf(unheard, g.m.topo.Nodes())
		h.IsSlow = slices.ContainsFunc(unheard, func(n place.Node) bool { return n.Live })
	}
	return h
}

// holders are the other nodes that may hold images which the catalog does not list yet. A node that
// has joined while this one was behind cannot be asked, so it counts as down.
type holders struct {
	listed []catalog.Node // all that the local catalog knows
	nodes  []place.Node
}

func (g *Gatherer) holders() *holders {
	h := &holders{listed: g.m.topo.Nodes(), nodes: g.others()}
	if from := g.gossip.Load(); from != nil {
		for _, m := range from.Members() {
			if m.Alive || m.Applied > g.m.cat.Applied() {
				h.learn(m.Node, m.Site)
			}
		}
	}
	return h
}

func (h *holders) learn(id place.NodeID, site place.SiteID) {
	if !slices.ContainsFunc(h.listed, func(n catalog.Node) bool { return n.ID == id }) && !slices.ContainsFunc(h.nodes, func(n place.Node) bool { return n.ID == id }) {
		h.nodes = append(h.nodes, place.Node{ID: id, Site: site})
	}
}

func (h *holders) without(sights map[place.NodeID]backlog.Sight) []place.Node {
	return slices.DeleteFunc(slices.Clone(h.nodes), func(n place.Node) bool { _, isHeard := sights[n.ID]; return isHeard })
}

// Sites returns the site of each other node that takes stores, for a Sight.
func (g *Gatherer) Sites() map[place.NodeID]place.SiteID {
	sites := map[place.NodeID]place.SiteID{}
	for _, n := range g.holders().nodes {
		sites[n.ID] = n.Site
	}
	return sites
}

// mayHideImages reports whether some nodes may be the only holders of an image. This node's own
// ack.single counts too, because earlier releases do not say theirs.
func (g *Gatherer) mayHideImages(nodes []place.Node) bool {
	return len(nodes) > 1 || len(nodes) == 1 && (g.m.cfg.AckSingle || g.contacts.isSingle(nodes[0].ID))
}

// hearAll reports whether the local catalog has caught up with every other data node.
func (g *Gatherer) hearAll(ctx context.Context, study string) bool {
	ctx, cancel := context.WithTimeout(ctx, firstRoundMax)
	defer cancel()
	return g.gather(ctx, study, func() bool { return true }) && ctx.Err() == nil
}

// askSights returns what the nodes know of a study. It stops waiting once enough have answered.
func (g *Gatherer) askSights(ctx context.Context, study string, isRecent bool, others *holders) map[place.NodeID]backlog.Sight {
	patience := sightMax
	if isRecent {
		patience = lackingMax
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	sights := map[place.NodeID]backlog.Sight{}
	if !g.mayHideImages(others.nodes) {
		return sights
	}
	question := Request{Sight: cmp.Or(study, backlog.AllStudies), SightAfter: g.m.cat.Applied()}
	g.askLive(ctx, question, func() bool { return !isRecent }, func(from place.NodeID, answer []byte) {
		var sight backlog.Sight
		if json.Unmarshal(answer, &sight) == nil {
			sights[from] = sight
		}
		for id, site := range sight.Sites {
			if id != g.m.id.Node {
				others.learn(id, site)
			}
		}
		if !g.mayHideImages(others.without(sights)) {
			cancel()
		}
	})
	return sights
}

// awaitSights waits until the local catalog has what the sights name, while there is hope of that.
func (g *Gatherer) awaitSights(ctx context.Context, sights map[place.NodeID]backlog.Sight, lacks func(backlog.Sight) bool) (isLacking, trails bool) {
	ctx, cancel := context.WithTimeout(ctx, lackingMax)
	defer cancel()
	lacking := slices.Collect(maps.Values(sights))
	var furthest uint64
	isAnyLed := false
	for _, sight := range lacking {
		furthest, isAnyLed = max(furthest, sight.Applied), isAnyLed || sight.Led
	}
	for {
		trails = furthest > g.m.cat.Applied()
		lacking = slices.DeleteFunc(lacking, func(sight backlog.Sight) bool { return !lacks(sight) })
		isLed := isAnyLed || g.m.ring.LastContact() < electionMax
		// A node that has trailed for long will not catch up now, and its answers say so anyway.
		isSettled := len(lacking) == 0 && (!trails || g.m.Lag() >= cluster.StaleAfter)
		if isSettled || !isLed || load.Pause(ctx, lackingLook) != nil {
			return len(lacking) > 0, trails && isLed
		}
	}
}
