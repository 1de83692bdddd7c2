package audit

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"osteon/erasure/place"
	"osteon/raft/vault"
)

var epoch = time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC)

func day(n int) time.Time { return epoch.AddDate(0, 0, n) }

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantErr(t testing.TB, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Fatalf("got error %v, want %v", err, want)
	}
}

func openAt(t testing.TB, fs vfs.FS, dir string) *Store {
	t.Helper()
	s := Open(Config{FS: fs, Dir: dir})
	must(t, s.Err())
	t.Cleanup(func() { _ = s.Close() })
	return s
}

func empty(t testing.TB) *Store { return openAt(t, vfs.NewMem(), "audit") }

// read returns the record of a read on day n.
func read(n int) Record {
	return Record{
		Time: day(n), Last: day(n), Kind: "person", User: fmt.Sprint("user", n%3), Action: "read", Outcome: "success",
		Subjects: []Subject{{Study: fmt.Sprint("1.2.", n), Patient: fmt.Sprint("PATIENT", n%5), Issuer: "A"}}, Requests: 1,
	}
}

func add(t testing.TB, s *Store, records ...Record) (last Record) {
	t.Helper()
	for _, r := range records {
		var err error
		last, err = s.Append(r)
		must(t, err)
	}
	must(t, s.Sync(t.Context()))
	return last
}

// fill begins a log with the reads of n days.
func fill(t testing.TB, s *Store, log string, n int) *Store {
	t.Helper()
	must(t, s.Begin(log))
	var records []Record
	for i := range n {
		records = append(records, read(i))
	}
	add(t, s, records...)
	return s
}

func intact(t testing.TB, s *Store, entries int64) {
	t.Helper()
	report, err := s.Verify(t.Context())
	if err != nil || len(report.Problems) > 0 || report.Entries != entries {
		t.Fatalf("Verify: %d entries, problems %v, error %v; want %d intact", report.Entries, report.Problems, err, entries)
	}
}

func newVault(t testing.TB, fs vfs.FS, dir string) *vault.Vault {
	t.Helper()
	root, err := vault.CreateRootKeyFile(fs, fs.PathJoin(dir, "root.key"), rand.Reader)
	must(t, err)
	ring, err := place.NewRingID(rand.Reader)
	must(t, err)
	v, err := vault.Create(vault.Config{FS: fs, Dir: fs.PathJoin(dir, "vault"), Ring: ring, Root: root, Rand: rand.Reader})
	must(t, err)
	return v
}

func TestSyncedRecordsSurviveAPowerCut(t *testing.T) {
	fs := vfs.NewCrashableMem()
	s := fill(t, openAt(t, fs, "audit"), "a", 0)
	var wg sync.WaitGroup
	for i := range 40 {
		wg.Go(func() {
			if _, err := s.Append(read(i)); err != nil || s.Sync(t.Context()) != nil {
				t.Errorf("append %d: %v, %v", i, err, s.Err())
			}
		})
	}
	wg.Wait()
	must(t, s.Keep("checkpoint/a", []byte("signed")))
	must(t, s.Keep("checkpoint/b", []byte("deleted")))
	must(t, s.Keep("checkpoint/b", nil))
	must(t, s.Keep("other", []byte("x")))

	after := openAt(t, fs.CrashClone(vfs.CrashCloneCfg{}), "audit")
	if got, want := after.Heads()[0], s.Heads()[0]; got != want || !got.Own {
		t.Errorf("head %+v, want %+v", got, want)
	}
	if kept, err := after.Kept("checkpoint/"); err != nil || len(kept) != 1 || string(kept["checkpoint/a"]) != "signed" {
		t.Errorf("kept %q, %v", kept, err)
	}
	if r := add(t, after, read(40)); r.Log != "a" || r.Index != 40 {
		t.Errorf("next record is %s %d", r.Log, r.Index)
	}
	intact(t, after, 41)
}

func TestRecordsAreCommittedInGroupsWithoutSync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := vfs.NewMem()
		s := fill(t, openAt(t, fs, "audit"), "a", 0)
		appendAndExpect := func(size int64) {
			t.Helper()
			_, err := s.Append(read(0))
			must(t, err)
			synctest.Wait()
			if h, _ := s.Head("a"); h.Size != size {
				t.Fatalf("%d durable entries, want %d", h.Size, size)
			}
		}
		appendAndExpect(1) // an idle store commits at once
		changed := s.Changed()
		appendAndExpect(1)
		appendAndExpect(1)
		if run, err := s.Export("a", 0, 9, 1<<20); err != nil || len(run.Entries) != 1 {
			t.Errorf("exported %d entries, of which 1 is durable: %v", len(run.Entries), err)
		}
		<-changed
		synctest.Wait()
		appendAndExpect(3)
		must(t, s.Close())
		_, err := s.Append(read(0))
		wantErr(t, err, ErrClosed)
		intact(t, openAt(t, fs, "audit"), 4)
	})
}

