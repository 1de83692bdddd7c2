package bench

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/dul"
)

// sink keeps nothing but the SOP Instance UIDs; every refuse-th store is refused.
type sink struct {
	dimse.Unsupported
	refuse int

	mu     sync.Mutex
	stores int
	uids   map[string]bool
}

func (s *sink) Associate(_ context.Context, r *dul.Request) dimse.Decision {
	var all dul.Acceptance
	for _, pc := range r.Contexts {
		all.Contexts = append(all.Contexts, dul.ContextResult{ID: pc.ID, Result: dul.ContextAccepted, TransferSyntax: pc.TransferSyntaxes[0]})
	}
	return dimse.Decision{Acceptance: &all}
}

func (s *sink) Store(_ context.Context, r *dimse.StoreRequest) dimse.StoreResponse {
	if _, err := io.Copy(io.Discard, r.Data); err != nil {
		return dimse.StoreResponse{Status: dimse.StatusCannotUnderstand}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.uids[r.SOPInstance] = true
	if s.stores++; s.refuse > 0 && s.stores%s.refuse == 0 {
		return dimse.StoreResponse{Status: 0xA700}
	}
	return dimse.StoreResponse{}
}

func startSink(t testing.TB, s *sink) Target {
	t.Helper()
	s.uids = map[string]bool{}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	var served sync.WaitGroup
	served.Go(func() { dimse.Serve(ctx, l, dimse.ServerConfig{Handler: s, Grace: time.Millisecond}) })
	t.Cleanup(func() { stop(); served.Wait() })
	return Target{Name: "sink", DIMSE: l.Addr().String(), AET: "SINK"}
}

func TestSourceMakesTheSameBytesAgain(t *testing.T) {
	studies := map[string]string{}
	for name, p := range Profiles {
		study := NewSource(p, 7).Instance(3).StudyInstanceUID
		if other := studies[study]; other != "" {
			t.Errorf("%s and %s have a study in common", name, other)
		}
		studies[study] = name
		if p.PixelBytes() > 64<<20 {
			continue // the same code, many times over
		}
		a, b := NewSource(p, 7).Instance(3), NewSource(p, 7).Instance(3)
		if digestOf(t, a) != digestOf(t, b) || a.SOPInstanceUID != b.SOPInstanceUID {
			t.Errorf("%s: instance 3 is not what it was", name)
		}
		if c := NewSource(p, 7).Instance(4); digestOf(t, c) == digestOf(t, a) || c.SOPInstanceUID == a.SOPInstanceUID {
			t.Errorf("%s: instances 3 and 4 are one", name)
		}
		if c := NewSource(p, 8).Instance(3); c.StudyInstanceUID == a.StudyInstanceUID || c.PatientID == a.PatientID {
			t.Errorf("%s: sources 7 and 8 share a study", name)
		}
		var data bytes.Buffer
		if n, err := a.WriteTo(&data); err != nil || n != a.Size() || int64(data.Len()) != n {
			t.Fatalf("%s: wrote %d of %d bytes, %v", name, n, a.Size(), err)
		}
		scanner := dicom.NewScanner(&data, TransferSyntax, dicom.Limits{})
		header, err := scanner.Header()
		if err == nil {
			err = scanner.Rest()
		}
		if err != nil {
			t.Fatalf("%s: not a data set: %v", name, err)
		}
		if facts, err := dicom.ExtractFacts(header); err != nil || facts.SOPInstanceUID != a.SOPInstanceUID || !dicom.ValidUID(a.SOPInstanceUID) {
			t.Errorf("%s: header names %q, want %q (%v)", name, facts.SOPInstanceUID, a.SOPInstanceUID, err)
		}
	}
}

func digestOf(t *testing.T, in *Instance) [32]byte {
	t.Helper()
	digest, err := in.Digest()
	if err != nil {
		t.Fatal(err)
	}
	return digest
}

// Neither compression nor deduplication may find more in the pixels than in those of a scanner.
func TestPixelsAreNoGiftToAnArchive(t *testing.T) {
	source := NewSource(Profiles["ct"], 1)
	seen := map[string]bool{}
	var all bytes.Buffer
	for i := range 8 {
		source.Instance(i).WriteTo(&all)
	}
	for b := all.Bytes(); len(b) >= 4096; b = b[4096:] {
		if seen[string(b[:4096])] {
			t.Fatal("two blocks of 4 KiB are equal")
		}
		seen[string(b[:4096])] = true
	}
	var packed bytes.Buffer
	z := gzip.NewWriter(&packed)
	z.Write(all.Bytes())
	z.Close()
	if ratio := float64(all.Len()) / float64(packed.Len()); ratio < 1.2 || ratio > 2.2 {
		t.Errorf("compresses %.2f:1, a CT slice does 1.8:1", ratio)
	}
}

func TestStoreCountsWhatWasAcknowledged(t *testing.T) {
	s := &sink{refuse: 5}
	target := startSink(t, s)
	result, err := Store(t.Context(), target, NewSource(Profiles["small"], 1), 0, Load{Workers: 3, Count: 50})
	if err != nil {
		t.Fatal(err)
	}
	if result.Instances != 40 || result.Errors != 10 || len(s.uids) != 50 || result.Latency.TotalCount() != 40 {
		t.Errorf("%d stored, %d errors, %d sent, %d latencies; want 40, 10, 50, 40", result.Instances, result.Errors, len(s.uids), result.Latency.TotalCount())
	}
	var ended int64
	for _, n := range result.Timeline {
		ended += n
	}
	if ended != 40 {
		t.Errorf("the timeline tells of %d", ended)
	}
}

func TestNothingStoredIsAnError(t *testing.T) {
	target := startSink(t, &sink{refuse: 1})
	if _, err := Store(t.Context(), target, NewSource(Profiles["small"], 1), 0, Load{Count: 50}); err == nil {
		t.Error("an archive that refuses everything was measured")
	}
	target.DIMSE = "127.0.0.1:1"
	if _, err := Store(t.Context(), target, NewSource(Profiles["small"], 1), 0, Load{Count: 50}); err == nil {
		t.Error("no archive was measured")
	}
}

// In an open loop the wait for a worker belongs to the latency: of 20 operations due at once, each 10 ms long, the last
// waited for 19 others.
func TestOpenLoopChargesTheQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		work := func(ctx context.Context, _, _ int) (done, error) {
			sleepUntil(ctx, time.Now().Add(10*time.Millisecond))
			return done{}, nil
		}
		open, err := run(t.Context(), Target{}, "sleep", Load{Count: 20, Rate: 1e6}, work)
		if err != nil {
			t.Fatal(err)
		}
		if first, last := open.Latency.Min(), open.Latency.Max(); last-first < 180_000 {
			t.Errorf("the first took %d µs and the last %d, who waited for 19 others", first, last)
		}
	})
}

