package recorder

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/audit"
	"osteon/dicomsvc/internal/job"
	"osteon/dicomsvc/refusal"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// memoryStore folds entries as a list does.
type memoryStore struct {
	mu      sync.Mutex
	err     error
	entries int
	records []audit.Record
	expired time.Time
}

func (s *memoryStore) Append(r audit.Record) (audit.Record, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err != nil {
		return r, s.err
	}
	s.entries++
	if r.AddsTo != nil {
		to := &s.records[*r.AddsTo]
		to.Requests, to.Instances, to.Bytes = to.Requests+r.Requests, to.Instances+r.Instances, to.Bytes+r.Bytes
		return r, nil
	}
	r.Index = int64(len(s.records))
	s.records = append(s.records, r)
	return r, nil
}

func (s *memoryStore) Err() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.err
}

func (s *memoryStore) Damage() error { return nil }

func (s *memoryStore) Retain(_ context.Context, _, before time.Time) (int64, error) {
	s.expired = before
	return 3, nil
}

var (
	viewer = catalog.Principal{Kind: catalog.PrincipalPerson, Name: "ann", From: "192.0.2.1", Door: access.DoorDICOMweb}
	cutoff = time.Date(1994, 1, 1, 0, 0, 0, 0, time.UTC)
)

func newGuard(store Store, refuse bool) (*access.Guard, *Recorder) {
	log := slog.New(slog.DiscardHandler)
	rec := New(Config{
		Store: store, Node: "a1", Site: "a", Refuse: refuse, Now: time.Now, Log: log,
		PatientOf: func(_ context.Context, study string) catalog.PatientKey { return catalog.PatientKey{ID: "P" + study} },
		Cutoff:    func(context.Context) (time.Time, time.Time, error) { return time.Now(), cutoff, nil },
		Mark:      func(bool) error { return nil },
	})
	return access.New(access.Config{Recorder: access.LogRecorder{Log: log}, Trail: rec, Now: time.Now}), rec
}

// running runs test on a virtual clock, with the Recorder's loop.
func running(t *testing.T, refuse bool, test func(*testing.T, *access.Guard, *Recorder, *memoryStore)) {
	synctest.Test(t, func(t *testing.T) {
		store := &memoryStore{}
		guard, rec := newGuard(store, refuse)
		go rec.Run(t.Context())
		test(t, guard, rec, store)
	})
}

