package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
)

// quiet is seal.quiet of scenarios that wait for seals again and again.
const quiet = 500 * time.Millisecond

// Scenarios are what `osteon bench scenario` plays, by name.
var Scenarios = []Scenario{
	{Name: "degraded", Quiet: quiet, About: "a node down, a site down, repair running: which share of the healthy rate is left", Sites: 3, Nodes: 2, Steps: degraded,
		Grace:    time.Second,
		Settings: map[string]any{"repair": map[string]any{"rate": 4 << 20}, "journal": map[string]any{"hot_bytes": 1, "segment_bytes": 16 << 20}}}, // repair lasts, and reads take packs
	{Name: "growth", Quiet: quiet, About: "a node joins while clients store", Sites: 3, Nodes: 1, Steps: growth},
	{Name: "recovery", Quiet: quiet, About: "how long until the ring commits, stores, is safe and serves again after losses", Sites: 3, Nodes: 2, Steps: recovery, Grace: time.Second},
	{Name: "wan", Quiet: quiet, About: "delay, loss and bandwidth between the sites", Sites: 3, Nodes: 1, Remote: true, Steps: wan},
	{Name: "priors", About: "old studies over thin lines and from spinning disks, alone and beside bulk reads", Sites: 3, Nodes: 1, Remote: true,
		Steps: priorsSteps, seek: 8 * time.Millisecond, Settings: map[string]any{"journal": map[string]any{"hot_instances": 1, "segment_bytes": 1 << 20}}},
	{Name: "day", Quiet: quiet, About: "a hospital's day in little time: modalities send, priors are fetched, viewers scroll", Sites: 3, Nodes: 1, Steps: day},
	{Name: "scale", About: "catalogs from 10,000 instances up: bytes an instance, queries, the time in which a node joins", Sites: 1, Nodes: 1, Profile: "tiny", Steps: scale},
	{Name: "group", Quiet: quiet, About: "everyday requests in a hospital group's archive, beside one of a thousandth the size", Sites: 1, Nodes: 1, Steps: groupSteps,
		Settings: map[string]any{"search": map[string]any{"timezone": "UTC"}}},
}

// degraded compares reads, queries and stores while something is missing with those before.
func degraded(Options) []Step {
	steps := []Step{
		{Name: "filling", Do: []Event{repairs("pause")}, Work: []Work{storing(4)}, Until: []Condition{sealed}},
		{Name: "filling on", Work: []Work{storing(4)}, Until: []Condition{sealed}}, // the journals let go of what reads ask for
	}
	measure := func(name string) {
		for _, work := range []Work{retrieving, searching(Find, "patient-id"), storing(4)} {
			steps = append(steps, Step{Name: name, Work: []Work{work}, Against: "healthy"})
		}
		steps = append(steps, Step{Name: name, Until: []Condition{sealed}})
	}
	measure("healthy")
	steps = append(steps, Step{Name: "a node down", Do: []Event{kill("b1")}})
	measure("a node down")
	steps = append(steps, Step{Name: "the node returns", Do: []Event{start}, Until: []Condition{whole}}, Step{Name: "a site down", Do: []Event{killSite("b")}})
	measure("a site down")
	steps = append(steps, Step{Name: "the site returns", Do: []Event{start}, Until: []Condition{whole}},
		Step{Name: "repair running", Do: []Event{kill("c1"), repairs("resume")}, Until: []Condition{repairing}})
	measure("repair running")
	return steps
}

// growth compares stores before, while and after a fourth site joins.
func growth(Options) []Step {
	store := []Work{storing(4)}
	return []Step{
		{Name: "before", Work: store, Until: []Condition{sealed}},
		{Name: "a node joins", Work: store, Midway: true, Do: []Event{join("d1", "d")}, Until: []Condition{whole}, Against: "before"},
		{Name: "a node joined", Until: []Condition{sealed}},
		{Name: "after", Work: store, Against: "before"},
	}
}

// recovery measures times rather than rates.
func recovery(Options) []Step {
	store := []Work{storing(4)}
	return []Step{
		{Name: "healthy", Do: []Event{avoidLeader}, Work: store, Until: []Condition{sealed}},
		{Name: "the leader lost", Work: store, Midway: true, Do: []Event{killLeader}, Until: []Condition{committed}, Against: "healthy"},
		{Name: "the leader returns", Do: []Event{start}, Until: []Condition{whole, sealed}},
		{Name: "a site lost", Work: store, Midway: true, Do: []Event{killOtherSite}, Until: []Condition{storable}, Against: "healthy"},
		{Name: "a site lost", Until: []Condition{sealed, mended}},
		{Name: "the site returns", Do: []Event{start}, Until: []Condition{whole, mended}},
		{Name: "a node killed and started", Do: []Event{tellTotal("a node killed and started"), killOther, start}, Until: []Condition{whole}},
		{Name: "all killed and started", Do: []Event{killAll, start}, Until: []Condition{whole, storable, found}},
	}
}

