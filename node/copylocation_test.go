package node

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"

	"osteon/node/admin"
	"osteon/node/config"
	"osteon/node/internal/copysetting"
	"osteon/raft/setting"
)

// mountedShare returns a directory on another file system than that of t.TempDir.
func mountedShare(t *testing.T) string {
	dir, err := os.MkdirTemp("/dev/shm", "osteon-")
	if err != nil {
		t.Fatalf("this test needs /dev/shm as a second file system: %v", err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	return dir
}

// unmount leaves an empty directory of the node's own file system at the path of a share.
func unmount(t *testing.T, share string) {
	if err := errors.Join(os.RemoveAll(share), os.Symlink(t.TempDir(), share)); err != nil {
		t.Fatal(err)
	}
}

func directory(path string) string { return fmt.Sprintf(`{"to":%q}`, path) }

// awaitCopier waits until a node has a location for its off-ring copy.
func awaitCopier(t *testing.T, n *running) {
	await(t, "the node has a location", func() bool { _, there := n.archive.Offsite().Status(); return there })
}

func TestAnAdminCannotEndACopyThatWorks(t *testing.T) {
	t.Parallel()
	n, client := registryNode(t, func(*config.Config) {})
	token := roleToken(t, client, admin.HTTPTokenRequest{Name: "admin", Roles: []string{"admin"}})
	set := func(to, refusal string) {
		t.Helper()
		code, text := askWith(t, n, token, "PUT", "/api/v1/copy/location", directory(to))
		if code < 300 != (refusal == "") || !strings.Contains(text, refusal) {
			t.Fatalf("set %q: got %d %s, want the refusal %q", to, code, text, refusal)
		}
	}
	share, other := mountedShare(t), mountedShare(t)
	set(other, "")
	set(share, "") // nothing was copied yet
	if err := os.WriteFile(filepath.Join(share, "ring"), []byte(n.member.Self().Ring.String()+" 01"), 0o600); err != nil {
		t.Fatal(err)
	}
	set("", "still works")
	set(other, "still works")
	set(share, "")
	consent := filepath.Join(n.member.Dir(), "end-copy")
	unmount(t, share)
	set("", consent)
	set(other, consent)
	if err := os.Remove(share); err != nil {
		t.Fatal(err)
	}
	set("", consent)
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNotImplemented) }))
	defer service.Close()
	failing := setting.Location{To: "s3://copy", Endpoint: service.URL, Region: "r", AccessKey: "a", SecretKey: "b"}
	if err := n.member.Do(t.Context(), n.member.System(), setting.CopyLocation.Put(failing)); err != nil {
		t.Fatal(err)
	}
	set("", consent)
	if err := os.WriteFile(consent, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	set(share, "cannot use this location")
	set("", "")
	if _, err := os.Stat(consent); err == nil {
		t.Error("the consent is left for the next copy")
	}

	rehearsal := setting.Restoring.Put(setting.Restoration{Version: 1, Rehearsal: true})
	if err := n.member.Do(t.Context(), n.member.System(), rehearsal); err != nil {
		t.Fatal(err)
	}
	set(other, "rehearsal")
}

