package results

import (
	"bytes"
	"compress/flate"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"testing"
	"time"

	"osteon/dicomsvc/deid"
	"osteon/dicomsvc/deid/project"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/ingest"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

const study, image = "1.2.3", "1.2.3.4.55"

var owner = catalog.PatientKey{Issuer: "NORTH", ID: "P7"}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// An archive has one study, which has left under the basic profile.
type archive struct {
	*deid.Cleaner
	service   *Service
	pseudonym string
	instances []catalog.Located
	lags      bool  // the record of the pseudonym has not reached this node
	cutOff    error // what catching up returns
	deleted   bool
	mapsMade  int
	now       time.Time
}

func newArchive(t *testing.T) *archive {
	t.Parallel()
	cleaner, err := deid.New(deid.Basic(), bytes.Repeat([]byte{7}, 32))
	must(t, err)
	a := &archive{Cleaner: cleaner, pseudonym: cleaner.Pseudonym(deid.PatientKey{ID: owner.ID}), now: time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)}
	a.add(image, "CT")
	a.service = New(Config{
		Projects: a, Catalog: a, Now: func() time.Time { return a.now },
		CatchUp: func(context.Context) error { a.lags = a.lags && a.cutOff != nil; return a.cutOff },
		Headers: func(context.Context, string) iter.Seq2[*retrieve.Described, error] {
			return func(yield func(*retrieve.Described, error) bool) {
				header := dicom.ItemWith(dicom.PatientName, "Müller^Jo", dicom.AccessionNumber, "A1")
				if header.SetCharset("ISO_IR 100") == nil {
					yield(&retrieve.Described{Header: header}, nil)
				}
			}
		},
	})
	return a
}

func (a *archive) add(uid, from string) {
	a.instances = append(a.instances, catalog.Located{Instance: catalog.Instance{SOPInstanceUID: uid, CallingAE: from, ReceivedAt: a.now}})
}

func (a *archive) Reverse(_ context.Context, uid, patient string) (*project.Origin, error) {
	o := &project.Origin{Profile: "basic", Patient: owner, Studies: []string{study}}
	switch {
	case a.lags:
	case uid == a.UID(study):
		o.Study = study
		return o, nil
	case uid == a.UID("1.8"):
		return &project.Origin{Study: "1.8", Patient: catalog.PatientKey{ID: "P8"}, Studies: []string{"1.8"}}, nil
	case patient == a.pseudonym:
		return o, nil
	case patient == "ANON0000000000000002":
		return &project.Origin{Patient: catalog.PatientKey{ID: "P8"}, Studies: []string{"1.8"}}, nil
	}
	return nil, nil
}

func (a *archive) OriginalUIDs(context.Context, string, ...string) (map[string]string, error) {
	a.mapsMade++
	originals := map[string]string{a.UID(study): study}
	for _, l := range a.instances {
		originals[a.UID(l.Instance.SOPInstanceUID)] = l.Instance.SOPInstanceUID
	}
	return originals, nil
}

func (a *archive) Study(context.Context, string) (*catalog.Study, error) {
	if a.deleted {
		return nil, catalog.ErrNotFound
	}
	return &catalog.Study{StudyInstanceUID: study, PatientKey: owner, Instances: len(a.instances)}, nil
}

func (a *archive) Locate(_ context.Context, uid string) ([]catalog.Located, error) {
	for _, l := range a.instances {
		if l.Instance.SOPInstanceUID == uid {
			return []catalog.Located{l}, nil
		}
	}
	return nil, catalog.ErrNotFound
}

func (a *archive) Versions(context.Context, string, string) iter.Seq2[catalog.Located, error] {
	return func(yield func(catalog.Located, error) bool) {
		for _, l := range a.instances {
			if !yield(l, nil) {
				return
			}
		}
	}
}

// result returns a segmentation whose frames each refer to the de-identified image.
func (a *archive) result(frames int) *dicom.Dataset {
	d := dicom.ItemWith(dicom.SOPInstanceUID, "1.9.1", dicom.SeriesInstanceUID, "1.9", dicom.StudyInstanceUID, a.UID(study),
		dicom.PatientID, a.pseudonym, dicom.PatientName, a.pseudonym, dicom.PatientIdentityRemoved, "YES")
	var groups []*dicom.Dataset
	for range frames {
		group := &dicom.Dataset{}
		dicom.SetItems(group, dicom.SourceImageSequence, dicom.ItemWith(dicom.ReferencedSOPInstanceUID, a.UID(image)))
		groups = append(groups, group)
	}
	dicom.SetItems(d, dicom.PerFrameFunctionalGroupsSequence, groups...)
	d.Set(dicom.Element{Tag: dicom.PixelData, VR: dicom.OW, Value: bytes.Repeat([]byte{1, 2, 3, 4}, 50_000)})
	return d
}

