package scp

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"osteon/dicomsvc"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/remote"
	"osteon/dicomsvc/verdict"
)

func describedAs(name, birth, sex string) func(*dicom.Dataset) {
	return func(d *dicom.Dataset) {
		d.SetStrings(dicom.PatientID, "Q1")
		d.SetStrings(dicom.PatientName, name)
		d.SetStrings(dicom.PatientBirthDate, birth)
		d.SetStrings(dicom.PatientSex, sex)
	}
}

func TestAWholePatientLeavesOutAStrangersStudy(t *testing.T) {
	s := start(t)
	s.put(image("1.2.1", "1.2.1.1", "1.2.1.1.1", 1, describedAs("GINKGO^GRETA", "19600101", "F")), explicit)
	wait(t, "the catalog has the first study", func() bool { return s.archive.Backlog().Applied(t.Context(), "") > 0 })
	s.put(image("1.2.2", "1.2.2.1", "1.2.2.1.1", 1, describedAs("HAZEL^HUGO", "19851111", "M")), explicit)
	c, err := s.associate(nil, []string{dimse.PatientRootGet, explicit}, []string{ctStorage, explicit})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	r, got := getBy(t, c, dimse.PatientRootGet, identifier("PATIENT", dicom.PatientID, "Q1"), nil, dimse.StatusSuccess)
	if r.Status != dimse.StatusCoerced || r.Counters.Failed != 1 || len(got) != 1 || got["1.2.1.1.1"] == nil || !strings.Contains(r.ErrorComment, "left out") {
		t.Errorf("the patient: %+v, with %d images; want only hers, as a part", r, len(got))
	}
	r, got = getBy(t, c, dimse.PatientRootGet, identifier("STUDY", dicom.PatientID, "Q1", dicom.StudyInstanceUID, "1.2.2"), nil, dimse.StatusSuccess)
	if r.Status != dimse.StatusSuccess || len(got) != 1 {
		t.Errorf("the study by itself: %+v, with %d images", r, len(got))
	}
}

func TestAStudyWithAWaitingResendEndsAsAPart(t *testing.T) {
	s := start(t)
	s.put(image("1.2.1", "1.2.1.1", "1.2.1.1.1", 1, describedAs("GINKGO^GRETA", "19600101", "F")), explicit)
	s.put(image("1.2.1", "1.2.1.1", "1.2.1.1.2", 2, describedAs("GINKGO^GRETA", "19600101", "F")), explicit)
	s.put(image("1.2.1", "1.2.1.1", "1.2.1.1.1", 1, describedAs("HAZEL^HUGO", "19851111", "M")), explicit)
	c := s.retriever([]string{explicit}, true, ctStorage)
	defer c.Close()
	one := func(uid string) *dicom.Dataset {
		return identifier("IMAGE", dicom.StudyInstanceUID, "1.2.1", dicom.SeriesInstanceUID, "1.2.1.1", dicom.SOPInstanceUID, uid)
	}
	for _, tt := range []struct {
		keys   *dicom.Dataset
		status uint16
		count  int
	}{
		{identifier("STUDY", dicom.StudyInstanceUID, "1.2.1"), dimse.StatusCoerced, 2},
		{one("1.2.1.1.1"), dimse.StatusCoerced, 1},
		{one("1.2.1.1.2"), dimse.StatusSuccess, 1},
	} {
		r, got := get(t, c, tt.keys, nil, dimse.StatusSuccess)
		if r.Status != tt.status || len(got) != tt.count || (r.ErrorComment == "") != (tt.status == dimse.StatusSuccess) {
			t.Errorf("%s: %+v, with %d images", tt.keys.String(dicom.SOPInstanceUID), r, len(got))
		}
	}

	// Another ring that copies the study must not take the list for complete.
	source := remote.NewConn(func(context.Context) (*dimse.Client, error) {
		return s.associate(nil, []string{dimse.StudyRootFind, explicit})
	}, dimse.StudyRootFind)
	defer source.Close(t.Context())
	if listed, err := remote.ContentsOf(t.Context(), source, "1.2.1"); err != nil || len(listed.Instances) != 2 || !strings.Contains(listed.Doubt, "a part") {
		t.Errorf("another ring lists %+v, %v", listed, err)
	}
}

func TestAnAnswerStaysStaleIfTheNodeCatchesUpMeanwhile(t *testing.T) {
	s := start(t)
	s.series(3, 100)
	s.lag.Store(int64(time.Minute))
	c := s.retriever([]string{explicit}, true, ctStorage)
	defer c.Close()
	r, _ := get(t, c, identifier("STUDY", dicom.StudyInstanceUID, "1.2.9"), func(dimse.Response) bool {
		s.lag.Store(0)
		return true
	}, dimse.StatusSuccess)
	if r.Status != dimse.StatusSuccess || r.Counters.Completed != 3 || !strings.Contains(r.ErrorComment, "60 s behind") {
		t.Errorf("got %+v", r)
	}
}

func TestASearchSaysThatItDidNotReadTheHeaders(t *testing.T) {
	s := start(t)
	for i := range 25 {
		series := fmt.Sprint("1.2.1.", i+1)
		s.put(image("1.2.1", series, series+".1", 1, func(d *dicom.Dataset) { d.SetStrings(dicom.KVP, "120") }), explicit)
	}
	kvp := dicomsvc.Key{Tag: dicom.KVP, VR: dicom.DS}
	study := dicomsvc.Key{Tag: dicom.StudyInstanceUID, VR: dicom.UI, Values: []string{"1.2.1"}}
	for _, keys := range [][]dicomsvc.Key{{kvp}, {kvp, study}} {
		var v verdict.Verdict
		matches := 0
		q := &dicomsvc.Query{Level: dicomsvc.LevelImage, Relational: true, Keys: keys}
		for m, err := range verdict.Into(&v, s.archive.Search(t.Context(), dicomsvc.Principal{Kind: dicomsvc.PrincipalAE, Name: "TEST"}, q)) {
			if matches++; err != nil || m.Attributes.Has(dicom.KVP) == v.Unread {
				t.Fatalf("%d keys, match %d: %+v, %v", len(keys), matches, v, err)
			}
		}
		if matches != 25 || v.Unread != (len(keys) == 1) {
			t.Errorf("%d keys: %d matches, %+v", len(keys), matches, v)
		}
	}
}