func TestTheLocationOfTheCopyIsTestedBeforeItIsStored(t *testing.T) {
	t.Parallel()
	const secret = "never-shown"
	buckets := s3mem.New()
	if err := buckets.CreateBucket("copy"); err != nil {
		t.Fatal(err)
	}
	fake := gofakes3.New(buckets).Server()
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !strings.Contains(r.Header.Get("Authorization"), "Credential=good/") {
			w.WriteHeader(http.StatusForbidden)
			return
		}
		fake.ServeHTTP(w, r)
	}))
	defer service.Close()
	inBucket := func(key string) string {
		return fmt.Sprintf(`{"to":"s3://copy/a","endpoint":%q,"region":"r","access_key":%q,"secret_key":%q}`, service.URL, key, secret)
	}
	holding := func(name string) string {
		dir := mountedShare(t)
		path := filepath.Join(dir, name)
		if os.MkdirAll(filepath.Dir(path), 0o700) != nil || os.WriteFile(path, []byte("x"), 0o600) != nil {
			t.Fatalf("write %s", path)
		}
		return directory(dir)
	}
	n, client := registryNode(t, func(*config.Config) {})
	token := roleToken(t, client, admin.HTTPTokenRequest{Name: "admin", Roles: []string{"admin"}})
	for body, want := range map[string]string{
		inBucket("bad"):              "Access Denied",
		holding("ring"):              "another ring",
		holding("shards/ab/a.shard"): "already has files in shards/",
		directory(t.TempDir()):       "own disks",
		`{"to":"share"}`:             "is mounted",
		`{"to":"/mnt","lock":true}`:  "takes no endpoint",
	} {
		code, text := askWith(t, n, token, "PUT", "/api/v1/copy/location", body)
		if code != http.StatusBadRequest || !strings.Contains(text, want) || n.offRing.Bucket() != nil {
			t.Errorf("%s: got %d %s, want %q and no change", body, code, text, want)
		}
	}
	if code, text := askWith(t, n, token, "PUT", "/api/v1/copy/location", inBucket("good")); code >= 300 {
		t.Fatalf("a good location: %d %s", code, text)
	}
	if awaitCopier(t, n); n.offRing.IsPending() {
		t.Error("the node wants a restart for its first location")
	}

	locked := setting.Location{To: "s3://copy/a", Endpoint: service.URL, Region: "r", AccessKey: "old", SecretKey: secret, Lock: true}
	if err := n.member.Do(t.Context(), n.member.System(), setting.CopyLocation.Put(locked)); err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]string{"/api/v1/status": "copy/pending", "/api/v1/support": "copy/pending", "/api/v1/audit": "s3://copy/a"} {
		if _, text := askWith(t, n, token, "GET", path, ""); !strings.Contains(text, want) || strings.Contains(text, secret) {
			t.Errorf("%s lacks %q or shows the secret: %.2000s", path, want, text)
		}
	}
	if code, text := askWith(t, n, token, "PUT", "/api/v1/copy/location", inBucket("good")); !strings.Contains(text, "object lock") {
		t.Errorf("new keys without the lock: got %d %s, want a refusal", code, text)
	}

	next, err := copysetting.Open(n.member, nil, false, nil)
	if err != nil || next.IsPending() || next.Bucket().String() != "s3://copy/a at "+service.URL {
		t.Fatalf("the next start opens %+v (%v), want the stored location", next, err)
	}
	configured, err := openCopy(&config.CopyConfig{To: t.TempDir()}, n.env)
	if err == nil {
		next, err = copysetting.Open(n.member, configured, false, nil)
	}
	if err != nil || next.IsPending() || next.Bucket() != configured {
		t.Errorf("with copy.to, the node opens %+v (%v), want the configured location", next, err)
	}
}

// The copier takes an empty location for a new one, so no marker protects the first write.
func TestNoCopyBeginsOnAnEmptyMountPoint(t *testing.T) {
	t.Parallel()
	n, client := registryNode(t, func(*config.Config) {})
	token := roleToken(t, client, admin.HTTPTokenRequest{Name: "admin", Roles: []string{"admin"}})
	share := mountedShare(t)
	if code, text := askWith(t, n, token, "PUT", "/api/v1/copy/location", directory(share)); code >= 300 {
		t.Fatal(text)
	}
	unmount(t, share)
	next, err := copysetting.Open(n.member, nil, false, nil)
	if err != nil {
		t.Fatalf("the node does not start without its share: %v", err)
	}
	err = next.Bucket().Put(t.Context(), "ring", 1, strings.NewReader("x"), time.Time{})
	if left, _ := os.ReadDir(share); len(left) > 0 || !strings.Contains(fmt.Sprint(err), "mounted") {
		t.Errorf("got %v and the files %v, want a refusal that names the mount", err, left)
	}
}