// receive returns an object as it would be stored, or nil if it is stored as it came.
func (a *archive) receive(t *testing.T, d *dicom.Dataset, syntax string) (*dicom.Dataset, []byte, error) {
	t.Helper()
	refile, err := a.service.Claim(t.Context(), d)
	if refile == nil {
		return nil, nil, err
	}
	data, err := d.Encode(nil, map[bool]string{false: syntax, true: dicom.ExplicitVRLittleEndian}[dicom.SyntaxOf(syntax).Deflated])
	must(t, err)
	if dicom.SyntaxOf(syntax).Deflated {
		var packed bytes.Buffer
		w, _ := flate.NewWriter(&packed, 1)
		w.Write(data)
		must(t, w.Close())
		data = packed.Bytes()
	}
	req, err := refile(t.Context(), ingest.PutRequest{TransferSyntaxUID: syntax, Body: bytes.NewReader(data), CallingAE: "AI", Issuer: "AI"}, "")
	if err != nil {
		return nil, nil, err
	}
	if !Is(req.CallingAE) || req.Issuer != owner.Issuer {
		t.Errorf("stored from %q with the issuer %q", req.CallingAE, req.Issuer)
	}
	data, err = io.ReadAll(req.Body)
	must(t, err)
	filed, err := dicom.Decode(data, req.TransferSyntaxUID, dicom.Limits{})
	must(t, err)
	return filed, data, nil
}

func TestAResultIsRefiledInEverySyntax(t *testing.T) {
	a := newArchive(t)
	for _, syntax := range []string{dicom.ExplicitVRLittleEndian, dicom.ImplicitVRLittleEndian, "1.2.840.10008.1.2.2", "1.2.840.10008.1.2.1.99"} {
		for _, frames := range []int{1, 500} { // the scanner leaves the longer sequence in the stream
			sent := a.result(frames)
			d, data, err := a.receive(t, sent, syntax)
			must(t, err)
			got := fmt.Sprint(d.Strings(dicom.PatientID), d.Strings(dicom.IssuerOfPatientID), d.Strings(dicom.PatientName),
				d.Strings(dicom.StudyInstanceUID), d.Strings(dicom.AccessionNumber), d.Has(dicom.PatientIdentityRemoved))
			if got != "[P7] [NORTH] [Müller^Jo] [1.2.3] [A1] false" {
				t.Errorf("%s: filed as %s", syntax, got)
			}
			if n := bytes.Count(data, []byte(image)); n != frames || bytes.Contains(data, []byte("2.25.")) {
				t.Errorf("%s: %d of %d references are reversed", syntax, n, frames)
			}
			if !bytes.Equal(d.Get(dicom.PixelData).Value, sent.Get(dicom.PixelData).Value) {
				t.Errorf("%s: the pixels have changed", syntax)
			}
		}
	}
}

func TestARepeatedResultHasTheSameBytes(t *testing.T) {
	a := newArchive(t)
	_, first, err := a.receive(t, a.result(1), dicom.ExplicitVRLittleEndian)
	must(t, err)
	a.add("1.9.1", "AI"+mark)
	a.now = a.now.AddDate(0, 1, 0)
	if _, second, err := a.receive(t, a.result(1), dicom.ExplicitVRLittleEndian); err != nil || !bytes.Equal(first, second) || a.mapsMade != 1 {
		t.Errorf("the bytes differ, or the map was made %d times: %v", a.mapsMade, err)
	}
	a.add("1.2.3.4.56", "CT")
	if _, _, err := a.receive(t, a.result(1), dicom.ExplicitVRLittleEndian); err != nil || a.mapsMade != 2 {
		t.Errorf("the study has grown, and the map was made %d times: %v", a.mapsMade, err)
	}
}

