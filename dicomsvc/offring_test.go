package dicomsvc_test

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"encoding/xml"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"

	"osteon/dicomsvc"
	"osteon/dicomsvc/offsite"
	"osteon/erasure"
	"osteon/erasure/bucket"
	"osteon/raft/catalog"
	"osteon/raft/local"
)

// copied is a ring of one node with an off-ring copy and a clock that can be set forward.
type copied struct {
	*cluster
	ahead atomic.Int64 // all clocks
	wrong atomic.Int64 // and the node's own, besides

	running atomic.Bool // background work
}

func (c *copied) now() time.Time {
	return time.Now().Add(time.Duration(c.ahead.Load() + c.wrong.Load()))
}

func newCopied(t *testing.T, policy offsite.Policy) *copied {
	t.Helper()
	c := &copied{}
	notes, err := local.Open(local.Config{FS: vfs.NewMem(), Dir: "local"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := notes.Close(); err != nil {
			t.Error(err)
		}
	})
	c.cluster = newCluster(t, []string{"a"}, func(cfg *dicomsvc.Config, _ *erasure.Config) {
		cfg.Copy, cfg.Now, cfg.Local = policy, c.now, notes
		cfg.RingTime = func(context.Context) (time.Time, error) { return time.Now().Add(time.Duration(c.ahead.Load())), nil }
		cfg.Settled = c.running.Load // the test says when to copy
	})
	self := c.nodes[0].place
	c.do(catalog.PutSetting{Key: catalog.SettingEdition, Value: []byte("3")}, catalog.PutNode{Node: catalog.Node{ID: self.ID, Name: self.Name, Site: self.Site}})
	return c
}

func (c *copied) do(cmds ...catalog.Command) {
	c.t.Helper()
	results, _, err := c.nodes[0].cat.Do(c.t.Context(), catalog.Principal{Kind: catalog.PrincipalPerson, Name: "admin"}, cmds...)
	for _, r := range results {
		err = errors.Join(err, r.Err())
	}
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *copied) seal(study string) {
	c.t.Helper()
	_, err := c.nodes[0].put(object(c.t, study, study+".1", study+".1.1", 1000, "P1"))
	c.settled()
	if err = errors.Join(err, c.nodes[0].archive.Sealer().SealNow(c.t.Context(), study)); err != nil {
		c.t.Fatal(err)
	}
}

// approved asks for something that both approvers approve.
func (c *copied) approved(q catalog.Request) {
	c.t.Helper()
	c.do(catalog.PutRequest{Request: q})
	for i := range byte(2) {
		a := catalog.AnswerRequest{ID: q.ID, Approver: fmt.Sprint("approver ", i)}
		copy(a.Signature[:], ed25519.Sign(signer(i), catalog.SignedBytes(q.Text(c.nodes[0].cat.RingTag()))))
		c.do(a)
	}
}

// admitApprovers admits the two approvers and lets them erase.
func (c *copied) admitApprovers() {
	for i := range byte(2) {
		admit := catalog.Request{ID: [16]byte{i + 1}, Kind: catalog.AdmitApprover, Approver: catalog.Approver{Name: fmt.Sprint("approver ", i)}, Why: "test"}
		copy(admit.Approver.Key[:], signer(i).Public().(ed25519.PublicKey))
		c.do(catalog.PutRequest{Request: admit})
	}
	c.approved(catalog.Request{ID: [16]byte{3}, Kind: catalog.SetLimits, Limits: catalog.Limits{PerDay: 10}, Why: "test"})
}

func signer(i byte) ed25519.PrivateKey {
	return ed25519.NewKeyFromSeed(bytes.Repeat([]byte{i + 1}, ed25519.SeedSize))
}

// lockingS3 adds object lock to a service without.
type lockingS3 struct {
	http.Handler
	now func() time.Time

	mu    sync.Mutex
	until map[string]time.Time // by path
}

type retention struct {
	XMLName         xml.Name `xml:"Retention"`
	Mode            string
	RetainUntilDate time.Time
}

func (s *lockingS3) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	path, until := r.URL.Path, s.until[r.URL.Path]
	switch {
	case r.URL.Query().Has("retention") && r.Method == "PUT":
		var lock retention
		if err := xml.NewDecoder(r.Body).Decode(&lock); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		s.until[path] = lock.RetainUntilDate
	case r.URL.Query().Has("retention"):
		_ = xml.NewEncoder(w).Encode(retention{Mode: "COMPLIANCE", RetainUntilDate: until})
	case r.Method == "DELETE" && s.now().Before(until):
		w.WriteHeader(http.StatusForbidden)
		fmt.Fprint(w, "<Error><Code>AccessDenied</Code><Message>locked</Message></Error>")
	default:
		if lock, err := time.Parse(time.RFC3339, r.Header.Get("X-Amz-Object-Lock-Retain-Until-Date")); err == nil {
			s.until[path] = lock
		}
		s.Handler.ServeHTTP(w, r)
	}
}