// wan stores over paths of growing length, then over bad ones.
func wan(o Options) []Step {
	paths := []Path{{}}
	for _, rtt := range o.RTT {
		paths = append(paths, Path{RTT: rtt})
	}
	if len(o.RTT) == 0 {
		const ms = time.Millisecond
		paths = append(paths, Path{RTT: 2 * ms}, Path{RTT: 10 * ms}, Path{RTT: 20 * ms}, Path{RTT: 40 * ms},
			Path{RTT: 20 * ms, Loss: 0.001}, Path{RTT: 20 * ms, Rate: 1e9 / 8}, Path{RTT: 20 * ms, Rate: 1e8 / 8})
	}
	var steps []Step
	for _, path := range paths {
		steps = append(steps, Step{Name: path.String(), Do: []Event{between(path)}})
		for _, associations := range []int{1, 8} {
			steps = append(steps, Step{Name: path.String(), Work: []Work{storing(associations)}, Against: Path{}.String(), Until: []Condition{sealed}})
		}
	}
	return steps
}

// scale lets one catalog grow tenfold again and again, and each time holds it against one of the first size.
func scale(o Options) []Step {
	most := cmp.Or(o.Instances, 10_000)
	least := min(10_000, most)
	var steps []Step
	for n := least; ; n = min(10*n, most) {
		name := fmt.Sprintf("%d instances", n)
		steps = append(steps, Step{Name: name, Work: []Work{filling(n)}, Until: []Condition{sealed}}, Step{Name: name, Do: []Event{weigh(name), newTwin(least)}})
		for _, search := range []string{"patient-id", "name", "name-prefix", "date-range", "page"} {
			steps = append(steps, Step{Name: name, Work: []Work{searching(Find, search)}, InTurn: true}, Step{Name: name, Work: []Work{searching(FindWeb, search)}, InTurn: true})
		}
		steps = append(steps, Step{Name: name, Work: []Work{storing(1)}, InTurn: true, Until: []Condition{sealed}}, Step{Name: name, Do: []Event{endTwin}})
		if n == most {
			return append(steps, Step{Name: name + ", a node joins", Do: []Event{join("b1", "b")}, Until: []Condition{whole}})
		}
	}
}

// Works.

// storing sends fresh instances over so many associations.
func storing(associations int) Work {
	return func(ctx context.Context, p *play) (*Result, error) {
		source := p.fresh(p.profile)
		result, err := Store(ctx, p.target(), source, 0, Load{Workers: associations, Duration: p.Duration})
		if err == nil {
			p.keep(source, result)
			result.Scenario += fmt.Sprintf(", %d at once", associations)
		}
		return result, err
	}
}

// filling goes on with one source until the ring has n instances of it.
func filling(n int) Work {
	return func(ctx context.Context, p *play) (*Result, error) {
		held := p.stored()
		if held.source == nil {
			held.source = p.fresh(p.profile)
		}
		result, err := Store(ctx, p.target(), held.source, held.count, Load{Workers: 8, Window: 8, Count: n - held.count})
		if err != nil {
			return result, err
		}
		if result.Errors > 0 {
			return result, fmt.Errorf("%d instances were not stored: %s", result.Errors, result.FirstError)
		}
		p.mu.Lock()
		defer p.mu.Unlock()
		p.held, p.total = stored{held.source, n}, p.total+result.Instances
		return result, nil
	}
}

// retrieving reads series back and compares every byte.
func retrieving(ctx context.Context, p *play) (*Result, error) {
	held := p.stored()
	if held.source == nil {
		return nil, errors.New("every store load had errors, so there is nothing to ask for")
	}
	return GetWeb(ctx, p.target(), held.source, held.count, Wanted{Series: true, Verify: true}, Load{Workers: 2, Duration: p.Duration})
}

func searching(ask func(context.Context, Target, *Source, int, Search, Load) (*Result, error), name string) Work {
	return func(ctx context.Context, p *play) (*Result, error) {
		held := p.stored()
		search, err := LookupSearch(name)
		if err == nil && held.source == nil {
			err = errors.New("every store load had errors, so there is nothing to ask for")
		}
		if err != nil {
			return nil, err
		}
		p.mu.Lock()
		load := Load{Workers: 1, Duration: p.Duration, Skip: p.asked}
		p.mu.Unlock()
		result, err := ask(ctx, p.target(), held.source, held.count, search, load)
		if err == nil {
			p.mu.Lock()
			defer p.mu.Unlock()
			p.asked += int(result.Operations)
		}
		return result, err
	}
}

// Events.

func kill(id string) Event {
	return func(ctx context.Context, p *play) error {
		return p.ring.kill(ctx, func(n ringNode) bool { return n.ID == id })
	}
}

func killSite(site string) Event {
	return func(ctx context.Context, p *play) error {
		return p.ring.kill(ctx, func(n ringNode) bool { return n.Site == site })
	}
}

func killAll(ctx context.Context, p *play) error {
	return p.ring.kill(ctx, func(ringNode) bool { return true })
}

// avoidLeader lets clients call a node that does not lead, so that the leader can be killed.
func avoidLeader(ctx context.Context, p *play) error {
	leader := p.ring.leader(ctx)
	for _, n := range p.ring.up() {
		if n.ID != leader {
			p.client = n.ID
			return nil
		}
	}
	return errors.New("every node leads: the ring is too small")
}

