package dicomsvc_test

import (
	"bytes"
	"runtime/debug"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"osteon/dicomsvc"
	"osteon/erasure"
)

// failingOnce returns the one node of a ring whose disk refuses the first read on behalf of a function. When the test ends it must have.
// The node's clock runs ahead by what is added to ahead.
func failingOnce(t *testing.T, function string) (m *member, ahead *atomic.Int64) {
	t.Helper()
	var failed atomic.Bool
	ahead = new(atomic.Int64)
	t.Cleanup(func() {
		if !failed.Load() {
			t.Errorf("no read by %s", function)
		}
	})
	return newCluster(t, []string{"a"}, func(d *dicomsvc.Config, e *erasure.Config) {
		d.Now = func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }
		e.FS = errorfs.Wrap(e.FS, errorfs.InjectorFunc(func(op errorfs.Op) error {
			if op.Kind == errorfs.OpFileReadAt && bytes.Contains(debug.Stack(), []byte(function)) && !failed.Swap(true) {
				return syscall.EIO
			}
			return nil
		}))
	}).nodes[0], ahead
}

// What a node has acknowledged is found again at its start, when the journal is all that it has of it.
func TestWaitingInstanceOutlastsAFailedReadAtTheStart(t *testing.T) {
	t.Parallel()
	m, _ := failingOnce(t, "replaySome")
	m.c.setQuorum(false)
	m.mustPut(object(t, "1.2", "1.2.1", "1.2.1.1", 1000, "P1"))
	m.shut()
	m.start()
	eventually(t, "it is given", func() bool { return m.retrieves(t, "1.2") == 1 })
}

// A rejection note is not taken for one that names nothing because the disk did not give its bytes.
func TestRejectionNoteOutlastsAFailedRead(t *testing.T) {
	t.Parallel()
	m, ahead := failingOnce(t, "(*ranged).Read")
	m.mustPut(object(t, "1.2", "1.2.1", "1.2.1.1", 1000, "P1"))
	m.mustPut(rejectionNote(t, "113037", "1.2", "1.2.1", "1.2.99.1", "1.2.1.1"))
	eventually(t, "nothing waits", func() bool {
		ahead.Add(int64(time.Second))
		return m.archive.Waiting() == 0
	})
	if _, err := m.fetch("1.2.1.1"); err == nil {
		t.Error("the rejected instance is given")
	}
}

// Nor is a message forgotten for that.
func TestPerformedStepOutlastsAFailedRead(t *testing.T) {
	t.Parallel()
	m, _ := failingOnce(t, "offerMessages")
	if err := m.archive.CreatePerformed(t.Context(), anyone, "1.2.1", performedSet("IN PROGRESS", "1.2", "S")); err != nil {
		t.Fatal(err)
	}
	if err := m.archive.SetPerformed(t.Context(), anyone, "1.2.1", performedSet("COMPLETED", "", "")); err != nil {
		t.Fatal(err)
	}
	if got := m.status(t, "1.2.1"); got != "COMPLETED" {
		t.Errorf("the step is %q", got)
	}
}
