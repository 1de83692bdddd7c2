package bench

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// reportVersion is the version of the JSON form of a Report; readers refuse others.
const reportVersion = 1

// Report is what one run of the program measured, as it is kept in a file.
type Report struct {
	Version int       `json:"version"`
	Began   time.Time `json:"began"`
	Machine Machine   `json:"machine"`
	Command []string  `json:"command"`
	Notes   []string  `json:"notes,omitempty"` // what a reader must know to judge the figures
	Rows    []Row     `json:"rows"`
	// Findings are figures that are no rate: times, shares, sizes.
	Findings []Finding `json:"findings,omitempty"`
	// Growth compares a small ring with a large one.
	Growth []Growth `json:"growth,omitempty"`
}

// Machine is where the load was made.
type Machine struct {
	OS        string `json:"os"`
	Arch      string `json:"arch"`
	CPUs      int    `json:"cpus"`
	Processor string `json:"processor,omitempty"`
	Go        string `json:"go"`
	Revision  string `json:"revision,omitempty"`
}

// Row is one Result in a Report. Latencies are in milliseconds.
type Row struct {
	Target     string  `json:"target"`
	Scenario   string  `json:"scenario"`
	Workers    int     `json:"workers"`
	Window     int     `json:"window,omitempty"` // operations at once on each association, as the archive agreed
	Rate       float64 `json:"rate,omitempty"`   // due a second; 0: closed loop
	Seconds    float64 `json:"seconds"`
	Operations int64   `json:"operations"`
	Instances  int64   `json:"instances"`
	Bytes      int64   `json:"bytes"`
	Errors     int64   `json:"errors"`
	FirstError string  `json:"firstError,omitempty"`

	PerSecond float64            `json:"perSecond"`
	MBSecond  float64            `json:"mbPerSecond"`
	Latency   map[string]float64 `json:"latencyMS"`
	CPUPerGB  float64            `json:"cpuSecondsPerGB,omitempty"`
	// BusiestShare is the part of CPUPerGB that the busiest of several nodes took. On separate
	// machines, that node limits the rate.
	BusiestShare float64 `json:"busiestShare,omitempty"`
	RSSBytes     int64   `json:"rssBytes,omitempty"` // of the largest process
	// WrittenPerByte is what the archive's processes wrote to disk for each byte of data sets moved.
	WrittenPerByte float64 `json:"writtenPerByte,omitempty"`
	// KeptPerByte is how much the archive's lasting data grew for each byte of data sets stored. For
	// Osteon that is the shard files of all nodes.
	KeptPerByte float64 `json:"keptPerByte,omitempty"`
	// DrainedSeconds is how long after the load the archive had finished what it puts off. CPUPerGB, WrittenPerByte, Processes and
	// Links include it.
	DrainedSeconds float64 `json:"drainedSeconds,omitempty"`
	// Beside says that other loads ran at the same time: nothing that the archive used is divided by this one's bytes.
	Beside bool `json:"beside,omitempty"`
	// Processes are the archive's, second by second.
	Processes []Process `json:"processes,omitempty"`
	// Links are the bytes that its nodes sent each other.
	Links []LinkBytes `json:"links,omitempty"`

	Timeline  []int64 `json:"timeline"`
	Histogram string  `json:"histogram"` // HdrHistogram V2, compressed, base64; microseconds
}

// Process is what one process of the archive did during a load.
type Process struct {
	PID        int      `json:"pid"`
	CPUSeconds float64  `json:"cpuSeconds"`
	Written    int64    `json:"writtenBytes"`
	Moments    []Moment `json:"moments"`
}

var percentiles = []struct {
	name string
	at   float64
}{{"p50", 50}, {"p90", 90}, {"p99", 99}, {"p99.9", 99.9}, {"max", 100}}

// NewReport returns an empty report of this program on this machine.
func NewReport(command []string) *Report {
	r := &Report{Version: reportVersion, Began: time.Now().UTC(), Command: command, Machine: Machine{
		OS: runtime.GOOS, Arch: runtime.GOARCH, CPUs: runtime.NumCPU(), Go: runtime.Version(), Processor: processor(),
	}}
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, s := range info.Settings {
			if s.Key == "vcs.revision" {
				r.Machine.Revision = s.Value
			}
		}
	}
	return r
}

func processor() string {
	info, _ := os.ReadFile("/proc/cpuinfo")
	for line := range strings.Lines(string(info)) {
		if name, value, ok := strings.Cut(line, ":"); ok && strings.TrimSpace(name) == "model name" {
			return strings.TrimSpace(value)
		}
	}
	return ""
}

