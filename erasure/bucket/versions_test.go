package bucket

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
	"github.com/minio/minio-go/v7"
)

// openVersioned returns a bucket with versioning. Its server asks intercept first, which reports
// whether it has answered.
func openVersioned(t *testing.T, intercept func(http.ResponseWriter, *http.Request) bool) *Bucket {
	t.Helper()
	backend := s3mem.New()
	if err := errors.Join(backend.CreateBucket("copies"),
		backend.SetVersioningConfiguration("copies", gofakes3.VersioningConfiguration{Status: gofakes3.VersioningEnabled})); err != nil {
		t.Fatal(err)
	}
	service := gofakes3.New(backend).Server()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case intercept != nil && intercept(w, r):
		case r.URL.Query().Has("retention"):
			refuse(w, http.StatusBadRequest, "InvalidRequest")
		default:
			service.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(server.Close)
	return openTest(t, server.URL)
}

func refuse(w http.ResponseWriter, status int, code string) {
	w.WriteHeader(status)
	fmt.Fprintf(w, "<Error><Code>%s</Code></Error>", code)
}

func putText(t *testing.T, b *Bucket, name, text string) Version {
	t.Helper()
	v, err := b.PutVersion(t.Context(), name, int64(len(text)), strings.NewReader(text), time.Time{})
	if err != nil {
		t.Fatal(err)
	}
	return v
}

func deleteByName(t *testing.T, b *Bucket, name string) {
	t.Helper()
	s := b.store.(*s3)
	if err := s.client.RemoveObject(t.Context(), s.bucket, s.prefix+name, minio.RemoveObjectOptions{}); err != nil {
		t.Fatal(err)
	}
}

func textOf(f File) string {
	text, err := io.ReadAll(io.NewSectionReader(f, 0, f.Size()))
	if err != nil {
		return err.Error()
	}
	return string(text)
}