func TestWhereAnObjectGoes(t *testing.T) {
	set := func(tag dicom.Tag, value string) func(*archive, *dicom.Dataset) {
		return func(_ *archive, d *dicom.Dataset) { d.SetStrings(tag, value) }
	}
	noQuorum := errors.New("no quorum")
	for name, c := range map[string]struct {
		change func(*archive, *dicom.Dataset)
		study  string // empty if the object is not refiled
		err    error
	}{
		"another Patient ID":            {change: set(dicom.PatientID, "case 12"), study: study},
		"another patient's pseudonym":   {change: set(dicom.PatientID, "ANON0000000000000002"), err: status.ErrMalformed},
		"a study of its own":            {change: set(dicom.StudyInstanceUID, "1.7"), study: "1.7"},
		"a copy that kept its UID":      {change: set(dicom.SOPInstanceUID, image)},
		"a node that lags":              {change: func(a *archive, _ *dicom.Dataset) { a.lags = true }, study: study},
		"a node that lags, cut off":     {change: func(a *archive, _ *dicom.Dataset) { a.lags, a.cutOff = true, noQuorum }, err: status.ErrResources},
		"a node that knows it, cut off": {change: func(a *archive, _ *dicom.Dataset) { a.cutOff = noQuorum }, study: study},
		"a deleted original":            {change: func(a *archive, _ *dicom.Dataset) { a.deleted = true }, err: status.ErrGone},
		"a study of its own that refers to the original": {study: study, change: func(a *archive, d *dicom.Dataset) {
			d.SetStrings(dicom.StudyInstanceUID, "1.7")
			dicom.SetItems(d, dicom.CurrentRequestedProcedureEvidenceSequence, dicom.ItemWith(dicom.StudyInstanceUID, a.UID(study)))
		}},
		"a study of its own that refers to another patient's": {err: status.ErrMalformed, change: func(a *archive, d *dicom.Dataset) {
			d.SetStrings(dicom.StudyInstanceUID, "1.7")
			dicom.SetItems(d, dicom.CurrentRequestedProcedureEvidenceSequence, dicom.ItemWith(dicom.StudyInstanceUID, a.UID("1.8")))
		}},
		"a structure set that refers to another patient's study": {err: status.ErrMalformed, change: func(a *archive, d *dicom.Dataset) {
			d.SetStrings(dicom.StudyInstanceUID, "1.7")
			frame := &dicom.Dataset{}
			dicom.SetItems(frame, dicom.RTReferencedStudySequence, dicom.ItemWith(dicom.ReferencedSOPInstanceUID, a.UID("1.8")))
			dicom.SetItems(d, dicom.ReferencedFrameOfReferenceSequence, frame)
		}},
		"a study of its own that refers to an unknown study": {study: "1.7", change: func(a *archive, d *dicom.Dataset) {
			d.SetStrings(dicom.StudyInstanceUID, "1.7")
			dicom.SetItems(d, dicom.CurrentRequestedProcedureEvidenceSequence, dicom.ItemWith(dicom.StudyInstanceUID, a.UID("1.6")))
		}},
		"a copy of an image that was deleted since": {change: func(a *archive, d *dicom.Dataset) {
			d.SetStrings(dicom.SOPInstanceUID, a.UID("1.2.3.4.54"))
		}},
		"an ordinary object, cut off": {change: func(a *archive, d *dicom.Dataset) {
			a.cutOff = noQuorum
			d.SetStrings(dicom.StudyInstanceUID, a.UID("1.6"))
			d.SetStrings(dicom.PatientID, "ANONYMOUS")
		}},
	} {
		t.Run(name, func(t *testing.T) {
			a := newArchive(t)
			sent := a.result(1)
			c.change(a, sent)
			d, _, err := a.receive(t, sent, dicom.ExplicitVRLittleEndian)
			if !errors.Is(err, c.err) || (d == nil) != (c.study == "") {
				t.Fatalf("refiled: %t, %v", d != nil, err)
			}
			if d != nil && (d.String(dicom.StudyInstanceUID) != c.study || d.String(dicom.PatientID) != owner.ID) {
				t.Errorf("filed in %s of %s", d.String(dicom.StudyInstanceUID), d.String(dicom.PatientID))
			}
		})
	}
}

func TestTheShapesAreThoseOfTheEngine(t *testing.T) {
	a := newArchive(t)
	for i := range 1000 {
		uid, id := a.UID(fmt.Sprint("1.", i)), a.Pseudonym(deid.PatientKey{ID: fmt.Sprint(i)})
		if !deid.IsUID(uid) || !isPseudonym(id) {
			t.Fatalf("%s or %s is not recognised", uid, id)
		}
	}
	for _, other := range []string{"", "2.25.", "2.25.1.2", "2.25.329800735698586629295641978511506172918", "ANON1"} {
		if deid.IsUID(other) || isPseudonym(other) {
			t.Errorf("%q is taken for a pseudonym", other)
		}
	}
}

// Storing needs no leader. The study UIDs that orders derive must not pass for de-identified ones.
func TestAnOrderedStudyDoesNotWaitForTheRing(t *testing.T) {
	s := New(Config{Projects: newArchive(t), CatchUp: func(context.Context) error {
		t.Error("the store waited for the ring")
		return nil
	}})
	header := dicom.ItemWith(dicom.SOPInstanceUID, "1.2.3", dicom.PatientID, "P7", dicom.StudyInstanceUID, dicom.DeriveUID("order", "A7"))
	if refile, err := s.Claim(t.Context(), header); refile != nil || err != nil {
		t.Errorf("the image is claimed as a result: %v", err)
	}
}
