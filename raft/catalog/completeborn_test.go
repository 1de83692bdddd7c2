package catalog

import (
	"testing"

	"osteon/dicomsvc/dicom"
)

func TestAnotherBirthDateGivesAStudyNoPatientID(t *testing.T) {
	for born, want := range map[string]int{"19800202": 0, "1950-01-01": 1, "": 1} {
		nobody := ct(1, 1, 1)
		nobody.patient = ""
		add := items(t, nobody, ct(1, 1, 2))
		for i, date := range []string{"19500101", born} {
			it := &add.Items[i]
			it.PatientAttributes = overlaid(it.PatientAttributes, set(t, dicom.PatientBirthDate, date))
		}
		c := openTest(t)
		mustOK(t, apply(t, c, at(0), editionAt("5"), add))
		wantFound(t, c.Reader, want, key(dicom.PatientID, "P1"))
	}
}
