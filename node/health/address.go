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
const reachTimeout = 30 * time.Second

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
			a.Address = n.Address
		}
	}
	targets := reach.Endpoints(ctx, a.Address)
	if a.Reached = slices.Contains(targets, a.From); a.Reached {
		return json.Marshal(a)
	}
	taken := reach.Endpoints(ctx, w.advertised)
	for _, p := range w.member.Link().Stats().Peers {
		taken = append(taken, p.Address)
	}
	if !leadsElsewhere(targets, taken, a.From) {
		env := w.member.Env()
		r := reach.Net{ListenPacket: env.ListenPacket, Dial: env.Dial}.Probe(ctx, a.Address)
		if !r.Tested && !r.Simulated {
			return nil, member.Refuse(member.CodeUnavailable, "this node could not try the address")
		}
		a.Reached = r.UDP
	}
	return json.Marshal(a)
}

// leadsElsewhere reports whether a node other than the sender would answer a probe of the targets.
// A probe does not tell who answers.
func leadsElsewhere(targets, taken []netip.AddrPort, sender netip.AddrPort) bool {
	return slices.ContainsFunc(targets, func(t netip.AddrPort) bool {
		return slices.Contains(taken, t) || t.Addr().IsLoopback() && !sender.Addr().IsLoopback()
	})
}

// ask returns the addresses at which the other nodes see this node, and the nodes that tried, if none
// of them reaches it. all is false if a connected node is silent, or runs an older release.
func (w *addressWatch) ask(ctx context.Context) (seen, tried []string, all bool) {
	peers := w.member.Link().Stats().Peers
	if slices.ContainsFunc(peers, func(p link.PeerStats) bool { return p.Accepted > 0 }) {
		return nil, nil, false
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
	for i, a := range answers {
		if a.Reached {
			return nil, nil, false
		}
		if a.Address == w.advertised && a.From.IsValid() { // a catalog may not have a new address yet
			seen = append(seen, a.From.String())
			tried = append(tried, w.member.Topology().Label(peers[i].Peer.Node))
		}
	}
	slices.Sort(seen)
	slices.Sort(tried)
	return slices.Compact(seen), tried, len(tried) == len(peers)
}

func (w *addressWatch) step(ctx context.Context) error {
	addresses, tried, all := w.ask(ctx)
	seen := strings.Join(addresses, " and ")
	if seen == "" {
		w.misses = 0
		w.fault.Store(nil)
		return nil
	}
	if w.misses++; w.misses < missesBroken {
		return nil
	}
	fault := unreachedFinding(w.member.Self().Name, w.advertised, seen, tried, all)
	if last := w.fault.Swap(fault); all && (last == nil || last.Health != fault.Health) {
		w.member.Env().Log.Error("no other node reaches this node at link.advertise",
			"advertise", w.advertised, "seen_at", seen, "remedy", fault.Remedy)
	}
	return nil
}

// unreachedFinding is only a warning unless all connected nodes have tried the address.
func unreachedFinding(name, advertised, seen string, tried []string, all bool) *Finding {
	health, who := HealthBad, "no other node reaches"
	if !all {
		health, who = HealthWarn, strings.Join(tried, " and ")+" cannot reach"
	}
	return &Finding{
		Check: "link.advertise", Health: health,
		Found: fmt.Sprintf("%s %s at its link.advertise, %s; they see it at %s", who, name, advertised, seen),
		Works: "The node serves its callers. New studies may get no shards on it.",
		Remedy: "If the machine's address has changed, correct link.advertise or its DNS name, and " +
			"restart the node. Otherwise forward that port to the node, for UDP and TCP.",
	}
}

func (w *addressWatch) concerns() []Finding {
	if fault := w.fault.Load(); fault != nil {
		return []Finding{*fault}
	}
	return nil
}