func wantOriginal(t *testing.T, b *Bucket, name string) {
	t.Helper()
	f, err := b.OpenOriginal(t.Context(), name, func(f File) error {
		if textOf(f) != "good" {
			return errors.New("damaged")
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if got := textOf(f); got != "good" {
		t.Errorf("%s: read %q, want the good version", name, got)
	}
}

// conformVersions checks that a delete marker or an overwrite hides nothing from reading or erasure.
func conformVersions(t *testing.T, b *Bucket) {
	ctx := t.Context()
	written := map[string]Version{}
	putText(t, b, "v/repaired", "g00d")
	for _, name := range []string{"v/deleted", "v/overwritten", "v/repaired"} {
		written[name] = putText(t, b, name, "good")
	}
	deleteByName(t, b, "v/deleted")
	putText(t, b, "v/overwritten", "junk")
	listed := 0
	for all, err := range b.ListVersions(ctx, "v/") {
		if err != nil || len(all) != 2 {
			t.Fatalf("listed %+v, %v; want two versions", all, err)
		}
		listed++
		good, at := written[all[0].Name], 1
		if good.Name == "v/repaired" {
			at = 0
		}
		if !all[at].Is(good.ID, good.ETag) || all[1-at].Is(good.ID, good.ETag) || !all[0].Current || all[0].DeleteMarker != (good.Name == "v/deleted") {
			t.Errorf("listed %+v, want %+v at %d", all, good, at)
		}
	}
	if listed != len(written) {
		t.Errorf("%d objects listed, want %d", listed, len(written))
	}
	for name := range written {
		wantOriginal(t, b, name)
		if _, err := b.Locked(ctx, name); err != nil {
			t.Errorf("%s counts as gone: %v", name, err)
		}
		next, err := b.RemoveUnlocked(ctx, name, time.Now())
		if left, lerr := b.Versions(ctx, name); !next.IsZero() || err != nil || len(left) > 0 || lerr != nil {
			t.Errorf("remove %s: %v, %v; left %+v, %v", name, next, err, left, lerr)
		}
	}
}

// conformUploads checks that unfinished uploads are removed, and only ours.
func conformUploads(t *testing.T, b *Bucket) {
	ctx, s := t.Context(), b.store.(*s3)
	core := minio.Core{Client: s.client}
	for _, key := range []string{s.prefix + "u/retried", s.prefix + "u/erased", "others/u/upload"} {
		if _, err := core.NewMultipartUpload(ctx, s.bucket, key, minio.PutObjectOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	large := bytes.Repeat([]byte{7}, partBytes+100)
	v, err := b.PutVersion(ctx, "u/retried", int64(len(large)), bytes.NewReader(large), time.Time{})
	if err = errors.Join(err, b.Remove(ctx, "u/erased")); err != nil {
		t.Fatal(err)
	}
	if etag, err := ETagOf(bytes.NewReader(large), v.Size); etag != v.ETag || err != nil {
		t.Errorf("computed the ETag %s, %v; the service says %s", etag, err, v.ETag)
	}
	page, err := core.ListMultipartUploads(ctx, s.bucket, "", "", "", "", 10)
	if err != nil || len(page.Uploads) != 1 || page.Uploads[0].Key != "others/u/upload" {
		t.Errorf("uploads left: %+v, %v; want only the foreign one", page.Uploads, err)
	}
}

func TestVersions(t *testing.T) { conformVersions(t, openVersioned(t, nil)) }

func TestUploadsHaveChecksums(t *testing.T) {
	var with atomic.Int32
	b := openVersioned(t, func(_ http.ResponseWriter, r *http.Request) bool {
		if r.Method == "PUT" && r.Header.Get("Content-Md5") != "" {
			with.Add(1)
		}
		return false
	})
	small := putText(t, b, "small", "good")
	if etag, err := ETagOf(strings.NewReader("good"), 4); etag != small.ETag || err != nil {
		t.Errorf("computed the ETag %s, %v; the service says %s", etag, err, small.ETag)
	}
	conformUploads(t, b)
	if with.Load() != 3 {
		t.Errorf("%d requests had a checksum, want one object and two parts", with.Load())
	}
}

func TestOldUploadsAreAborted(t *testing.T) {
	b := openVersioned(t, nil)
	ctx, s := t.Context(), b.store.(*s3)
	core := minio.Core{Client: s.client}
	for _, key := range []string{s.prefix + "shards/crashed", "others/shards/upload"} {
		if _, err := core.NewMultipartUpload(ctx, s.bucket, key, minio.PutObjectOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	for i, want := range []int{2, 1} {
		err := b.RemoveUnfinished(ctx, "shards/", time.Now().Add(time.Duration(i)*2*unfinishedKept))
		page, lerr := core.ListMultipartUploads(ctx, s.bucket, "", "", "", "", 10)
		if err != nil || lerr != nil || len(page.Uploads) != want {
			t.Errorf("after %d days: %+v, %v, %v; want %d uploads", 2*i, page.Uploads, err, lerr, want)
		}
	}
}

// Credentials that may not list versions can still read, but cannot prove an erasure.
func TestVersionsDenied(t *testing.T) {
	b := openVersioned(t, func(w http.ResponseWriter, r *http.Request) bool {
		denied := r.URL.Query().Has("versions") || r.URL.Query().Has("versionId")
		if denied {
			refuse(w, http.StatusForbidden, "AccessDenied")
		}
		return denied
	})
	v := putText(t, b, "shards/x", "good")
	wantOriginal(t, b, v.Name)
	if f, err := b.OpenVersion(t.Context(), v); err != nil || textOf(f) != "good" {
		t.Errorf("the current version cannot be read: %v", err)
	}
	if all, err := b.Versions(t.Context(), v.Name); len(all) != 1 || !all[0].Partial || err != nil {
		t.Errorf("versions: %+v, %v; want one, marked as partial", all, err)
	}
	deleteByName(t, b, v.Name)
	if _, err := b.Locked(t.Context(), v.Name); err == nil || errors.Is(err, ErrNotFound) {
		t.Errorf("a hidden version counts as gone: %v", err)
	}
}

func TestCancelledListingIsAnError(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := openVersioned(t, nil).Versions(ctx, "x"); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
}

// The service lists the delete markers of each page after its versions.
func TestGroupByName(t *testing.T) {
	const names = 10 * pageEntries
	entries := func(yield func(Version, error) bool) {
		for first := 0; first < names; first += pageEntries / 2 {
			for _, marker := range []bool{false, true} {
				for i := range pageEntries / 2 {
					yield(Version{Name: fmt.Sprintf("%06d", first+i), DeleteMarker: marker, Current: marker}, nil)
				}
			}
		}
	}
	n := 0
	for all, err := range groupByName(entries) {
		if err != nil || len(all) != 2 || !all[0].DeleteMarker || all[1].Name != fmt.Sprintf("%06d", n) {
			t.Fatalf("group %d: %+v, %v", n, all, err)
		}
		n++
	}
	if n != names {
		t.Errorf("%d groups, want %d", n, names)
	}
}
