package catalog

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"osteon/dicomsvc/dicom"
)

// answers returns some attributes of every match, as one sorted line each.
func answers(t *testing.T, c *Catalog, q Query, tags ...dicom.Tag) (lines []string) {
	t.Helper()
	for _, m := range all(t, c.Search(ctxb, Principal{}, &q)) {
		var values []string
		for _, tag := range tags {
			values = append(values, m.Attributes.String(tag))
		}
		lines = append(lines, strings.Join(values, " "))
	}
	slices.Sort(lines)
	return lines
}

func TestPatientIsFoundUnderEveryName(t *testing.T) {
	c := openTest(t)
	first, second, third := ct(1, 1, 1), ct(8, 1, 1), ct(15, 1, 1)
	first.name, second.name, third.name = "Miller^Ann", "Milne^Ann", "Milne^Ann"
	add := items(t, first, second, third)
	add.Items[2].PatientAttributes = overlaid(add.Items[2].PatientAttributes, set(t, dicom.PatientBirthDate, "19700101"))
	mustOK(t, apply(t, c, at(0), add))
	for name, want := range map[string]string{
		"Miller^Ann": "Miller", "Milne^Ann": "Milne", "miln*": "Milne", "*ilne*": "Milne", "Mil*": "Miller", "": "Miller", "^^^^": "Miller",
	} {
		for _, id := range []string{"", "P1"} {
			for _, how := range []NameMatching{0, NamesByPrefix} {
				q := Query{Level: LevelPatient, Keys: []Key{key(dicom.PatientName, name), key(dicom.PatientID, id)}, Extended: Extended{Names: how}}
				got := answers(t, c, q, dicom.PatientName, dicom.PatientBirthDate, dicom.NumberOfPatientRelatedStudies)
				if !slices.Equal(got, []string{want + "^Ann 19700101 3"}) {
					t.Errorf("name %q, ID %q, matching %d: got %q", name, id, how, got)
				}
			}
		}
	}
}

func TestPatientsWithoutAnIDAreDifferentPeople(t *testing.T) {
	c := openTest(t)
	shots := []shot{ct(1, 1, 1), ct(1, 1, 2), ct(2, 1, 1)}
	for i := range shots {
		shots[i].patient = ""
	}
	mustOK(t, apply(t, c, at(0), items(t, shots...)))
	counts := []dicom.Tag{dicom.PatientName, dicom.NumberOfPatientRelatedStudies, dicom.NumberOfPatientRelatedInstances}
	both := []string{"Müller1^Anna 1 2", "Müller2^Anna 1 1"}
	for _, level := range []Level{LevelPatient, LevelStudy} {
		for name, want := range map[string][]string{"": both, "muller*": both, "muller2^anna": both[1:], "*2*": both[1:]} {
			q := Query{Level: level, Keys: []Key{key(dicom.PatientName, name), key(counts[1]), key(counts[2])}}
			if got := answers(t, c, q, counts...); !slices.Equal(got, want) {
				t.Errorf("%v by %q: got %q, want %q", level, name, got, want)
			}
		}
	}
	if _, _, err := c.Patient(ctxb, PatientKey{}); !errors.Is(err, ErrNotFound) {
		t.Errorf("the empty ID names a patient: %v", err)
	}
}

func TestSloppyValuesAreFound(t *testing.T) {
	for _, edition := range []string{"4", "5"} {
		c := openTest(t)
		shots := []shot{ct(1, 1, 1), ct(2, 1, 1), ct(3, 1, 1), ct(3, 2, 1), ct(4, 1, 1)}
		shots[0].date, shots[0].modality = "1997-03-09", "ct"
		shots[1].date, shots[1].modality = "1997.03.09", "Ct"
		shots[3].modality = "ct"
		shots[4].date, shots[4].modality, shots[4].name = "", "MR", ""
		mustOK(t, apply(t, c, at(0), editionAt(edition), items(t, shots...)))
		for _, tc := range []struct {
			want int
			keys []Key
		}{
			{2, []Key{key(dicom.StudyDate, "19970309")}}, {2, []Key{key(dicom.StudyDate, "1997-03-09")}},
			{2, []Key{key(dicom.StudyDate, "19970301-19970331")}}, {2, []Key{key(dicom.StudyDate, "-19970309")}},
			{0, []Key{key(dicom.StudyDate, "-19970308")}}, {3, []Key{key(dicom.StudyDate, "19970309-")}},
			{3, []Key{key(dicom.ModalitiesInStudy, "CT")}}, {3, []Key{key(dicom.ModalitiesInStudy, "CT", "ct")}},
			{3, []Key{key(dicom.ModalitiesInStudy, "C*")}}, {2, []Key{key(dicom.Modality, "CT"), key(dicom.StudyDate, "19970309")}},
			{4, []Key{key(dicom.PatientName, "^^^^")}}, {4, []Key{key(dicom.ReferringPhysicianName, "^=^")}}, {4, []Key{key(dicom.PatientName, "*^^")}},
		} {
			if got, _ := find(t, c.Reader, Query{Level: LevelStudy, Keys: tc.keys}); len(got) != tc.want {
				t.Errorf("edition %s, %v: got %v, want %d", edition, tc.keys, got, tc.want)
			}
		}
	}
}
