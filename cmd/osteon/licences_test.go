package main

import (
	"strings"
	"testing"
	"testing/fstest"
)

func TestLicencesPrintsTheTextOrNamesTheBuildCommand(t *testing.T) {
	const text = "Copyright © Ann\n\nTerms.\n"
	var out strings.Builder
	g := &Globals{stdout: &out}
	err := printLicences(g, fstest.MapFS{"licences/LICENCES.txt": {Data: []byte(text)}})
	if err != nil || out.String() != text {
		t.Errorf("got %q and %v, want %q", out.String(), err, text)
	}
	err = printLicences(g, fstest.MapFS{})
	if err == nil || !strings.Contains(err.Error(), "make build") {
		t.Errorf("a build without the text: %v", err)
	}
}
