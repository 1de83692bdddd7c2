//go:build full

package curate

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/dicom"
	"osteon/raft/catalog"
)

// TestRejectionNoteHasItsForm: dciodvfy finds no fault in a note that is made of a decision about images and a report.
func TestRejectionNoteHasItsForm(t *testing.T) {
	set := func(pairs ...any) []byte {
		b, err := dicom.ItemWith(pairs...).Encode(nil, dicom.ExplicitVRLittleEndian)
		if err != nil {
			t.Fatal(err)
		}
		return b
	}
	about := &catalog.Study{
		StudyInstanceUID: "1.2.3", PatientAttributes: set(dicom.PatientName, "Doe^Jane", dicom.PatientID, "P1", dicom.PatientSex, "F"),
		StudyAttributes: set(dicom.StudyInstanceUID, "1.2.3", dicom.StudyDate, "20260102", dicom.StudyTime, "101500", dicom.StudyID, "S1"),
	}
	in := func(class, series, uid string, pixels int64) catalog.Instance {
		return catalog.Instance{SOPClassUID: class, StudyInstanceUID: "1.2.3", SeriesInstanceUID: series, SOPInstanceUID: uid, Size: 1000, PixelOffset: pixels}
	}
	note, err := newNote(about, [2]string{"1.2.9.1", "1.2.9"}, catalog.RejectedForSafety, []catalog.Instance{
		in("1.2.840.10008.5.1.4.1.1.2", "1.2.3.1", "1.2.3.1.1", 500), in("1.2.840.10008.5.1.4.1.1.2", "1.2.3.1", "1.2.3.1.2", 500),
		in("1.2.840.10008.5.1.4.1.1.88.11", "1.2.3.2", "1.2.3.2.1", 1000),
	}, time.Date(2026, 1, 3, 9, 0, 0, 0, time.UTC))
	if err != nil {
		t.Fatal(err)
	}
	file, err := note.Encode(dicom.AppendMeta(nil, backlog.KeyObjectSelection, "1.2.9.1", dicom.ExplicitVRLittleEndian, "1.2.3.4", "", ""), dicom.ExplicitVRLittleEndian)
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "note.dcm")
	if err := os.WriteFile(path, file, 0o600); err != nil {
		t.Fatal(err)
	}
	out, err := exec.Command("dciodvfy", path).CombinedOutput()
	if !strings.Contains(string(out), "KeyObjectSelectionDocument") || strings.Contains(string(out), "Error") {
		t.Errorf("dciodvfy (apt-get install dicom3tools): %v\n%s", err, out)
	}
	if n := len(backlog.Noted(note)); n != 1 {
		t.Errorf("the note names %d studies", n)
	}
}
