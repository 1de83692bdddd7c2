package dicomsvc_test

import (
	"bytes"
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"

	"osteon/dicomsvc/offsite"
	"osteon/erasure/bucket"
	"osteon/raft/catalog"
)

const lockedKeep = 8 * time.Hour

// lockedCopy is a ring of one node whose copy is a bucket with a lock on each version.
type lockedCopy struct {
	*copied
	to      *bucket.Bucket
	backend *s3mem.Backend
	service http.Handler

	serving  sync.Mutex
	until    map[string]time.Time // by version ID
	refusal  string               // the error code of every answer
	requests map[string]int
	// class is the storage class of every object. Shards in it are read only if thawed is set.
	class  string
	thawed bool
}

func (c *lockedCopy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	c.serving.Lock()
	defer c.serving.Unlock()
	id, lock := r.URL.Query().Get("versionId"), r.URL.Query().Has("retention")
	if strings.HasSuffix(r.URL.Path, ".shard") {
		c.requests[fmt.Sprint(r.Method, " lock=", lock)]++
	}
	switch {
	case c.refusal != "":
		w.WriteHeader(http.StatusForbidden)
		fmt.Fprintf(w, "<Error><Code>%s</Code></Error>", c.refusal)
	case lock && r.Method == "PUT":
		var sent retention
		if err := xml.NewDecoder(r.Body).Decode(&sent); err != nil {
			c.t.Error(err)
		}
		c.until[id] = sent.RetainUntilDate
	case lock:
		_ = xml.NewEncoder(w).Encode(retention{Mode: "COMPLIANCE", RetainUntilDate: c.until[id]})
	case c.class != "" && r.URL.Query().Has("versions"):
		listing := httptest.NewRecorder()
		c.service.ServeHTTP(listing, r)
		fmt.Fprint(w, strings.ReplaceAll(listing.Body.String(), "STANDARD", c.class))
	case c.class != "" && !c.thawed && r.Method == "GET" && strings.HasSuffix(r.URL.Path, ".shard"):
		w.WriteHeader(http.StatusForbidden)
		fmt.Fprint(w, "<Error><Code>InvalidObjectState</Code></Error>")
	case r.Method == "DELETE" && id != "" && c.now().Before(c.until[id]):
		w.WriteHeader(http.StatusForbidden)
	default:
		c.service.ServeHTTP(w, r)
		if until, err := time.Parse(time.RFC3339, r.Header.Get("X-Amz-Object-Lock-Retain-Until-Date")); err == nil {
			c.until[w.Header().Get("X-Amz-Version-Id")] = until
		}
	}
}

// newLockedCopy seals and copies so many studies, and returns the versions of their shards.
func newLockedCopy(t *testing.T, studies int) (c *lockedCopy, shards []bucket.Version) {
	t.Helper()
	c = &lockedCopy{backend: s3mem.New(), until: map[string]time.Time{}, requests: map[string]int{}}
	c.service = gofakes3.New(c.backend).Server()
	server := httptest.NewServer(c)
	t.Cleanup(server.Close)
	credentials := filepath.Join(t.TempDir(), "credentials")
	err := errors.Join(c.backend.CreateBucket("copies"),
		c.backend.SetVersioningConfiguration("copies", gofakes3.VersioningConfiguration{Status: gofakes3.VersioningEnabled}),
		os.WriteFile(credentials, []byte("[default]\naws_access_key_id = osteon\naws_secret_access_key = not a secret\n"), 0o600))
	if err == nil {
		c.to, err = bucket.Open(bucket.Config{To: "s3://copies", Endpoint: server.URL, Region: "us-east-1", Credentials: credentials})
	}
	if err != nil {
		t.Fatal(err)
	}
	c.copied = newCopied(t, offsite.Policy{To: c.to, Keep: lockedKeep, Lock: true, KeysName: "keys.age",
		Keys: func(ctx context.Context, until time.Time) (bool, error) {
			return true, c.to.Put(ctx, "keys.age", 4, strings.NewReader("keys"), until)
		}})
	c.admitApprovers()
	for i := range studies {
		c.seal(fmt.Sprint("1.2.", i+1))
	}
	if s := c.round(0); s.Copied != int64(studies) || s.Why != "" || s.Foreign != 0 || s.Rewritten != 0 {
		t.Fatalf("first round: %+v", s)
	}
	for all, err := range c.to.ListVersions(t.Context(), "shards/") {
		if err != nil {
			t.Fatal(err)
		}
		shards = append(shards, all[0])
	}
	return c, shards
}

// round sets the clock forward, copies and checks. The status has the error.
func (c *lockedCopy) round(later time.Duration) offsite.Status {
	c.ahead.Add(int64(later))
	c.serving.Lock()
	clear(c.requests)
	c.serving.Unlock()
	_ = c.nodes[0].archive.CopyNow(c.t.Context())
	s, _ := c.nodes[0].archive.Offsite().Status()
	return s
}

