package dicomsvc_test

import (
	"bytes"
	"errors"
	"io"
	"runtime/debug"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"osteon/dicomsvc"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/identity"
	"osteon/erasure"
	"osteon/raft/catalog"
)

// failingOnce returns the one node of a ring whose disk refuses one read on behalf of a function, after it has done so many. When the test ends it must have.
// The node's clock runs ahead by what is added to ahead.
func failingOnce(t *testing.T, function string, after int64) (m *member, ahead *atomic.Int64) {
	t.Helper()
	var reads atomic.Int64
	ahead = new(atomic.Int64)
	t.Cleanup(func() {
		if reads.Load() <= after {
			t.Errorf("no read by %s", function)
		}
	})
	return newCluster(t, []string{"a"}, func(d *dicomsvc.Config, e *erasure.Config) {
		d.Now = func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }
		e.FS = errorfs.Wrap(e.FS, errorfs.InjectorFunc(func(op errorfs.Op) error {
			if op.Kind == errorfs.OpFileReadAt && bytes.Contains(debug.Stack(), []byte(function)) && reads.Add(1) == after+1 {
				return syscall.EIO
			}
			return nil
		}))
	}).nodes[0], ahead
}

// What a node has acknowledged is found again at its start, when the journal is all that it has of it.
func TestWaitingInstanceOutlastsAFailedReadAtTheStart(t *testing.T) {
	t.Parallel()
	m, _ := failingOnce(t, "replaySome", 0)
	m.c.setQuorum(false)
	m.mustPut(object(t, "1.2", "1.2.1", "1.2.1.1", 1000, "P1"))
	m.shut()
	m.start()
	eventually(t, "it is given", func() bool { return m.retrieves(t, "1.2") == 1 })
}

// A rejection note is not taken for one that names nothing because the disk did not give its bytes.
func TestRejectionNoteOutlastsAFailedRead(t *testing.T) {
	t.Parallel()
	m, ahead := failingOnce(t, "(*ranged).Read", 0)
	m.mustPut(object(t, "1.2", "1.2.1", "1.2.1.1", 1000, "P1"))
	m.mustPut(rejectionNote(t, "113037", "1.2", "1.2.1", "1.2.99.1", "1.2.1.1"))
	eventually(t, "nothing waits", func() bool {
		ahead.Add(int64(time.Second))
		return m.archive.Backlog().Waiting() == 0
	})
	if _, err := m.fetch("1.2.1.1"); err == nil {
		t.Error("the rejected instance is given")
	}
}

// One whose only copy is damaged does not wait for ever, though.
func TestDamagedRejectionNoteDoesNotWait(t *testing.T) {
	t.Parallel()
	m := newCluster(t, []string{"a"}, func(_ *dicomsvc.Config, e *erasure.Config) {
		e.FS = errorfs.Wrap(e.FS, errorfs.InjectorFunc(func(op errorfs.Op) error {
			if op.Kind == errorfs.OpFileReadAt && bytes.Contains(debug.Stack(), []byte("(*ranged).Read")) {
				return io.EOF // the segment was cut short
			}
			return nil
		}))
	}).nodes[0]
	m.mustPut(rejectionNote(t, "113037", "1.2", "1.2.1", "1.2.99.1", "1.2.1.1"))
	m.c.settled()
	if asked, err := identity.IsDisputed(t.Context(), m.cat, "1.2"); !asked || err != nil {
		t.Errorf("nobody is asked about the note: %v", err)
	}
}

// Nor is a message forgotten for a failed read, or overtaken by the one that makes its step final.
func TestPerformedStepOutlastsAFailedRead(t *testing.T) {
	t.Parallel()
	m, _ := failingOnce(t, "offerMessages", 2) // the record and the chunk of the N-CREATE
	comment := new(dicom.Dataset)
	comment.SetStrings(dicom.CommentsOnThePerformedProcedureStep, "kept")
	if err := errors.Join(
		m.archive.CreatePerformed(t.Context(), anyone, "1.2.1", performedSet("IN PROGRESS", "1.2", "S")),
		m.archive.SetPerformed(t.Context(), anyone, "1.2.1", comment),
		m.archive.SetPerformed(t.Context(), anyone, "1.2.1", performedSet("COMPLETED", "", "")),
	); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the catalog has decided on all", func() bool { return m.archive.Probe().MessagesWaiting() == 0 })
	step, err := m.archive.Performed(t.Context(), anyone, "1.2.1")
	if err != nil || step.Status != "COMPLETED" || step.Attributes.String(dicom.CommentsOnThePerformedProcedureStep) != "kept" {
		t.Errorf("got %+v, %v; want it completed with the comment", step, err)
	}
}

// The journal's own checks pass here, and only the container's checksums find the damage.
func TestRejectionNoteInADamagedContainerDoesNotWait(t *testing.T) {
	t.Parallel()
	var ahead atomic.Int64
	c := newCluster(t, []string{"a"}, func(d *dicomsvc.Config, _ *erasure.Config) {
		d.Now = func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }
	})
	m, note := c.nodes[0], rejectionNote(t, "113037", "1.2", "1.2.1", "1.2.99.1", "1.2.1.1")
	c.setQuorum(false)
	m.mustPut(note)
	f := &forms{t: t}
	for record := range m.archive.Store().Journal().Keys { // the note is the only one
		f.located.Instance.Version = catalog.VersionID(record.Key)
	}
	f.replace(m, flippedAt(f.container(note, note), 30))
	eventually(t, "an offer without a quorum finds the damage", func() bool {
		ahead.Add(int64(time.Second))
		return len(m.archive.Store().Journal().Corrupt()) > 0
	})
	c.setQuorum(true)
	eventually(t, "nothing waits", func() bool {
		ahead.Add(int64(time.Second))
		return m.archive.Backlog().Waiting() == 0
	})
}
