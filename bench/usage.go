package bench

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// Usage is what one process used during a load.
type Usage struct {
	PID int
	CPU time.Duration
	// RSS is the most that was resident since the process began, Written what it handed to the file system to store
	// (proc(5): write_bytes), both in bytes.
	RSS, Written int64
	// Moments are its state, once a second.
	Moments []Moment
}

// Moment is one second of a process: how many processors it kept busy, and what was resident at its end.
type Moment struct {
	CPUs float64 `json:"cpus"`
	RSS  int64   `json:"rssBytes"`
}

// LinkBytes is what one node sent to another.
type LinkBytes struct {
	From  string `json:"from"`
	To    string `json:"to"`
	Bytes int64  `json:"bytes"`
}

// watch follows an archive's processes and links from its making to used.
type watch struct {
	target Target
	before []Usage
	sent   map[[2]string]int64

	stop  func()
	done  sync.WaitGroup
	lines [][]Moment // one a process; the goroutine's until done
}

func (t Target) watch(ctx context.Context) *watch {
	w := &watch{target: t, sent: t.linkBytes(ctx), lines: make([][]Moment, len(t.PIDs))}
	for _, pid := range t.PIDs {
		w.before = append(w.before, usageOf(pid))
	}
	ctx, w.stop = context.WithCancel(ctx)
	if len(t.PIDs) > 0 {
		w.done.Go(func() { w.follow(ctx) }) // used ends it
	}
	return w
}

// follow notes what the processes do, once a second.
func (w *watch) follow(ctx context.Context) {
	last, at := slices.Clone(w.before), time.Now()
	for sleepUntil(ctx, at.Add(time.Second)) {
		now := time.Now()
		for i, pid := range w.target.PIDs {
			u := usageOf(pid)
			w.lines[i] = append(w.lines[i], Moment{CPUs: (u.CPU - last[i].CPU).Seconds() / now.Sub(at).Seconds(), RSS: residentOf(pid)})
			last[i] = u
		}
		at = now
	}
}

// used ends the watch and returns what was used since its beginning.
func (w *watch) used(ctx context.Context) (processes []Usage, links []LinkBytes) {
	w.stop()
	w.done.Wait()
	for i, pid := range w.target.PIDs {
		u := usageOf(pid)
		u.CPU = max(0, u.CPU-w.before[i].CPU) // a process that was killed meanwhile has none any more
		u.Written = max(0, u.Written-w.before[i].Written)
		u.Moments = w.lines[i]
		processes = append(processes, u)
	}
	for ends, n := range w.target.linkBytes(ctx) {
		if n -= w.sent[ends]; n > 0 {
			links = append(links, LinkBytes{From: ends[0], To: ends[1], Bytes: n})
		}
	}
	slices.SortFunc(links, func(a, b LinkBytes) int { return strings.Compare(a.From+" "+a.To, b.From+" "+b.To) })
	return processes, links
}

// usageOf reads proc(5); what cannot be read is 0.
func usageOf(pid int) Usage {
	const ticksPerSecond = 100 // USER_HZ of every Linux that Go runs on
	u := Usage{PID: pid}
	stat := procFile(pid, "stat")
	fields := bytes.Fields(stat[bytes.LastIndexByte(stat, ')')+1:])
	for _, i := range []int{11, 12} { // utime and stime, counted behind the command's name
		if len(fields) > i {
			ticks, _ := strconv.ParseInt(string(fields[i]), 10, 64)
			u.CPU += time.Duration(ticks) * time.Second / ticksPerSecond
		}
	}
	u.RSS = numberIn(procFile(pid, "status"), "VmHWM:") << 10
	u.Written = numberIn(procFile(pid, "io"), "\nwrite_bytes:")
	return u
}

// residentOf is what a process has resident now, in bytes.
func residentOf(pid int) int64 { return numberIn(procFile(pid, "status"), "VmRSS:") << 10 }

func procFile(pid int, name string) []byte {
	b, _ := os.ReadFile(fmt.Sprintf("/proc/%d/%s", pid, name)) // nothing where the process is gone
	return b
}

func numberIn(text []byte, name string) (n int64) {
	if _, rest, ok := bytes.Cut(text, []byte(name)); ok {
		fmt.Sscan(string(rest), &n)
	}
	return n
}

// linkBytes returns what each node has sent to each other one so far; a node that does not answer has sent nothing.
func (t Target) linkBytes(ctx context.Context) map[[2]string]int64 {
	sent := map[[2]string]int64{}
	for _, url := range t.Metrics {
		m, err := scrape(ctx, url)
		if err != nil {
			continue
		}
		from := url
		for _, info := range m["osteon_node_info"] {
			from = info.labels["node"]
		}
		for _, s := range m["osteon_link_sent_bytes_total"] {
			sent[[2]string{from, s.labels["node"]}] = int64(s.value)
		}
	}
	return sent
}

// metrics are the samples of one scrape by name.
type metrics map[string][]sample

type sample struct {
	labels map[string]string
	value  float64
}

const scrapeBytesMax = 16 << 20

// scrape reads the text form of Prometheus's metrics, as far as counters and gauges have it.
func scrape(ctx context.Context, url string) (metrics, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	request.Header.Set("Accept-Encoding", "identity") // gzip would add to the CPU time that is measured
	response, err := http.DefaultTransport.RoundTrip(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(io.LimitReader(response.Body, scrapeBytesMax))
	if err != nil {
		return nil, err
	}
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s answered %s", url, response.Status)
	}
	return parseMetrics(string(text)), nil
}

func parseMetrics(text string) metrics {
	m := metrics{}
	for line := range strings.Lines(text) {
		end := strings.LastIndexByte(line, ' ')
		if end < 0 || line[0] == '#' {
			continue
		}
		value, err := strconv.ParseFloat(strings.TrimSpace(line[end:]), 64)
		if err != nil {
			continue
		}
		name, rest, _ := strings.Cut(line[:end], "{")
		s := sample{labels: map[string]string{}, value: value}
		for rest != "" { // key="value", with Go's escapes
			key, quoted, ok := strings.Cut(rest, "=")
			word, err := strconv.QuotedPrefix(quoted)
			if !ok || err != nil {
				break
			}
			s.labels[key], _ = strconv.Unquote(word)
			rest = strings.TrimPrefix(quoted[len(word):], ",")
		}
		m[name] = append(m[name], s)
	}
	return m
}

// sum adds the samples of a name up; false when there is none.
func (m metrics) sum(name string) (total float64, ok bool) {
	for _, s := range m[name] {
		total += s.value
	}
	return total, len(m[name]) > 0
}
