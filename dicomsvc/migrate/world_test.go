package migrate

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/exchange"
	"osteon/dicomsvc/migrate/ledger"
	"osteon/dicomsvc/peer"
	"osteon/dicomsvc/remote"
	"osteon/dicomsvc/status"
	"osteon/erasure/place"
	"osteon/raft/catalog"
	"osteon/raft/ring"
)

var (
	admin    = catalog.Principal{Kind: catalog.PrincipalPerson, Name: "admin"}
	observer = catalog.Principal{Kind: catalog.PrincipalPerson, Name: "observer"}
	errDown  = errors.New("connection refused")
)

const (
	instanceBytes = 10_000
	instanceTime  = 100 * time.Millisecond
)

// A world is three nodes on one real catalog, with simulated sources. Its time is virtual, and
// starts at midnight UTC on 1 January 2000.
type world struct {
	*testing.T
	cat   *catalog.Catalog
	nodes [3]*Service
	stop  [3]func()

	applying  sync.Mutex
	mu        sync.Mutex
	dead      [3]bool
	noQuorum  bool
	walled    [3]bool // these nodes cannot reach any source
	sites     [3]place.SiteID
	distances [3]time.Duration // to any source
	lag       time.Duration    // from a store until the catalog has it
	sources   map[string]*source
	issuers   map[string]string
	worklist  []string
	audited   []access.Record
}

// A source is a simulated archive. world.mu guards it.
type source struct {
	w       *world
	down    bool
	studies map[string]*study
	gaps    []remote.Gap
	fetches []string // the UIDs, in the order in which their fetches began
	calls   int
}

type study struct {
	date, patient      string
	instances, arrived int
	withheld           int
	poison             bool // the source aborts every retrieval of the study
}

func inWorld(t *testing.T, test func(*world, *source)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		mac := func(purpose string, parts ...[]byte) [32]byte { return sha256.Sum256(fmt.Append(nil, purpose, parts)) }
		cat, err := catalog.Open(catalog.Config{FS: vfs.NewMem(), Dir: "catalog", MAC: mac, Now: time.Now})
		if err != nil {
			t.Fatal(err)
		}
		defer cat.Close()
		w := &world{T: t, cat: cat, sources: map[string]*source{}, issuers: map[string]string{}}
		cat.SetProposer(w)
		for i := range w.nodes {
			w.boot(i)
			defer func() { w.stop[i]() }()
		}
		test(w, w.addSource("OLD"))
	})
}

type nodeKey struct{}

func (w *world) Propose(ctx context.Context, data []byte) (uint64, []byte, error) {
	if read(w, func() bool { return w.noQuorum }) {
		return 0, nil, status.ErrUnavailable
	}
	if i, ok := ctx.Value(nodeKey{}).(int); ok && read(w, func() bool { return w.dead[i] }) {
		return 0, nil, status.ErrUnavailable
	}
	time.Sleep(5 * time.Millisecond)
	w.applying.Lock()
	defer w.applying.Unlock()
	index := w.cat.Applied() + 1
	return index, w.cat.Apply([]ring.Entry{{Index: index, Term: 1, Data: data}})[0], nil
}

func (w *world) Record(_ context.Context, r access.Record) {
	w.set(func() { w.audited = append(w.audited, r) })
}

func (w *world) set(change func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	change()
}

func read[T any](w *world, get func() T) (value T) {
	w.set(func() { value = get() })
	return value
}

func (w *world) topology() (nodes []place.Node) {
	for i, dead := range read(w, func() [3]bool { return w.dead }) {
		nodes = append(nodes, place.Node{ID: place.NodeID{byte(i + 1)}, Site: read(w, func() place.SiteID { return w.sites[i] }), Live: !dead, Data: true})
	}
	return nodes
}

func (w *world) boot(i int) {
	s := New(Config{
		Catalog: w.cat, Now: time.Now, Log: slog.New(slog.DiscardHandler), Zone: func() *time.Location { return time.UTC },
		Ring: cluster.New(cluster.Config{Self: place.NodeID{byte(i + 1)}, Catalog: w.cat, Now: time.Now, Topology: w.topology}),
		Guard: access.New(access.Config{
			Recorder: w, Now: time.Now,
			Policy: access.Policy{Allow: func(p catalog.Principal, act access.Action) bool {
				return p.Name != observer.Name || act == access.Observe
			}},
			Directory: access.Directory{AE: func(title string) (catalog.AE, bool) {
				return catalog.AE{Title: title, Issuer: read(w, func() string { return w.issuers[title] })}, true
			}},
		}),
		Open: func(_ context.Context, title string) (peer.Archive, error) {
			if read(w, func() bool { return w.walled[i] }) {
				return &source{w: w, down: true}, nil
			}
			if s := read(w, func() *source { return w.sources[title] }); s != nil {
				return s, nil
			}
			return nil, status.ErrNotFound
		},
		AskDistance: func(_ context.Context, id place.NodeID, _ string) (time.Duration, error) {
			return read(w, func() time.Duration { return w.distances[id[0]-1] }), nil
		},
		Applied: func(ctx context.Context, _ string) error {
			pause(ctx, read(w, func() time.Duration { return w.lag }), nil)
			return ctx.Err()
		},
		Ready:    func() error { return nil },
		Expected: func(context.Context) ([]string, error) { return read(w, func() []string { return w.worklist }), nil },
		SetIssuer: func(_ context.Context, _ catalog.Principal, title, issuer string) error {
			w.set(func() { w.issuers[title] = issuer })
			return nil
		},
	})
	s.cfg.Issuer, s.cfg.Curate = "RING", curate.New(curate.Config{Catalog: w.cat, Guard: s.cfg.Guard, Ring: s.cfg.Ring, Now: time.Now, Log: s.cfg.Log})
	s.life = context.WithValue(s.life, nodeKey{}, i)
	ctx, cancel := context.WithCancel(context.WithValue(context.Background(), nodeKey{}, i))
	var running sync.WaitGroup
	running.Go(func() { s.Run(ctx) })
	w.nodes[i], w.stop[i] = s, func() { cancel(); running.Wait() }
}

