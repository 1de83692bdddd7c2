package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// Load says how hard an archive is driven. It ends with Duration, after Count operations or with the last of Arrivals,
// whichever is first; one of them is required. One operation is done however late it begins.
type Load struct {
	// Workers is how many associations or connections are used at once. Default 1.
	Workers int
	// Window is how many operations are under way at once on each association, where it negotiates that (PS3.7 §D.3.3.3);
	// 0: one, and nothing is negotiated. Only Store has it.
	Window   int
	Duration time.Duration
	Count    int
	// Rate is how many operations are due a second, whether or not the archive keeps up (open loop); 0: the next
	// begins when one has ended.
	Rate float64
	// Arrivals says instead when each operation is due, counted from the start and in order; the load ends with the last.
	Arrivals []time.Duration
	// Skip is how many of the operations were done by an earlier load: queries and retrievals go on behind them, and do not ask what is in a cache by now.
	Skip int
	// Progress, if not nil, sees what was done so far once a second.
	Progress func(done, errors int64, bytes int64, elapsed time.Duration)

	stop *atomic.Bool // if not nil, the load ends once it is true
}

// Latencies are recorded in microseconds, up to ten minutes, to three digits.
const (
	latencyMax    = int64(10 * time.Minute / time.Microsecond)
	latencyDigits = 3
	// errorsMax is how many failures in a row end a worker: the archive is gone, not slow. One that refuses is there.
	errorsMax = 20
)

// Result is what a load did.
type Result struct {
	Scenario string
	Target   string
	Load     Load
	Elapsed  time.Duration
	// Operations that succeeded, what they held, and the bytes of data sets that they moved.
	Operations, Instances, Bytes int64
	Matches                      int64 // of the queries among them
	Errors                       int64
	FirstError                   string
	// Latency of the operations that succeeded, in microseconds.
	Latency *hdrhistogram.Histogram
	// Timeline is the number of instances, or of operations that move none, ended in each second.
	Timeline []int64
	// Processes are what the archive's processes used; empty when none were named.
	Processes []Usage
	// Links are the bytes that went from node to node; empty when no node's metrics were named.
	Links []LinkBytes
	// Drained is how long after the load the archive had finished what it puts off; Processes and Links include that time.
	Drained time.Duration
	// Kept is how much Archive.Kept had grown by then; 0: unknown.
	Kept int64
	// Beside says that other loads ran at the same time: what the processes and links did cannot be divided by this one's bytes.
	Beside bool
}

// done is what one operation moved.
type done struct{ instances, bytes, matches int64 }

// operation does one thing; worker and n count from 0, n over all workers. With a window each association has as many workers.
type operation func(ctx context.Context, worker, n int) (done, error)

type recorder struct {
	start time.Time

	mu     sync.Mutex
	result Result
}

func (r *recorder) add(d done, latency time.Duration, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err != nil {
		if r.result.Errors++; r.result.FirstError == "" {
			r.result.FirstError = nameless(err).Error()
		}
		return
	}
	r.result.Operations++
	r.result.Instances += d.instances
	r.result.Matches += d.matches
	r.result.Bytes += d.bytes
	r.result.Latency.RecordValue(min(latency.Microseconds(), latencyMax)) // within its range
	second := int(time.Since(r.start) / time.Second)
	for len(r.result.Timeline) <= second {
		r.result.Timeline = append(r.result.Timeline, 0)
	}
	r.result.Timeline[second] += max(d.instances, 1)
}

// run drives op as the load says. It fails only when nothing could be measured: failures of single operations are
// counted.
func run(ctx context.Context, target Target, scenario string, load Load, op operation) (*Result, error) {
	if load.Duration <= 0 && load.Count <= 0 && len(load.Arrivals) == 0 {
		return nil, errors.New("bench: a load needs a duration or a count")
	}
	load.Workers = max(load.Workers, 1)
	usage := target.watch(ctx)
	r := &recorder{start: time.Now(), result: Result{Scenario: scenario, Target: target.Name, Load: load,
		Latency: hdrhistogram.New(1, latencyMax, latencyDigits)}}
	until := time.Time{}
	if load.Duration > 0 {
		until = r.start.Add(load.Duration)
	}
	var next atomic.Int64
	var wg sync.WaitGroup
	for worker := range load.Workers * max(load.Window, 1) {
		wg.Go(func() {
			for failed := 0; failed < errorsMax && ctx.Err() == nil; {
				n := int(next.Add(1) - 1)
				due, more := load.due(r.start, n)
				if !more || n > 0 && !until.IsZero() && !due.Before(until) || !sleepUntil(ctx, due) {
					return
				}
				d, err := op(ctx, worker, load.Skip+n)
				if ctx.Err() != nil {
					return
				}
				r.add(d, time.Since(due), err)
				if failed++; err == nil || errors.Is(err, errRefused) {
					failed = 0
				}
			}
		})
	}
	stop := r.report(load.Progress)
	wg.Wait()
	stop()
	result := r.result
	result.Elapsed = time.Since(r.start)
	result.Processes, result.Links = usage.used(ctx)
	if result.Operations == 0 {
		if result.FirstError != "" {
			return &result, fmt.Errorf("%s at %s: nothing succeeded: %s", scenario, target.Name, result.FirstError)
		}
		return &result, errors.Join(fmt.Errorf("%s at %s: nothing was done", scenario, target.Name), ctx.Err())
	}
	return &result, nil
}

