package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"time"
)

// Scenario is a ring of Osteon under load to which things happen, step by step. Scenarios lists those that there are.
type Scenario struct {
	Name, About  string
	Sites, Nodes int // Nodes a site
	// Quiet and Grace are seal.quiet and repair.grace; 0: 2 s and 10 min.
	Quiet, Grace time.Duration
	// Settings stand in the nodes' configuration files.
	Settings map[string]any
	// Remote puts a WAN between the nodes, one a site.
	Remote bool
	// Profile is what is stored when Options name none.
	Profile string
	Steps   func(Options) []Step

	// seek is added to each read of a shard file. The ring then has one line, and a destination of C-MOVE.
	seek time.Duration
}

// Step is a stretch of a scenario: something happens, clients work, and something is waited for.
type Step struct {
	Name string
	Do   []Event // in order
	// Midway has the events happen, and Until awaited, while the work goes on: when a quarter of its time is over. Else events come
	// before the work, and conditions after it.
	Midway bool
	Work   []Work // all at the same time
	// Until is awaited in order. How long each took is a finding: since the last event, or since work that came after it.
	Until []Condition
	// Against names the step whose rate at the same work is 1.
	Against string
	// InTurn has the step's one work done at the ring and at its twin in turn, and holds them against each other: hours may lie between two steps, in
	// which a machine becomes another.
	InTurn bool
}

// Event is something that happens to the ring.
type Event func(ctx context.Context, p *play) error

// Work is what clients do for the options' Duration.
type Work func(ctx context.Context, p *play) (*Result, error)

// Condition is something that comes true by itself.
type Condition struct {
	Name string
	Met  func(ctx context.Context, p *play) bool
}

// Options are what a person may choose of a scenario. Binary and Dir are required.
type Options struct {
	Binary, Dir string
	// Duration is how long each work lasts. Default 10 s.
	Duration time.Duration
	// Profile is what is stored; "": what the scenario stores.
	Profile string
	// Sites and Nodes are the ring's; 0: as the scenario has it.
	Sites, Nodes int
	// Instances are those of the largest catalog of scale. Default 10,000.
	Instances int
	// Studies are those of the day, or of the group's archive; 0: the scenario chooses.
	Studies int
	// RTT are the round trips between the sites of wan; none: 2 to 40 ms, then loss and narrow lines.
	RTT []time.Duration
	// Files are the slices of the priors; nil: they are generated.
	Files *Directory
	// Say, if not nil, is told what begins and what came out.
	Say func(format string, args ...any)
}

// Finding is a figure that is not the rate of a load.
type Finding struct {
	Scenario string  `json:"scenario"`
	Step     string  `json:"step"`
	What     string  `json:"what"`
	Value    float64 `json:"value"`
	Unit     string  `json:"unit,omitempty"`
}

// Figure is the value with its unit, to three digits.
func (f Finding) Figure() string {
	if f.Value >= 1000 {
		return strings.TrimSpace(fmt.Sprintf("%.0f %s", f.Value, f.Unit))
	}
	return strings.TrimSpace(fmt.Sprintf("%.3g %s", f.Value, f.Unit))
}

// play is a scenario that is being played.
type play struct {
	Options
	scenario Scenario
	report   *Report
	ring     *Ring
	wan      *WAN
	profile  Profile
	results  map[[2]string]*Result // by step and work
	twin     *play                 // a second ring like this one, see newTwin; nil: none

	client string    // ID of the node that clients call
	struck time.Time // since when conditions are awaited
	index  float64   // that was committed right after it

	mu    sync.Mutex // guards what follows, since works run side by side
	seeds uint64
	held  stored // what reads ask for
	total int64  // instances acknowledged in all
	asked int    // queries
}

// Play starts the scenario's ring, plays it and adds what it measured to report. The directory is the caller's to remove.
func (s Scenario) Play(ctx context.Context, o Options, report *Report) (err error) {
	o.Duration = cmp.Or(o.Duration, 10*time.Second)
	if o.Say == nil {
		o.Say = func(string, ...any) {}
	}
	profile, ok := Profiles[cmp.Or(o.Profile, s.Profile, "ct")]
	if !ok {
		return fmt.Errorf("no profile %q", o.Profile)
	}
	cfg := RingConfig{Binary: o.Binary, Dir: filepath.Join(o.Dir, s.Name), Sites: cmp.Or(o.Sites, s.Sites), Nodes: cmp.Or(o.Nodes, s.Nodes),
		Quiet: s.Quiet, Grace: s.Grace, Settings: s.Settings}
	p := &play{Options: o, scenario: s, report: report, profile: profile, results: map[[2]string]*Result{}}
	if s.Remote {
		p.wan = NewWAN(Path{})
		defer p.wan.Close()
		cfg.WAN, cfg.Nodes = p.wan, 1
	}
	if s.seek > 0 {
		if cfg.Receiver, err = Receive("VIEWER", "127.0.0.1:0"); err != nil {
			return err
		}
		defer cfg.Receiver.Close()
		cfg.Survive, cfg.seek, p.wan.shared = "site", s.seek, &lane{queue: 100 * time.Millisecond}
	}
	if p.ring, err = StartRing(ctx, cfg); err != nil {
		return err
	}
	defer p.ring.Close()
	defer func() { err = errors.Join(err, p.endTwin()) }()
	o.Say("%s: %d sites, %d nodes", s.Name, cfg.Sites, len(p.ring.nodes))
	for _, step := range s.Steps(o) {
		if err := p.step(ctx, step); err != nil {
			return fmt.Errorf("%s, %s: %w", s.Name, step.Name, err)
		}
	}
	return nil
}

