//go:build full

package dicom

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"osteon/dicomsvc/dicomtest/corpus"
)

// TestJSONAgainstDCMTK compares with dcm2json over the corpus.
func TestJSONAgainstDCMTK(t *testing.T) {
	tool, err := exec.LookPath("dcm2json")
	if err != nil {
		t.Fatalf("dcm2json is needed (make deps): %v", err)
	}
	compared := 0
	for _, rel := range corpus.Files(t) {
		path := corpus.Path(t, rel)
		info, err := os.Stat(path)
		if err != nil || info.Size() > 100<<10 {
			continue
		}
		b, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		s, err := scan(b)
		if err != nil {
			continue
		}
		theirs, err := exec.Command(tool, "-fc", path).Output()
		if err != nil {
			continue
		}
		ours, err := AppendJSON(nil, s.Dataset(), func([]PathStep, *Element) string { return "" })
		if err != nil {
			t.Errorf("%s: %v", rel, err)
			continue
		}
		var a, o map[string]any
		if json.Unmarshal(theirs, &o) != nil {
			continue // dcm2json writes some files as JSON that is none
		}
		if err := json.Unmarshal(ours, &a); err != nil {
			t.Errorf("%s: %v", rel, err)
			continue
		}
		if filepath.Base(rel) == "chrSQEncoding.dcm" {
			continue // dcm2json does not convert an item's own character set
		}
		compared++
		differences(t, rel, a, o)
	}
	t.Logf("%d files compared", compared)
}

// differences compares two data sets; dcm2json writes pixel data where we were told not to, does not say UTF-8 in every item, pads odd values, and does not look up what came as UN.
func differences(t *testing.T, where string, ours, theirs map[string]any) {
	for key, want := range theirs {
		if strings.HasPrefix(key, "7FE0") || key == "FFFCFFFC" || key == "00080005" || strings.HasSuffix(key, "0000") {
			continue
		}
		at := where + " " + key
		got, ok := ours[key].(map[string]any)
		if !ok {
			t.Errorf("%s: missing, theirs %.200v", at, want)
			continue
		}
		w := want.(map[string]any)
		if w["vr"] == "UN" && got["vr"] != "UN" {
			continue // dcm2json leaves known elements that came as UN as they are: TestKnownUnderUN
		}
		if got["vr"] != w["vr"] || !sameInline(got["InlineBinary"], w["InlineBinary"]) {
			t.Errorf("%s: got %.200v, theirs %.200v", at, got, want)
		}
		sameValues(t, at, got["Value"], w["Value"])
	}
	for key := range ours {
		if _, ok := theirs[key]; !ok && key != "00080005" && !strings.HasPrefix(key, "7FE0") {
			t.Errorf("%s %s: only ours, %.200v", where, key, ours[key])
		}
	}
}

func sameInline(got, want any) bool {
	if got == want {
		return true
	}
	g, ok1 := got.(string)
	w, ok2 := want.(string)
	b1, err1 := base64.StdEncoding.DecodeString(g)
	b2, err2 := base64.StdEncoding.DecodeString(w)
	return ok1 && ok2 && err1 == nil && err2 == nil && bytes.Equal(append(b1, 0), b2)
}

func sameValues(t *testing.T, where string, got, want any) {
	g, _ := got.([]any)
	w, _ := want.([]any)
	if len(g) != len(w) {
		t.Errorf("%s: got %.200v, theirs %.200v", where, got, want)
		return
	}
	for i := range g {
		item, isItem := g[i].(map[string]any)
		other, otherItem := w[i].(map[string]any)
		a, isNumber := g[i].(float64)
		b, otherNumber := w[i].(float64)
		switch {
		case isNumber && otherNumber:
			// FL is written with the digits that tell one float from its neighbours.
			if float32(a) != float32(b) {
				t.Errorf("%s: got %v, theirs %v", where, a, b)
			}
		case isItem && otherItem && item["Alphabetic"] == nil && item["Ideographic"] == nil:
			differences(t, fmt.Sprintf("%s[%d]", where, i), item, other)
		case !reflect.DeepEqual(g[i], w[i]):
			t.Errorf("%s: got %.200v, theirs %.200v", where, g[i], w[i])
		}
	}
}

// TestDirectory: dicom3tools follow the offsets of a directory and find every file where it belongs.
func TestDirectory(t *testing.T) {
	file := directoryFile(t)
	path := filepath.Join(t.TempDir(), "DICOMDIR")
	if err := os.WriteFile(path, file, 0o600); err != nil {
		t.Fatal(err)
	}
	out, err := exec.Command("dcdirdmp", path).CombinedOutput()
	if err != nil {
		t.Fatalf("dcdirdmp, of the Debian package dicom3tools: %v\n%s", err, out)
	}
	var got []string
	for _, m := range regexp.MustCompile(`(?m)^\t*(PATIENT|STUDY|SERIES|IMAGE|KEY OBJECT DOC|RT STRUCTURE SET)|-> (\S+)`).FindAllStringSubmatch(string(out), -1) {
		got = append(got, m[1]+m[2])
	}
	if strings.Join(got, ",") != directoryRecords {
		t.Errorf("dcdirdmp shows\n%s\nof\n%s", strings.Join(got, ","), out)
	}
}
