package dicomsvc_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dicomtest"
	"osteon/dicomsvc/ingest"
	"osteon/dicomsvc/pixel"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/status"
	"osteon/dicomsvc/transform"
	"osteon/raft/catalog"
)

var adminPerson = catalog.Principal{Kind: catalog.PrincipalPerson, Name: "admin"}

// decoded reads an object of any size that is held in memory, pixel data included.
func decoded(t testing.TB, b []byte, syntax string) *dicom.Dataset {
	t.Helper()
	s := dicom.NewScanner(bytes.NewReader(b), syntax, dicom.Limits{})
	if err := s.Rest(); err != nil {
		t.Fatal(err)
	}
	return s.Dataset()
}

// pixelsOf returns everything from the pixel data element on, inflated.
func pixelsOf(t testing.TB, b []byte, syntax string) []byte {
	t.Helper()
	if syntax == dicom.DeflatedExplicitVRLittleEndian {
		d, err := dicom.Decode(b, syntax, dicom.Limits{})
		if err != nil {
			t.Fatal(err)
		}
		return d.Get(dicom.PixelData).Value
	}
	s := dicom.NewScanner(bytes.NewReader(b), syntax, dicom.Limits{})
	if _, err := s.Header(); err != nil {
		t.Fatal(err)
	}
	return b[s.Offset():]
}

// TestCorrectedObjectsLeave: in every kind of transfer syntax a moved study leaves with the other patient and nothing of the first, what was
// there before is noted, pixel data are the same bytes, lengths are right; and the original is there bit for bit.
func TestCorrectedObjectsLeave(t *testing.T) {
	t.Parallel()
	s := newSolo(t)
	ctx := context.Background()
	type sent struct {
		syntax string
		data   []byte
	}
	objects := map[string]sent{}
	put := func(syntax string, data []byte) {
		r, err := s.archive.Put(ctx, ingest.PutRequest{Principal: anyone, TransferSyntaxUID: syntax, Body: bytes.NewReader(data), CallingAE: "TEST"})
		if err != nil {
			t.Fatalf("%s: %v", syntax, err)
		}
		objects[r.SOPInstanceUID] = sent{syntax, data}
	}
	native := []string{dicom.ExplicitVRLittleEndian, dicom.ImplicitVRLittleEndian, dicom.ExplicitVRBigEndian, dicom.DeflatedExplicitVRLittleEndian}
	for i, syntax := range append(native, dicom.RLELossless) {
		plain := decoded(t, object(t, "1.2.3", "1.2.3.1", fmt.Sprintf("1.2.3.1.%d", i+1), 3000, "WRONG"), dicom.ExplicitVRLittleEndian)
		d := &dicom.Dataset{}
		for _, el := range plain.Elements {
			if el.Tag != dicom.PixelData {
				d.Set(el)
			}
		}
		d.SetStrings(dicom.SpecificCharacterSet, "ISO_IR 100")
		d.Set(dicom.Element{Tag: dicom.PatientName, VR: dicom.PN, Value: []byte("M\xfcller^Hans")})
		d.SetStrings(dicom.PatientAddress, "Wrong Street 1")
		d.SetStrings(dicom.PatientWeight, "70")
		d.SetStrings(dicom.InstitutionName, "Here")
		d.Set(dicom.Element{Tag: dicom.PixelData, VR: dicom.OW, Value: bytes.Repeat([]byte{1, 2, 3, byte(i)}, 800)})
		if syntax != dicom.RLELossless {
			put(syntax, encoded(t, d, syntax))
			continue
		}
		d.Remove(dicom.PixelData)
		b := dicom.AppendElementHeader(append(encoded(t, d, syntax), compressedIcon...), true, false, dicom.PixelData, dicom.OB, 0xFFFFFFFF)
		b = append(b, 0xFE, 0xFF, 0, 0xE0, 0, 0, 0, 0) // no offset table
		b = append(b, 0xFE, 0xFF, 0, 0xE0, 4, 0, 0, 0, 9, 8, 7, 6)
		put(syntax, append(b, 0xFE, 0xFF, 0xDD, 0xE0, 0, 0, 0, 0))
		put(dicom.ExplicitVRLittleEndian, encoded(t, underUID(d, "1.2.3.1.99"), dicom.ExplicitVRLittleEndian)) // without pixel data
	}
	eventually(t, "everything is in the catalog", func() bool { return s.archive.Backlog().Waiting() == 0 })
	move := curate.Decision{
		Correction: catalog.Correction{Kind: catalog.MoveStudy, Study: "1.2.3", To: catalog.PatientKey{ID: "RIGHT", Issuer: "H"}, Why: "test"},
		Values:     map[string]string{"PatientName": "Žižka^Jan", "PatientBirthDate": "19800102"},
	}
	if _, err := s.archive.Correct(ctx, adminPerson, move); !errors.Is(err, status.ErrNotFound) {
		t.Errorf("to a patient who is not there: %v", err)
	}
	move.New = true
	for _, wrong := range []catalog.Correction{
		{Kind: catalog.MoveStudy, Study: "1.2.3", To: catalog.PatientKey{ID: `A\B`}, Why: "test"},
		{Kind: catalog.MoveSeries, Study: "1.2.3", Series: "1.2.3.1", ToUID: "no-uid", Why: "test"},
	} {
		if _, err := s.archive.Correct(ctx, adminPerson, curate.Decision{Correction: wrong, New: true, Values: move.Values}); !errors.Is(err, status.ErrMalformed) {
			t.Errorf("%v to %q %q: %v", wrong.Kind, wrong.To.ID, wrong.ToUID, err)
		}
	}
	if _, err := s.archive.Correct(ctx, adminPerson, move); err != nil {
		t.Fatal(err)
	}
	for _, sealed := range []bool{false, true} {
		if sealed {
			if err := s.archive.Sealer().SealNow(ctx, "1.2.3"); err != nil {
				t.Fatal(err)
			}
		}
		n := 0
		for in, err := range s.archive.Instances(ctx, anyone, query.Selection{StudyInstanceUIDs: []string{"1.2.3"}}) {
			if err != nil {
				t.Fatal(err)
			}
			n++
			checkMoved(t, s, in, objects[in.SOPInstanceUID].data, sealed)
		}
		if n != len(objects) {
			t.Errorf("%d of %d instances leave", n, len(objects))
		}
		for uid, o := range objects {
			if got := s.get(query.Selection{SOPInstanceUIDs: []string{uid}, Original: true}); len(got) != 1 || !bytes.Equal(got[0], o.data) {
				t.Errorf("%s, sealed %t: the original is not what was received", dicom.SyntaxOf(o.syntax).Name, sealed)
			}
		}
	}
}

