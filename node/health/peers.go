package health

import (
	"context"
	"errors"
	"slices"
	"time"

	"osteon/erasure/place"
	"osteon/node/member"
	"osteon/raft/link"
)

const (
	// watchEvery is the interval of the checks that run in the background.
	watchEvery = 15 * time.Second
	// missesBroken is how many calls in a row a running node must miss. Gossip notices a dead node
	// sooner.
	missesBroken = 2
)

// A peerState is the result of the last calls to another node.
type peerState struct {
	// clock is from the last answer, so that the node's silence neither begins nor ends a fault.
	clock  *member.PeerClock
	misses int
	// detours counts the calls in a row that were answered over TCP or through a relay.
	detours int
}

// A peerWatch finds a wrong clock and broken links. A call can take seconds, so the quick checks
// only read its last result.
type peerWatch struct {
	rep    *Reporter
	states map[place.NodeID]peerState
}

func (w *peerWatch) step(ctx context.Context) error {
	rep := w.rep
	peers := peersOf(rep.id.Node, rep.topo.Placed())
	live := slices.DeleteFunc(slices.Clone(peers), func(n place.Node) bool { return !n.Live })
	for i, c := range rep.member.Clocks().Ask(ctx, live) {
		s := w.states[live[i].ID]
		switch _, answered := errors.AsType[*link.RemoteError](c.Err); {
		case c.Err == nil:
			s = peerState{clock: &c, detours: s.detours + 1}
		case answered:
			s.misses = 0
		case rep.topo.Live(live[i].ID):
			s.misses++
		}
		w.states[live[i].ID] = s
	}
	var found findings
	var clocks []member.PeerClock
	for _, n := range peers {
		s := w.states[n.ID]
		if s.clock != nil {
			clocks = append(clocks, *s.clock)
		}
		switch f, detoured := detour(rep.member, n); {
		case s.misses >= missesBroken:
			found = append(found, brokenLink(rep.id.Name, n.Name))
		case !n.Live:
			w.states[n.ID] = peerState{clock: s.clock}
		case !detoured:
			w.states[n.ID] = peerState{clock: s.clock, misses: s.misses}
		case s.detours >= missesBroken:
			found = append(found, f)
		}
	}
	examineClock(clocks, found.note)
	rep.lastPeers.Store(&found)
	return nil
}

func brokenLink(self, peer string) Finding {
	return Finding{
		Check: "link to " + peer, Key: linkKey(self, peer), Health: HealthBad,
		Found:  "node " + self + " gets no answer on its link to " + peer,
		Works:  "Both nodes go on working with the nodes that they can reach.",
		Remedy: "Check the network and the firewalls between them. Run osteon doctor on both nodes.",
	}
}

// detour returns the warning about a peer that this node reaches only over TCP or through a relay.
func detour(m *member.Member, peer place.Node) (f Finding, ok bool) {
	self, route := m.Self().Name, connectionsTo(m.Link(), peer.ID)
	f = brokenLink(self, peer.Name)
	f.Health, f.Works = HealthWarn, "Both nodes store, find and read images, but more slowly."
	if route.OverTCP {
		f.Key = "udp/" + f.Key
		f.Found = "UDP is blocked between " + self + " and " + peer.Name + ", so their link uses TCP"
		f.Remedy = "Allow UDP on the link port between the nodes in both directions, in every firewall on the path."
		return f, true
	}
	f.Found += ", so " + m.Topology().Label(route.Relay) + " relays their traffic"
	return f, !route.Relay.IsZero()
}

// linkKey is the Key of a link that gives no answer. It is the same at both ends.
func linkKey(a, b string) string { return "link/" + min(a, b) + "/" + max(a, b) }
