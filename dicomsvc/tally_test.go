package dicomsvc_test

import (
	"strconv"
	"testing"

	"osteon/dicomsvc/dicom"
	"osteon/raft/catalog"
)

type tally struct{ studies, series, instances int }

// tally returns what a node finds of a patient without being given a UID. It fails the test unless
// the counts at every level agree with the matches at the levels below.
func (m *member) tally(t *testing.T, patient string) tally {
	t.Helper()
	ask := func(level catalog.Level, counts ...dicom.Tag) (matches int, sums [3]int) {
		q := &catalog.Query{Level: level, Relational: true, Keys: []catalog.Key{{Tag: dicom.PatientID, VR: dicom.LO, Values: []string{patient}}}}
		for _, tag := range counts {
			q.Keys = append(q.Keys, catalog.Key{Tag: tag, VR: dicom.IS})
		}
		for match, err := range m.archive.Search(t.Context(), anyone, q) {
			if err != nil {
				t.Fatal(err)
			}
			matches++
			for i, tag := range counts {
				n, _ := strconv.Atoi(match.Attributes.String(tag))
				sums[i] += n
			}
		}
		return matches, sums
	}
	_, ofPatient := ask(catalog.LevelPatient, dicom.NumberOfPatientRelatedInstances, dicom.NumberOfPatientRelatedSeries, dicom.NumberOfPatientRelatedStudies)
	studies, ofStudies := ask(catalog.LevelStudy, dicom.NumberOfStudyRelatedInstances, dicom.NumberOfStudyRelatedSeries)
	series, ofSeries := ask(catalog.LevelSeries, dicom.NumberOfSeriesRelatedInstances)
	images, _ := ask(catalog.LevelImage)
	if ofPatient != [3]int{images, series, studies} || ofStudies != [3]int{images, series} || ofSeries != [3]int{images} {
		t.Errorf("%d images in %d series of %d studies; the patient counts %v, the studies %v, the series %v", images, series, studies, ofPatient, ofStudies, ofSeries)
	}
	return tally{studies, series, images}
}
