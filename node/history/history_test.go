package history

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/dicomsvc/load"
	"osteon/erasure"
	"osteon/erasure/place"
	"osteon/node/config"
	"osteon/node/statefile"
)

const gb = 1_000_000_000

var start = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// world is a Ring with the nodes a1, a2 and b1 and a witness, and one node's disk and clock.
type world struct {
	nodes   []place.Node
	answers [4]Answer
	now     time.Time
	fs      vfs.FS
	log     bytes.Buffer
}

func newWorld() *world {
	w := &world{now: start, fs: vfs.NewMem()}
	for i, name := range []string{"a1", "a2", "b1", "w1"} {
		w.nodes = append(w.nodes, place.Node{
			ID: place.NodeID{byte(i)}, Name: name, Site: place.SiteID(name[:1]), Live: true, Data: name != "w1",
		})
		w.answers[i].Space = Space{Used: 100 * gb, Total: 1000 * gb}
	}
	return w
}

func (w *world) Nodes() []place.Node { return w.nodes }

func (w *world) Ask(_ context.Context, node place.NodeID, _ Question) (Answer, error) {
	return w.answers[node[0]], nil
}

func (w *world) open(maySave bool) *Capacity {
	env := config.Env{FS: w.fs, Now: func() time.Time { return w.now }, Log: slog.New(slog.NewTextHandler(&w.log, nil))}
	return openCapacity(w, env, "/"+capacityFile, func() bool { return maySave })
}

// grow lets days pass on which a1 stores 10 GB each.
func (w *world) grow(t *testing.T, c *Capacity, days int) (r CapacityReport) {
	for range days {
		w.now = w.now.Add(day)
		w.answers[0].Space.Used += 10 * gb
		r = c.Report(t.Context())
	}
	return r
}

func TestForecastSurvivesARestart(t *testing.T) {
	w := newWorld()
	c := w.open(true)
	if r := c.Report(t.Context()); len(r.Sites) != 2 || r.Sites[0].Forecast != nil || r.Sites[0].Room != 1700*gb {
		t.Fatalf("first report: %+v", r)
	}
	w.grow(t, c, 9)
	c.save()
	r := w.grow(t, w.open(true), 1)
	want := Forecast{Days: 10, GrowthPerDay: 10 * gb, Full: start.Add(170 * day)}
	if a := r.Sites[0]; len(a.History) != 11 || *a.Forecast != want {
		t.Errorf("site a has %d points and the forecast %+v, want 11 and %+v", len(a.History), a.Forecast, want)
	}
	if b := r.Sites[1].Forecast; b.GrowthPerDay != 0 || !b.Full.IsZero() {
		t.Errorf("site b does not grow, but has the forecast %+v", b)
	}
}

func TestForecastForgetsAnOldMigration(t *testing.T) {
	w := newWorld()
	c := w.open(true)
	c.Report(t.Context())
	w.answers[1].Space.Used += 500 * gb
	if f := w.grow(t, c, 31).Sites[0].Forecast; f.GrowthPerDay != 10*gb || f.Days != 30 {
		t.Errorf("forecast: %+v", f)
	}
}

func TestDensePassDoesNotHideTheDate(t *testing.T) {
	w := newWorld()
	c := w.open(true)
	c.growth = func(place.SiteID) float64 { return 10 * gb }
	c.Report(t.Context())
	w.answers[1].Space.Used -= 50 * gb
	if f := w.grow(t, c, 2).Sites[0].Forecast; f.GrowthPerDay != 10*gb || !f.Full.Equal(start.Add(175*day)) {
		t.Errorf("forecast: %+v", f)
	}
}

func TestSilentNodesKeepTheirLastAnswer(t *testing.T) {
	w := newWorld()
	c := w.open(true)
	w.nodes[1].Live = false
	if a := c.Report(t.Context()).Sites[0]; len(a.History) != 0 || !a.Nodes[1].At.IsZero() {
		t.Errorf("a partial sum entered the history: %+v", a)
	}
	w.nodes[1].Live = true
	c.Report(t.Context())
	w.nodes[1].Live, w.nodes[2].Live = false, false
	r := w.grow(t, c, 1)
	if a := r.Sites[0]; a.Used != 210*gb || len(a.History) != 2 || a.Nodes[1].Error == "" || !a.Nodes[1].At.Equal(start) {
		t.Errorf("site a: %+v", a)
	}
	if b := r.Sites[1]; b.Used != 100*gb || len(b.History) != 1 {
		t.Errorf("site b is down, but got a new point: %+v", b)
	}
}

func TestHistoryIsBounded(t *testing.T) {
	var history []Point
	now := start
	for _, phase := range []struct{ step, span time.Duration }{{day, 800 * day}, {time.Hour, 10 * day}, {20 * time.Second, 3 * time.Hour}} {
		for range phase.span / phase.step {
			now = now.Add(phase.step)
			history = thin(history, Point{At: now})
		}
	}
	if age := now.Sub(history[0].At); len(history) > 1020 || age > keep || age < keep-2*day {
		t.Errorf("%d points over %s", len(history), age)
	}
	back := now.Add(-day)
	if history = thin(history, Point{At: back}); !history[len(history)-2].At.Before(back) {
		t.Error("points from the future stay after the clock was set back")
	}
}