// What is erased while the bucket has it locked stays there until the lock ends, as CopyRemains says, and not for longer.
func TestErasedStudyIsLockedInTheCopy(t *testing.T) {
	t.Parallel()
	const keep = 24 * time.Hour
	var c *copied
	backend := s3mem.New()
	if err := backend.CreateBucket("copies"); err != nil {
		t.Fatal(err)
	}
	server := httptest.NewServer(&lockingS3{Handler: gofakes3.New(backend).Server(), until: map[string]time.Time{}, now: func() time.Time { return c.now() }})
	defer server.Close()
	credentials := filepath.Join(t.TempDir(), "credentials")
	if err := os.WriteFile(credentials, []byte("[default]\naws_access_key_id = osteon\naws_secret_access_key = not a secret\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	to, err := bucket.Open(bucket.Config{To: "s3://copies", Endpoint: server.URL, Region: "us-east-1", Credentials: credentials})
	if err != nil {
		t.Fatal(err)
	}
	c = newCopied(t, offsite.Policy{To: to, Keep: keep, Lock: true})
	c.admitApprovers()
	ctx, a := t.Context(), c.nodes[0].archive
	c.seal("1.2.1")
	round := func() {
		t.Helper()
		if err := a.CopyNow(ctx); err != nil {
			t.Fatal(err)
		}
	}
	remains := func() offsite.Remains {
		t.Helper()
		left, err := a.Offsite().Remains(ctx, [][32]byte{c.nodes[0].cat.UIDHash("1.2.1")})
		if err != nil || len(left) != 1 || left[0].Why != "" {
			t.Fatalf("%+v, %v", left, err)
		}
		return left[0]
	}
	round()
	c.approved(catalog.Request{ID: [16]byte{4}, Kind: catalog.EraseStudies, Studies: []string{"1.2.1"}, Why: "test"})
	c.do(catalog.ReportNode{Node: c.nodes[0].place.ID, At: c.now()})
	round()
	if left := remains(); left.Shards != 1 || left.Until.Sub(c.now()) < keep-time.Hour || left.Until.Sub(c.now()) > keep {
		t.Errorf("while it is locked: %+v, want 1 shard for %v", left, keep)
	}
	c.ahead.Add(int64(keep + time.Minute))
	round()
	if left := remains(); left.Shards != 0 {
		t.Errorf("after the lock: %+v", left)
	}
}

// brokenFS fails on demand.
type brokenFS struct {
	vfs.FS
	writes, lists atomic.Bool
}

func (f *brokenFS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	if f.writes.Load() {
		return nil, errors.New("the volume takes no writes")
	}
	return f.FS.Create(name, c)
}

func (f *brokenFS) List(name string) ([]string, error) {
	if f.lists.Load() {
		return nil, errors.New("the volume cannot be listed")
	}
	return f.FS.List(name)
}

// openShare returns the directory "share" of an empty file system as a place for copies.
func openShare(t *testing.T, fs vfs.FS) *bucket.Bucket {
	t.Helper()
	if err := fs.MkdirAll("share", 0o700); err != nil {
		t.Fatal(err)
	}
	to, err := bucket.Open(bucket.Config{To: "share", FS: fs})
	if err != nil {
		t.Fatal(err)
	}
	return to
}

// What failed is called late until it is done, and tried again soon: a copy of something that had got lost there, and a look through the copy.
func TestFailedCopyIsNotDone(t *testing.T) {
	t.Parallel()
	fs := &brokenFS{FS: vfs.NewMem()}
	c := newCopied(t, offsite.Policy{To: openShare(t, fs)})
	c.seal("1.2.1")
	round := func() (offsite.Status, error) {
		err := c.nodes[0].archive.CopyNow(t.Context())
		status, _ := c.nodes[0].archive.Offsite().Status()
		return status, err
	}
	if status, err := round(); status.Copied != 1 || err != nil {
		t.Fatalf("%+v, %v", status, err)
	}
	if err := fs.RemoveAll("share/shards"); err != nil {
		t.Fatal(err)
	}
	const month = int64(31 * 24 * time.Hour)
	c.ahead.Add(month) // what is there is looked for again
	fs.writes.Store(true)
	for i := range 3 {
		if _, err := round(); err == nil {
			t.Errorf("round %d on a volume that takes no writes: no error", i)
		}
	}
	fs.writes.Store(false)
	if status, err := round(); status.Copied != 2 || err != nil {
		t.Errorf("on a mended volume: %+v, %v; want the shard copied again", status, err)
	}
	c.ahead.Add(month)
	fs.lists.Store(true)
	for i := range 3 {
		if status, err := round(); err == nil || c.now().Sub(status.Swept) < time.Hour {
			t.Errorf("round %d on a volume that cannot be listed: %v, gone through at %v", i, err, status.Swept)
		}
	}
	fs.lists.Store(false)
	c.ahead.Add(int64(2 * time.Hour)) // it is gone through again after one
	if status, err := round(); c.now().Sub(status.Swept) > time.Hour || err != nil {
		t.Errorf("on a mended volume: %+v, %v; want it gone through", status, err)
	}
}

// Between the hourly looks at all packs only new ones are gone through, but for a copy that is begun anew.
func TestCopyGoesOnBehindTheLastPack(t *testing.T) {
	t.Parallel()
	fs := vfs.NewMem()
	c := newCopied(t, offsite.Policy{To: openShare(t, fs)})
	round := func(what string, shards int, copied int64) {
		t.Helper()
		err := c.nodes[0].archive.CopyNow(t.Context())
		if s, _ := c.nodes[0].archive.Offsite().Status(); err != nil || s.Shards != shards || int64(s.Copied) != copied || s.Waiting != 0 {
			t.Fatalf("%s: %+v, %v; want %d shards, %d copied", what, s, err, shards, copied)
		}
	}
	c.seal("1.2.1")
	round("first", 1, 1)
	c.seal("1.2.2")
	c.seal("1.2.3")
	round("two more", 3, 3)
	round("nothing new", 3, 3)
	c.ahead.Add(int64(2 * time.Hour))
	round("all again", 3, 3)
	if err := errors.Join(fs.RemoveAll("share/shards"), fs.Remove("share/ring"), c.nodes[0].archive.Offsite().Reset(t.Context(), c.nodes[0].archive.Ring().AsNode())); err != nil {
		t.Fatal(err)
	}
	c.seal("1.2.4")
	round("anew", 4, 7)
}

// rottenFS reads one byte of each shard otherwise than it was written, while it is bad.
type rottenFS struct {
	vfs.FS
	bad atomic.Bool
}

type rottenFile struct {
	vfs.File
	fs *rottenFS
}

func (f *rottenFS) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	file, err := f.FS.Open(name, opts...)
	if err != nil || !strings.HasSuffix(name, ".shard") {
		return file, err
	}
	return rottenFile{file, f}, nil
}

func (f rottenFile) ReadAt(p []byte, off int64) (int, error) {
	n, err := f.File.ReadAt(p, off)
	if at := 300 - off; f.fs.bad.Load() && at >= 0 && at < int64(n) {
		p[at] ^= 1
	}
	return n, err
}

// A shard of the right size in a directory is no copy when its bytes are others: neither when it is written, nor when it is looked for again.
func TestDamagedCopyIsWrittenAgain(t *testing.T) {
	t.Parallel()
	fs := &rottenFS{FS: vfs.NewMem()}
	to := openShare(t, fs)
	c := newCopied(t, offsite.Policy{To: to})
	c.seal("1.2.1")
	fs.bad.Store(true)
	if err := c.nodes[0].archive.CopyNow(t.Context()); err == nil {
		t.Error("a volume that gives back other bytes than it took: no error")
	}
	if status, _ := c.nodes[0].archive.Offsite().Status(); status.Waiting != 1 {
		t.Errorf("%+v: want the shard to wait still", status)
	}
	fs.bad.Store(false)
	round := func(when string, copied int64) {
		t.Helper()
		err := c.nodes[0].archive.CopyNow(t.Context())
		if status, _ := c.nodes[0].archive.Offsite().Status(); err != nil || status.Copied != copied || status.Waiting > 0 {
			t.Errorf("%s: %+v, %v; want %d copied", when, status, err, copied)
		}
	}
	round("on a sound volume", 0)
	for o, err := range to.List(t.Context(), "shards/") {
		if err != nil {
			t.Fatal(err)
		}
		if err := to.Put(t.Context(), o.Name, o.Size, bytes.NewReader(make([]byte, o.Size)), time.Time{}); err != nil {
			t.Fatal(err)
		}
	}
	c.ahead.Add(int64(31 * 24 * time.Hour)) // what is there is looked for again
	round("after damage", 1)
	c.ahead.Add(int64(31 * 24 * time.Hour))
	round("after that", 1)
}

// What was deleted stays in the copy for as long as most clocks say, whatever that of the node says that looks after it.
func TestCopyKeepsByMostClocks(t *testing.T) {
	t.Parallel()
	fs := vfs.NewMem()
	c := newCopied(t, offsite.Policy{To: openShare(t, fs)})
	c.seal("1.2.1")
	for _, tt := range []struct {
		when         string
		ahead, wrong time.Duration
		removed      int64
	}{
		{"at first", 0, 0, 0},
		{"when the ring has given it up", 5 * 24 * time.Hour, 0, 0},
		{"by a clock that is wrong", 10 * 24 * time.Hour, 90 * 24 * time.Hour, 0},
		{"after its time", 40 * 24 * time.Hour, 90 * 24 * time.Hour, 1},
	} {
		c.ahead.Store(int64(tt.ahead))
		c.wrong.Store(int64(tt.wrong))
		if err := c.nodes[0].archive.CopyNow(t.Context()); err != nil {
			t.Fatal(err)
		}
		if status, _ := c.nodes[0].archive.Offsite().Status(); status.Removed != tt.removed {
			t.Errorf("%s: %d shards removed, want %d", tt.when, status.Removed, tt.removed)
		}
		if tt.ahead == 0 {
			c.do(catalog.Delete{Removal: catalog.Removal{Study: "1.2.1"}, Shown: true, Why: "test"})
		}
	}
}

// fleetingFS is a volume on which something happens while the shards are listed. The list is empty then.
type fleetingFS struct {
	vfs.FS
	away    atomic.Bool // nothing is there
	listing func()
}

func (f *fleetingFS) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	if f.away.Load() {
		return nil, os.ErrNotExist
	}
	return f.FS.Open(name, opts...)
}