func TestAppendRefusesBadRecords(t *testing.T) {
	s := empty(t)
	_, err := s.Append(read(0))
	wantErr(t, err, ErrNotFound)
	fill(t, s, "a", 1)
	for _, r := range []Record{
		{}, {Time: epoch, Bytes: -1}, {Time: epoch, AddsTo: new(int64(1))}, {Time: epoch, AddsTo: new(int64(-1))},
		{Time: epoch, Subjects: make([]Subject, SubjectsMax+1)},
	} {
		_, err := s.Append(r)
		wantErr(t, err, ErrInvalid)
	}
	for _, name := range []string{"", "a", "a b", "ä", strings.Repeat("x", nameBytesMax+1)} {
		wantErr(t, s.Begin(name), ErrInvalid)
	}
	must(t, s.Begin("b"))
	_, err = s.Append(Record{Time: epoch, Log: "a", AddsTo: new(int64(0))})
	wantErr(t, err, ErrOtherLog)
	intact(t, s, 1)
}

// fullFS reports a full disk on demand.
type fullFS struct {
	vfs.FS
	full atomic.Bool
}

func (f *fullFS) GetDiskUsage(string) (vfs.DiskUsage, error) {
	if f.full.Load() {
		return vfs.DiskUsage{TotalBytes: 1 << 40}, nil
	}
	return vfs.DiskUsage{TotalBytes: 1 << 40, AvailBytes: 1 << 39}, nil
}

func TestRecordsWaitWhileTheDiskIsFull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := &fullFS{FS: vfs.NewMem()}
		s := fill(t, openAt(t, fs, "audit"), "a", 1)
		fs.full.Store(true)
		_, err := s.Append(read(1))
		must(t, err)
		wantErr(t, s.Sync(t.Context()), errNoRoom)
		wantErr(t, s.Err(), errNoRoom)

		s.mu.Lock()
		s.queue.bytes += queueBytesMax
		s.mu.Unlock()
		_, err = s.Append(read(2))
		wantErr(t, err, errQueueFull)

		changed := s.Changed()
		fs.full.Store(false)
		<-changed
		synctest.Wait()
		must(t, s.Err())
		intact(t, s, 2)

		// The alarm also ends if nothing waits to be written.
		time.Sleep(retryPause + commitPause)
		fs.full.Store(true)
		wantErr(t, s.Keep("name", []byte("x")), errNoRoom)
		fs.full.Store(false)
		must(t, s.Err())
	})
}

func failing(fs vfs.FS, broken *atomic.Bool) vfs.FS {
	return errorfs.Wrap(fs, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if broken.Load() && op.Kind.ReadOrWrite() == errorfs.OpIsWrite {
			return syscall.EIO
		}
		return nil
	}))
}

func TestADiskErrorFailsTheStoreAndNotTheProcess(t *testing.T) {
	var broken atomic.Bool
	fs := vfs.NewCrashableMem()
	s := fill(t, openAt(t, failing(fs, &broken), "audit"), "a", 3)
	broken.Store(true)
	_, err := s.Append(read(3))
	must(t, err)
	wantErr(t, s.Sync(t.Context()), syscall.EIO)
	wantErr(t, s.Err(), syscall.EIO)
	if err := s.Close(); err == nil || !strings.Contains(err.Error(), "1 audit records were not written") {
		t.Errorf("Close: %v", err)
	}

	// A disk that is still broken gives a failed store, and its files stay in place.
	fs = fs.CrashClone(vfs.CrashCloneCfg{})
	s = Open(Config{FS: failing(fs, &broken), Dir: "audit"})
	ctx := t.Context()
	second := func(_ any, err error) error { return err }
	for _, err := range []error{
		s.Err(), s.Begin("b"), s.Sync(ctx), s.Keep("k", nil), s.Rewrite(ctx), s.Drop(ctx, "a"), s.Import(Run{Log: "b"}, epoch),
		second(s.Append(read(0))), second(s.List(ctx, Filter{}, "", 1)), second(s.Verify(ctx)), second(s.Kept("")),
		second(s.Export("a", 0, 1, 1)), second(s.Root("a", 1)), second(s.Cursor("c").Next(1)),
	} {
		wantErr(t, err, syscall.EIO)
	}
	must(t, s.Close())
	intact(t, openAt(t, fs, "audit"), 3)
}

