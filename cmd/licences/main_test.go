package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"
)

func TestTheProgramHasOnlyListedLicences(t *testing.T) {
	text, err := generate("../..", "linux", "amd64")
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		"== Go's runtime and standard library",
		"== github.com/hashicorp/raft v",
		"== github.com/klauspost/compress/zstd/internal/xxhash v", // a licence inside a module
		"SoundCloud",       // from a NOTICE file of Prometheus
		"Bigelow & Holmes", // the Go font
		"Innolitics",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("the text lacks %q", want)
		}
	}
	if strings.Contains(text, "honnef.co") {
		t.Error("the text names a module that is not linked")
	}
}

func TestUnlistedLicencesFail(t *testing.T) {
	apache := &fstest.MapFile{Data: []byte("Apache License, Version 2.0")}
	gnu := &fstest.MapFile{Data: []byte("GNU Lesser General Public License")}
	for want, files := range map[string]fstest.MapFS{
		"example.org/m v1 has no licence file": {"NOTICE": apache, "license.go": apache},
		"example.org/m v1, file LICENSE.md":    {"LICENSE.md": {Data: []byte("Ask us first.")}},
		"example.org/m/a v1, file COPYING":     {"LICENSE": apache, "a/COPYING": gnu},
	} {
		dir := t.TempDir()
		files["a/b/b.go"] = &fstest.MapFile{}
		if err := os.CopyFS(dir, files); err != nil {
			t.Fatal(err)
		}
		m := &module{Path: "example.org/m", Version: "v1"}
		_, err := moduleTexts([]goPackage{{m.Path + "/a/b", filepath.Join(dir, "a", "b"), m}})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
}
