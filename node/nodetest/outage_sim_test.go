package nodetest

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"osteon/erasure/place"
	"osteon/node/config"
	"osteon/node/member"
	"osteon/node/safety"
)

// TestOutageSim draws rings whose disks are 50 to 90 % full and of unequal size. It asks whatif
// before each fault, and fails if the ring then does worse (P15). Unlike those of TestSim, the faults
// come one at a time, and last until repair has ended.
func TestOutageSim(t *testing.T) {
	t.Parallel()
	eachSeed(t, func(t *testing.T, seed uint64, sometimes func(string)) {
		o := newOutage(t, seed, sometimes)
		if o.rng.IntN(3) == 0 {
			o.suffer(0.2)
		}
		o.suffer(1)
		for _, sent := range o.load.order {
			o.wantReadable(o.any().Name, sent)
		}
	}).report(t, map[string]int{
		"site": 4, "node": 8, "link": 8, "one way": 8, "repair waits for room": 10, "all the promised room is used": 2,
	})
}

const (
	outageGrace = 20 * time.Second
	// The disks hold a few megabytes, so a study's manifest and the headers of its shards matter.
	outageStudy, outageOverhead = 120_000, 6_000
)

type outage struct {
	*scenario
	rng       *rand.Rand
	sometimes func(string)
	sites     int
	nodes     []*Node // without a witness
}

func newOutage(t *testing.T, seed uint64, sometimes func(string)) *outage {
	rng := rand.New(rand.NewPCG(seed, 0x6f7574))
	shape := pick(rng, [2]int{3, 1}, [2]int{3, 1}, [2]int{3, 1}, [2]int{3, 2}, [2]int{3, 2}, [2]int{4, 1}, [2]int{5, 1}, [2]int{2, 2})
	opt := scenarioOptions(seed, shape[0], shape[1])
	opt.heartbeat, opt.commitWait, opt.snapshot, opt.faults = time.Second, calmCommitWait, 8192, nil
	opt.survive, opt.grace = pick(rng, place.SurviveAuto, place.SurviveSite), outageGrace
	opt.segment, opt.hot = 32<<10, 0 // the disks shrink after the start
	o := &outage{rng: rng, sometimes: sometimes, sites: shape[0]}
	o.scenario = buildScenario(t, opt, func(cfg *config.Config) { cfg.Seal.Anew = config.Duration(outageGrace) })
	o.nodes = o.ring.Nodes()
	if o.sites == 2 && rng.IntN(2) == 0 {
		sure(o.ring.enrol(t.Context(), member.JoinRequest{NodeName: "w1", Site: "w", Witness: true})).Start()
		o.ring.AwaitReady()
		sometimes("witness")
	}
	for len(o.load.order) < 12 || slices.ContainsFunc(o.nodes, func(n *Node) bool { return n.shardBytes() < 20*outageStudy }) {
		o.scan(o.any().Name, 2*outageStudy+2*rng.IntN(outageStudy))
	}
	least := 50 + rng.Int64N(35)
	for _, n := range o.nodes {
		percent := least + rng.Int64N(91-least)
		o.ring.Logf("the disk of %s is %d %% full with %d bytes", n.Name, percent, n.shardBytes())
		n.shrink(percent)
	}
	time.Sleep(20 * time.Second) // the nodes announce their room
	return o
}

func (o *outage) any() *Node {
	return pick(o.rng, slices.DeleteFunc(slices.Clone(o.nodes), func(n *Node) bool { return n.Node() == nil })...)
}

// ask returns the forecast for the loss of a site or a node.
func (o *outage) ask(name string) safety.WhatIfReport {
	sites, nodes := []string{name}, []string(nil)
	if len(name) > 1 {
		sites, nodes = nil, sites
	}
	at := o.any()
	r := sure(at.Node().Assessor().WhatIf(o.Context(), sites, nodes, nil))
	if r.Room == nil {
		o.Fatalf("whatif at %s gives no room: %+v", at.Name, r)
	}
	o.ring.Logf("whatif at %s: %d bytes, %+v", at.Name, r.Room.Bytes, r)
	return r
}

