//go:build full && long && linux

package main

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"osteon/erasure/bucket"
	"osteon/node"
	"osteon/node/config"
	"osteon/node/health"
	"osteon/node/idp/idptest"
)

// A minioBucket is a bucket with object lock, behind a proxy that counts requests.
type minioBucket struct {
	*bucket.Bucket
	cfg                         bucket.Config
	writes, renewals, downloads atomic.Int64
	withheld                    atomic.Bool // downloads of shards fail
}

func noError(t testing.TB, err error) {
	if t.Helper(); err != nil {
		t.Fatal(err)
	}
}

// startMinIO must run in a network namespace of the test.
func startMinIO(t *testing.T) *minioBucket {
	const address, user, secret, region = "127.0.0.1:9000", "osteon", "not-a-secret", "us-east-1"
	dir, b := t.TempDir(), &minioBucket{}
	server := exec.Command("../../build/minio/bin/minio", "server", "--address", address, t.TempDir())
	server.Env = []string{"HOME=" + dir, "MINIO_ROOT_USER=" + user, "MINIO_ROOT_PASSWORD=" + secret, "MINIO_UPDATE=off", "MINIO_BROWSER=off"}
	var said output
	server.Stdout, server.Stderr = &said, &said
	if err := server.Start(); err != nil {
		t.Fatalf("%v; make minio installs the server", err)
	}
	t.Cleanup(func() { _, _ = server.Process.Kill(), server.Wait() })
	client, err := minio.New(address, &minio.Options{Creds: credentials.NewStaticV4(user, secret, ""), Region: region})
	noError(t, err)
	for began := time.Now(); client.MakeBucket(t.Context(), "copy", minio.MakeBucketOptions{ObjectLocking: true}) != nil; time.Sleep(time.Second) {
		if time.Since(began) > time.Minute {
			t.Fatalf("MinIO makes no bucket: %s", said.bytes())
		}
	}
	forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: address})
	forward.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) }
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Connection", "close") // an idle connection would outlive a synctest bubble
		switch isLock := r.URL.Query().Has("retention"); {
		case r.Method != "GET" && r.Method != "HEAD":
			if b.writes.Add(1); isLock {
				b.renewals.Add(1)
			}
		case !isLock && strings.HasSuffix(r.URL.Path, ".shard"):
			if b.withheld.Load() {
				w.WriteHeader(http.StatusForbidden)
				return
			}
			b.downloads.Add(1)
		}
		forward.ServeHTTP(w, r)
	}))
	t.Cleanup(proxy.Close)
	b.cfg = bucket.Config{To: "s3://copy", Endpoint: proxy.URL, Region: region, Credentials: filepath.Join(dir, "credentials")}
	noError(t, os.WriteFile(b.cfg.Credentials, []byte("[default]\naws_access_key_id = "+user+"\naws_secret_access_key = "+secret+"\n"), 0o600))
	b.Bucket, err = bucket.Open(b.cfg)
	noError(t, err)
	return b
}

// lockedFor counts the shards that stay locked for at least d.
func (b *minioBucket) lockedFor(t *testing.T, d time.Duration) (shards int) {
	for all, err := range b.ListVersions(t.Context(), "shards/") {
		noError(t, err)
		until, err := b.VersionLocked(t.Context(), all[0])
		if noError(t, err); time.Until(until) >= d {
			shards++
		}
	}
	return shards
}

// A lock counts from the machine's clock, and nobody can shorten it.
func TestMinIORefusesAWrongClock(t *testing.T) {
	if !idptest.InNamespace(t) {
		return
	}
	s := startMinIO(t)
	v, err := s.PutVersion(t.Context(), "shards/old", 1, strings.NewReader("x"), time.Now().Add(time.Minute))
	noError(t, err)
	for _, off := range []time.Duration{0, 72 * time.Hour, -72 * time.Hour} {
		clock := time.Now().Add(off)
		synctest.Test(t, func(t *testing.T) { // the client signs with the bubble's clock
			time.Sleep(time.Until(clock))
			b, err := bucket.Open(s.cfg)
			noError(t, err)
			const keep = 100 * time.Hour
			for _, err := range []error{
				b.Put(t.Context(), "shards/new", 1, strings.NewReader("x"), clock.Add(keep)),
				b.RenewVersion(t.Context(), v, clock, keep),
			} {
				if t.Logf("%v off: %v", off, err); (err == nil) != (off == 0) || err != nil && !strings.Contains(err.Error(), "request time") {
					t.Errorf("with a clock that is %v off: %v", off, err)
				}
			}
		})
	}
	if right, long := s.lockedFor(t, 99*time.Hour), s.lockedFor(t, 101*time.Hour); right != 2 || long != 0 {
		t.Errorf("%d locks are long enough, and %d too long; want 2 and 0", right, long)
	}
}

