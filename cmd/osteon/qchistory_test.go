package main

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"osteon/node/admin"
	"osteon/node/health"
)

// failsWith runs a command that must exit with code and print every text of want.
func (c *clinic) failsWith(code int, command string, want ...string) {
	c.t.Helper()
	got := c.run(strings.Fields(command)...)
	for _, text := range want {
		if got.code != code || !strings.Contains(oneLine(got.out+got.err), text) {
			c.t.Errorf("osteon %s: exit code %d, %s%s\nwant %d and %q", command, got.code, got.out, got.err, code, text)
		}
	}
}

// confirmedUndo previews an undo of count corrections, and returns the command that confirms it.
func (c *clinic) confirmedUndo(filter string, count int) string {
	c.t.Helper()
	var p admin.UndoPreview
	command := "qc undo --why mistake " + filter
	if c.decode(&p, strings.Fields(command+" --dry-run")...); p.Count != count {
		c.t.Fatalf("%s selects %d corrections, want %d", filter, p.Count, count)
	}
	return command + " --confirm " + p.Confirm
}

func TestBulkUndoUndoesExactlyThePreview(t *testing.T) {
	t.Parallel()
	c := newClinic(t)
	var first admin.Correction
	c.decode(&first, "patient", "correct", "P2", "--set", "PatientSex=M", "--why", "ID table of the migration from OLD")
	c.ahead.Store(int64(time.Minute))
	between := first.At.Add(time.Second).Format(time.RFC3339Nano)
	for i := range 3 {
		c.says(fmt.Sprintf("study correct 2.25.1000004 --set AccessionNumber=B%d --why x", i), "Changed")
	}
	for filter, want := range map[string]int{
		"--user=" + strings.TrimSuffix(first.By, " at a1"): 4, "--user=nobody": 0, "--table=OLD": 0, "--sender=RIS": 0,
		"--since=" + between: 3, "--until=" + between: 1,
	} {
		var list []admin.Correction
		if c.decode(&list, "qc", "history", filter); len(list) != want {
			t.Errorf("qc history %s: got %d corrections, want %d", filter, len(list), want)
		}
	}
	before := c.decisions()
	stale := c.confirmedUndo("--since "+between, 3)
	for flags, want := range map[string]string{
		"": "give the number", "1 --dry-run": "cannot be combined", "--since 1h": "would undo 4", "--since soon": "is not a time",
		"--since 1h --confirm yes": "not valid", "--since 1h --until 2h --dry-run": "period is empty",
	} {
		c.failsWith(exitUsage, "qc undo --why x "+flags, want)
	}
	if after := c.decisions(); after != before {
		t.Fatalf("previews changed\n%s\nto\n%s", before, after)
	}
	c.failsWith(exitFailed, "qc undo 3 --why x", "the later correction 4")
	c.says("qc undo 4 --why x", "undone")
	c.failsWith(exitFailed, stale, "repeat the dry run")
	undo := c.confirmedUndo("--since "+between, 2)
	c.says("study correct 2.25.1000004 --set StudyDescription=Later --why x", "Changed")
	c.says(undo, "Undid 2 corrections")
	c.says("study list --patient P2", "A4 Later")
}

// Each choice of a version rests on the one before, so only the newest can be undone.
func TestBulkUndoReportsRefusalsAndGoesNewestFirst(t *testing.T) {
	t.Parallel()
	c, r := newEmptyClinic(t), &testRing{t: t}
	var last admin.Correction
	for i := range 3 {
		if _, err := store(t.Context(), c.node, noiseInstance(1, 1, 1, 1000+100*i, 1)); err != nil {
			t.Fatal(err)
		}
		r.awaitStatus(c.node, "has indexed every instance", func(s health.Status) bool { return s.Waiting == 0 })
		if c.ahead.Add(int64(time.Second)); i == 0 {
			c.says("study correct 2.25.1000001 --set AccessionNumber=B --why x", "Changed")
		} else {
			c.decode(&last, "qc", "resolve", c.awaitQuestions(1)[0].ID, "serve", "--why", "x")
		}
	}
	c.failsWith(exitPartly, c.confirmedUndo("--until "+last.At.Format(time.RFC3339Nano), 2), "Undid 1 correction.", "Correction 2 stays in force")
	c.says(c.confirmedUndo("--since 1h", 2), "Undid 2 corrections")
}