// due returns when the n-th operation of a load begins, false when there is none.
func (l Load) due(start time.Time, n int) (time.Time, bool) {
	if l.Count > 0 && n >= l.Count || n > 0 && l.stop != nil && l.stop.Load() {
		return start, false
	}
	switch {
	case len(l.Arrivals) > 0:
		if n >= len(l.Arrivals) {
			return start, false
		}
		return start.Add(l.Arrivals[n]), true
	case l.Rate > 0:
		return start.Add(time.Duration(float64(n) / l.Rate * float64(time.Second))), true
	}
	return time.Now(), true
}

// sleepUntil returns false when ctx ended first.
func sleepUntil(ctx context.Context, at time.Time) bool {
	wait := time.Until(at)
	if wait <= 0 {
		return true
	}
	timer := time.NewTimer(wait)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}

// report calls progress once a second until the function it returns is called.
func (r *recorder) report(progress func(done, errors, bytes int64, elapsed time.Duration)) (stop func()) {
	if progress == nil {
		return func() {}
	}
	end := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		tick := time.NewTicker(time.Second)
		defer tick.Stop()
		for {
			select {
			case <-end:
				return
			case <-tick.C:
				r.mu.Lock()
				n, failed, bytes := max(r.result.Instances, r.result.Operations), r.result.Errors, r.result.Bytes
				r.mu.Unlock()
				progress(n, failed, bytes, time.Since(r.start))
			}
		}
	})
	return func() { close(end); wg.Wait() }
}

// add makes the result that of its load and of a later one of the same kind at the same processes.
func (r *Result) add(later *Result) {
	r.Elapsed += later.Elapsed
	r.Operations, r.Instances, r.Bytes = r.Operations+later.Operations, r.Instances+later.Instances, r.Bytes+later.Bytes
	r.Matches, r.Errors, r.FirstError = r.Matches+later.Matches, r.Errors+later.Errors, cmp.Or(r.FirstError, later.FirstError)
	r.Latency.Merge(later.Latency)
	r.Timeline = nil // its seconds were not whole
	for i := range min(len(r.Processes), len(later.Processes)) {
		u, more := &r.Processes[i], later.Processes[i]
		u.CPU, u.Written, u.RSS, u.Moments = u.CPU+more.CPU, u.Written+more.Written, more.RSS, append(u.Moments, more.Moments...)
	}
	for _, more := range later.Links {
		if i := slices.IndexFunc(r.Links, func(l LinkBytes) bool { return l.From == more.From && l.To == more.To }); i >= 0 {
			r.Links[i].Bytes += more.Bytes
		} else {
			r.Links = append(r.Links, more)
		}
	}
}

// PerSecond is how many instances, or operations where they move none, succeeded a second.
func (r *Result) PerSecond() float64 {
	n := r.Instances
	if n == 0 {
		n = r.Operations
	}
	return float64(n) / max(r.Elapsed.Seconds(), 1e-9)
}

// MBPerSecond is 10^6 bytes of data sets a second.
func (r *Result) MBPerSecond() float64 {
	return float64(r.Bytes) / 1e6 / max(r.Elapsed.Seconds(), 1e-9)
}

// CPUPerGB is the processor time in seconds that the archive's processes used for 10^9 bytes; 0: unknown.
func (r *Result) CPUPerGB() (seconds float64) {
	for _, u := range r.Processes {
		seconds += u.CPU.Seconds()
	}
	if r.Bytes == 0 {
		return 0
	}
	return seconds / (float64(r.Bytes) / 1e9)
}
