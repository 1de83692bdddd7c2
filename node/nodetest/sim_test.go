package nodetest

import (
	"context"
	"flag"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"osteon/erasure/place"
	"osteon/node/config"
	"osteon/raft/ring"
)

var (
	seedsFlag   = flag.Int("seeds", 4, "how many seeds TestSim runs")
	seedFlag    = flag.Uint64("seed", 0, "the one seed that TestSim runs; 0: from -first on")
	withoutFlag = flag.String("without", "", "a fault that is left out")
	firstFlag   = flag.Uint64("first", 1, "the first of several seeds")
	logFlag     = flag.String("simlog", "../../build/sim", "where the history and the log of a failed seed are written")
)

// seedTimeMax is how long one seed may take of real time: a bubble whose clock stands still never ends by itself.
const seedTimeMax = 25 * time.Minute

// coverage counts in how many seeds a state was reached.
type coverage struct {
	mu sync.Mutex

	seeds int
	in    map[string]map[uint64]int
}

func (c *coverage) of(seed uint64) func(string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.seeds++
	return func(state string) {
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.in[state] == nil {
			c.in[state] = map[uint64]int{}
		}
		c.in[state][seed]++
	}
}

// TestSim runs rings under everything that is to be survived, each seed in virtual time, and holds them to the promises
// afterwards. `make sim SEEDS=n`, or SEED=x for one.
func TestSim(t *testing.T) {
	t.Parallel()
	eachSeed(t, func(t *testing.T, seed uint64, sometimes func(string)) {
		opt := drawOptions(seed)
		opt.setForms(formsOf(seed))
		newSimulation(t, opt, sometimes).run()
	}).report(t, mustReach)
}

// A seedTest runs one seed in virtual time.
type seedTest func(t *testing.T, seed uint64, sometimes func(string))

func eachSeed(t *testing.T, run seedTest) *coverage {
	cover := &coverage{in: map[string]map[uint64]int{}}
	t.Run("seeds", func(t *testing.T) {
		if *seedFlag > 0 {
			t.Run(fmt.Sprint(*seedFlag), func(t *testing.T) { simulate(t, *seedFlag, cover, run) })
			return
		}
		for seed := *firstFlag; seed < *firstFlag+uint64(*seedsFlag); seed++ {
			t.Run(fmt.Sprint(seed), func(t *testing.T) {
				t.Parallel()
				simulate(t, seed, cover, run)
			})
		}
	})
	return cover
}

func (c *coverage) report(t *testing.T, mustReach map[string]int) {
	for _, state := range slices.Sorted(maps.Keys(c.in)) {
		times := 0
		for _, n := range c.in[state] {
			times += n
		}
		t.Logf("%5d of %d seeds: %s (%d times)", len(c.in[state]), c.seeds, state, times)
	}
	for state, every := range mustReach {
		if c.seeds >= 6*every && len(c.in[state]) == 0 {
			t.Errorf("no seed of %d reached %q, one in %d should", c.seeds, state, every)
		}
	}
}

// mustReach are states that one seed in so many reaches at least.
var mustReach = map[string]int{
	"bit flipped in a shard":                   12,
	"compression job started under faults":     12,
	"one version both plain and compressed":    8,
	"pack made dense under faults":             12,
	"corrected":                                4,
	"disk lost":                                12,
	"duplicate stored at two nodes at once":    2,
	"fsync failed":                             8,
	"joined under faults":                      10,
	"journal fenced":                           12,
	"journal segment removed":                  3,
	"leader lost with proposals outstanding":   10,
	"node believed dead":                       2,
	"offer failed":                             8,
	"partner switched":                         2,
	"planned step: disk retired":               6,
	"planned step: node drained and removed":   2,
	"read degraded":                            60,
	"seal failed":                              8,
	"seal in a weaker geometry":                2,
	"seal without a node":                      3,
	"sealer went away":                         12,
	"shard mended":                             12,
	"snapshot installed":                       8,
	"snapshot taken":                           3,
	"study deleted":                            8,
	"study restored":                           8,
	"pack sealed anew":                         4,
	"spooled ack":                              8,
	"two versions stored at two nodes at once": 3,
}

func simulate(t *testing.T, seed uint64, cover *coverage, run seedTest) {
	alarm := time.AfterFunc(seedTimeMax, func() {
		buf := make([]byte, 16<<20)
		fmt.Fprintf(os.Stderr, "seed %d does not end\n%s\n", seed, buf[:runtime.Stack(buf, true)])
		os.Exit(1)
	})
	defer alarm.Stop()
	synctest.Test(t, func(t *testing.T) { run(t, seed, cover.of(seed)) })
}

// simulation is one seed.
type simulation struct {
	t     *testing.T
	opt   options
	ring  *Ring
	load  *Workload
	regs  *registers
	chaos *chaos
}

