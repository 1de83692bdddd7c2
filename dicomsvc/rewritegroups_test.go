package dicomsvc_test

import (
	"bytes"
	"testing"

	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/ingest"
	"osteon/dicomsvc/query"
	"osteon/raft/catalog"
)

// A correction reaches per-frame groups that are streamed: their character set and the patient's name.
func TestCorrectionReachesStreamedGroups(t *testing.T) {
	t.Parallel()
	const frames = 1000
	for _, syntax := range []string{dicom.ExplicitVRLittleEndian, dicom.ImplicitVRLittleEndian, dicom.ExplicitVRBigEndian, dicom.DeflatedExplicitVRLittleEndian} {
		s := newSolo(t)
		d := decoded(t, object(t, "1.2.3", "1.2.3.1", "1.2.3.1.1", 1000, "P1"), dicom.ExplicitVRLittleEndian) // of Doe^Jane
		d.SetStrings(dicom.SpecificCharacterSet, "ISO_IR 100")
		d.SetInt(dicom.NumberOfFrames, frames)
		d.Set(dicom.Element{Tag: dicom.PixelData, VR: dicom.OB, Value: make([]byte, frames)})
		groups := make([]*dicom.Dataset, frames)
		for i := range groups {
			groups[i] = &dicom.Dataset{}
			groups[i].SetStrings(dicom.PatientName, "Doe^Jane")
			groups[i].SetInt(dicom.FrameAcquisitionNumber, i)
			groups[i].Set(dicom.Element{Tag: dicom.FrameComments, VR: dicom.LT, Value: []byte("Sch\xe4del ")})
		}
		d.Set(dicom.Element{Tag: dicom.PerFrameFunctionalGroupsSequence, VR: dicom.SQ, Items: groups})
		if _, err := s.archive.Put(t.Context(), ingest.PutRequest{Principal: anyone, TransferSyntaxUID: syntax, Body: bytes.NewReader(encoded(t, d, syntax))}); err != nil {
			t.Fatal(err)
		}
		eventually(t, "everything is in the catalog", func() bool { return s.archive.Backlog().Waiting() == 0 })
		change := catalog.Correction{Kind: catalog.CorrectPatient, Patient: catalog.PatientKey{ID: "P1"}, Why: "test"}
		if _, err := s.archive.Correct(t.Context(), adminPerson, curate.Decision{New: true, Correction: change, Values: map[string]string{"PatientName": "Żak^Jane"}}); err != nil {
			t.Fatal(err)
		}
		got := decoded(t, s.get(query.Selection{SOPInstanceUIDs: []string{"1.2.3.1.1"}})[0], syntax).Get(dicom.PerFrameFunctionalGroupsSequence).Items
		if len(got) != frames {
			t.Fatalf("%s: %d items", syntax, len(got))
		}
		for i, item := range got {
			if n, _ := item.Int(dicom.FrameAcquisitionNumber); n != i || item.String(dicom.PatientName) != "Żak^Jane" || item.String(dicom.FrameComments) != "Schädel" {
				t.Fatalf("%s: item %d has number %d, %q and %q", syntax, i, n, item.String(dicom.PatientName), item.String(dicom.FrameComments))
			}
		}
	}
}