func TestGoldenFile(t *testing.T) {
	w := newWorld()
	c := w.open(true)
	w.grow(t, c, 3)
	c.save()
	written, err := statefile.Read(w.fs, c.path, capacityBytesMax)
	if err != nil {
		t.Fatal(err)
	}
	golden, err := os.ReadFile("testdata/capacity.v1")
	if err != nil || !bytes.Equal(written, golden) {
		t.Fatalf("the format has changed (%v):\n%s", err, written)
	}
	if r, err := decodeRecord(golden); err != nil || len(r.Nodes) != 3 || r.Sites["a"][2].Used != 230*gb {
		t.Errorf("decoded %+v, %v", r, err)
	}
}

func TestDamagedFileBeginsANewHistory(t *testing.T) {
	w := newWorld()
	if err := statefile.Write(w.fs, "/"+capacityFile, []byte(capacityMagic+"{")); err != nil {
		t.Fatal(err)
	}
	if r := w.open(true).Report(t.Context()); len(r.Sites[0].History) != 1 || !strings.Contains(w.log.String(), "damaged") {
		t.Errorf("report %+v, log %q", r, &w.log)
	}
}

func TestNoFileBeforeTheUpgradeIsFinal(t *testing.T) {
	w := newWorld()
	c := w.open(false)
	c.save()
	if r := c.Report(t.Context()); statefile.Exists(w.fs, c.path) || !strings.Contains(r.Warning, "finalize") {
		t.Errorf("the file was written, or the warning %q does not say why not", r.Warning)
	}
}

func TestSpaceOfDisks(t *testing.T) {
	disks := []erasure.DiskStatus{{Free: 600, Total: 1000}, {Free: 900, Total: 1000}, {Total: 1000, Failed: errors.New("gone")}}
	s := spaceOf(disks, 100)
	if s != (Space{Used: 400, Total: 2000}) {
		t.Errorf("space: %+v", s)
	}
	if left := s.Total - s.Used - s.room(); erasure.BelowReserve(left, s.Total) || !erasure.BelowReserve(left-1, s.Total) {
		t.Errorf("%d bytes are left when the room is used up, which is not the store's reserve", left)
	}
}

func TestTrafficOfTheRing(t *testing.T) {
	w := newWorld()
	var stats load.Stats
	traffic := newTraffic(w, &stats, func() time.Time { return w.now })
	for range 200 {
		stats.StoredBytes.Add(1000)
		stats.Stores.Observe(10 * time.Millisecond)
		traffic.sample()
	}
	for span, want := range map[Span][2]int64{"10m": {120, 1000}, "1h": {33, 6000}, "24h": {1, 120_000}} {
		if s, _ := traffic.samples(span); int64(len(s)) != want[0] || s[0].StoredBytes != want[1] {
			t.Errorf("%s: %d samples, the first is %+v, want %v", span, len(s), s[0], want)
		}
	}
	w.answers[0].Samples, _ = traffic.samples("10m")
	w.answers[1].Samples = []Sample{{StoredBytes: 5, Stores: Histogram{load.LatencyBuckets - 1: 2, 1 << 30: 9, -1: 9}}}
	w.nodes[2].Live = false
	r, err := traffic.Report(t.Context(), "10m")
	if err != nil || len(r.Steps) != 120 || r.Steps[118].StoredBytes != 1000 || r.Steps[119].StoredBytes != 1005 {
		t.Fatalf("report %+v, %v", r, err)
	}
	if s := r.Total.Stores; s.Count != 122 || s.Median < 10 || s.Median > 12 || s.P99 < 60_000 || r.Total.Reads != (Timing{}) {
		t.Errorf("total: %+v", r.Total)
	}
	if r.Nodes[1].Work.Stores.Count != 2 || r.Nodes[2].Error == "" {
		t.Errorf("nodes: %+v", r.Nodes)
	}
	if _, err := traffic.Report(t.Context(), "1y"); !errors.Is(err, config.ErrUsage) {
		t.Errorf("unknown span: %v", err)
	}
}

func FuzzCapacityFile(f *testing.F) {
	f.Add([]byte(`{"sites":{"a":[{"at":"2026-01-01T00:00:00Z","used_bytes":1,"total_bytes":9}]},"nodes":{}}`))
	f.Add([]byte(`{"sites":{"a":null,"b":[{},{}]}}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		w := newWorld()
		if err := statefile.Write(w.fs, "/"+capacityFile, statefile.Summed(capacityMagic, body)); err != nil {
			t.Fatal(err)
		}
		c := w.open(true)
		w.grow(t, c, 2)
		c.save()
		if _, err := readRecord(w.fs, c.path); err != nil {
			t.Errorf("the node cannot read its own file: %v", err)
		}
	})
}
