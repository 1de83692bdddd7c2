package backlog

import (
	"slices"
	"strings"
	"testing"

	"osteon/dicomsvc/dicom"
	"osteon/raft/catalog"
)

func TestAnAnnotationThatIsIndexedAgainDescribesNoStudy(t *testing.T) {
	facts, err := dicom.ExtractFacts(dicom.ItemWith(
		dicom.SOPClassUID, KeyObjectSelection, dicom.SOPInstanceUID, "2.25.3",
		dicom.SeriesInstanceUID, "2.25.2", dicom.StudyInstanceUID, "2.25.1",
		dicom.PatientID, "P1", dicom.PatientComments, "WARD", dicom.InstitutionName, "WARD"))
	if err != nil {
		t.Fatal(err)
	}
	for sender, want := range map[string]int{"CT1": 2, `\saved annotation`: 0} { // the mark as stored
		item, err := NewItem(facts, catalog.Instance{CallingAE: sender})
		got := string(slices.Concat(item.PatientAttributes, item.StudyAttributes))
		if err != nil || strings.Count(got, "WARD") != want || !strings.Contains(got, "P1") {
			t.Errorf("%s: got %q, %v; want the ID and %d other values", sender, got, err, want)
		}
	}
}