// strike draws a fault, and returns what whatif said just before it.
func (o *outage) strike() safety.WhatIfReport {
	x, y := o.any(), o.any()
	for y.Site == x.Site {
		y = o.any()
	}
	kind, a, b := pick(o.rng, "site", "site", "site", "node", "link", "one way"), x.Name, y.Name
	if kind == *withoutFlag || *withoutFlag == "links" && kind != "node" {
		kind = "site"
	}
	if kind == "site" || kind != "node" && o.sites > 2 && o.rng.IntN(2) == 0 {
		a, b = string(x.Site), string(y.Site)
	}
	o.sometimes(kind)
	promise := o.ask(a)
	if kind == "site" || kind == "node" {
		o.Logf("%s goes down", a)
		for _, n := range o.ring.Nodes() {
			if n.host.is(a) {
				n.PowerCut(o.rng.Float64())
			}
		}
		return promise
	}
	// A broken link must be no worse than the loss of either end, and both ends go on.
	if other := o.ask(b); other.Room.Bytes < promise.Room.Bytes {
		promise = other
	}
	o.Logf("fault %s from %s to %s", kind, a, b)
	if o.ring.Net.CutOneWay(a, b); kind == "link" {
		o.ring.Net.CutOneWay(b, a)
	}
	return promise
}

// suffer goes through one fault, during which scanners send a part of the promised bytes.
func (o *outage) suffer(part float64) {
	promise := o.strike()
	time.Sleep(outageGrace + 20*time.Second)
	for made, before := int64(0), int64(-1); made != before; time.Sleep(3 * time.Second) {
		before, made = made, 0
		for _, n := range o.load.running() {
			made += n.shardBytes()
			if n.Node().Archive().Repairer().Status().NoRoom > 0 {
				o.sometimes("repair waits for room")
			}
		}
	}
	if promise.Unreadable.Instances == 0 {
		for _, sent := range o.load.order {
			o.wantReadable(o.any().Name, sent)
		}
	}
	for left := int(part * float64(promise.Room.Bytes)); left > 2*outageOverhead; {
		bytes := min(outageStudy, left-outageOverhead) &^ 1
		if err := o.send(promise, bytes); err != nil {
			o.Fatalf("whatif promised %d bytes, and %d are left: %v", promise.Room.Bytes, left, err)
		}
		if left -= bytes + outageOverhead; left <= 2*outageOverhead && part == 1 {
			o.sometimes("all the promised room is used")
		}
	}
	o.ring.Logf("healing")
	o.ring.Net.Heal()
	for _, n := range o.ring.Nodes() {
		n.Start()
	}
	o.ring.Await("every node sees all others", func() bool {
		time.Sleep(time.Second)
		return !slices.ContainsFunc(o.ring.Nodes(), func(n *Node) bool {
			return n.Node().Archive().Backlog().Waiting() > 0 ||
				slices.ContainsFunc(n.Node().Topology(), func(m place.Node) bool { return !m.Live })
		})
	})
	if part < 1 { // the next fault may find the ring in the midst of giving room back
		time.Sleep(time.Duration(10+o.rng.IntN(20)) * time.Second)
	}
	o.catchUp()
}

func (o *outage) catchUp() {
	for _, n := range o.load.running() {
		o.ring.Await(n.Name+" has caught up", func() bool { return n.Node().Member().CatchUp(o.Context()) == nil })
	}
}

// send stores a study at any node, and holds the ring to the promise.
func (o *outage) send(promise safety.WhatIfReport, bytes int) error {
	defer time.Sleep(time.Second)
	sent, at := o.noise(bytes), o.any()
	result, err := putObject(o.Context(), at.Node(), sent)
	if err != nil || result.Spooled && promise.Stores == "two-sites" {
		return fmt.Errorf("store at %s: spooled %t, %v", at.Name, result.Spooled, err)
	}
	o.load.acked[sent.version] = true
	if !promise.Commits {
		return nil
	}
	for range 30 {
		err = at.Node().Archive().Sealer().SealNow(o.Context(), sent.study)
		packs, _ := at.Node().Catalog().StudyPacks(o.Context(), sent.study)
		if len(packs) > 0 && place.Survives(packs[0].Geometry, packs[0].Placement, nil).Meets(place.SurviveSite) {
			o.catchUp()
			o.wantReadable(o.any().Name, sent)
			return nil
		}
		time.Sleep(time.Second)
	}
	return fmt.Errorf("the study at %s gets no pack that survives a site: %v", at.Name, err)
}
