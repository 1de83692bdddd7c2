package health

import (
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"osteon/erasure/place"
	"osteon/node/internal/reach"
	"osteon/node/member"
	"osteon/raft/link"
)

// reachTimeout outlasts the lookups and the probe by which another node tries this node's address.
const reachTimeout = 20 * time.Second

// A reachAnswer is the answer to member.CallReach.
type reachAnswer struct {
	// Address is the sender's address in the catalog, and Reached says whether it works.
	Address string `json:"address"`
	Reached bool   `json:"reached"`
	// From is where the sender's packets come from.
	From netip.AddrPort `json:"from"`
}

// An addressWatch finds out whether other nodes can connect to link.advertise. A node with a wrong
// address otherwise looks healthy, because the others use the connections that it has opened.
type addressWatch struct {
	member     *member.Member
	advertised string

	misses int // rounds in a row in which no node reached the address
	fault  atomic.Pointer[Finding]
}

// connectionsTo describes the open connections with a node.
func connectionsTo(l *link.Link, node place.NodeID) link.PeerStats {
	for _, p := range l.Stats().Peers {
		if p.Peer.Node == node {
			return p
		}
	}
	return link.PeerStats{}
}

// answer tries the address that the catalog has for the sender.
func (w *addressWatch) answer(ctx context.Context, from place.NodeID, _ member.Request) ([]byte, error) {
	a := reachAnswer{From: connectionsTo(w.member.Link(), from).Address}
	for _, n := range w.member.Topology().Nodes() {
		if n.ID == from {
			env := w.member.Env()
			network := reach.Net{ListenPacket: env.ListenPacket, Dial: env.Dial}
			a.Address = n.Address
			a.Reached = reach.Names(ctx, n.Address, a.From) || network.Probe(ctx, n.Address).UDP
		}
	}
	return json.Marshal(a)
}

// ask returns the addresses at which the other nodes see this node, if none of them reaches it. A
// node that is silent, or that runs an older release, does not count.
func (w *addressWatch) ask(ctx context.Context) (seen []string) {
	peers := w.member.Link().Stats().Peers
	if slices.ContainsFunc(peers, func(p link.PeerStats) bool { return p.Accepted > 0 }) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, reachTimeout)
	defer cancel()
	answers := make([]reachAnswer, len(peers))
	var asking sync.WaitGroup
	for i, p := range peers {
		asking.Go(func() { // ends with ctx
			raw, err := w.member.Link().Call(ctx, p.Peer.Node, link.KindAdmin, []byte(`{"reach":true}`))
			if err != nil || json.Unmarshal(raw, &answers[i]) != nil {
				answers[i] = reachAnswer{}
			}
		})
	}
	asking.Wait()
	for _, a := range answers {
		if a.Reached {
			return nil
		}
		if a.Address == w.advertised && a.From.IsValid() { // a catalog may not have a new address yet
			seen = append(seen, a.From.String())
		}
	}
	slices.Sort(seen)
	return slices.Compact(seen)
}

func (w *addressWatch) step(ctx context.Context) error {
	seen := strings.Join(w.ask(ctx), " and ")
	if seen == "" {
		w.misses = 0
		w.fault.Store(nil)
		return nil
	}
	if w.misses++; w.misses < missesBroken {
		return nil
	}
	fault := &Finding{
		Check: "link.advertise", Health: HealthBad,
		Found: fmt.Sprintf("no other node reaches %s at its link.advertise, %s; they see it at %s",
			w.member.Self().Name, w.advertised, seen),
		Works: "The node serves its callers. New studies may get no shards on it.",
		Remedy: "If the machine's address has changed, correct link.advertise or its DNS name, and " +
			"restart the node. Otherwise forward that port to the node, for UDP and TCP.",
	}
	if w.fault.Swap(fault) == nil {
		w.member.Env().Log.Error("no other node reaches this node at link.advertise",
			"advertise", w.advertised, "seen_at", seen, "remedy", fault.Remedy)
	}
	return nil
}

func (w *addressWatch) concerns() []Finding {
	if fault := w.fault.Load(); fault != nil {
		return []Finding{*fault}
	}
	return nil
}
