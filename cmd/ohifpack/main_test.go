package main

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"compress/gzip"
	"crypto/sha512"
	"encoding/base64"
	"errors"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const script = "// MODULE: ../node_modules/@a/b/index.js\nroot = '/';\n"

// sample returns a small package and a recipe that fits it.
func sample(t *testing.T) (recipe, []byte) {
	t.Helper()
	var tarball bytes.Buffer
	compressed := gzip.NewWriter(&tarball)
	archive := tar.NewWriter(compressed)
	for name, text := range map[string]string{
		"LICENSE": "MIT", "index.js": "source", "dist/app.js": script + "// MODULE: node_modules/tour/a.js\ntour();\n// end", "dist/sw.js": "worker", "dist/ort/ort.js": "large",
		"dist/f.woff2": "font",
	} {
		archive.WriteHeader(&tar.Header{Name: "package/" + name, Size: int64(len(text))})
		io.WriteString(archive, text)
	}
	if err := errors.Join(archive.Close(), compressed.Close()); err != nil {
		t.Fatal(err)
	}
	sum := sha512.Sum512(tarball.Bytes())
	return recipe{
		spec: "viewer@1", integrity: "sha512-" + base64.StdEncoding.EncodeToString(sum[:]),
		keep: []string{"a*.js"}, licences: "\n@a/b  MIT\n", texts: "\n== @a/b 1\nterms",
		patches: []patch{{"*.js", "'/'", "here", 1}},
		cuts:    []cut{{"app.js", "// MODULE: node_modules/tour", "// end"}},
	}, tarball.Bytes()
}

func TestPackTrimsAndPatches(t *testing.T) {
	r, tarball := sample(t)
	packed, err := r.pack(tarball)
	if err != nil {
		t.Fatal(err)
	}
	archive, err := zip.NewReader(bytes.NewReader(packed), int64(len(packed)))
	if err != nil {
		t.Fatal(err)
	}
	got := map[string]string{}
	for _, f := range archive.File {
		text, err := fs.ReadFile(archive, f.Name)
		if err != nil {
			t.Fatal(err)
		}
		got[f.Name] = string(text)
	}
	want := map[string]string{"LICENSE.txt": "MIT", "THIRD-PARTY.txt": r.licences + r.texts, "app.js": strings.Replace(script, "'/'", "here", 1)}
	if !maps.Equal(got, want) {
		t.Errorf("the zip file holds %q, want %q", got, want)
	}
}

func TestPackRefusesAPackageThatDoesNotFit(t *testing.T) {
	for want, change := range map[string]func(*recipe){
		"has the hash":   func(r *recipe) { r.integrity = pinned.integrity },
		"occurs 0 times": func(r *recipe) { r.patches[0].old = "absent" },
		"occurs 2 times": func(r *recipe) { r.patches[0].old = "'" },
		"no text from":   func(r *recipe) { r.cuts[0].to = "absent" },
		"txt: tour":      func(r *recipe) { r.cuts = nil },
		"txt: @a/b":      func(r *recipe) { r.licences = "\n@a/bc  MIT\n" },

		`"GPL-3.0" is not`:      func(r *recipe) { r.licences = "\n@a/b  GPL-3.0\n" },
		"no licence text":       func(r *recipe) { r.texts = "" },
		"unlisted licence":      func(r *recipe) { r.patches[0].new = "// under the LGPL" },
		`"BUSL-1.1" is not`:     func(r *recipe) { r.patches[0].new = "// SPDX-License-Identifier: BUSL-1.1" },
		"txt: inner":            func(r *recipe) { r.patches[0].new = `"node_modules/@a/b/node_modules/inner/x.js"` },
		"txt: @c/d":             func(r *recipe) { r.patches[0].new = `"node_modules/.pnpm/@c+d@1_x=2/node_modules/@c/d/x.js"` },
		"library in f.woff2":    func(r *recipe) { r.keep = append(r.keep, "*.woff2") },
		"review that code, and": func(r *recipe) { r.patches[0].new, r.reviewed = "GPL GPL", map[string]int{"GPL": 1} },
	} {
		r, tarball := sample(t)
		change(&r)
		if _, err := r.pack(tarball); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
}

func TestRunWithoutNpm(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	r, tarball := sample(t)
	packed, err := r.pack(tarball)
	path := filepath.Join(t.TempDir(), "ohif.zip")
	if err = errors.Join(err, os.WriteFile(path, packed, 0o600)); err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	if err := run(r, path, true, &out); err != nil || out.Len() > 0 {
		t.Errorf("a file that is up to date: %v, %q", err, out.String())
	}

	r.patches[0].new = "elsewhere"
	if err := run(r, path, false, &out); err != nil || !strings.Contains(out.String(), "npm is not installed") {
		t.Errorf("the build must go on and name the cause: %v, %q", err, out.String())
	}
	if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the file of the old recipe must be gone: %v", err)
	}
	if err := run(r, path, true, &out); !errors.Is(err, errUnavailable) {
		t.Errorf("with -need: %v", err)
	}
}
