package main

import (
	"bytes"
	"errors"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"

	"osteon/dicomsvc/rescue"
	"osteon/erasure/bucket"
	"osteon/erasure/place"
	"osteon/node/keys"
	"osteon/raft/vault"
)

// A download that breaks off must not make rescue take an older version of the key backup.
func TestBrokenDownloadTakesNoOlderKeys(t *testing.T) {
	must := func(errs ...error) {
		t.Helper()
		if err := errors.Join(errs...); err != nil {
			t.Fatal(err)
		}
	}
	backend := s3mem.New()
	service := gofakes3.New(backend).Server()
	var cut atomic.Bool
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Range") == "" || !cut.Swap(false) {
			service.ServeHTTP(w, r)
			return
		}
		whole := httptest.NewRecorder()
		service.ServeHTTP(whole, r)
		maps.Copy(w.Header(), whole.Header())
		w.WriteHeader(whole.Code)
		_, _ = w.Write(whole.Body.Bytes()[:10])
	}))
	defer server.Close()
	credentials, identity := filepath.Join(t.TempDir(), "credentials"), filepath.Join(t.TempDir(), "key")
	recipient, err := keys.SaveRecoveryKey(vfs.Default, identity)
	must(err, backend.CreateBucket("copies"),
		backend.SetVersioningConfiguration("copies", gofakes3.VersioningConfiguration{Status: gofakes3.VersioningEnabled}),
		os.WriteFile(credentials, []byte("[default]\naws_access_key_id = osteon\naws_secret_access_key = not a secret\n"), 0o600))
	to, err := bucket.Open(bucket.Config{To: "s3://copies", Endpoint: server.URL, Region: "us-east-1", Credentials: credentials})
	must(err)
	for _, applied := range []uint64{5, 7} {
		var b bytes.Buffer
		locked, err := rescue.Lock(&b, []string{recipient}, "")
		must(err)
		w, err := rescue.NewTableWriter(locked, rescue.TableHead{Ring: place.RingID{1}, Applied: applied})
		must(err)
		must(w.MACKey(vault.Key{1}), w.Close(), locked.Close())
		must(to.Put(t.Context(), keys.EscrowFile, int64(b.Len()), &b, time.Time{}))
	}
	cut.Store(true)
	file, err := newestKeys(t.Context(), nil, []*bucket.Bucket{to}, unlockFlags{Identity: identity}, slog.New(slog.DiscardHandler))
	must(err)
	defer file.Close()
	table, err := rescue.OpenTable(file)
	must(err)
	if table.Head.Applied != 7 || cut.Load() {
		t.Errorf("got the table of index %d, want 7; a download broke off: %t", table.Head.Applied, !cut.Load())
	}
}