// compressedIcon is an Icon Image Sequence whose pixel data are encapsulated (PS3.3 §C.7.6.1.1.6).
var compressedIcon = []byte("\x88\x00\x00\x02SQ\x00\x00\xFF\xFF\xFF\xFF\xFE\xFF\x00\xE0\xFF\xFF\xFF\xFF" +
	"\xE0\x7F\x10\x00OB\x00\x00\xFF\xFF\xFF\xFF" + "\xFE\xFF\x00\xE0\x00\x00\x00\x00" + "\xFE\xFF\x00\xE0\x04\x00\x00\x00icon" +
	"\xFE\xFF\xDD\xE0\x00\x00\x00\x00" + "\xFE\xFF\x0D\xE0\x00\x00\x00\x00" + "\xFE\xFF\xDD\xE0\x00\x00\x00\x00")

func underUID(d *dicom.Dataset, uid string) *dicom.Dataset {
	d = d.Clone()
	d.SetStrings(dicom.SOPInstanceUID, uid)
	return d
}

func checkMoved(t *testing.T, s *solo, in *retrieve.Instance, stored []byte, sealed bool) {
	t.Helper()
	what := fmt.Sprintf("%s, sealed %t", dicom.SyntaxOf(in.TransferSyntaxUID).Name, sealed)
	o, err := s.archive.Open(context.Background(), anyone, in)
	if err != nil {
		t.Fatalf("%s: %v", what, err)
	}
	defer o.Close()
	var out bytes.Buffer
	if n, err := o.WriteTo(&out); err != nil || n != o.Size() || n != int64(out.Len()) || n%2 != 0 {
		t.Fatalf("%s: wrote %d of %d bytes, said %d: %v", what, out.Len(), o.Size(), n, err)
	}
	header, err := s.archive.Header(context.Background(), anyone, in)
	if err != nil {
		t.Fatal(err)
	}
	for where, d := range map[string]*dicom.Dataset{"object": decoded(t, out.Bytes(), in.TransferSyntaxUID), "header": header} {
		for tag, want := range map[dicom.Tag]string{
			dicom.PatientID: "RIGHT", dicom.IssuerOfPatientID: "H", dicom.PatientName: "Žižka^Jan", dicom.PatientBirthDate: "19800102",
			dicom.PatientAddress: "", dicom.PatientWeight: "70", dicom.InstitutionName: "Here", dicom.StudyInstanceUID: "1.2.3",
		} {
			if got := d.String(tag); got != want {
				t.Errorf("%s, %s: %s is %q, want %q", what, where, tag.Keyword(), got, want)
			}
		}
		notes := d.Get(dicom.OriginalAttributesSequence)
		if notes == nil || len(notes.Items) != 1 || notes.Items[0].Get(dicom.ModifiedAttributesSequence) == nil {
			t.Fatalf("%s, %s: no original attributes", what, where)
		}
		before := notes.Items[0].Get(dicom.ModifiedAttributesSequence).Items[0]
		for _, tag := range []dicom.Tag{dicom.PatientName, dicom.PatientID, dicom.PatientAddress} {
			if el := before.Get(tag); el == nil || !el.IsEmpty() { // that it changed is told, not who the other patient is
				t.Errorf("%s, %s: before, %s was %v", what, where, tag.Keyword(), el)
			}
		}
	}
	if bytes.Contains(out.Bytes(), compressedIcon) != bytes.Contains(stored, compressedIcon) {
		t.Errorf("%s: the icon changed", what)
	}
	if !bytes.Equal(pixelsOf2(t, out.Bytes(), in), pixelsOf2(t, stored, in)) {
		t.Errorf("%s: pixel data changed", what)
	}
	if slices.Contains([]string{dicom.ImplicitVRLittleEndian, dicom.DeflatedExplicitVRLittleEndian}, in.TransferSyntaxUID) {
		r, err := transform.Rewrite(t.Context(), pixel.Codecs{}, o, in.TransferSyntaxUID, dicom.ExplicitVRLittleEndian)
		if err != nil {
			t.Fatal(err)
		}
		var again bytes.Buffer
		if _, err := r.WriteTo(&again); err != nil {
			t.Fatal(err)
		}
		if d := decoded(t, again.Bytes(), dicom.ExplicitVRLittleEndian); d.String(dicom.PatientID) != "RIGHT" {
			t.Errorf("%s: rewritten it names %q", what, d.String(dicom.PatientID))
		}
	}
}