// Add appends a result.
func (r *Report) Add(result *Result) error {
	encoded, err := result.Latency.Encode(hdrhistogram.V2CompressedEncodingCookieBase)
	if err != nil {
		return fmt.Errorf("encode latencies: %w", err)
	}
	row := Row{
		Target: result.Target, Scenario: result.Scenario, Workers: max(result.Load.Workers, 1), Window: result.Load.Window, Rate: result.Load.Rate, Seconds: result.Elapsed.Seconds(),
		Operations: result.Operations, Instances: result.Instances, Bytes: result.Bytes, Errors: result.Errors, FirstError: result.FirstError,
		PerSecond: result.PerSecond(), MBSecond: result.MBPerSecond(), CPUPerGB: result.CPUPerGB(), Timeline: result.Timeline, Histogram: string(encoded),
		Latency: map[string]float64{}, Links: result.Links, DrainedSeconds: result.Drained.Seconds(), Beside: result.Beside,
	}
	for _, p := range percentiles {
		row.Latency[p.name] = float64(result.Latency.ValueAtPercentile(p.at)) / 1000
	}
	var written int64
	var busiest, all time.Duration
	for _, u := range result.Processes {
		row.RSSBytes = max(row.RSSBytes, u.RSS)
		written, busiest, all = written+u.Written, max(busiest, u.CPU), all+u.CPU
		row.Processes = append(row.Processes, Process{PID: u.PID, CPUSeconds: u.CPU.Seconds(), Written: u.Written, Moments: u.Moments})
	}
	if len(result.Processes) > 1 && all > 0 {
		row.BusiestShare = float64(busiest) / float64(all)
	}
	if result.Beside {
		row.CPUPerGB = 0
	} else if result.Bytes > 0 {
		row.WrittenPerByte = float64(written) / float64(result.Bytes)
		row.KeptPerByte = float64(result.Kept) / float64(result.Bytes)
	}
	r.Rows = append(r.Rows, row)
	return nil
}

// Write writes the report as JSON.
func (r *Report) Write(w io.Writer) error {
	enc := json.NewEncoder(w)
	enc.SetIndent("", " ")
	return enc.Encode(r)
}

// ReadReport reads what Write wrote.
func ReadReport(from io.Reader) (*Report, error) {
	var r Report
	if err := json.NewDecoder(from).Decode(&r); err != nil {
		return nil, fmt.Errorf("read report: %w", err)
	}
	if r.Version != reportVersion {
		return nil, fmt.Errorf("read report: version %d, want %d", r.Version, reportVersion)
	}
	return &r, nil
}

// Table writes rows, findings and notes for people.
func (r *Report) Table(w io.Writer) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	if len(r.Rows) > 0 || len(r.Growth) == 0 {
		fmt.Fprintln(t, "target\twork\tworkers\tper s\tMB/s\tp50 ms\tp99 ms\tmax ms\terrors\tCPU s/GB\tRSS MiB\twritten a byte\tsent a byte\tkept a byte\tbusiest node")
	}
	for _, row := range r.Rows {
		fmt.Fprintf(t, "%s\t%s\t%d\t%.1f\t%.1f\t%.1f\t%.1f\t%.1f\t%d\t%s\t%s\t%s\t%s\t%s\t%s\n", row.Target, row.Scenario, row.Workers, row.PerSecond, row.MBSecond,
			row.Latency["p50"], row.Latency["p99"], row.Latency["max"], row.Errors, known(row.CPUPerGB, "%.1f"), known(float64(row.RSSBytes>>20), "%.0f"),
			known(row.WrittenPerByte, "%.2f"), known(row.SentPerByte(), "%.2f"), known(row.KeptPerByte, "%.3f"), known(100*row.BusiestShare, "%.0f%%"))
	}
	if len(r.Findings) > 0 {
		fmt.Fprintln(t, "\nscenario\tstep\tfinding\tvalue\t")
		for _, f := range r.Findings {
			fmt.Fprintf(t, "%s\t%s\t%s\t%s\t\n", f.Scenario, f.Step, f.What, f.Figure())
		}
	}
	writeGrowth(t, r.Growth)
	err := t.Flush()
	for i, note := range r.Notes {
		if i == 0 {
			fmt.Fprintln(w)
		}
		fmt.Fprintln(w, note)
	}
	return err
}

// SentPerByte is what the archive's nodes sent each other for each byte of data sets moved; 0: unknown, or none moved.
func (r Row) SentPerByte() float64 {
	if r.Beside || r.Bytes == 0 {
		return 0
	}
	var sent int64
	for _, l := range r.Links {
		sent += l.Bytes
	}
	return float64(sent) / float64(r.Bytes)
}

func known(v float64, format string) string {
	if v == 0 {
		return "-"
	}
	return fmt.Sprintf(format, v)
}