func TestReport(t *testing.T) {
	row := func(ctx context.Context, _, n int) (done, error) {
		if n == 3 {
			return done{}, errors.New(`<script>alert("x")</script>`)
		}
		return done{instances: 1, bytes: 1000}, nil
	}
	result, err := run(t.Context(), Target{Name: "a<b"}, "work", Load{Count: 10}, row)
	if err != nil {
		t.Fatal(err)
	}
	report := NewReport([]string{"osteon", "bench"})
	if err := report.Add(result); err != nil {
		t.Fatal(err)
	}
	var file, html bytes.Buffer
	if err := errors.Join(report.Write(&file), report.HTML(&html)); err != nil {
		t.Fatal(err)
	}
	again, err := ReadReport(&file)
	if err != nil || len(again.Rows) != 1 || again.Rows[0].Instances != 9 || again.Rows[0].Errors != 1 {
		t.Errorf("read back %+v, %v", again, err)
	}
	if bytes.Contains(html.Bytes(), []byte("<script>")) || !bytes.Contains(html.Bytes(), []byte("a&lt;b")) || !bytes.Contains(html.Bytes(), []byte("<polyline points=")) {
		t.Errorf("page is not what it should be:\n%s", &html)
	}
}

func TestCompare(t *testing.T) {
	row := func(rate, p99, cpu float64) Row {
		return Row{Scenario: "C-STORE", Workers: 1, PerSecond: rate, CPUPerGB: cpu, Latency: map[string]float64{"p50": 1, "p99": p99}}
	}
	got := Compare([]Row{row(300, 10, 5), row(200, 10, 5), row(400, 10, 5)}, []Row{row(100, 20, 10), row(100, 40, 10), row(100, 20, 10), {Scenario: "only theirs"}})
	if len(got) != 1 || got[0].Pairs != 3 || got[0].PerSecond != 3 || got[0].Low != 2 || got[0].High != 4 || got[0].P99 != 2 || got[0].CPU != 0.5 {
		t.Errorf("got %+v", got)
	}
	before, after := row(100, 10, 5), row(200, 10, 5)
	before.Target, after.Target = "a", "a"
	other := row(1000, 10, 5)
	other.Target = "b"
	if got := Compare([]Row{after, other}, []Row{other, before}); len(got) != 2 || got[0].PerSecond != 2 || got[1].PerSecond != 1 {
		t.Errorf("two reports of two targets: got %+v", got)
	}
}

// BenchmarkClient is what the client itself can do: instances of 0.5 MB into a sink of the same process.
func BenchmarkClient(b *testing.B) {
	target := startSink(b, &sink{})
	source := NewSource(Profiles["ct"], 1)
	b.SetBytes(source.Profile.PixelBytes())
	result, err := Store(b.Context(), target, source, 0, Load{Workers: 2, Count: b.N})
	if err != nil {
		b.Fatal(err)
	}
	b.ReportMetric(result.PerSecond(), "instances/s")
}