func TestANodeRestartsForTheCopyOnlyIfTheCallerAcceptsWhatStops(t *testing.T) {
	t.Parallel()
	n, client := registryNode(t, func(*config.Config) {})
	token := roleToken(t, client, admin.HTTPTokenRequest{Name: "admin", Roles: []string{"admin"}})
	if code, text := askWith(t, n, token, "PUT", "/api/v1/copy/location", directory(mountedShare(t))); code >= 300 {
		t.Fatal(text)
	}
	awaitCopier(t, n)
	var restarts atomic.Int32
	choice, err := copysetting.Open(n.member, nil, false, func() { restarts.Add(1) })
	if err != nil {
		t.Fatal(err)
	}
	*n.offRing = *choice
	if code, text := askWith(t, n, token, "PUT", "/api/v1/copy/location", directory(mountedShare(t))); code >= 300 {
		t.Fatal(text)
	}
	const apply = "/api/v1/nodes/a1/copy/apply"
	code, text := askWith(t, n, token, "POST", apply, "{}")
	if code != http.StatusConflict || !strings.Contains(text, "new images are refused") || restarts.Load() != 0 {
		t.Fatalf("got %d %s and %d restarts of the only node, want a refusal", code, text, restarts.Load())
	}
	if code, text = askWith(t, n, token, "POST", apply, `{"accepted_stops":9}`); code >= 300 || restarts.Load() != 1 {
		t.Errorf("with consent: got %d %s and %d restarts", code, text, restarts.Load())
	}
}

func TestStatusWarnsOfAConfiguredCopyOnTheNodesOwnDisk(t *testing.T) {
	t.Parallel()
	for to, wantWarning := range map[string]bool{t.TempDir() + "/": true, mountedShare(t): false} {
		n, client := registryNode(t, func(c *config.Config) { c.Copy.To = to })
		token := roleToken(t, client, admin.HTTPTokenRequest{Name: "admin", Roles: []string{"admin"}})
		await(t, "the copy begins", func() bool {
			err := n.archive.Offsite().Copy(t.Context())
			_, missing := os.Stat(filepath.Join(to, "ring"))
			return err == nil && missing == nil
		})
		if _, text := askWith(t, n, token, "GET", "/api/v1/status", ""); strings.Contains(text, "copy/own-disk") != wantWarning {
			t.Errorf("%s: got %s, want a warning: %t", to, text, wantWarning)
		}
	}
}

// The copier finds its marker behind a delete marker, so such a copy still works.
func TestHidingTheMarkerDoesNotLetAnAdminEndTheCopy(t *testing.T) {
	t.Parallel()
	n, client := registryNode(t, func(*config.Config) {})
	token := roleToken(t, client, admin.HTTPTokenRequest{Name: "admin", Roles: []string{"admin"}})
	buckets, marker := s3mem.New(), n.member.Self().Ring.String()+" 01"
	created := errors.Join(buckets.CreateBucket("copy"),
		buckets.SetVersioningConfiguration("copy", gofakes3.VersioningConfiguration{Status: gofakes3.VersioningEnabled}))
	headers := map[string]string{"Last-Modified": "Mon, 02 Jan 2006 15:04:05 GMT"}
	_, written := buckets.PutObject("copy", "ring", headers, strings.NewReader(marker), int64(len(marker)), nil)
	_, hidden := buckets.DeleteObject("copy", "ring")
	service := httptest.NewServer(gofakes3.New(buckets).Server())
	defer service.Close()
	at := setting.Location{To: "s3://copy", Endpoint: service.URL, Region: "r", AccessKey: "a", SecretKey: "b"}
	if err := errors.Join(created, written, hidden, n.member.Do(t.Context(), n.member.System(), setting.CopyLocation.Put(at))); err != nil {
		t.Fatal(err)
	}
	if code, text := askWith(t, n, token, "PUT", "/api/v1/copy/location", directory("")); !strings.Contains(text, "still works") {
		t.Errorf("got %d %s, want a refusal", code, text)
	}
}

