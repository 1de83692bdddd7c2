package bench

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"
)

// Suite is the same work for every archive, one after the other, again in each round: so a machine whose speed drifts
// is as kind to each.
type Suite struct {
	Archives []*Archive
	// Contenders take their turns after the Archives. Each starts empty in every round, in a directory
	// below Dir that is deleted after its turn. A store load ends early if that disk is nearly full.
	Contenders []Contender
	Dir        string
	// Source returns what is stored under a seed.
	Source func(seed uint64) *Source
	// Duration is how long each load lasts. Default 10 s.
	Duration time.Duration
	// Rounds is how often everything is done. Default 1.
	Rounds int
	// Loads names what is done, all if it is empty: "store" (C-STORE over each number of associations), "window", "stow", "reads" (all queries and
	// retrievals, of what one of these three has stored), "studies" (of those reads, only whole studies by C-GET and
	// WADO-RS, for 5 s each at most) and "small".
	Loads []string
	// Associations are the numbers of senders, each a load of its own. Default 1 and 4.
	Associations []int
	// Catalog is how many small instances every archive is given at the end, before it is queried once more; 0: that is left out.
	Catalog int
	// Receiver is where archives send what they are asked for by C-MOVE; nil: C-MOVE is left out.
	Receiver *Receiver
	// Drain is how long an archive may take to finish its work after a store load; the report notes who took longer. Default 30 s.
	Drain time.Duration
	// Say, if not nil, is told what begins and what came out.
	Say func(format string, args ...any)
}

func (s Suite) does(load string) bool { return len(s.Loads) == 0 || slices.Contains(s.Loads, load) }

func (s Suite) doesReads() bool { return s.does("reads") || s.does("studies") }

// stored is what one archive holds of one source.
type stored struct {
	source *Source
	count  int
}

// Run does the suite and adds its results to report. A load at which nothing succeeds is noted there, for not every archive can do everything;
// so is one that refused something in every store load, which is then asked for nothing. It fails when nothing was measured.
func (s Suite) Run(ctx context.Context, report *Report) error {
	if s.Duration == 0 {
		s.Duration = 10 * time.Second
	}
	if s.Drain == 0 {
		s.Drain = 30 * time.Second
	}
	if len(s.Associations) == 0 {
		s.Associations = []int{1, 4}
	}
	if s.Say == nil {
		s.Say = func(string, ...any) {}
	}
	for _, a := range s.Archives {
		if a.Differs != "" {
			report.Notes = append(report.Notes, a.Name+": "+a.Differs)
		}
	}
	turns := make([]*turn, len(s.Archives)) // the last of each
	for round := range max(s.Rounds, 1) {
		for i, a := range s.Archives {
			turns[i] = &turn{Suite: s, a: a, report: report, seed: uint64(1000 * (round + 1))}
			if err := turns[i].round(ctx); err != nil {
				return err
			}
		}
		for _, start := range s.Contenders {
			t := &turn{Suite: s, report: report, seed: uint64(1000 * (round + 1))}
			if err := t.fresh(ctx, start, round+1 >= s.Rounds); err != nil {
				return err
			}
		}
	}
	for _, t := range turns {
		if err := t.last(ctx); err != nil {
			return err
		}
	}
	if len(report.Rows) == 0 {
		return errors.New("no archive stored anything")
	}
	return nil
}

// turn is one archive in one round.
type turn struct {
	Suite
	a      *Archive
	report *Report
	seed   uint64
	held   stored // of the source that has most
}

// round does everything once at one archive.
func (t *turn) round(ctx context.Context) error {
	if err := t.stores(ctx); err != nil {
		return err
	}
	if t.doesReads() {
		if t.held.count == 0 {
			t.note(fmt.Sprintf("%s: no store load was without errors, so it was asked for nothing", t.a.Name))
			return nil
		}
		if err := t.reads(ctx, t.a.Target); err != nil {
			return err
		}
		if err := t.longSeries(ctx); err != nil {
			return err
		}
	}
	if t.a.Serial || !t.does("small") {
		return nil
	}
	return t.store(ctx, NewSource(Profiles["small"], t.nextSeed()), Load{Workers: smallSenders}, Store)
}

