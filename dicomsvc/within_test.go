package dicomsvc_test

import (
	"bytes"
	"context"
	"testing"

	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/ingest"
	"osteon/dicomsvc/query"
	"osteon/raft/catalog"
)

// TestNestedIdentityIsCorrected: what items of sequences repeat of the patient and the order follows a correction; what is somebody else's stays.
func TestNestedIdentityIsCorrected(t *testing.T) {
	t.Parallel()
	s := newSolo(t)
	ctx := context.Background()
	item := func(values ...any) *dicom.Dataset {
		d := &dicom.Dataset{}
		for i := 0; i < len(values); i += 2 {
			if items, ok := values[i+1].([]*dicom.Dataset); ok {
				d.Set(dicom.Element{Tag: values[i].(dicom.Tag), VR: dicom.SQ, Items: items})
			} else {
				d.SetStrings(values[i].(dicom.Tag), values[i+1].(string))
			}
		}
		return d
	}
	concept := func(code string) []*dicom.Dataset { return []*dicom.Dataset{item(dicom.CodeValue, code)} }
	d := decoded(t, object(t, "1.2.3", "1.2.3.1", "1.2.3.1.1", 1000, "P1"), dicom.ExplicitVRLittleEndian) // of Doe^Jane
	d.Remove(dicom.PixelData)
	d.SetStrings(dicom.AccessionNumber, "A1")
	for tag, items := range map[dicom.Tag][]*dicom.Dataset{
		dicom.RequestAttributesSequence: {item(dicom.AccessionNumber, "A1"), item(dicom.AccessionNumber, "A2")},
		dicom.ReferencedPatientSequence: {item(dicom.PatientID, "P1", dicom.PatientName, "Doe^Jane")},
		dicom.OtherPatientIDsSequence:   {item(dicom.PatientID, "P1-OLD")},
		dicom.ContentSequence: {
			item(dicom.ConceptNameCodeSequence, concept("121029"), dicom.PersonName, "DOE^JANE^^"),
			item(dicom.ConceptNameCodeSequence, concept("121030"), dicom.TextValue, "P1"),
			item(dicom.ConceptNameCodeSequence, concept("121008"), dicom.PersonName, "Doe^Jane"),
			item(dicom.ConceptNameCodeSequence, concept("121071"), dicom.TextValue, "P1"),
		},
	} {
		d.Set(dicom.Element{Tag: tag, VR: dicom.SQ, Items: items})
	}
	if _, err := s.archive.Put(ctx, ingest.PutRequest{
		Principal: anyone, TransferSyntaxUID: dicom.ExplicitVRLittleEndian, Body: bytes.NewReader(encoded(t, d, dicom.ExplicitVRLittleEndian)),
	}); err != nil {
		t.Fatal(err)
	}
	eventually(t, "everything is in the catalog", func() bool { return s.archive.Backlog().Waiting() == 0 })
	correct := func(c catalog.Correction, values map[string]string) *dicom.Dataset {
		t.Helper()
		c.Why = "test"
		if _, err := s.archive.Correct(ctx, adminPerson, curate.Decision{New: true, Correction: c, Values: values}); err != nil {
			t.Fatal(err)
		}
		return decoded(t, s.get(query.Selection{SOPInstanceUIDs: []string{"1.2.3.1.1"}})[0], dicom.ExplicitVRLittleEndian)
	}
	at := func(d *dicom.Dataset, tag dicom.Tag, n int, of dicom.Tag) string {
		t.Helper()
		el := d.Get(tag)
		if el == nil || n >= len(el.Items) {
			return "none"
		}
		return el.Items[n].String(of)
	}
	check := func(d *dicom.Dataset, name, id, other, accession string) {
		t.Helper()
		for _, v := range []struct{ got, want string }{
			{at(d, dicom.ReferencedPatientSequence, 0, dicom.PatientName), name},
			{at(d, dicom.OtherPatientIDsSequence, 0, dicom.PatientID), other},
			{at(d, dicom.ContentSequence, 0, dicom.PersonName), d.String(dicom.PatientName)},
			{at(d, dicom.ContentSequence, 1, dicom.TextValue), id},
			{at(d, dicom.ContentSequence, 2, dicom.PersonName), "Doe^Jane"},
			{at(d, dicom.ContentSequence, 3, dicom.TextValue), "P1"},
			{at(d, dicom.RequestAttributesSequence, 0, dicom.AccessionNumber), accession},
			{at(d, dicom.RequestAttributesSequence, 1, dicom.AccessionNumber), "A2"},
		} {
			if v.got != v.want {
				t.Errorf("got %q, want %q", v.got, v.want)
			}
		}
	}
	check(correct(catalog.Correction{Kind: catalog.CorrectPatient, Patient: catalog.PatientKey{ID: "P1"}}, map[string]string{"PatientName": "Żak^Jane"}), "Żak^Jane", "P1", "P1-OLD", "A1")
	check(correct(catalog.Correction{Kind: catalog.CorrectStudy, Study: "1.2.3"}, map[string]string{"AccessionNumber": "A9"}), "Żak^Jane", "P1", "P1-OLD", "A9")
	check(correct(catalog.Correction{Kind: catalog.MoveStudy, Study: "1.2.3", To: catalog.PatientKey{ID: "P2"}}, map[string]string{"PatientName": "Roe^Ann"}), "none", "P2", "none", "A9")
}
