package main

import (
	"strings"
	"testing"
	"testing/fstest"
)

func TestPinnedLibrariesHaveLicenceTexts(t *testing.T) {
	if err := pinned.checkList(); err != nil {
		t.Error(err)
	}
	for _, want := range []string{"== CSparse ", "GNU LESSER GENERAL PUBLIC", "== Inter ", "SIL OPEN FONT"} {
		if !strings.Contains(pinned.texts, want) {
			t.Errorf("the texts lack %q", want)
		}
	}
}

func TestTextsCoverDependencies(t *testing.T) {
	installed := fstest.MapFS{}
	for name, text := range map[string]string{
		"a/package.json":                `{"name":"a","license":"MIT","dependencies":{"b":"2"}}`,
		"a/LICENSE":                     "Copyright Ann",
		"a/node_modules/b/package.json": `{"license":"ISC","author":{"name":"Bob"},"dependencies":{"a":"1"}}`,
		"b/package.json":                `{"name":"b","license":"GPL-3.0"}`,
		"c/package.json":                `{"name":"c","license":"MIT","dependencies":{"b":"1"}}`,
	} {
		installed["node_modules/"+name] = &fstest.MapFile{Data: []byte(text)}
	}
	text, err := collectTexts(installed, []string{"a"})
	if err != nil || !strings.Contains(text, "Copyright Ann") || !strings.Contains(text, "author: Bob") {
		t.Errorf("got %v and %s", err, text)
	}
	for name, want := range map[string]string{"c": `c: b: the licence "GPL-3.0"`, "d": "add the package"} {
		if _, err := collectTexts(installed, []string{name}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want an error with %q", name, err, want)
		}
	}
}