func TestMinIOIsTheLastSource(t *testing.T) {
	if !idptest.InNamespace(t) {
		return
	}
	const studies = 110 // more than a restore looks up one by one
	s, dir := startMinIO(t), t.TempDir()
	for _, id := range []string{"a1", "b1", "c1"} {
		writeDevConfig(t, dir, id, func(c *config.Config) {
			c.Copy = config.CopyConfig{
				To: s.cfg.To, Endpoint: s.cfg.Endpoint, Region: s.cfg.Region, Credentials: s.cfg.Credentials,
				Lock: true, Keep: config.Duration(11 * time.Hour),
			}
		})
	}
	r := missedCopy{rehearsal: rehearseOn(startRingIn(t, dir, 3, 1, "--survive", "site", "--seal-quiet", "1s"))}
	a := r.nodes[0]
	var alerts output
	hook := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { _, _ = io.Copy(&alerts, r.Body) }))
	defer hook.Close()
	r.run(a, "osteon alert add desk --webhook "+hook.URL)
	r.awaitSeen(r.nodes...)
	for i := range studies {
		r.images = append(r.images, noiseInstance(6600+i, 1, 1, 100_000, 66))
		r.mustStore(a, r.images[i])
	}
	isWhole := func() bool {
		return len(shardsIn(a.Dir))+len(shardsIn(r.nodes[1].Dir))+len(shardsIn(r.nodes[2].Dir)) == 3*studies
	}
	r.await("the copy has every pack", func() bool { time.Sleep(5 * time.Second); return s.lockedFor(t, time.Hour) == 2*studies })

	t.Log("two sites lose their shards")
	for _, n := range r.nodes[:2] {
		files, _ := filepath.Glob(filepath.Join(n.Dir, "shards/*/*/*.shard"))
		for _, file := range files {
			noError(t, os.Remove(file))
		}
	}
	for _, n := range r.nodes[:2] {
		r.run(n, "osteon scrub now")
	}
	r.await("repair has used the copy", isWhole)
	if t.Logf("%d downloads", s.downloads.Load()); s.downloads.Load() == 0 || s.renewals.Load() > 0 {
		t.Errorf("%d downloads, and %d renewals of fresh locks", s.downloads.Load(), s.renewals.Load())
	}
	r.follow("Prove it") // this brings the backups up to date

	t.Log("a rehearsal, for which every lock is more than half spent")
	r.kill(r.nodes...)
	for _, n := range r.nodes {
		text, err := os.ReadFile(n.Dir + ".yaml")
		noError(t, err)
		noError(t, os.WriteFile(n.Dir+".yaml", bytes.Replace(text, []byte("keep: 11h"), []byte("keep: 48h"), 1), 0o600))
		noError(t, os.RemoveAll(n.Dir))
	}
	restore := func(flags string) {
		r.run(a, "osteon restore --in-place --identity RECOVERY-KEY --name a1 --site a"+flags)
		r.run(a, "systemctl start osteon")
	}
	writes := s.writes.Load()
	restore(" --rehearsal")
	r.checkReadable(a, r.images[0])
	r.await("the rehearsal has checked the copy", func() bool {
		report, err := a.admin().Copied(t.Context())
		return err == nil && !report.Checked.IsZero()
	})
	if _, err := a.admin().FinishRestore(t.Context(), true); err == nil || !strings.Contains(err.Error(), "rehearsal cannot end") || s.writes.Load() != writes {
		t.Fatalf("the rehearsal wrote %d times; its end: %v", s.writes.Load()-writes, err)
	}
	r.kill(a)
	noError(t, os.RemoveAll(a.Dir))

	t.Log("a restore ends before any shard is back")
	s.withheld.Store(true)
	restore("")
	for _, n := range r.nodes[1:] {
		r.run(a, "osteon token create --site "+n.Site)
		r.run(n, "osteon join TOKEN --adopt --name "+n.ID)
		r.run(n, "systemctl start osteon")
	}
	r.awaitStatus(a, "it is ready", func(s health.Status) bool { return s.Ready })
	r.awaitSeen(r.nodes...)
	r.run(a, "osteon restore status")
	var report node.RestoreReport
	if must(t, &report, "restore", "finish", "--dir", a.Dir); report.Restoring || report.OnlyInCopy != studies {
		t.Fatalf("got %+v", report)
	}
	heard := len(alerts.bytes())
	r.await("an alert names the missing shards", func() bool { return bytes.Contains(alerts.bytes()[heard:], []byte("shards")) })
	s.withheld.Store(false)
	for i, in := range r.images {
		r.checkReadable(r.nodes[i%3], in)
	}
	r.await("repair has brought every shard back", isWhole)
	r.await("the locks are renewed", func() bool { return s.lockedFor(t, 47*time.Hour) == 2*studies })
	s.withheld.Store(true)
	r.kill(r.nodes[2])
	for _, in := range r.images {
		r.checkReadable(a, in)
	}
}