// last does what changes an archive, so that another round would measure something else.
func (t *turn) last(ctx context.Context) error {
	if t.held.count == 0 {
		return nil
	}
	if t.a.Stranger != nil && t.doesReads() {
		at, err := t.a.Stranger(ctx)
		if err == nil {
			err = t.reads(ctx, at)
		}
		if err != nil {
			return err
		}
	}
	if t.Catalog == 0 || t.a.Web == "" {
		return nil
	}
	source := NewSource(Profiles["small"], t.nextSeed())
	if ok, err := t.fill(ctx, source, t.Catalog); !ok {
		return err
	}
	for _, find := range []func(context.Context, Target, *Source, int, Search, Load) (*Result, error){Find, FindWeb} {
		result, err := find(ctx, t.a.Target, source, t.Catalog, Searches[0], t.asking())
		if err := t.add(result.with(fmt.Sprintf("%d instances more", t.Catalog)), err); err != nil {
			return err
		}
	}
	return nil
}

// longSeries asks for the metadata of a series as long as those of a modern CT.
func (t *turn) longSeries(ctx context.Context) error {
	if t.a.Web == "" || t.held.source.files != nil || !t.does("reads") {
		return nil
	}
	p := t.held.source.Profile
	if p.Instances, p.Series = longSeries, 1; p.PixelBytes() > sliceBytesMax {
		return nil
	}
	source := NewSource(p, t.nextSeed())
	if ok, err := t.fill(ctx, source, longSeries); !ok {
		return err
	}
	view := Views[slices.IndexFunc(Views, func(v View) bool { return v.Name == "series-metadata" })]
	result, err := Look(ctx, t.a.Target, source, longSeries, view, false, t.asking())
	return t.add(result.with(fmt.Sprintf("%d instances", longSeries)), err)
}

// fill stores so many instances without measuring that, and reports whether the archive has them all.
func (t *turn) fill(ctx context.Context, source *Source, count int) (bool, error) {
	result, err := Store(ctx, t.a.Target, source, 0, Load{Workers: 4, Count: count})
	if result != nil && result.Errors > 0 {
		t.note(fmt.Sprintf("%s did not take %d of %d instances: %s", t.a.Name, result.Errors, count, result.FirstError))
		return false, nil
	}
	if err == nil {
		_, err = t.a.AwaitDrained(ctx, drainMax)
	}
	return err == nil, err
}

// with tells in the name of a result what was special about it; nil stays nil.
func (r *Result) with(what string) *Result {
	if r != nil {
		r.Scenario += ", " + what
	}
	return r
}

func (t *turn) nextSeed() uint64 {
	t.seed++
	return t.seed
}

// asking is the load of queries and retrievals.
func (t *turn) asking() Load { return Load{Workers: 1, Duration: t.Duration / 2} }

func (t *turn) note(what string) {
	t.Say("%s", what)
	t.report.Notes = append(t.report.Notes, what)
}

func (t *turn) noteOnce(what string) {
	if !slices.Contains(t.report.Notes, what) {
		t.report.Notes = append(t.report.Notes, what)
	}
}

// sender is Store, or a function like it.
type sender func(ctx context.Context, target Target, source *Source, first int, load Load) (*Result, error)

func (a *Archive) kept() int64 {
	if a.Kept == nil {
		return 0
	}
	return a.Kept()
}

func (t *turn) add(result *Result, err error) error {
	if err != nil && result != nil && result.Errors > 0 {
		t.note(err.Error())
		return nil
	}
	if err != nil {
		return err
	}
	t.Say("%s: %s, %d at once: %.1f/s, %.1f MB/s, p99 %.1f ms, %d errors", result.Target, result.Scenario, max(result.Load.Workers, 1), result.PerSecond(),
		result.MBPerSecond(), float64(result.Latency.ValueAtPercentile(99))/1000, result.Errors)
	return t.report.Add(result)
}

