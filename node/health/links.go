package health

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"osteon/erasure/place"
	"osteon/node/internal/reach"
	"osteon/node/member"
	"osteon/raft/link"
)

// peersOf returns the nodes other than self, in the order of site and name.
func peersOf(self place.NodeID, nodes []place.Node) []place.Node {
	peers := slices.DeleteFunc(slices.Clone(nodes), func(n place.Node) bool { return n.ID == self })
	slices.SortFunc(peers, func(a, b place.Node) int { return cmp.Or(cmp.Compare(a.Site, b.Site), cmp.Compare(a.Name, b.Name)) })
	return peers
}

// examinePeers checks the path to each other node, and compares the clocks.
func (rep *Reporter) examinePeers(ctx context.Context, all *findings) {
	peers, note := peersOf(rep.id.Node, rep.topo.Placed()), all.note
	examineTime(ctx, rep.member, note)
	if len(peers) == 0 {
		note("clock", HealthUnknown, "", "no other node to compare with")
		return
	}
	var ports []reach.Result
	var probing sync.WaitGroup
	probing.Go(func() { ports = rep.probe(ctx, peers) }) // each probe has a timeout
	clocks := rep.member.Clocks().Ask(ctx, peers)
	probing.Wait()
	for i, c := range clocks {
		if c.Err != nil {
			found, remedy := rep.explainSilence(c.Err, ports[i])
			note := all.keyed(linkKey(rep.id.Name, c.Name))
			note("link to "+c.Name, HealthBad, rep.unlessLeftBehind(remedy), "no answer: %s", found)
			continue
		}
		if f, ok := detour(rep.member, peers[i]); ok && !ports[i].UDP { // otherwise the link returns soon
			if blocked, _ := ports[i].Fault(); blocked != "" {
				f.Found += ": " + blocked
			}
			*all = append(*all, f)
			continue
		}
		bulk := rep.cfg.LinkBulk
		if rep.id.Witness || !peers[i].Data { // no images take this path
			bulk = link.BulkQUIC.String()
		}
		h, found, remedy := judgePath(c, ports[i], bulk)
		if ports[i].Tested && !ports[i].UDP && !ports[i].TCP { // it answers, so it is running
			found = "its link port answers neither UDP nor TCP; the link works only over a connection that is already open"
			remedy = fmt.Sprintf("That node connects from %s. If its address has changed, correct its "+
				"link.advertise and restart it. Otherwise allow UDP and TCP to its link port.",
				connectionsTo(rep.member.Link(), peers[i].ID).Address)
		}
		note("link to "+c.Name, h, remedy, "%s", found)
	}
	examineClock(clocks, note)
}

func (rep *Reporter) probe(ctx context.Context, peers []place.Node) []reach.Result {
	addresses := make([]string, len(peers))
	for _, n := range rep.topo.Nodes() {
		if i := slices.IndexFunc(peers, func(p place.Node) bool { return p.ID == n.ID }); i >= 0 {
			addresses[i] = n.Address
		}
	}
	return reach.Net{ListenPacket: rep.env.ListenPacket, Dial: rep.env.Dial}.ProbeAll(ctx, addresses)
}

// explainSilence says why a node gave no answer, and what to do.
func (rep *Reporter) explainSilence(err error, port reach.Result) (found, remedy string) {
	switch _, otherEra := link.RefuserEra(err); {
	case otherEra:
		const follow = "That node must follow the recovered ring. Stop it, run osteon recover --follow %d there, and start it again."
		return err.Error(), fmt.Sprintf(follow, rep.member.Link().RingEpoch())
	case port.UDP, errors.Is(err, link.ErrRefused):
		return err.Error(), "That node's UDP port is open. Read its log, and run osteon doctor there to test the way back."
	case port.Tested:
		return port.Fault()
	}
	return err.Error(), "Start that node. If it is running, open its link port for UDP and TCP in both directions."
}

// judgePath judges the path to a node that answers. bulk is the setting link.bulk.
func judgePath(c member.PeerClock, port reach.Result, bulk string) (h Health, found, remedy string) {
	found = fmt.Sprintf("round trip %s", c.RTT.Round(10*time.Microsecond))
	if port.UDP {
		found += fmt.Sprintf(", packets of up to %d bytes", port.PacketBytes)
	}
	switch blocked, unblock := port.Fault(); {
	case blocked != "" && !port.UDP:
		return HealthWarn, blocked + "; the link works only over a connection that is already open", unblock
	case blocked != "" && bulk == link.BulkTCP.String():
		return HealthBad, blocked + "; no images reach that node, because link.bulk is tcp", unblock
	case blocked != "" && bulk != link.BulkQUIC.String():
		return HealthWarn, blocked + "; images take UDP instead, which is slower",
			unblock + " To do without TCP, set link.bulk to quic on all nodes."
	case port.DropsLarger:
		return HealthWarn, found + "; the path silently drops larger packets, which can stall stores",
			fmt.Sprintf("Let ICMP \"packet too big\" messages through, or set the MTU of the route to %d.", port.PacketBytes)
	case port.UDP && port.PacketBytes < mtuWarn:
		return HealthWarn, found, "A tunnel or VPN on the path carries only small packets. Raise its MTU to 1500."
	}
	return worse(c.RTT > rttWarn, false), found,
		"Stores and reads that need that node are delayed by the round trip. Check the network path and the load on both machines."
}

func examineClock(clocks []member.PeerClock, note noting) {
	clocks = slices.DeleteFunc(clocks, func(c member.PeerClock) bool { return c.Err != nil })
	if len(clocks) == 0 {
		note("clock", HealthUnknown, "", "no other node answers")
		return
	}
	offsets := make([]time.Duration, len(clocks))
	for i, c := range clocks {
		offsets[i] = max(0, c.Ahead.Abs()-c.RTT/2)
	}
	slices.Sort(offsets)
	off := offsets[(len(offsets)-1)/2] // this clock is wrong if most of the others differ from it
	note("clock", worse(off > clockWarn, off > clockBad), "Synchronize this machine's clock with chrony or systemd-timesyncd.", "the clock differs by %s from those of the other nodes", off.Round(time.Millisecond))
}