func killLeader(ctx context.Context, p *play) error {
	leader := p.ring.leader(ctx)
	if leader == p.client {
		return errors.New("the leader is the node that clients call: an election came in between; run it again")
	}
	return kill(leader)(ctx, p)
}

// killOtherSite ends the last site that clients do not call.
func killOtherSite(ctx context.Context, p *play) error {
	other, err := p.other()
	if err != nil {
		return err
	}
	return killSite(other.Site)(ctx, p)
}

// killOther ends one node of it.
func killOther(ctx context.Context, p *play) error {
	other, err := p.other()
	if err != nil {
		return err
	}
	return kill(other.ID)(ctx, p)
}

func (p *play) other() (ringNode, error) {
	up := p.ring.up()
	at := slices.IndexFunc(up, func(n ringNode) bool { return n.ID == p.client })
	for _, n := range slices.Backward(up) {
		if at < 0 || n.Site != up[at].Site {
			return n, nil
		}
	}
	return ringNode{}, errors.New("the ring has one site only")
}

func start(_ context.Context, p *play) error { return p.ring.start() }

func join(id, site string) Event {
	return func(ctx context.Context, p *play) error {
		quiet, grace := p.ring.cfg.times() // as the others, or the studies that fall to it would wait a minute
		return p.ring.join(ctx, id, site, map[string]any{"seal": map[string]any{"quiet": quiet.String()}, "repair": map[string]any{"grace": grace.String()}})
	}
}

// repairs pauses or resumes the ring's repairs.
func repairs(act string) Event {
	return func(ctx context.Context, p *play) error { return p.ring.run(ctx, nil, "repair", act) }
}

func between(path Path) Event {
	return func(_ context.Context, p *play) error { p.wan.Set(path); return nil }
}

// weigh reports what the catalog takes.
func weigh(step string) Event {
	return func(_ context.Context, p *play) error {
		n := p.ring.up()[0]
		use, instances := measureCatalog(n.Dir), float64(max(p.total, 1))
		p.find(step, "catalog and Raft log, an instance", float64(use.tables+use.buffers+use.log+use.snapshot)/instances, "bytes")
		p.find(step, "catalog tables, an instance", float64(use.tables)/instances, "bytes")
		p.find(step, "catalog write-ahead log", float64(use.buffers)/(1<<20), "MiB")
		p.find(step, "Raft log", float64(use.log)/(1<<20), "MiB")
		p.find(step, "files that only the snapshot holds", float64(use.snapshot)/(1<<20), "MiB")
		p.find(step, "resident", float64(residentOf(n.PID))/(1<<20), "MiB")
		p.find(step, "resident at most", float64(usageOf(n.PID).RSS)/(1<<20), "MiB")
		return nil
	}
}

func tellTotal(step string) Event {
	return func(_ context.Context, p *play) error {
		p.find(step, "instances in the catalog", float64(p.total), "")
		return nil
	}
}

// Conditions.

var (
	// sealed: nothing is left to do for what was acknowledged.
	sealed = Condition{"everything sealed", func(ctx context.Context, p *play) bool {
		ok, err := p.ring.drained(ctx)
		return ok && err == nil
	}}
	whole = Condition{"all nodes serve", func(ctx context.Context, p *play) bool { return p.ring.whole(ctx) }}
	// committed: there is a leader, and it has committed something since the event.
	committed = Condition{"next commit", func(ctx context.Context, p *play) bool {
		return p.ring.leader(ctx) != "" && p.ring.committed(ctx) > p.index
	}}
	storable = Condition{"next store", func(ctx context.Context, p *play) bool {
		result, err := Store(ctx, p.target(), p.fresh(Profiles["small"]), 0, Load{Count: 1})
		return err == nil && result.Errors == 0
	}}
	found = Condition{"a study found", func(ctx context.Context, p *play) bool {
		held := p.stored()
		if held.source == nil { // every store load had errors
			return false
		}
		search, _ := LookupSearch("patient-id")
		_, err := Find(ctx, p.target(), held.source, held.count, search, Load{Count: 1})
		return err == nil
	}}
	// repairing: something can be made again elsewhere, or the ring has too few nodes for that.
	repairing = Condition{"repair begins", func(ctx context.Context, p *play) bool {
		m, err := scrape(ctx, p.target().Metrics[0])
		left, _ := m.sum("osteon_repair_waiting_shards")
		stuck, _ := m.sum("osteon_repair_stuck_shards")
		return err == nil && left+stuck > 0
	}}
	// mended: no shard is missing that another node could take.
	mended = Condition{"everything repaired", func(ctx context.Context, p *play) bool {
		for _, n := range p.ring.up() {
			m, err := scrape(ctx, n.HTTP+"/metrics")
			waiting, _ := m.sum("osteon_repair_waiting_shards")
			stuck, _ := m.sum("osteon_repair_stuck_shards")
			resting, ok := m.sum("osteon_repair_resting_shards")
			if err != nil || !ok || waiting > stuck || resting > 0 {
				return false
			}
		}
		return true
	}}
)