// store does one store load and waits until the archive has finished what it puts off: what that costs belongs to the load.
func (t *turn) store(ctx context.Context, source *Source, load Load, send sender) error {
	load.Duration, load.stop = t.Duration, new(atomic.Bool)
	if t.Dir != "" {
		load.Progress = func(int64, int64, int64, time.Duration) { load.stop.CompareAndSwap(false, isDiskLow(t.Dir)) }
	}
	kept := t.a.kept()
	usage := t.a.watch(ctx)
	result, err := send(ctx, t.a.Target, source, 0, load)
	if err != nil {
		usage.used(ctx) // ends it
		return t.add(result, err)
	}
	drained, err := t.a.AwaitDrained(ctx, drainMax)
	processes, links := usage.used(ctx)
	if err != nil {
		return err
	}
	result.Processes, result.Links, result.Kept = processes, links, max(t.a.kept()-kept, 0)
	if load.stop.Load() {
		t.note(fmt.Sprintf("%s: %s ended after %.0f s because the disk was nearly full; use a shorter -d, or --dir on a larger disk", t.a.Name, result.Scenario, result.Elapsed.Seconds()))
	}
	if t.a.Drained != nil {
		result.Drained = drained
		t.Say("%s: finished its work %.1f s after the load", t.a.Name, drained.Seconds())
	}
	if drained > t.Drain {
		t.note(fmt.Sprintf("%s: %s, %d at once: finished its work only %.0f s after the load, so it cannot keep this rate", t.a.Name, result.Scenario, max(result.Load.Workers, 1), drained.Seconds()))
	}
	if result.Errors == 0 && int(result.Instances) > t.held.count && (t.held.source == nil || source.Profile == t.held.source.Profile) {
		t.held = stored{source, int(result.Instances)}
	}
	return t.add(result, nil)
}

const (
	// windowOffered is the asynchronous operations window that the suite proposes.
	windowOffered = 8
	// drainMax is how long an archive is waited for to finish its work.
	drainMax = 30 * time.Minute
	// studiesTimeMax is the longest that each read of the load "studies" lasts.
	studiesTimeMax = 5 * time.Second
	// smallSenders is how many associations send small objects.
	smallSenders = 8
	// longSeries is how many instances a long series has, each of sliceBytesMax at most.
	longSeries    = 600
	sliceBytesMax = 1 << 20
)

func (t *turn) stores(ctx context.Context) error {
	loads := []Load{}
	for _, n := range t.Associations {
		if t.does("store") && (n == 1 || !t.a.Serial) {
			loads = append(loads, Load{Workers: n})
		}
	}
	if t.does("window") && !t.a.Serial {
		loads = append(loads, Load{Workers: 1, Window: windowOffered})
	}
	for _, load := range loads {
		if err := t.store(ctx, t.Source(t.nextSeed()), load, Store); err != nil {
			return err
		}
	}
	if t.a.Web == "" || !t.does("stow") {
		return nil
	}
	return t.store(ctx, t.Source(t.nextSeed()), Load{Workers: 1}, func(ctx context.Context, target Target, source *Source, first int, load Load) (*Result, error) {
		return StoreWeb(ctx, target, source, first, 50, load)
	})
}

// reads asks for what the archive holds.
func (t *turn) reads(ctx context.Context, at Target) error {
	source, count, load := t.held.source, t.held.count, t.asking()
	if !t.does("reads") {
		load.Duration = min(load.Duration, studiesTimeMax)
		if err := t.add(Get(ctx, at, source, count, Wanted{}, load)); err != nil || at.Web == "" {
			return err
		}
		return t.add(GetWeb(ctx, at, source, count, Wanted{}, load))
	}
	work := []func() (*Result, error){
		func() (*Result, error) { return Find(ctx, at, source, count, Searches[0], load) },
		func() (*Result, error) { return Get(ctx, at, source, count, Wanted{}, load) },
		func() (*Result, error) { return Get(ctx, at, source, count, Wanted{Series: true}, load) },
	}
	if t.Receiver != nil {
		work = append(work,
			func() (*Result, error) { return Move(ctx, at, t.Receiver, source, count, Wanted{}, load) },
			func() (*Result, error) { return Move(ctx, at, t.Receiver, source, count, Wanted{Series: true}, load) })
	}
	if t.a.Web != "" {
		work = append(work,
			func() (*Result, error) { return FindWeb(ctx, at, source, count, Searches[0], load) },
			func() (*Result, error) { return GetWeb(ctx, at, source, count, Wanted{}, load) })
		for _, view := range Views {
			if _, err := drawn(source, count, 0, view.shows); err != nil {
				continue // files without images
			}
			work = append(work, func() (*Result, error) { return Look(ctx, at, source, count, view, false, load) })
		}
	}
	for _, do := range work {
		if err := t.add(do()); err != nil {
			return err
		}
	}
	return nil
}
