package catalog

import (
	"testing"

	"osteon/dicomsvc/dicom"
)

func TestAnAnnotationChangesNoView(t *testing.T) {
	const keyImages = "1.2.840.10008.5.1.4.1.1.88.59"
	c := openTest(t)
	selection := func(study int, sender string) AddItem {
		it := ct(study, 9, 0).item(t) // by its node's clock, it is older than the image
		it.SOPClassUID, it.CallingAE, it.ReceivedBy = keyImages, sender, nodeID(2)
		it.StudyAttributes = set(t, dicom.InstitutionName, "WARD")
		it.SeriesAttributes = set(t, dicom.Modality, "KO", dicom.SeriesDescription, "WARD")
		return it
	}
	saved, scanned := selection(1, AnnotationMark), selection(2, "CT1")
	other := ct(3, 1, 1)
	begin, seal := sealOf(1, []AddItem{saved})
	move := decision(1, Correction{
		Kind: MoveSeries, Study: saved.StudyInstanceUID, Series: saved.SeriesInstanceUID,
		ToUID: other.studyUID(),
	})
	mustOK(t, apply(t, c, at(1), newEdition, items(t, ct(1, 1, 1), ct(2, 1, 1), other)))
	for step, commands := range [][]Command{{Add{Items: []AddItem{saved, scanned}}}, {begin, seal}, {move}} {
		mustOK(t, apply(t, c, at(2+step), commands...))
		for _, k := range []Key{
			key(dicom.Modality, "KO"), key(dicom.SOPClassesInStudy, keyImages),
			key(dicom.SeriesDescription, "WARD"), key(dicom.InstitutionName, "WARD"),
			key(dicom.NumberOfStudyRelatedSeries, "2"), key(dicom.NumberOfPatientRelatedInstances, "2"),
		} {
			for study := 1; study <= 3; study++ {
				got, err := c.Covers(ctxb, ct(study, 1, 1).studyUID(), []Key{k})
				if want := study == 2; got != want || err != nil {
					t.Errorf("step %d, study %d, %s: got %t, %v; want %t", step, study, k.Tag.Keyword(), got, err, want)
				}
			}
		}
		before := []Key{key(dicom.Modality, "CT"), key(dicom.NumberOfStudyRelatedInstances, "1")}
		if got, err := c.Covers(ctxb, saved.StudyInstanceUID, before); !got || err != nil {
			t.Errorf("step %d: the study has left a view: %v", step, err)
		}
	}
	var got string
	err := c.read(ctxb, func(v *view) (err error) {
		got, err = v.firstNode(saved.StudyInstanceUID)
		return err
	})
	if want := nodeID(1); got != string(want[:]) || err != nil {
		t.Errorf("the study is indexed under node %x, %v; want that of its image", got, err)
	}
}

func TestAViewFollowsAMovedSeries(t *testing.T) {
	c := openTest(t)
	moved, to := ct(1, 2, 1).item(t), ct(2, 1, 1).studyUID()
	moved.SeriesAttributes = set(t, dicom.Modality, "CT", dicom.StationName, "WARD")
	from := moved.StudyInstanceUID
	mustOK(t, apply(t, c, at(1), newEdition, items(t, ct(1, 1, 1), ct(2, 1, 1)), Add{Items: []AddItem{moved}}))
	move := decision(1, Correction{Kind: MoveSeries, Study: from, Series: moved.SeriesInstanceUID, ToUID: to})
	for step, command := range []Command{move, UndoCorrection{ID: [16]byte{1}}} {
		mustOK(t, apply(t, c, at(2+step), command))
		for study, want := range map[string]bool{to: step == 0, from: step == 1} {
			got, err := c.Covers(ctxb, study, []Key{key(dicom.StationName, "WARD")})
			if got != want || err != nil {
				t.Errorf("step %d, study %s: got %t, %v; want %t", step, study, got, err, want)
			}
		}
	}
}
