package history

import (
	"context"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/load"
	"osteon/node/config"
)

// A Span is the length of time that a report on traffic covers: "10m", "1h" or "24h".
type Span string

// sampleEvery is the step of the shortest span. The other steps are multiples of it.
const sampleEvery = 5 * time.Second

// A resolution gives the step and the number of samples of a span.
type resolution struct {
	step  time.Duration
	count int
}

var resolutions = map[Span]resolution{
	"10m": {sampleEvery, 120},
	"1h":  {30 * time.Second, 120},
	"24h": {10 * time.Minute, 144},
}

func resolutionOf(span Span) (resolution, error) {
	r, ok := resolutions[span]
	if !ok {
		return r, fmt.Errorf("%w: span %.20q: want 10m, 1h or 24h", config.ErrUsage, span)
	}
	return r, nil
}

// A Histogram counts operations by their bucket in a load.Latency. It omits empty buckets.
type Histogram map[int]int64

func (h *Histogram) add(other Histogram) {
	for bucket, n := range other {
		if bucket < 0 || bucket >= load.LatencyBuckets || n <= 0 {
			continue
		}
		if *h == nil {
			*h = Histogram{}
		}
		(*h)[bucket] += n
	}
}

// A Sample counts the work of one step.
type Sample struct {
	StoredBytes int64     `json:"stored_bytes,omitempty"`
	ReadBytes   int64     `json:"read_bytes,omitempty"`
	Refused     int64     `json:"refused,omitempty"`
	Stores      Histogram `json:"stores,omitempty"`
	Reads       Histogram `json:"reads,omitempty"`
	Searches    Histogram `json:"searches,omitempty"`
}

func (s *Sample) add(other Sample) {
	s.StoredBytes += other.StoredBytes
	s.ReadBytes += other.ReadBytes
	s.Refused += other.Refused
	s.Stores.add(other.Stores)
	s.Reads.add(other.Reads)
	s.Searches.add(other.Searches)
}

// totals is one reading of the node's counters.
type totals struct {
	storedBytes, readBytes, refused int64
	stores, reads, searches         [load.LatencyBuckets]int64
}

func readTotals(s *load.Stats) totals {
	return totals{
		storedBytes: s.StoredBytes.Load(), readBytes: s.ReadBytes.Load(), refused: s.Refused.Load(),
		stores: s.Stores.Counts(), reads: s.Reads.Counts(), searches: s.Searches.Counts(),
	}
}

func (t *totals) since(old *totals) Sample {
	grown := func(now, before []int64) (h Histogram) {
		for bucket, n := range now {
			if n > before[bucket] {
				h.add(Histogram{bucket: n - before[bucket]})
			}
		}
		return h
	}
	return Sample{
		StoredBytes: t.storedBytes - old.storedBytes, ReadBytes: t.readBytes - old.readBytes, Refused: t.refused - old.refused,
		Stores: grown(t.stores[:], old.stores[:]), Reads: grown(t.reads[:], old.reads[:]),
		Searches: grown(t.searches[:], old.searches[:]),
	}
}

// A series holds the samples of one span.
type series struct {
	done []Sample // complete steps, the newest last; they never change
	open Sample   // the step in progress
}

// Traffic records the throughput and latency of one node since its start, for a day at most.
type Traffic struct {
	ring  Ring
	stats *load.Stats
	now   func() time.Time

	mu     sync.Mutex
	last   totals
	ticks  int64
	series map[Span]series
}

func newTraffic(ring Ring, stats *load.Stats, now func() time.Time) *Traffic {
	return &Traffic{ring: ring, stats: stats, now: now, series: map[Span]series{}}
}

func (t *Traffic) run(ctx context.Context) {
	for range cluster.Ticks(ctx, sampleEvery) {
		t.sample()
	}
}

// sample adds the work since the last call to every series.
func (t *Traffic) sample() {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := readTotals(t.stats)
	work := now.since(&t.last)
	t.last = now
	t.ticks++
	for span, r := range resolutions {
		s := t.series[span]
		s.open.add(work)
		if t.ticks%int64(r.step/sampleEvery) == 0 {
			s = series{done: newest(append(s.done, s.open), r.count)}
		}
		t.series[span] = s
	}
}