func (f *fleetingFS) Stat(name string) (vfs.FileInfo, error) {
	if f.away.Load() {
		return nil, os.ErrNotExist
	}
	return f.FS.Stat(name)
}

func (f *fleetingFS) List(name string) ([]string, error) {
	if happens := f.listing; happens != nil && strings.HasSuffix(name, "shards") {
		f.listing = nil
		happens()
		return nil, os.ErrNotExist
	}
	return f.FS.List(name)
}

// What the copy has of a study is not forgotten because it was not seen once: the volume went away meanwhile, or a shard came behind the look.
func TestCopyRemainsWhatWasNotSeen(t *testing.T) {
	t.Parallel()
	for _, late := range []bool{false, true} {
		fs := &fleetingFS{FS: vfs.NewMem()}
		if err := fs.MkdirAll("share", 0o700); err != nil {
			t.Fatal(err)
		}
		to, err := bucket.Open(bucket.Config{To: "share", FS: fs})
		if err != nil {
			t.Fatal(err)
		}
		c := newCopied(t, offsite.Policy{To: to})
		ctx, a, cat := t.Context(), c.nodes[0].archive, c.nodes[0].cat
		c.seal("1.2.1")
		if err := a.CopyNow(ctx); err != nil {
			t.Fatal(err)
		}
		var pack *catalog.Pack
		for pack, err = range cat.AllPacks(ctx) {
			if err != nil {
				t.Fatal(err)
			}
		}
		forgotten := catalog.ForgetEncode{Encode: pack.Encode, Node: c.nodes[0].place.ID}
		a.Copying(pack.ID)
		c.do(catalog.Delete{Removal: catalog.Removal{Study: "1.2.1"}, Shown: true, Why: "test"})
		if late {
			fs.listing = func() { c.do(forgotten) }
		} else {
			c.do(forgotten)
			fs.listing = func() { fs.away.Store(true) }
		}
		c.ahead.Store(int64(5 * 24 * time.Hour)) // the copy is gone through again
		if err := a.CopyNow(ctx); late && err != nil {
			t.Fatal(err)
		}
		fs.away.Store(false)
		left, err := a.Offsite().Remains(ctx, [][32]byte{cat.UIDHash("1.2.1")})
		if err != nil || len(left) != 1 || left[0].Shards != 1 || fs.listing != nil {
			t.Errorf("a shard that came late %t: %+v, %v, want 1 shard", late, left, err)
		}
	}
}