// Ratio compares two targets, or one target in two reports, at the same work.
type Ratio struct {
	Work      string  `json:"work"`
	Pairs     int     `json:"pairs"`
	PerSecond float64 `json:"perSecond"` // median of ours / theirs; above 1: ours is faster
	Low       float64 `json:"low"`
	High      float64 `json:"high"`
	P50, P99  float64 // median ratios of latencies, theirs / ours; above 1: ours is faster
	CPU       float64 // median ratio of processor time for a byte, ours / theirs; 0: unknown
	// Sealed is PerSecond with the time added that each archive needed after the load to finish its
	// work. It is 0 if neither needed any.
	Sealed float64 `json:"sealed,omitempty"`
	// KeptPerByte is the median of our rows, and RSSBytes their maximum. They are not ratios.
	KeptPerByte float64 `json:"keptPerByte,omitempty"`
	RSSBytes    int64   `json:"rssBytes,omitempty"`
}

// Compare pairs the rows of two targets by their work, in the order in which they were measured, and returns a ratio
// for each work that both did. Where both sides have rows of the same targets, each of these is compared with itself.
func Compare(ours, theirs []Row) (out []Ratio) {
	type key struct {
		target, scenario string
		workers          int
	}
	same := slices.ContainsFunc(ours, func(a Row) bool {
		return slices.ContainsFunc(theirs, func(b Row) bool { return a.Target != "" && a.Target == b.Target })
	})
	var order []key
	rows := map[key][2][]Row{}
	for side, list := range [][]Row{ours, theirs} {
		for _, row := range list {
			k := key{"", row.Scenario, row.Workers}
			if same {
				k.target = row.Target + ": "
			}
			pair, ok := rows[k]
			if !ok {
				order = append(order, k)
			}
			pair[side] = append(pair[side], row)
			rows[k] = pair
		}
	}
	for _, k := range order {
		a, b := rows[k][0], rows[k][1]
		n := min(len(a), len(b))
		if n == 0 {
			continue
		}
		ratio := func(f func(a, b Row) float64) []float64 {
			list := make([]float64, n)
			for i := range list {
				list[i] = f(a[i], b[i])
			}
			slices.Sort(list)
			return list
		}
		rate := ratio(func(a, b Row) float64 { return a.PerSecond / max(b.PerSecond, 1e-9) })
		at := func(p string) float64 {
			return median(ratio(func(a, b Row) float64 { return b.Latency[p] / max(a.Latency[p], 1e-3) }))
		}
		out = append(out, Ratio{
			Work: fmt.Sprintf("%s%s, %d workers", k.target, k.scenario, k.workers), Pairs: n, PerSecond: median(rate), Low: rate[0], High: rate[n-1],
			P50: at("p50"), P99: at("p99"), CPU: median(ratio(func(a, b Row) float64 { return a.CPUPerGB / max(b.CPUPerGB, 1e-9) })),
		})
		last := &out[len(out)-1]
		if a[0].CPUPerGB == 0 || b[0].CPUPerGB == 0 {
			last.CPU = 0
		}
		if a[0].DrainedSeconds > 0 || b[0].DrainedSeconds > 0 {
			last.Sealed = median(ratio(func(a, b Row) float64 { return a.sealedPerSecond() / max(b.sealedPerSecond(), 1e-9) }))
		}
		last.KeptPerByte = median(ratio(func(a, _ Row) float64 { return a.KeptPerByte }))
		for _, row := range a {
			last.RSSBytes = max(last.RSSBytes, row.RSSBytes)
		}
	}
	return out
}

// sealedPerSecond is the rate from the start of the load until the archive had finished its work.
func (r Row) sealedPerSecond() float64 {
	return r.PerSecond * r.Seconds / max(r.Seconds+r.DrainedSeconds, 1e-9)
}

func median(sorted []float64) float64 {
	n := len(sorted)
	return (sorted[(n-1)/2] + sorted[n/2]) / 2
}

// WriteRatios writes what Compare found for people.
func WriteRatios(w io.Writer, ours, theirs string, ratios []Ratio) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintf(t, "%s / %s\tthroughput\tlow - high\tp50 faster\tp99 faster\tCPU a byte\tpairs\tuntil sealed\tkept a byte\tRSS MiB\n", ours, theirs)
	for _, r := range ratios {
		fmt.Fprintf(t, "%s\t%.2fx\t%.2f - %.2f\t%.2fx\t%.2fx\t%s\t%d\t%s\t%s\t%s\n", r.Work, r.PerSecond, r.Low, r.High, r.P50, r.P99, known(r.CPU, "%.2fx"), r.Pairs,
			known(r.Sealed, "%.2fx"), known(r.KeptPerByte, "%.3f"), known(float64(r.RSSBytes>>20), "%.0f"))
	}
	return t.Flush()
}