// What one archive cannot do is noted, and the rest is measured, also where the machine is late for each load.
func TestSuiteGoesOnWithoutWhatFails(t *testing.T) {
	target := startSink(t, &sink{})
	suite := Suite{Archives: []*Archive{{Target: target}}, Duration: 2 * time.Nanosecond, Source: func(seed uint64) *Source { return NewSource(Profiles["tiny"], seed) }}
	report := NewReport(nil)
	if err := suite.Run(t.Context(), report); err != nil {
		t.Fatal(err)
	}
	if len(report.Rows) != 4 || len(report.Notes) != 3 { // four loads of stores; a query and two retrievals
		t.Errorf("%d rows, notes %q; want 4 and 3", len(report.Rows), report.Notes)
	}
}

// Only what was asked for is measured, and an archive that stays behind with its work is named.
func TestSuiteDoesTheLoadsNamed(t *testing.T) {
	behind := 1
	a := &Archive{Target: startSink(t, &sink{}), Drained: func(context.Context) (bool, error) { behind--; return behind < 0, nil }}
	suite := Suite{Archives: []*Archive{a}, Loads: []string{"store", "small"}, Associations: []int{2}, Duration: 2 * time.Nanosecond, Drain: time.Nanosecond,
		Source: func(seed uint64) *Source { return NewSource(Profiles["tiny"], seed) }}
	report := NewReport(nil)
	if err := suite.Run(t.Context(), report); err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, row := range report.Rows {
		got = append(got, fmt.Sprint(row.Scenario, " ", row.Workers))
	}
	if want := []string{"C-STORE tiny 2", "C-STORE small 8"}; !slices.Equal(got, want) {
		t.Errorf("measured %q, want %q", got, want)
	}
	if len(report.Notes) == 0 || !strings.Contains(report.Notes[0], "cannot keep this rate") {
		t.Errorf("notes %q", report.Notes)
	}
}

// A contender starts empty in each round, and leaves nothing behind.
func TestSuiteStartsContendersAfresh(t *testing.T) {
	dir, starts := t.TempDir(), 0
	contender := func(_ context.Context, own string) (*Archive, error) {
		if turns, _ := os.ReadDir(dir); len(turns) != 1 {
			t.Errorf("%d directories exist at the start of a turn, want 1", len(turns))
		}
		starts++
		s := &sink{}
		kept := func() int64 {
			s.mu.Lock()
			defer s.mu.Unlock()
			return 5000 + 100*int64(s.stores)
		}
		return &Archive{Target: startSink(t, s), Differs: "keeps nothing", Kept: kept}, os.WriteFile(filepath.Join(own, "data"), nil, 0o600)
	}
	absent := func(context.Context, string) (*Archive, error) { return nil, ErrAbsent }
	suite := Suite{Contenders: []Contender{absent, contender}, Dir: dir, Rounds: 3, Loads: []string{"store"}, Associations: []int{1}, Duration: 2 * time.Nanosecond,
		Source: func(seed uint64) *Source { return NewSource(Profiles["tiny"], seed) }}
	report := NewReport(nil)
	if err := suite.Run(t.Context(), report); err != nil {
		t.Fatal(err)
	}
	if left, _ := os.ReadDir(dir); starts != 3 || len(left) != 0 || len(report.Rows) != 3 || len(report.Notes) != 2 {
		t.Errorf("%d starts, %d directories left, %d rows, notes %q; want 3, 0, 3 and two notes", starts, len(left), len(report.Rows), report.Notes)
	}
	for _, row := range report.Rows {
		if want := float64(100*row.Instances) / float64(row.Bytes); row.KeptPerByte != want {
			t.Errorf("kept %v for each byte, want %v", row.KeptPerByte, want)
		}
	}
}

func TestLoadEndsWhenItIsStopped(t *testing.T) {
	load := Load{Count: 100, stop: new(atomic.Bool)}
	result, err := run(t.Context(), Target{}, "work", load, func(_ context.Context, _, n int) (done, error) {
		load.stop.Store(n == 4)
		return done{}, nil
	})
	if err != nil || result.Operations != 5 {
		t.Errorf("%d operations, %v; want 5", result.Operations, err)
	}
}

func TestCompareCountsTheTimeUntilSealed(t *testing.T) {
	row := func(rate, drained, kept float64, rss int64) Row {
		return Row{Scenario: "C-STORE", PerSecond: rate, Seconds: 60, DrainedSeconds: drained, KeptPerByte: kept, RSSBytes: rss}
	}
	theirs := row(100, 0, 1, 900)
	got := Compare([]Row{row(300, 30, 0.5, 10), row(300, 60, 0.4, 30), row(300, 0.1, 0.9, 20)}, []Row{theirs, theirs, theirs})
	if len(got) != 1 || got[0].PerSecond != 3 || got[0].Sealed != 2 || got[0].KeptPerByte != 0.5 || got[0].RSSBytes != 30 {
		t.Errorf("got %+v", got)
	}
}
