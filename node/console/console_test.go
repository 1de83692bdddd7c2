package console

import (
	"compress/gzip"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"path"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

var sample = newSite(fstest.MapFS{
	"web/index.html": {Data: []byte("<!doctype html>")},
	"web/icon.svg":   {Data: []byte("<svg/>")},
	"web/lib/a.js":   {Data: []byte("export {};")},
	"web/notes.txt":  {Data: []byte("not served")},
})

func ask(method, target string, header ...string) *httptest.ResponseRecorder {
	r, w := httptest.NewRequest(method, target, nil), httptest.NewRecorder()
	for pair := range slices.Chunk(header, 2) {
		r.Header.Set(pair[0], pair[1])
	}
	sample.ServeHTTP(w, r)
	return w
}

func TestPaths(t *testing.T) {
	for _, c := range []struct {
		method, target, accept string
		status                 int
		mediaType, location    string
	}{
		{"GET", "/", "text/html,*/*", 200, "text/html", ""},
		{"GET", "/", "*/*", 200, "text/plain", ""},
		{"GET", "/favicon.ico", "", 200, "image/svg+xml", ""},
		{"HEAD", "/console/lib/a.js", "", 200, "text/javascript", ""},
		{"POST", "/console/lib/a.js", "", 405, "text/plain", ""},
		{"GET", "/console", "", 302, "", "./"},
		{"GET", "/console/", "", 302, "", "../"},
		{"GET", "/console/index.html", "", 302, "", "../"},
		{"GET", "/console/lib", "", 404, "text/plain", ""},
		{"GET", "/console/notes.txt", "", 404, "text/plain", ""},
		{"GET", "/icon.svg", "", 404, "text/plain", ""},
	} {
		w := ask(c.method, c.target, "Accept", c.accept)
		h := w.Header()
		if w.Code != c.status || !strings.HasPrefix(h.Get("Content-Type"), c.mediaType) || h.Get("Location") != c.location {
			t.Errorf("%s %s: status %d, header %v", c.method, c.target, w.Code, h)
		}
		if h.Get("Content-Security-Policy") != policy || h.Get("X-Content-Type-Options") != "nosniff" {
			t.Errorf("%s %s lacks a security header: %v", c.method, c.target, h)
		}
	}
	if text := ask("GET", "/").Body.String(); !strings.Contains(text, "/dicom-web") || !strings.Contains(text, "browser") {
		t.Errorf("a program gets %q", text)
	}
}

func TestFilesAreCompressedAndRevalidated(t *testing.T) {
	const target = "/console/lib/a.js"
	tags := map[string]bool{}
	for accepted, packed := range map[string]bool{"": false, "br": false, "gzip;q=0.0": false, "br, GZIP": true, "gzip; q=0.5": true} {
		w := ask("GET", target, "Accept-Encoding", accepted)
		var body io.Reader = w.Body
		if packed {
			var err error
			if body, err = gzip.NewReader(body); err != nil {
				t.Fatalf("%q: %v", accepted, err)
			}
		}
		if text, err := io.ReadAll(body); err != nil || string(text) != "export {};" || packed != (w.Header().Get("Content-Encoding") == "gzip") {
			t.Errorf("%q: got %q, %v, %v", accepted, text, err, w.Header())
		}
		tag := w.Header().Get("ETag")
		tags[tag] = true
		if w := ask("GET", target, "Accept-Encoding", accepted, "If-None-Match", tag); w.Code != http.StatusNotModified {
			t.Errorf("%q: a second request has status %d", accepted, w.Code)
		}
	}
	if tags[ask("GET", "/favicon.ico").Header().Get("ETag")] || len(tags) != 2 {
		t.Errorf("each file and each encoding needs its own tag: %v", tags)
	}
}

func TestEveryEmbeddedFileIsServed(t *testing.T) {
	err := fs.WalkDir(embedded, "web", func(name string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() && mediaTypes[path.Ext(name)] == "" && !strings.HasSuffix(name, ".d.ts") {
			t.Errorf("%s has no row in mediaTypes", name)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
