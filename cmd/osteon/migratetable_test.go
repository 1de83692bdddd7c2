package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestIDTableMergesNoStrangersAndCanBeReplaced(t *testing.T) {
	t.Parallel()
	c, old := newClinic(t), newEmptyClinic(t)
	c.says("ae add OLD --address "+old.node.DIMSE, "OLD")
	load := func(rows string) string {
		path := filepath.Join(t.TempDir(), "ids.csv")
		if err := os.WriteFile(path, []byte("old id,new id\n"+rows), 0o600); err != nil {
			t.Fatal(err)
		}
		return "migrate start OLD --issuer SOUTH --map " + path
	}
	// A list of the questions brings them up to date, unless the node's own review is running.
	soon := func(command, want string) {
		t.Helper()
		(&testRing{t: t}).eventually(command+" says "+want, func() bool {
			c.says("qc list")
			return strings.Contains(oneLine(c.run(strings.Fields(command)...).out), want)
		})
	}
	var many, crowd strings.Builder
	for i := range 300 {
		fmt.Fprintf(&many, "O%d,N%d\n", i, i)
		fmt.Fprintf(&crowd, "O%d,missing\n", i)
	}
	before := c.decisions()
	wrong := load("P1,P1^^^NORTH\n" + many.String())
	c.failsWith(exitFailed, wrong+" --dry-run", "301 merges and change 1 study", "DOE^JANE 19700131", "2 P1^^^SOUTH Müller^Jörg 19551224")
	c.failsWith(exitFailed, wrong+" --accept-unverified", "line 2: patients whose names")
	c.failsWith(exitFailed, load("P1,X\nP1^^^NORTH,X\n")+" --same-person 2", "lines 2, 3: patients whose names")
	c.failsWith(exitFailed, load(crowd.String())+" --accept-unverified", "and 280 more: more than 20 old IDs")
	c.failsWith(exitFailed, load("7,P2\n"), "line 2: patients who cannot be compared")
	c.says(load("7,P2\n")+" --accept-unverified --dry-run", "line 2: 7^^^SOUTH to P2", "nothing was changed")
	c.says("migrate list", "No migration")
	if after := c.decisions(); after != before {
		t.Fatalf("refused tables changed\n%s\nto\n%s", before, after)
	}

	c.says(wrong+" --same-person 2", "301", "osteon qc list")
	soon("qc list", "2.25.1000003")
	c.says("study list", "P1^^^SOUTH Müller^Jörg")
	c.says(c.confirmedUndo("--table OLD", 301), "Undid 301")
	c.says("migrate resume OLD", "resumed")
	c.says(wrong+" --same-person 2", "add --redo")
	c.confirmedUndo("--table OLD", 0)
	c.says("study list", "P1^^^SOUTH Müller^Jörg")
	// If the question outlasted the next merge, the undo of that merge would ask it again.
	(&testRing{t: t}).eventually("the undo has ended the question", func() bool {
		got := c.run("qc", "list")
		return got.code == exitOK && !strings.Contains(got.out, "2.25.1000003")
	})
	for range 2 {
		c.says(load("P1,P7\n"+many.String())+" --redo", "301")
		soon("study list", "P7 Müller^Jörg")
		c.says(c.confirmedUndo("--table OLD", 301), "Undid 301")
	}
}
