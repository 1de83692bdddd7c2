package member

import (
	"context"
	"encoding/json"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/status"
	"osteon/erasure/place"
	"osteon/node/gossip"
	"osteon/raft/catalog"
	"osteon/raft/link"
)

const (
	// silenceLooks times silenceLook, and two round trips, without a packet from a node that was asked something: it is silent. Its transport acknowledges a
	// question long before, whatever the answer waits for. A stall of this process costs one look only.
	silenceLook  = 50 * time.Millisecond
	silenceLooks = 4
	// silenceKept is how long a node that stays silent is not asked again: gossip has called it down by then.
	silenceKept = 3 * time.Second
)

// A Gatherer waits until the local catalog has the instances that other nodes have acknowledged.
// It is safe for concurrent use.
type Gatherer struct {
	m        *Member
	silent   silences
	contacts contacts
	gossip   atomic.Pointer[gossip.Gossip] // nil until it runs
}

// Gather waits until the local catalog has every instance of a study that a live node had
// acknowledged before the call. An empty study means all studies. Nodes that do not answer before
// ctx ends are left out. If hurried is set and the study is fully sealed, silent nodes are left out
// at once. Gather reports whether every data node answered.
func (g *Gatherer) Gather(ctx context.Context, study string, hurried bool) (all bool) {
	var rests func() bool
	if hurried {
		rests = func() bool { return g.rests(ctx, study) }
	}
	return g.gather(ctx, study, rests)
}

// MayKnow reports whether another live node knows one of the instances, or has not answered before
// ctx ends. It returns false before edition 7, because earlier releases do not answer.
func (g *Gatherer) MayKnow(ctx context.Context, uids []string) (knows bool) {
	if !g.m.cat.Reached(catalog.EditionArrivals) {
		return false
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	unheard := g.askLive(ctx, Request{Knows: uids}, func() bool { return true }, func(_ place.NodeID, answer []byte) {
		if string(answer) != "false" {
			knows = true
			cancel() // the others need not answer
		}
	})
	return knows || len(unheard) > 0
}

// Spread waits until every data node has applied all that the local catalog has now. It reports
// false if ctx ends first. The nodes answer once they have no pending instance of the study.
func (g *Gatherer) Spread(ctx context.Context, study string) bool {
	wanted := g.m.cat.Applied()
	for range cluster.Ticks(ctx, silenceLook) {
		behind := len(g.others())
		g.AskLive(ctx, Request{Applied: &study}, func(answer []byte) {
			var index uint64
			if json.Unmarshal(answer, &index) == nil && index >= wanted {
				behind--
			}
		})
		if behind <= 0 {
			return true
		}
	}
	return false
}

// others returns the other nodes that may hold images that the catalog does not list yet.
func (g *Gatherer) others() []place.Node {
	return slices.DeleteFunc(slices.Clone(g.m.topo.Placed()), func(n place.Node) bool { return n.ID == g.m.id.Node || !g.takesStores(n) })
}

// takesStores reports whether a node may hold images that the catalog does not list yet.
func (g *Gatherer) takesStores(n place.Node) bool {
	return n.Data || n.Live && g.m.topo.Duty(n.ID).Duty == catalog.DutyDrained
}

// rests reports whether a study is known here and all sealed, with the series that were moved to it.
func (g *Gatherer) rests(ctx context.Context, study string) (isKnown bool) {
	sources, err := catalog.SourcesOf(ctx, g.m.cat.Reader, study)
	if err != nil {
		return false
	}
	for _, source := range sources {
		s, err := g.m.cat.Study(ctx, source)
		if err != nil && !status.IsNotFound(err) || err == nil && s.Unsealed > 0 {
			return false
		}
		isKnown = isKnown || err == nil
	}
	return isKnown
}

// gather asks the nodes at which log index the catalog has what they have received of a study, and
// waits until the highest is applied here. It reports whether every data node answered.
func (g *Gatherer) gather(ctx context.Context, study string, hurried func() bool) (all bool) {
	if _, led := g.m.ring.Leader(); !led { // without a leader nothing is applied
		return false
	}
	var last uint64
	unheard := len(g.others())
	g.askLive(ctx, Request{Applied: &study}, hurried, func(_ place.NodeID, answer []byte) {
		var index uint64
		if json.Unmarshal(answer, &index) == nil {
			last = max(last, index)
			unheard--
		}
	})
	_ = g.m.cat.WaitApplied(ctx, last) // or as far as it came
	return unheard <= 0
}

// AskLive sends a request to all other live data nodes at once, and calls take with one answer at
// a time. It leaves out nodes that do not answer before ctx ends or do not know the request.
func (g *Gatherer) AskLive(ctx context.Context, question Request, take func(answer []byte)) {
	g.askLive(ctx, question, nil, func(_ place.NodeID, answer []byte) { take(answer) })
}

// askLive asks all other nodes that are up and hold data at once, and hands take one answer after the other. Who does not answer before ctx ends, or is of
// an older release that does not know the question, is left out; so is who is silent, if hurried says so then. hurried may be nil.
// It returns why it has left out each such node.
func (g *Gatherer) askLive(ctx context.Context, question Request, hurried func() bool, take func(from place.NodeID, answer []byte)) (unheard map[place.NodeID]error) {
	request, err := json.Marshal(question)
	if err != nil {
		return nil
	}
	unheard = map[place.NodeID]error{}
	var mu sync.Mutex
	var asked sync.WaitGroup
	for _, m := range g.others() {
		if !m.Live {
			continue
		}
		asked.Go(func() { // ends with ctx at the latest
			answer, err := g.askUnlessSilent(ctx, m.ID, request, hurried)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				unheard[m.ID] = err
				return
			}
			take(m.ID, answer)
		})
	}
	asked.Wait()
	return unheard
}

// askUnlessSilent is a call that ends with context.Canceled when the node is silent and hurried
// says so, or when gossip calls the node down. If hurried is nil, only ctx ends it.
func (g *Gatherer) askUnlessSilent(ctx context.Context, node place.NodeID, request []byte, hurried func() bool) ([]byte, error) {
	if hurried == nil {
		return g.m.link.Call(ctx, node, link.KindAdmin, request)
	}
	rtt, connected := g.m.link.RTT(node) // a dial takes its time, and is no silence
	packets := g.m.link.PacketsReceived(node)
	if connected && g.silent.still(node, packets, g.m.env.Now()) && hurried() {
		return nil, context.Canceled
	}
	var watching sync.WaitGroup
	defer watching.Wait()
	ctx, giveUp := context.WithCancel(ctx)
	defer giveUp()
	watching.Go(func() {
		looks := 0
		for range cluster.Ticks(ctx, silenceLook+2*rtt/silenceLooks) {
			looks++
			isSilent := connected && looks == silenceLooks && g.m.link.PacketsReceived(node) == packets
			if isSilent {
				g.silent.note(node, packets, g.m.env.Now())
			}
			if isSilent && hurried() || !g.m.topo.Live(node) {
				giveUp()
			}
		}
	})
	return g.m.link.Call(ctx, node, link.KindAdmin, request)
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