func pass(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

func read(ctx context.Context, guard *access.Guard, study string, instances int) error {
	c, err := guard.Begin(viewer, access.Retrieve)
	for i := 0; i < instances && err == nil; i++ {
		c.Read(ctx, study, 10)
	}
	c.End(ctx, err)
	return err
}

func TestBurstIsOneRecord(t *testing.T) {
	running(t, false, func(t *testing.T, guard *access.Guard, _ *Recorder, store *memoryStore) {
		for range 500 {
			ctx := access.WithRequest(t.Context(), &access.Request{Operation: "WADO-RS"})
			read(ctx, guard, "1", 2)
			read(ctx, guard, "1", 2) // a front end lists twice for one answer
			if len(store.records) != 1 {
				t.Fatalf("%d records", len(store.records))
			}
		}
		pass(flushAfter)
		r := store.records[0]
		if r.Requests != 500 || r.Instances != 1000 || r.Bytes != 10000 || r.Subjects[0].Patient != "P1" || store.entries != 2 {
			t.Errorf("%d entries: %+v", store.entries, r)
		}
		pass(burstIdle)
		read(access.WithRequest(t.Context(), &access.Request{Operation: "WADO-RS"}), guard, "1", 1)
		if len(store.records) != 2 {
			t.Errorf("%d records after a pause, want 2", len(store.records))
		}
	})
}

func TestReadIsOnRecordBeforeItEnds(t *testing.T) {
	store := &memoryStore{}
	guard, _ := newGuard(store, false)
	c, _ := guard.Begin(viewer, access.Retrieve)
	c.Read(t.Context(), "1", 10)
	c.Read(t.Context(), "2", 10)
	if len(store.records) != 2 || store.records[1].Subjects[0].Study != "2" {
		t.Errorf("%+v", store.records)
	}
}

func TestSearchNamesEveryPatient(t *testing.T) {
	store := &memoryStore{}
	guard, _ := newGuard(store, false)
	c, _ := guard.Begin(viewer, access.Query)
	for i := range 5000 {
		c.Instances++
		c.Show(t.Context(), fmt.Sprint(i/2), catalog.PatientKey{ID: fmt.Sprint(i / 2)})
	}
	c.End(t.Context(), nil)
	named := map[audit.Subject]bool{}
	for _, r := range store.records {
		for _, s := range r.Subjects {
			named[s] = true
		}
		if len(r.Subjects) > audit.SubjectsMax {
			t.Errorf("%d subjects in one record", len(r.Subjects))
		}
	}
	if len(named) != 2500 || len(store.records) != 3 {
		t.Errorf("%d subjects in %d records", len(named), len(store.records))
	}
}

func TestChangesAreNotFolded(t *testing.T) {
	store := &memoryStore{}
	guard, _ := newGuard(store, false)
	for range 2 {
		guard.Note(t.Context(), access.Record{Who: viewer, Action: access.Delete, Study: "1"}, nil)
	}
	if len(store.records) != 2 {
		t.Errorf("%d records", len(store.records))
	}
}

func TestFloodIsBoundedAndCounted(t *testing.T) {
	running(t, false, func(t *testing.T, guard *access.Guard, _ *Recorder, store *memoryStore) {
		const flood = 20000
		for i := range flood {
			from := "192.0.2.9"
			if i > flood/2 {
				from = fmt.Sprintf("2001:db8::%x", i)
			}
			Refused(guard, refusal.Event{What: "association", Calling: fmt.Sprint("AE", i), From: from, Code: "1/1/3"})
		}
		guard.Note(t.Context(), access.Record{Who: viewer, Action: access.Delete, Study: "7"}, status.ErrDenied)
		pass(flushAfter)
		var counted int64
		for _, r := range store.records {
			counted += r.Requests
		}
		if counted != flood+1 || store.entries > failuresUnproven+10 {
			t.Errorf("%d requests in %d entries", counted, store.entries)
		}
		if last := store.records[len(store.records)-1]; last.User != "ann" || len(last.Subjects) != 1 {
			t.Errorf("the flood hid a denial: %+v", last)
		}
	})
}

func TestCareGoesOnWhileRecordsWait(t *testing.T) {
	running(t, false, func(t *testing.T, guard *access.Guard, rec *Recorder, store *memoryStore) {
		store.err = errors.New("disk full")
		const reads = heldMax/2 + 5 // each has one subject
		for i := range reads {
			if err := read(t.Context(), guard, fmt.Sprint(i), 1); err != nil {
				t.Fatal(err)
			}
		}
		pass(3 * flushAfter)
		if s := rec.State(); s.Err == nil || s.Refusing || s.Lost != 5 {
			t.Errorf("state %+v", s)
		}
		store.mu.Lock()
		store.err = nil
		store.mu.Unlock()
		pass(flushAfter)
		last := store.records[len(store.records)-1]
		if len(store.records) != reads-5+1 || !strings.HasPrefix(last.Outcome, "5 records were lost") || rec.State().Err != nil || rec.held != 0 {
			t.Errorf("%d records, the last %+v, state %+v", len(store.records), last, rec.State())
		}
	})
}

func TestMarkerIsSetWhileRecordsWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := &memoryStore{err: errors.New("disk full")}
		guard, rec := newGuard(store, false)
		marks := make(chan bool, 10)
		rec.cfg.Mark = func(set bool) error { marks <- set; return nil }
		go rec.Run(t.Context())
		read(t.Context(), guard, "1", 1)
		pass(3 * flushAfter)
		if len(marks) != 1 || !<-marks {
			t.Fatal("a crash would leave no marker")
		}
		store.mu.Lock()
		store.err = nil
		store.mu.Unlock()
		pass(flushAfter)
		if len(marks) != 1 || <-marks {
			t.Error("the marker stays although all records are written")
		}
	})
}

func TestRefuseLetsTheAdminRepair(t *testing.T) {
	store := &memoryStore{err: errors.New("disk full")}
	guard, rec := newGuard(store, true)
	if err := read(t.Context(), guard, "1", 1); !errors.Is(err, status.ErrResources) {
		t.Errorf("read: %v", err)
	}
	for _, act := range []access.Action{access.Observe, access.Operate, access.Audit} {
		if err := guard.Authorize(t.Context(), viewer, act); err != nil {
			t.Errorf("%s: %v", act, err)
		}
	}
	store.err = nil
	rec.Flush()
	if err := read(t.Context(), guard, "1", 1); err != nil || len(store.records) != 2 || !store.records[0].Failed {
		t.Errorf("after the repair: %v, %+v", err, store.records)
	}
}

func TestRetentionIsAppliedAndRecorded(t *testing.T) {
	running(t, false, func(t *testing.T, _ *access.Guard, _ *Recorder, store *memoryStore) {
		pass(time.Hour)
		if !store.expired.Equal(cutoff) || len(store.records) != 1 || store.records[0].Outcome != "removed 3 entries from before 1994-01-01" {
			t.Errorf("expired before %v: %+v", store.expired, store.records)
		}
	})
}