func newSimulation(t *testing.T, opt options, sometimes func(string)) *simulation {
	s := &simulation{t: t, opt: opt}
	s.ring = New(t, Config{
		Seed: opt.seed, Sometimes: sometimes, LogLevel: slog.LevelInfo,
		Configure: func(name string, cfg *config.Config) {
			opt.configureForms(name, cfg)
			cfg.Seal.Quiet, cfg.Seal.Old = config.Duration(opt.quiet), config.Duration(10*opt.quiet)
			cfg.Seal.Anew = config.Duration(opt.anew)
			cfg.Journal.SegmentBytes, cfg.Journal.HotBytes = opt.segment, opt.hot
			cfg.Ack.Degraded = opt.degraded
			cfg.Survive = opt.survive
			cfg.Repair.Grace = config.Duration(opt.grace)
			if opt.catalogued {
				cfg.Ack.Policy = "catalogued"
			}
		},
		Raft: func(cfg *ring.Config) {
			cfg.SnapshotEntries, cfg.TrailingEntries = opt.snapshot, opt.snapshot/2
			cfg.CommitWait, cfg.Heartbeat = opt.commitWait, opt.heartbeat
			cfg.SnapshotCheck = 2 * time.Second
		},
	})
	s.load = NewWorkload(s.ring, opt.seed, true)
	if opt.forms == formsDense { // small packs gain too little
		s.load.bigEvery = 6
	}
	s.regs = &registers{load: s.load}
	s.chaos = newChaos(s.ring, opt)
	return s
}

func (s *simulation) run() {
	defer s.explain()
	defer s.close()
	s.ring.Logf("options %s", s.opt)
	s.build()
	if s.opt.forms == formsUpgrade {
		s.rewindEdition()
	}
	if s.opt.forms == formsDense {
		s.sealOldStudies()
	}
	ctx, cancel := context.WithTimeout(context.Background(), s.opt.phase)
	defer cancel()
	var all sync.WaitGroup
	all.Go(func() { s.load.Run(ctx, s.opt.senders, s.opt.pause) })
	all.Go(func() { s.regs.run(ctx) })
	all.Go(func() { s.chaos.run(ctx) })
	all.Go(func() { s.chaos.rot(ctx) })
	all.Go(func() { s.upgrade(ctx) })
	all.Go(func() { s.densify(ctx) })
	all.Wait()
	s.ring.Logf("healing")
	for _, err := range s.chaos.heal() {
		s.t.Error(err)
	}
	if err := s.load.Settle(false); err != nil {
		s.t.Error(err)
		return
	}
	s.stopDense()
	for _, n := range s.load.running() { // now that each knows every pack
		n.Node().Archive().Scrubber().ScrubNow()
	}
	if err := s.load.Settle(false); err != nil {
		s.t.Error(err)
		return
	}
	if err := s.regs.check(); err != nil {
		s.t.Error(err)
	}
	s.load.Check(false)
	if err := s.load.Settle(true); err != nil {
		s.t.Error(err)
		return
	}
	// The job of an upgrade may still replace packs. checkCompression checks once it has ended.
	if s.opt.forms != formsUpgrade {
		s.load.Check(true)
	}
	s.checkCompression()
	s.load.CheckLive()
	s.planWork()
}

// build founds the ring and adds the other nodes.
func (s *simulation) build() {
	s.ring.Net.Lines(s.opt.lan, s.opt.wan)
	for i := range s.opt.perSite {
		for j := range s.opt.sites {
			name, site := fmt.Sprintf("%c%d", 'a'+j, i+1), place.SiteID(fmt.Sprintf("%c", 'a'+j))
			if i == 0 && j == 0 {
				s.ring.Found(name, site)
				continue
			}
			s.ring.Join(name, site)
		}
	}
	s.ring.AwaitReady()
}

// close ends the ring and names the databases that stay open: the bubble would only say that goroutines are left.
func (s *simulation) close() {
	s.ring.Close()
	for _, n := range s.ring.Nodes() {
		for _, name := range n.Disk.Locked() {
			s.t.Errorf("%s has ended, and %s is still locked", n.Name, name)
		}
	}
}

// explain reports what is wrong, and where the whole story is.
func (s *simulation) explain() {
	faults := s.load.Faults()
	for i, err := range faults {
		if i == 20 {
			s.t.Errorf("and %d more", len(faults)-i)
			break
		}
		s.t.Error(err)
	}
	acked, sent := s.load.Acked()
	summary := fmt.Sprintf("%s: %d of %d versions acknowledged in %.0f s", s.opt, acked, sent, s.load.history.now().Seconds())
	if !s.t.Failed() {
		if *seedFlag > 0 {
			s.t.Log(summary)
		}
		return
	}
	s.t.Log(summary)
	path := filepath.Join(*logFlag, fmt.Sprintf("seed-%d.txt", s.opt.seed))
	if err := s.write(path); err != nil {
		s.t.Log(err)
		return
	}
	s.t.Logf("history and log: %s; again: make sim SEED=%d", path, s.opt.seed)
}

func (s *simulation) write(path string) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	defer f.Close()
	fmt.Fprintf(f, "%s\n\n", s.opt)
	for _, err := range s.load.Faults() {
		fmt.Fprintf(f, "%v\n", err)
	}
	fmt.Fprintln(f, strings.Repeat("-", 80))
	if err := s.load.history.write(f); err != nil {
		return err
	}
	fmt.Fprintln(f, strings.Repeat("-", 80))
	return s.ring.WriteLog(f)
}