// machineFiles replaces some files of the machine.
type machineFiles struct {
	vfs.FS
	instead map[string]string
}

func (m machineFiles) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	return m.FS.Open(cmp.Or(m.instead[name], name), opts...)
}

func (m machineFiles) List(dir string) ([]string, error) {
	return m.FS.List(cmp.Or(m.instead[dir], dir))
}

func TestAConfiguredCopyDoesNotBeginOnAnUnmountedShare(t *testing.T) {
	t.Parallel()
	n, _ := registryNode(t, func(*config.Config) {})
	const fstab, unit = "/etc/fstab", "/etc/systemd/system/nas.mount"
	for name, c := range map[string]struct {
		table, text, mounted string
		isRefused            bool
	}{
		"unmounted":        {fstab, "nas:/copy TO nfs nofail 0 0\n", "", true},
		"mounted above":    {fstab, "nas:/copy\tPARENT/ nfs nofail 0 0\r\n", "", true},
		"a bind mount":     {fstab, "/srv/copy TO none bind 0 0\n", "9 1 8:1 /srv/copy TO rw - ext4 /dev/sda1 rw\n", false},
		"a comment":        {fstab, "#nas:/copy TO nfs nofail 0 0\n", "", false},
		"a longer name":    {fstab, "nas:/copy TO2 nfs nofail 0 0\n", "", false},
		"a plain location": {fstab, "/dev/sda1 / ext4 defaults 0 1\n/swap none swap sw 0 0\n", "", false},
		"autofs":           {"/etc/auto.master", "PARENT /etc/auto.nas\n/- /etc/auto.direct\n+auto.master\n", "", true},
		"a direct map":     {"/etc/auto.direct", "PARENT -rw nas:/copy\n", "", true},
		"a map by name":    {"/etc/auto.data", "PARENT -rw nas:/copy\n", "", true},
		"a systemd unit":   {unit, "[Mount]\nWhat=nas:/copy\nWhere = PARENT/the copy\n", "", true},
		"a mounted unit":   {unit, "[Mount]\nWhere=PARENT/the copy\n", "9 1 8:1 /srv/copy TO rw - ext4 /dev/sda1 rw\n", false},
		"another unit":     {unit, "[Mount]\n#Where=PARENT\nWhere=/mnt/other\n", "", false},
	} {
		parent := t.TempDir()
		to, fs := filepath.Join(parent, "the copy"), machineFiles{vfs.Default, map[string]string{}}
		fs.instead[filepath.Dir(unit)], fs.instead["/etc/auto.master.d"] = parent, parent
		fill := strings.NewReplacer("TO", parent+`/the\040copy`, "PARENT", parent)
		made := os.Mkdir(to, 0o700)
		for path, text := range map[string]string{"/etc/auto.master.d/nas.autofs": "/- file:/etc/auto.direct\n/- auto.data\n", c.table: c.text, "/proc/self/mountinfo": "1 0 8:1 / / rw - ext4 /dev/sda1 rw\n" + c.mounted} {
			fs.instead[path] = filepath.Join(parent, filepath.Base(path))
			made = errors.Join(made, os.WriteFile(fs.instead[path], []byte(fill.Replace(text)), 0o600))
		}
		b, err := openCopy(&config.CopyConfig{To: to}, config.Env{FS: copysetting.NewWatch(fs, n.member, to)})
		if err = errors.Join(made, err); err != nil {
			t.Fatalf("%s: the node does not start: %v", name, err)
		}
		err = b.Put(t.Context(), "ring", 1, strings.NewReader("x"), time.Time{})
		left, _ := os.ReadDir(to)
		if strings.Contains(fmt.Sprint(err), c.table) != c.isRefused || (len(left) == 0) != c.isRefused {
			t.Errorf("%s: got %v and the files %v, want a refusal: %t", name, err, left, c.isRefused)
		}
	}
}