func (c *lockedCopy) overwrite(name string, size int64) bucket.Version {
	c.t.Helper()
	v, err := c.to.PutVersion(c.t.Context(), name, size, bytes.NewReader(make([]byte, size)), time.Time{})
	if err != nil {
		c.t.Fatal(err)
	}
	return v
}

func (c *lockedCopy) hide(name string) {
	c.t.Helper()
	if _, err := c.backend.DeleteObject("copies", name); err != nil {
		c.t.Fatal(err)
	}
}

// destroy removes every version of an object, as if its locks had ended.
func (c *lockedCopy) destroy(name string) {
	c.t.Helper()
	c.serving.Lock()
	clear(c.until)
	c.serving.Unlock()
	if err := c.to.Remove(c.t.Context(), name); err != nil {
		c.t.Fatal(err)
	}
}

func (c *lockedCopy) wantRenewed(want bool, versions ...bucket.Version) {
	c.t.Helper()
	c.serving.Lock()
	defer c.serving.Unlock()
	for _, v := range versions {
		if left := c.until[v.ID].Sub(c.now()); left > lockedKeep-10*time.Minute != want {
			c.t.Errorf("%s is locked for %v; want it renewed: %t", v.Name, left, want)
		}
	}
}

func (c *lockedCopy) wantRequests(kind string, want int) {
	c.t.Helper()
	c.serving.Lock()
	defer c.serving.Unlock()
	if c.requests[kind] != want {
		c.t.Errorf("requests for shards: %v; want %d of %s", c.requests, want, kind)
	}
}

func TestCopyLocksTheGoodVersion(t *testing.T) {
	t.Parallel()
	c, shards := newLockedCopy(t, 3)
	c.hide(shards[0].Name)
	junk := c.overwrite(shards[1].Name, shards[1].Size)
	c.hide("ring")
	c.overwrite("keys.age", 4)
	if s := c.round(time.Minute); s.Foreign != 3 || s.ForeignExample == "" || s.Rewritten != 1 || s.Why != "" {
		t.Errorf("%+v; want alarms for two shards and the marker, and the keys written again", s)
	}
	c.round(lockedKeep / 4)
	c.wantRequests("PUT lock=true", 0)
	c.round(lockedKeep / 4)
	c.wantRenewed(true, shards...)
	c.wantRenewed(false, junk)
	c.wantRequests("PUT lock=true", len(shards))
	c.wantRequests("GET lock=true", len(shards))
	c.wantRequests("GET lock=false", 0)
	if _, err := c.backend.DeleteObjectVersion("copies", junk.Name, gofakes3.VersionID(junk.ID)); err != nil {
		t.Fatal(err)
	}
	if s := c.round(time.Minute); s.Foreign != 2 {
		t.Errorf("after the junk is removed: %+v; want one alarm less", s)
	}
}

func TestCopyReplacesVanishedVersion(t *testing.T) {
	t.Parallel()
	c, shards := newLockedCopy(t, 3)
	c.destroy(shards[0].Name)
	c.destroy(shards[1].Name)
	junk := c.overwrite(shards[1].Name, shards[1].Size)
	if s := c.round(time.Minute); s.Missing != 2 {
		t.Errorf("%+v; want two shards missing", s)
	}
	if s := c.round(2 * time.Hour); s.Missing != 0 || s.Waiting != 0 || s.Rewritten != 2 || s.Copied != 5 || s.Foreign != 0 {
		t.Errorf("%+v; want two shards written again", s)
	}
	c.wantRenewed(false, junk)
}

// A node without records of versions finds the good ones, and downloads nothing that is untouched.
func TestCopyAdoptsUnrecordedVersions(t *testing.T) {
	t.Parallel()
	c, shards := newLockedCopy(t, 3)
	forget := func() {
		t.Helper()
		// Records are kept for each marker, so another marker leaves the node without any.
		marker := fmt.Sprint(c.ring, " ", c.ahead.Load())
		places, err := c.nodes[0].cat.Settings(t.Context(), catalog.SettingCopy)
		if err = errors.Join(err, c.to.Put(t.Context(), "ring", int64(len(marker)), strings.NewReader(marker), time.Time{})); err != nil {
			t.Fatal(err)
		}
		for key := range places {
			c.do(catalog.PutSetting{Key: key, Value: []byte(marker)})
		}
	}
	forget()
	if s := c.round(time.Minute); s.Copied != 3 || s.Waiting != 0 || s.Foreign != 0 {
		t.Errorf("%+v; want nothing copied again", s)
	}
	c.wantRequests("GET lock=false", 0)
	forget()
	c.hide(shards[0].Name)
	junk := c.overwrite(shards[1].Name, shards[1].Size)
	if s := c.round(lockedKeep / 2); s.Copied != 3 || s.Foreign != 2 {
		t.Errorf("%+v; want nothing copied again, and two alarms", s)
	}
	c.wantRenewed(true, shards...)
	c.wantRenewed(false, junk)
}