func pixelsOf2(t testing.TB, b []byte, in *retrieve.Instance) []byte {
	if in.PixelOffset == in.Size && in.TransferSyntaxUID != dicom.DeflatedExplicitVRLittleEndian {
		return nil
	}
	return pixelsOf(t, b, in.TransferSyntaxUID)
}

// TestDocumentsFollowMovedSeries: a document that refers to images by their study names the one that shows them now, and notes what it said.
func TestDocumentsFollowMovedSeries(t *testing.T) {
	t.Parallel()
	s := newSolo(t)
	ctx := context.Background()
	for _, data := range [][]byte{
		object(t, "1.2.3", "1.2.3.1", "1.2.3.1.1", 1000, "P1"), object(t, "1.2.3", "1.2.3.2", "1.2.3.2.1", 1000, "P1"),
		rejectionNote(t, "113000", "1.2.3", "1.2.3.1", "1.2.3.99.1", "1.2.3.1.1"), // of interest: it rejects nothing
	} {
		if _, err := s.archive.Put(ctx, ingest.PutRequest{Principal: anyone, TransferSyntaxUID: dicom.ExplicitVRLittleEndian, Body: bytes.NewReader(data)}); err != nil {
			t.Fatal(err)
		}
	}
	eventually(t, "everything is in the catalog", func() bool { return s.archive.Backlog().Waiting() == 0 })
	referred := func(original bool) (d *dicom.Dataset, study string) {
		t.Helper()
		got := s.get(query.Selection{SOPInstanceUIDs: []string{"1.2.3.99.1"}, Original: original})
		if len(got) != 1 {
			t.Fatalf("%d documents", len(got))
		}
		d = decoded(t, got[0], dicom.ExplicitVRLittleEndian)
		return d, d.Get(dicom.CurrentRequestedProcedureEvidenceSequence).Items[0].String(dicom.StudyInstanceUID)
	}
	move := curate.Decision{New: true, Correction: catalog.Correction{Kind: catalog.MoveSeries, Study: "1.2.3", Series: "1.2.3.2", ToUID: "1.2.8", Why: "test"}}
	if _, err := s.archive.Correct(ctx, adminPerson, move); err != nil {
		t.Fatal(err)
	}
	if _, study := referred(false); study != "1.2.3" {
		t.Errorf("another series was moved, and the document refers to study %s", study)
	}
	move.Series, move.ToUID = "1.2.3.1", "1.2.9"
	record, err := s.archive.Correct(ctx, adminPerson, move)
	if err != nil {
		t.Fatal(err)
	}
	d, study := referred(false)
	if study != "1.2.9" || d.String(dicom.StudyInstanceUID) != "1.2.3" || len(d.Get(dicom.OriginalAttributesSequence).Items) != 1 {
		t.Errorf("the document refers to study %s: %v", study, d)
	}
	if _, study := referred(true); study != "1.2.3" {
		t.Errorf("the original refers to study %s", study)
	}
	if _, err := s.archive.UndoCorrection(ctx, adminPerson, record.Number, "test"); err != nil {
		t.Fatal(err)
	}
	if _, study := referred(false); study != "1.2.3" {
		t.Errorf("undone, and the document refers to study %s", study)
	}
}