// step plays one step.
func (p *play) step(ctx context.Context, s Step) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	if !s.Midway {
		if err := p.happen(ctx, s.Do); err != nil {
			return err
		}
	}
	if s.InTurn {
		return p.inTurn(ctx, s)
	}
	results, faults := make([]*Result, len(s.Work)), make([]error, len(s.Work))
	var working sync.WaitGroup
	for i, work := range s.Work {
		working.Go(func() { results[i], faults[i] = work(ctx, p) })
	}
	if s.Midway {
		sleepUntil(ctx, time.Now().Add(p.Duration/4))
		err := p.happen(ctx, s.Do)
		if err == nil {
			err = p.await(ctx, s)
		}
		if err != nil {
			stop()
		}
		faults = append(faults, err)
	}
	working.Wait()
	if err := errors.Join(faults...); err != nil {
		return err
	}
	for _, result := range results {
		if err := p.judge(s, result); err != nil {
			return err
		}
	}
	if len(s.Work) > 0 {
		if err := p.tellRepair(ctx, s); err != nil {
			return err
		}
	}
	if s.Midway {
		return nil
	}
	if len(s.Work) > 0 {
		p.struck = time.Now()
	}
	return p.await(ctx, s)
}

// await waits for the step's conditions and reports how long that took.
func (p *play) await(ctx context.Context, s Step) error {
	for _, c := range s.Until {
		if err := await(ctx, p.patience(), c.Name, func() bool { return c.Met(ctx, p) }); err != nil {
			return err
		}
		p.find(s.Name, c.Name, time.Since(p.struck).Seconds(), "s")
	}
	return nil
}

// patience is how long a condition may take: sealing and repair go by what was stored.
func (p *play) patience() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return ringWait + 10*p.Duration + time.Duration(p.total)*5*time.Millisecond
}

func (p *play) happen(ctx context.Context, events []Event) error {
	for _, do := range events {
		p.struck = time.Now()
		if err := do(ctx, p); err != nil {
			return err
		}
		p.index = p.ring.committed(ctx)
	}
	return nil
}

// judge reports a result under the step's name, and its share of the rate that it is held against.
func (p *play) judge(s Step, result *Result) error {
	work := result.Scenario
	result.Beside = len(s.Work) > 1
	p.results[[2]string{s.Name, work}] = result
	result.Scenario = p.scenario.Name + ", " + s.Name + ": " + work
	p.Say("%s: %.1f/s, %.1f MB/s, p99 %.1f ms, longest %.0f ms, %d errors", result.Scenario, result.PerSecond(), result.MBPerSecond(),
		float64(result.Latency.ValueAtPercentile(99))/1000, float64(result.Latency.Max())/1000, result.Errors)
	if base := p.results[[2]string{s.Against, work}]; base != nil && base.PerSecond() > 0 && s.Against != s.Name {
		p.compare(s.Name, work, result, base, "while "+s.Against)
	}
	return p.report.Add(result)
}

// compare reports a result as a share of another, of which when says what it is.
func (p *play) compare(step, work string, result, base *Result, when string) {
	p.find(step, work+", share of the rate "+when, result.PerSecond()/base.PerSecond(), "")
	if base.Matches > 0 && result.Matches > 0 { // a larger catalog has more to answer with
		each := func(r *Result) float64 { return float64(r.Matches) / float64(r.Operations) }
		if more := each(result) / each(base); more > 1.1 {
			p.find(step, work+", matches a query against those "+when, more, "")
		}
	}
}

// tellRepair notes what is left to repair after a step, unless repairs are paused: a reader has to know whether they went on all the time.
func (p *play) tellRepair(ctx context.Context, s Step) error {
	m, err := scrape(ctx, p.target().Metrics[0])
	if err != nil {
		return err
	}
	paused, _ := m.sum("osteon_repair_paused")
	if left, _ := m.sum("osteon_repair_waiting_bytes"); left > 0 && paused == 0 {
		p.find(s.Name, "left to repair at the end", left/1e6, "MB")
	}
	return nil
}

func (p *play) find(step, what string, value float64, unit string) {
	p.report.Findings = append(p.report.Findings, Finding{p.scenario.Name, step, what, value, unit})
	p.Say("%s, %s: %s: %s", p.scenario.Name, step, what, p.report.Findings[len(p.report.Findings)-1].Figure())
}

// target is the node that clients call, or the first one that runs.
func (p *play) target() Target {
	up := p.ring.up()
	for _, n := range up {
		if n.ID == p.client {
			return p.ring.target(&n)
		}
	}
	if len(up) == 0 {
		return p.ring.Target
	}
	return p.ring.target(&up[0])
}

// fresh returns a source whose instances the ring does not have.
func (p *play) fresh(profile Profile) *Source {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.seeds++
	return NewSource(profile, p.seeds)
}

// keep notes what was stored. Reads ask for what came first without an error, at every step: what came last may still lie in a journal.
func (p *play) keep(source *Source, result *Result) {
	if result == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.total += result.Instances
	if result.Errors == 0 && p.held.count == 0 {
		p.held = stored{source, int(result.Instances)}
	}
}

func (p *play) stored() stored {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.held
}
