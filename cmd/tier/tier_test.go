package main

import (
	"os"
	"slices"
	"strings"
	"testing"
)

func TestTagSelectsOnlyTheTestsThatItAdds(t *testing.T) {
	t.Chdir(t.TempDir())
	for name, text := range map[string]string{
		"go.mod":       "module m\n\ngo 1.27\n",
		"a_test.go":    "package m\nfunc TestPlain() {}\n",
		"full_test.go": "//go:build full\n\npackage m\nfunc TestMain() {}\nfunc TestFull() {}\nfunc helper() {}\n",
		"long_test.go": "//go:build long\n\npackage m_test\nfunc TestLong() {}\n",
	} {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for tag, want := range map[string][]string{
		"full": {"-tags", "full", "-run", "^(TestFull)$", "-count=1", "m"},
		"long": {"-tags", "full,long", "-run", "^(TestLong)$", "-count=1", "m"},
	} {
		if got, err := selectTagged(tag, []string{"-count=1", "./..."}); err != nil || !slices.Equal(got, want) {
			t.Errorf("tag %s: got %q, %v; want %q", tag, got, err, want)
		}
	}
}

func TestReportShowsFailuresSkipsAndUnfinishedTests(t *testing.T) {
	var out strings.Builder
	r := newReport(&out)
	err := r.read(strings.NewReader(`
		{"Action":"output","Package":"p","Test":"TestA","Output":"chatter\n"}
		{"Action":"pass","Package":"p","Test":"TestA"}
		{"Action":"output","Package":"p","Test":"TestB","Output":"got 1, want 2\n"}
		{"Action":"fail","Package":"p","Test":"TestB"}
		{"Action":"output","Package":"p","Test":"TestC","Output":"needs root\n"}
		{"Action":"skip","Package":"p","Test":"TestC"}
		{"Action":"output","Package":"p","Test":"TestE","Output":"--- PASS: TestE (0.00s)\n"}
		{"Action":"output","Package":"p","Test":"TestE","Output":"panic: in another goroutine\n"}
		{"Action":"pass","Package":"p","Test":"TestE"}
		{"Action":"output","Package":"p","Test":"TestD","Output":"panic: timed out\n"}
		{"Action":"fail","Package":"p"}`))
	if err != nil {
		t.Fatal(err)
	}
	r.summarize()
	for _, want := range []string{"got 1, want 2", "needs root", "panic: timed out", "did not pass: p TestD", "panic: in another goroutine", "2 passed, 1 failed, 1 skipped"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("the report lacks %q:\n%s", want, out.String())
		}
	}
	if strings.Contains(out.String(), "chatter") {
		t.Errorf("the report has the output of a test that passed:\n%s", out.String())
	}
}

func TestTheSummaryRepeatsWhyATestFailed(t *testing.T) {
	var out strings.Builder
	r := newReport(&out)
	err := r.read(strings.NewReader(`
		{"Action":"output","Package":"p","Test":"TestB","Output":"    b_test.go:7: got 1, want 2\n"}
		{"Action":"output","Package":"p","Test":"TestB","Output":"    ring_test.go:9: the node said\n"}
		{"Action":"output","Package":"p","Test":"TestB","Output":"        node.go:1: chatter\n"}
		{"Action":"fail","Package":"p","Test":"TestB"}`))
	out.Reset()
	r.summarize()
	const want = "did not pass: p TestB\n    b_test.go:7: got 1, want 2\n    ring_test.go:9: the node said\n0 passed"
	if err != nil || !strings.Contains(out.String(), want) {
		t.Errorf("got %q, %v; want it to hold %q", out.String(), err, want)
	}
}