func TestADamagedStoreIsSetAside(t *testing.T) {
	fs := vfs.NewMem()
	s := openAt(t, fs, "audit")
	for n := 1; n <= asideMax+1; n++ {
		must(t, fill(t, s, "a", 3).Close())
		names, err := fs.List("audit")
		must(t, err)
		for _, name := range names {
			if strings.HasPrefix(name, "MANIFEST") {
				must(t, fs.Remove("audit/"+name))
			}
		}
		if s = Open(Config{FS: fs, Dir: "audit"}); n <= asideMax {
			must(t, s.Err())
			wantErr(t, s.Damage(), ErrDamaged)
			wantErr(t, s.Damage(), ErrSetAside)
			_, err = fs.Stat(fmt.Sprint("audit.damaged.", n))
			must(t, err)
			intact(t, s, 0)
		}
	}
	if err := s.Err(); err == nil || !strings.Contains(err.Error(), "move audit.damaged.*") {
		t.Errorf("after too many damaged stores: %v", err)
	}
}

func TestALockedOrNewerStoreStaysInPlace(t *testing.T) {
	dir := t.TempDir() + "/audit"
	s := fill(t, openAt(t, vfs.Default, dir), "a", 1)
	if second := Open(Config{FS: vfs.Default, Dir: dir}); second.Err() == nil || second.Damage() != nil {
		t.Errorf("second Open: %v, damage %v", second.Err(), second.Damage())
	}
	must(t, s.db.Set([]byte{tableFormat}, []byte("OSAUDIT\x02"), nil))
	must(t, s.Close())
	wantErr(t, Open(Config{FS: vfs.Default, Dir: dir}).Err(), errNewer)
}

func TestFilesAreEncryptedAndFollowKeyEpochs(t *testing.T) {
	base := vfs.NewMem()
	v := newVault(t, base, "")
	s := fill(t, openAt(t, v.FS(), "audit"), "a", 20)
	must(t, s.db.Flush())
	number, err := v.Draw(v.Epoch())
	must(t, err)
	v.Use(number)
	must(t, s.Rewrite(t.Context()))
	add(t, s, read(20))
	must(t, s.Close())

	names, err := base.List("audit")
	must(t, err)
	for _, name := range names {
		f, err := base.Open("audit/" + name)
		must(t, err)
		data, err := io.ReadAll(f)
		must(t, errors.Join(err, f.Close()))
		if bytes.Contains(data, []byte("PATIENT")) {
			t.Errorf("%s has a patient ID in the clear", name)
		}
		if strings.HasPrefix(name, "OPTIONS") || strings.HasPrefix(name, "marker") { // as node/keys does
			must(t, v.Renew("audit/"+name, number))
		}
	}
	must(t, v.Forget(number))
	intact(t, openAt(t, v.FS(), "audit"), 21)
}

func TestCursorReadsOwnLogsOnce(t *testing.T) {
	fs := vfs.NewMem()
	s := fill(t, fill(t, openAt(t, fs, "audit"), "z", 3), "a", 2)
	replicate(t, s, fill(t, empty(t), "foreign", 4), "foreign", time.Time{})
	var got []string
	for waiting := int64(5); ; {
		c := s.Cursor("syslog")
		records, err := c.Next(2)
		must(t, err)
		if n, err := c.Waiting(); n != waiting || err != nil {
			t.Fatalf("%d waiting, want %d: %v", n, waiting, err)
		}
		if len(records) == 0 {
			break
		}
		for _, r := range records {
			got = append(got, fmt.Sprint(r.Log, r.Index))
		}
		must(t, c.Advance(records[len(records)-1]))
		waiting -= int64(len(records))
		must(t, s.Close())
		s = openAt(t, fs, "audit")
	}
	if fmt.Sprint(got) != "[z0 z1 z2 a0 a1]" {
		t.Errorf("read %v", got)
	}
	_, err := s.Expire(t.Context(), day(2))
	must(t, err)
	if records, err := s.Cursor("new").Next(9); err != nil || len(records) != 1 || records[0].Index != 2 {
		t.Errorf("a new cursor after retention: %v, %v", records, err)
	}
	wantErr(t, s.Cursor("new").Advance(Record{Log: "a", Index: 2}), ErrNotFound)
}