// BenchmarkRecord measures what the audit log adds to a read, with the store's commits to disk.
func BenchmarkRecord(b *testing.B) {
	for _, name := range []string{"in a burst", "new record"} {
		b.Run(name, func(b *testing.B) {
			store := audit.Open(audit.Config{FS: vfs.Default, Dir: b.TempDir() + "/audit", Log: slog.New(slog.DiscardHandler)})
			defer store.Close()
			if err := store.Begin("bench"); err != nil {
				b.Fatal(err)
			}
			guard, rec := newGuard(store, false)
			study := "1.2.826.0.1.3680043.8.498.1"
			b.ReportAllocs()
			b.ResetTimer()
			for i := range b.N {
				if name == "new record" {
					study = fmt.Sprint("1.2.826.0.1.3680043.8.498.", i)
				}
				read(access.WithRequest(b.Context(), &access.Request{Operation: "WADO-RS"}), guard, study, 1)
				if i%1000 == 999 || i == b.N-1 {
					rec.Flush()
					if err := store.Sync(b.Context()); err != nil {
						b.Fatal(err)
					}
				}
			}
		})
	}
}

func TestSlowClockDoesNotShortenRetention(t *testing.T) {
	store := audit.Open(audit.Config{FS: vfs.NewMem(), Dir: "audit"})
	defer store.Close()
	if err := store.Begin("a"); err != nil {
		t.Fatal(err)
	}
	guard, rec := newGuard(store, false)
	rec.cfg.Now = func() time.Time { return cutoff.AddDate(-20, 0, 0) }
	if err := errors.Join(read(t.Context(), guard, "1", 1), store.Sync(t.Context())); err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct{ years, expired int }{{0, 0}, {0, 0}, {5, 0}, {7, 1}} {
		rec.cfg.Cutoff = func(context.Context) (time.Time, time.Time, error) {
			return cutoff.AddDate(step.years+6, 0, 0), cutoff.AddDate(step.years, 0, 0), nil
		}
		rec.expire(t.Context())
		if head, _ := store.Head("a"); head.First != int64(step.expired) {
			t.Fatalf("after %d years, %d entries have expired, want %d", step.years, head.First, step.expired)
		}
	}
}

func TestAMarkerThatCannotBeWrittenFailsItsJob(t *testing.T) {
	_, rec := newGuard(&memoryStore{}, false)
	rec.cfg.Jobs = job.New(job.Config{Now: time.Now, Log: rec.cfg.Log})
	rec.cfg.Mark = func(bool) error { return errors.New("disk full") }
	rec.mark(true)
	if got := rec.cfg.Jobs.Statuses(); len(got) != 1 || got[0].Cause != "disk full" {
		t.Fatalf("the jobs are %+v", got)
	}
	rec.mark(false)
	if got := rec.cfg.Jobs.Statuses(); got[0].Failures > 0 {
		t.Errorf("the job still fails when no marker is needed: %+v", got)
	}
}

func TestQueriesStayInMemoryWithinALimit(t *testing.T) {
	store := &memoryStore{}
	guard, rec := newGuard(store, false)
	rec.cfg.KeepQueries = true
	search := func(name string) {
		ctx := WithQuery(t.Context(), func() audit.Query {
			return URLQuery("/studies", map[string][]string{"name": {name}, "access_token": {"secret"}})
		})
		guard.Audit(ctx, access.Record{Who: viewer, Action: access.Query}, nil)
	}
	for _, name := range []string{"Doe", "Doe", "Roe"} {
		search(name)
	}
	if len(store.records) != 2 || strings.Contains(fmt.Sprint(store.records), "Doe") {
		t.Fatalf("got %+v, want two records without names", store.records)
	}
	if got := rec.QueryOf(&store.records[1]).Terms; got != "/studies?name=Roe" {
		t.Errorf("the second query is %q", got)
	}
	long := audit.Query{Terms: strings.Repeat("x", queryBytesMax)}
	for i := range int64(queriesBytesMax / queryBytesMax) {
		rec.queries.add(entryID{"other", i}, long)
	}
	if got := rec.QueryOf(&store.records[1]).Terms; got != "" {
		t.Errorf("%q is kept beyond the limit", got)
	}
}

func TestOnlyAStoreBlamesAnObject(t *testing.T) {
	for act, want := range map[access.Action]string{
		access.Store: "refused: the object cannot be understood",
		access.Query: "refused: the request is not valid",
	} {
		store := &memoryStore{}
		guard, _ := newGuard(store, false)
		guard.Audit(t.Context(), access.Record{Who: viewer, Action: act}, status.ErrMalformed)
		if got := store.records[0].Outcome; got != want {
			t.Errorf("%s: got %q, want %q", act, got, want)
		}
	}
}

func TestUnsentReadsDoNotHideADenial(t *testing.T) {
	running(t, false, func(t *testing.T, guard *access.Guard, _ *Recorder, store *memoryStore) {
		for i := range failuresPerCaller {
			unsent := access.Record{Who: viewer, Action: access.Retrieve, Study: fmt.Sprint(i), Outcome: access.OutcomeNotSent}
			guard.Audit(t.Context(), unsent, status.ErrUnavailable)
		}
		guard.Note(t.Context(), access.Record{Who: viewer, Action: access.Delete, Study: "7"}, status.ErrDenied)
		pass(flushAfter)
		if last := store.records[len(store.records)-1]; !last.Denied || len(last.Subjects) != 1 {
			t.Errorf("got %+v", last)
		}
	})
}
