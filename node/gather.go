package node

import (
	"context"
	"encoding/json"
	"sync"
	"time"

	"osteon/dicomsvc"
	"osteon/erasure/place"
	"osteon/raft/link"
)

const (
	// silenceLooks times silenceLook, and two round trips, without a packet from a node that was asked something: it is silent. Its transport acknowledges a
	// question long before, whatever the answer waits for. A stall of this process costs one look only.
	silenceLook  = 50 * time.Millisecond
	silenceLooks = 4
	// silenceKept is how long a node that stays silent is not asked again: gossip has called it down by then.
	silenceKept = 3 * time.Second
	// gatherHeldMax is for how long, since the leader was last heard, a retrieval waits for second copies: an election, and a partner's patience with the receiver.
	gatherHeldMax = 5 * time.Second
)

// gather waits until the catalog here has what the nodes that are up had acknowledged of a study at the call, of any where study is empty. What they do not
// answer before ctx ends is left out. A study that is all sealed hardly grows: for it, a hurried caller gives a silent node up. It reports whether every
// node that holds data has answered.
func (n *Node) gather(ctx context.Context, study string, hurried bool) (all bool) {
	if _, led := n.ring.Leader(); !led { // without a leader nothing is applied
		return false
	}
	var rests func() bool
	if hurried {
		rests = func() bool { return n.rests(ctx, study) }
	}
	return n.awaitAnswered(ctx, peerRequest{Applied: &study}, rests)
}

// gatherHeld waits until the catalog here has all that the nodes which are not silent have of a study. On an island that would never be.
func (n *Node) gatherHeld(ctx context.Context, study string) {
	left := gatherHeldMax - n.ring.LastContact()
	if left <= 0 || n.rests(ctx, study) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, left)
	defer cancel()
	n.awaitAnswered(ctx, peerRequest{Held: study}, func() bool { return true })
}

// rests reports whether a study is known here and all sealed.
func (n *Node) rests(ctx context.Context, study string) bool {
	s, err := n.cat.Study(ctx, study)
	return err == nil && s.Unsealed == 0
}

// awaitAnswered is askLive for a question that is answered by an index of the log, and waits until the highest is applied here. It reports whether every
// node that holds data has answered.
func (n *Node) awaitAnswered(ctx context.Context, question peerRequest, hurried func() bool) (all bool) {
	var last uint64
	unheard := 0
	for _, m := range n.topo.placed() {
		if m.ID != n.id.Node && m.Data {
			unheard++
		}
	}
	n.askLive(ctx, question, hurried, func(answer []byte) {
		var index uint64
		if json.Unmarshal(answer, &index) == nil {
			last = max(last, index)
			unheard--
		}
	})
	_ = n.cat.WaitApplied(ctx, last) // or as far as it came
	return unheard <= 0
}

// askLive asks all other nodes that are up and hold data at once, and hands take one answer after the other. Who does not answer before ctx ends, or is of
// an older release that does not know the question, is left out; so is who is silent, if hurried says so then. hurried may be nil.
func (n *Node) askLive(ctx context.Context, question peerRequest, hurried func() bool, take func(answer []byte)) {
	request, err := json.Marshal(question)
	if err != nil {
		return
	}
	var mu sync.Mutex
	var asked sync.WaitGroup
	for _, m := range n.topo.placed() {
		if m.ID == n.id.Node || !m.Live || !m.Data {
			continue
		}
		asked.Go(func() { // ends with ctx at the latest
			answer, err := n.askUnlessSilent(ctx, m.ID, request, hurried)
			if err != nil {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			take(answer)
		})
	}
	asked.Wait()
}

// askUnlessSilent is a call that ends with context.Canceled when the node is silent and hurried says so.
func (n *Node) askUnlessSilent(ctx context.Context, node place.NodeID, request []byte, hurried func() bool) ([]byte, error) {
	rtt, connected := n.link.RTT(node)
	if hurried == nil || !connected { // a dial takes its time
		return n.link.Call(ctx, node, link.KindAdmin, request)
	}
	packets := n.link.PacketsReceived(node)
	if n.silent.still(node, packets, n.env.Now()) && hurried() {
		return nil, context.Canceled
	}
	var watching sync.WaitGroup
	defer watching.Wait()
	ctx, giveUp := context.WithCancel(ctx)
	defer giveUp()
	watching.Go(func() {
		looks := 0
		for range ticks(ctx, silenceLook+2*rtt/silenceLooks) {
			if looks++; n.link.PacketsReceived(node) != packets {
				return
			} else if looks == silenceLooks {
				n.silent.note(node, packets, n.env.Now())
				if hurried() {
					giveUp()
				}
				return
			}
		}
	})
	return n.link.Call(ctx, node, link.KindAdmin, request)
}

// silences remembers nodes that were found silent. The zero value works; safe for concurrent use.
type silences struct {
	mu sync.Mutex

	of map[place.NodeID]silence
}

type silence struct {
	packets uint64 // received from the node until then
	found   time.Time
}

func (s *silences) note(node place.NodeID, packets uint64, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.of == nil {
		s.of = map[place.NodeID]silence{}
	}
	s.of[node] = silence{packets, now}
}

// still reports whether a node was found silent a moment ago, and no packet of it has come since.
func (s *silences) still(node place.NodeID, packets uint64, now time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	was, known := s.of[node]
	return known && was.packets == packets && now.Sub(was.found).Abs() < silenceKept
}

func (c *core) answerRepair() ([]byte, error) {
	a := c.archived.Load()
	if a == nil {
		return nil, refuse(joinUnavailable, "this node is still starting")
	}
	return json.Marshal(a.RepairStatus())
}

func (c *core) answerApplied(applied func(*dicomsvc.Archive) uint64) ([]byte, error) {
	a := c.archived.Load()
	if a == nil {
		return nil, refuse(joinUnavailable, "this node is still starting")
	}
	return json.Marshal(applied(a))
}