func newest[T any](list []T, count int) []T { return list[max(0, len(list)-count):] }

func (t *Traffic) samples(span Span) ([]Sample, error) {
	if _, err := resolutionOf(span); err != nil {
		return nil, err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Clone(t.series[span].done), nil
}

// A TrafficReport gives the throughput and latency of the whole ring.
type TrafficReport struct {
	At          time.Time `json:"at"`
	StepSeconds int       `json:"step_seconds"`
	SpanSeconds int       `json:"span_seconds"`
	// Steps are the complete steps, the newest last. A node counts from its start. Nodes begin their
	// steps at different moments, so work can appear up to one step late.
	Steps []Work `json:"steps"`
	// Total is the sum of the steps, and Nodes divides that sum among the nodes.
	Total Work       `json:"total"`
	Nodes []NodeWork `json:"nodes"`
}

// Work counts what callers asked of the archive. A store or a read is that of one instance.
type Work struct {
	StoredBytes int64  `json:"stored_bytes"`
	ReadBytes   int64  `json:"read_bytes"`
	Refused     int64  `json:"refused"`
	Stores      Timing `json:"stores"`
	Reads       Timing `json:"reads"`
	Searches    Timing `json:"searches"`
}

// A Timing counts operations, and gives two percentiles of their duration in milliseconds. A
// percentile is rounded up by a fifth at most, and is 0 without operations.
type Timing struct {
	Count  int64   `json:"count"`
	Median float64 `json:"median_ms"`
	P99    float64 `json:"p99_ms"`
}

// NodeWork is the work of one node. Error says why its work is missing from the report.
type NodeWork struct {
	Name  string `json:"name"`
	Site  string `json:"site"`
	Work  Work   `json:"work"`
	Error string `json:"error,omitempty"`
}

// Report adds up the samples of all nodes that answer. It aligns them by age, so the nodes' clocks
// need not agree. An unknown span is config.ErrUsage.
func (t *Traffic) Report(ctx context.Context, span Span) (TrafficReport, error) {
	res, err := resolutionOf(span)
	if err != nil {
		return TrafficReport{}, err
	}
	step := int(res.step.Seconds())
	report := TrafficReport{At: t.now(), StepSeconds: step, SpanSeconds: step * res.count, Steps: []Work{}}
	sums, longest := make([]Sample, res.count), 0
	var total Sample
	for _, r := range askAll(ctx, t.ring, Question{Span: span}) {
		node := NodeWork{Name: r.node.Name, Site: string(r.node.Site)}
		if r.err != nil {
			node.Error, r.Samples = r.err.Error(), nil
		}
		samples := newest(r.Samples, res.count)
		var own Sample
		for i, s := range samples {
			sums[res.count-len(samples)+i].add(s)
			own.add(s)
		}
		total.add(own)
		longest = max(longest, len(samples))
		node.Work = workOf(own)
		report.Nodes = append(report.Nodes, node)
	}
	for _, s := range newest(sums, longest) {
		report.Steps = append(report.Steps, workOf(s))
	}
	report.Total = workOf(total)
	return report, nil
}

func workOf(s Sample) Work {
	return Work{
		StoredBytes: s.StoredBytes, ReadBytes: s.ReadBytes, Refused: s.Refused,
		Stores: timingOf(s.Stores), Reads: timingOf(s.Reads), Searches: timingOf(s.Searches),
	}
}

func timingOf(h Histogram) (t Timing) {
	for _, n := range h {
		t.Count += n
	}
	percentile := func(share float64) float64 {
		left := int64(math.Ceil(share * float64(t.Count)))
		for bucket := 0; left > 0 && bucket < load.LatencyBuckets; bucket++ {
			if left -= h[bucket]; left <= 0 {
				return float64(load.LatencyLimit(bucket).Microseconds()) / 1000
			}
		}
		return 0
	}
	t.Median, t.P99 = percentile(0.5), percentile(0.99)
	return t
}