func TestDeadCopyIsReported(t *testing.T) {
	t.Parallel()
	c, shards := newLockedCopy(t, 1)
	refuse := func(code string) {
		c.serving.Lock()
		defer c.serving.Unlock()
		c.refusal = code
	}
	refuse("InvalidAccessKeyId")
	c.seal("1.2.9")
	if s := c.round(time.Minute); !s.Dead || s.Why == "" || s.Waiting != 1 || s.Oldest.IsZero() || s.FailingSince.IsZero() {
		t.Errorf("with wrong credentials: %+v", s)
	}
	refuse("")
	if s := c.round(time.Minute); s.Dead || s.Why != "" || s.Waiting != 0 || !s.FailingSince.IsZero() {
		t.Errorf("with right credentials: %+v", s)
	}
	keys, err := c.to.Versions(t.Context(), "keys.age")
	if err != nil {
		t.Fatal(err)
	}
	c.destroy("ring")
	if s := c.round(lockedKeep / 2); !s.Dead || !strings.Contains(s.Why, "--anew") {
		t.Errorf("without the marker: %+v", s)
	}
	c.wantRenewed(true, shards[0], keys[0])
}

// A node renews the locks of another node's shards only when that node has stopped doing so.
func TestCopyRenewsForAnotherNode(t *testing.T) {
	t.Parallel()
	c, shards := newLockedCopy(t, 2)
	junk := c.overwrite(shards[0].Name, shards[0].Size)
	check := func(later time.Duration) {
		t.Helper()
		c.ahead.Add(int64(later))
		if s, err := c.nodes[0].archive.CheckCopyAsAnother(t.Context()); s.Foreign != 1 || err != nil {
			t.Errorf("%+v, %v; want one alarm", s, err)
		}
	}
	check(lockedKeep / 4)
	c.wantRenewed(false, shards...)
	check(lockedKeep / 2)
	c.wantRenewed(true, shards...)
	c.wantRenewed(false, junk)
}

func TestCopyErasesHiddenVersions(t *testing.T) {
	t.Parallel()
	c, shards := newLockedCopy(t, 1)
	c.hide(shards[0].Name)
	c.approved(catalog.Request{ID: [16]byte{4}, Kind: catalog.EraseStudies, Studies: []string{"1.2.1"}, Why: "test"})
	c.do(catalog.ReportNode{Node: c.nodes[0].place.ID, At: c.now()})
	for _, step := range []struct {
		later time.Duration
		want  int
	}{{time.Minute, 1}, {2 * time.Hour, 1}, {lockedKeep, 0}} {
		c.round(step.later)
		left, err := c.nodes[0].archive.Offsite().Remains(t.Context(), [][32]byte{c.nodes[0].cat.UIDHash("1.2.1")})
		all, verr := c.to.Versions(t.Context(), shards[0].Name)
		if err != nil || verr != nil || len(left) != 1 || left[0].Shards != step.want || len(all) != step.want {
			t.Errorf("%v later: %+v, %v; versions %+v, %v; want %d", step.later, left, err, all, verr, step.want)
		}
	}
}

func TestCopyNoticesDeletedFile(t *testing.T) {
	t.Parallel()
	fs := vfs.NewMem()
	c := &lockedCopy{copied: newCopied(t, offsite.Policy{To: openShare(t, fs)})}
	c.seal("1.2.1")
	c.round(0)
	if err := fs.RemoveAll("share/shards"); err != nil {
		t.Fatal(err)
	}
	c.round(time.Minute)
	if s := c.round(time.Minute); s.Copied != 2 || s.Rewritten != 1 {
		t.Errorf("%+v; want the shard written again", s)
	}
}

func TestChangedKeysAreCopiedSoon(t *testing.T) {
	t.Parallel()
	written, puts := time.Now(), 0
	c := &lockedCopy{copied: newCopied(t, offsite.Policy{
		To: openShare(t, vfs.NewMem()), KeysWritten: func() time.Time { return written },
		Keys: func(context.Context, time.Time) (bool, error) { puts++; return true, nil },
	})}
	c.round(0)
	c.round(time.Hour)
	written = written.Add(time.Hour)
	c.round(time.Minute)
	if c.round(time.Minute); puts != 2 {
		t.Errorf("the keys were copied %d times, want once at first and once after their change", puts)
	}
}