// kill ends a node without letting it write anything more.
func (w *world) kill(i int) {
	w.set(func() { w.dead[i] = true })
	w.stop[i]()
}

func (w *world) must(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

func (w *world) start(r Request) {
	w.Helper()
	if r.Source == "" {
		r.Source = "OLD"
	}
	_, err := w.nodes[0].Start(w.Context(), admin, r)
	w.must(err)
}

func (w *world) status() Status {
	w.Helper()
	jobs, err := w.nodes[0].Jobs(w.Context(), observer)
	if w.must(err); len(jobs) == 0 {
		w.Fatal("there is no job")
	}
	return jobs[0]
}

func (w *world) await(what string, within time.Duration, ok func(Status) bool) Status {
	w.Helper()
	for end := time.Now().Add(within); ; time.Sleep(500 * time.Millisecond) {
		if st := w.status(); ok(st) {
			return st
		} else if time.Now().After(end) {
			w.Fatalf("%s: not within %v: %+v", what, within, st)
		}
	}
}

func (w *world) awaitState(state string, within time.Duration) Status {
	w.Helper()
	return w.await(state, within, func(st Status) bool { return st.State == state })
}

// owner returns the index of the node that runs the job.
func (w *world) owner() int {
	return int(w.await("a node runs the job", time.Minute, func(st Status) bool { return !st.Node.IsZero() }).Node[0]) - 1
}

func (w *world) record(uid string) ledger.Study {
	w.Helper()
	s, _, err := w.nodes[0].ledger.Study(w.Context(), "OLD", uid)
	w.must(err)
	return s
}

func (w *world) addSource(title string) *source {
	s := &source{w: w, studies: map[string]*study{}}
	w.set(func() { w.sources[title] = s })
	return s
}

// fill adds the studies 1.1 to 1.n. A higher number has a later date.
func (s *source) fill(n, instances int) {
	for i := 1; i <= n; i++ {
		date := time.Date(1990, 1, i, 0, 0, 0, 0, time.UTC).Format("20060102")
		s.add(fmt.Sprint("1.", i), study{date: date, patient: fmt.Sprint("P", i), instances: instances})
	}
}

func (s *source) add(uid string, st study) { s.w.set(func() { s.studies[uid] = &st }) }

func (s *source) fetched() []string {
	return read(s.w, func() []string { return slices.Clone(s.fetches) })
}

func (s *source) wantWhole() {
	s.w.Helper()
	s.w.set(func() {
		for uid, st := range s.studies {
			if st.arrived != st.instances {
				s.w.Errorf("%d of the %d instances of %s have arrived", st.arrived, st.instances, uid)
			}
		}
	})
}

func (s *source) call() error {
	return read(s.w, func() error {
		if s.calls++; s.down {
			return errDown
		}
		return nil
	})
}

func (s *source) Studies(_ context.Context, keys *dicom.Dataset, each func(*dicom.Dataset) error) (report remote.Report, err error) {
	if err := s.call(); err != nil {
		return report, err
	}
	var answers []*dicom.Dataset
	s.w.set(func() {
		report.Gaps = slices.Clone(s.gaps)
		for _, uid := range slices.Sorted(maps.Keys(s.studies)) {
			from, to, isRange := strings.Cut(keys.String(dicom.StudyDate), "-")
			if st := s.studies[uid]; !isRange || from <= st.date && st.date <= to {
				answers = append(answers, dicom.ItemWith(dicom.SpecificCharacterSet, "ISO_IR 192", dicom.StudyInstanceUID, uid, dicom.StudyDate, st.date,
					dicom.PatientID, st.patient, dicom.PatientName, "Müller^Anna", dicom.NumberOfStudyRelatedInstances, fmt.Sprint(st.instances)))
			}
		}
	})
	for _, answer := range answers {
		if err := each(answer); err != nil {
			return report, err
		}
	}
	return report, nil
}

func (s *source) Contents(context.Context, string) (remote.Contents, error) {
	if err := s.call(); err != nil {
		return remote.Contents{}, err
	}
	return remote.Contents{}, remote.ErrNoStudy
}

func (s *source) Fetch(ctx context.Context, r peer.FetchRequest, _ func(exchange.Fetched)) (result exchange.Fetched, err error) {
	if err := s.call(); err != nil {
		return result, err
	}
	live := read(s.w, func() *study { s.fetches = append(s.fetches, r.Study); return s.studies[r.Study] })
	if live == nil {
		return result, remote.ErrNoStudy
	}
	st := read(s.w, func() study { return *live })
	if result.Listed = st.instances; st.poison {
		return result, errors.New("association aborted")
	}
	for n := st.arrived + 1; n <= st.instances-st.withheld; n++ {
		if r.Pace(instanceBytes); !pause(ctx, instanceTime, nil) {
			return result, ctx.Err()
		}
		if read(s.w, func() bool { return s.down }) {
			return result, errDown
		}
		s.w.set(func() { live.arrived = max(live.arrived, n) })
	}
	for range st.withheld {
		result.Failed = append(result.Failed, exchange.NotFetched{SOPInstanceUID: r.Study + ".9", Why: "the AE did not send it"})
	}
	return result, nil
}

func (s *source) Read(context.Context, string, string, string, func(string, io.Reader) error) error {
	return status.ErrUnsupported
}

func (s *source) Close(context.Context) {}