// TestCorrectedSamplesLeave: objects of many modalities leave with a corrected study and all else that they had.
func TestCorrectedSamplesLeave(t *testing.T) {
	t.Parallel()
	correctedSamplesLeave(t, dicomtest.Dir(t))
}

func correctedSamplesLeave(t *testing.T, dir string) {
	s := newSolo(t)
	ctx := context.Background()
	files, err := filepath.Glob(filepath.Join(dir, "*.dcm"))
	if err != nil || len(files) == 0 {
		t.Fatal(files, err)
	}
	studies := map[string]bool{}
	for _, file := range files {
		b, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		_, syntax, body, err := dicom.ReadPart10(bytes.NewReader(b))
		if err != nil {
			t.Fatal(file, err)
		}
		r, err := s.archive.Put(ctx, ingest.PutRequest{Principal: anyone, TransferSyntaxUID: syntax, Body: body})
		if err != nil {
			t.Fatal(file, err)
		}
		studies[r.StudyInstanceUID] = true
	}
	eventually(t, "everything is in the catalog", func() bool { return s.archive.Backlog().Waiting() == 0 })
	for study := range studies {
		before := s.get(query.Selection{StudyInstanceUIDs: []string{study}})
		_, err := s.archive.Correct(ctx, adminPerson, curate.Decision{
			Correction: catalog.Correction{Kind: catalog.CorrectStudy, Study: study, Why: "test"}, Values: map[string]string{"AccessionNumber": "CORRECTED"},
		})
		if err != nil {
			t.Fatal(err)
		}
		i := 0
		for in, err := range s.archive.Instances(ctx, anyone, query.Selection{StudyInstanceUIDs: []string{study}}) {
			if err != nil {
				t.Fatal(err)
			}
			after := s.get(query.Selection{SOPInstanceUIDs: []string{in.SOPInstanceUID}})[0]
			old, now := decoded(t, before[i], in.TransferSyntaxUID), decoded(t, after, in.TransferSyntaxUID)
			i++
			if now.String(dicom.AccessionNumber) != "CORRECTED" {
				t.Errorf("accession number is %q", now.String(dicom.AccessionNumber))
			}
			for _, tag := range []dicom.Tag{dicom.AccessionNumber, dicom.OriginalAttributesSequence} {
				old.Remove(tag)
				now.Remove(tag)
			}
			if a, b := summary(old), summary(now); a != b {
				t.Errorf("%s: other attributes changed:\n%s\n%s", dicom.SyntaxOf(in.TransferSyntaxUID).Name, a, b)
			}
		}
	}
}

// summary returns tags, representations and values of a data set without group lengths.
func summary(d *dicom.Dataset) string {
	var b strings.Builder
	for i := range d.Elements {
		el := &d.Elements[i]
		if el.Tag.IsGroupLength() {
			continue
		}
		fmt.Fprintf(&b, "%v %v %x", el.Tag, el.VR, el.Value)
		if el.Bulk != nil {
			fmt.Fprint(&b, el.Bulk.Length)
		}
		for _, item := range el.Items {
			b.WriteString("[" + summary(item) + "]")
		}
		b.WriteString("\n")
	}
	return b.String()
}

func encoded(t testing.TB, d *dicom.Dataset, syntax string) []byte {
	t.Helper()
	b, err := d.Encode(nil, syntax)
	if err != nil {
		t.Fatal(err)
	}
	return b
}
