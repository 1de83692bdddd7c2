package bench

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dicomtest"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/dul"
)

// writeFile makes a DICOM file, without preamble and meta information where there is no instance to write them for.
func writeFile(t testing.TB, path string, in *Instance, data io.WriterTo) {
	t.Helper()
	f, err := os.Create(path)
	if err == nil && in != nil {
		_, err = f.Write(in.fileHead())
	}
	if err == nil {
		_, err = data.WriteTo(f)
	}
	if err := errors.Join(err, f.Close()); err != nil {
		t.Fatal(err)
	}
}

// contentOf returns the names in a file and the digest of what it says.
func contentOf(t *testing.T, path string) (names *Instance, content [32]byte) {
	t.Helper()
	raw, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	h, err := readHead(bytes.NewReader(raw))
	if err != nil {
		t.Fatal(err)
	}
	_, _, body, _ := dicom.ReadPart10(bytes.NewReader(raw))
	if content, err = dicom.ContentDigest(body, h.syntax); err != nil {
		t.Fatal(err)
	}
	return &Instance{SOPInstanceUID: h.header.String(dicom.SOPInstanceUID), SeriesInstanceUID: h.header.String(dicom.SeriesInstanceUID), TransferSyntax: h.syntax,
		StudyInstanceUID: h.header.String(dicom.StudyInstanceUID), PatientID: h.header.String(dicom.PatientID), AccessionNumber: h.header.String(dicom.AccessionNumber)}, content
}

// What is sent of a file says what the file says, save for the new names: under its old ones it is the same again.
func TestFilesAreSentUnderNewNames(t *testing.T) {
	filesAreSentUnderNewNames(t, dicomtest.Dir(t))
}

func filesAreSentUnderNewNames(t *testing.T, samples string) {
	writeFile(t, filepath.Join(samples, "README.md"), nil, strings.NewReader("This file is not DICOM.\n"))
	d, err := ReadDirectory(t.Context(), samples)
	if err != nil {
		t.Fatal(err)
	}
	paths, _ := filepath.Glob(samples + "/*.dcm")
	if len(d.files) != len(paths) || d.LeftOut != 1 { // README.md
		t.Fatalf("%d instances, %d files left out; want %d and 1", len(d.files), d.LeftOut, len(paths))
	}
	sent, back := filepath.Join(t.TempDir(), "sent"), filepath.Join(t.TempDir(), "back")
	seen := map[string]bool{}
	for _, source := range []*Source{d.Source(3), d.Source(4)} {
		for n := range 2 * len(d.files) {
			in := source.Instance(n)
			writeFile(t, sent, in, in)
			names, _ := contentOf(t, sent)
			if names.SOPInstanceUID != in.SOPInstanceUID || names.SeriesInstanceUID != in.SeriesInstanceUID || names.StudyInstanceUID != in.StudyInstanceUID ||
				names.PatientID != in.PatientID || names.AccessionNumber != in.AccessionNumber {
				t.Errorf("%s was sent as %+v, want %+v", in.file.path, names, in)
			}
			if seen[in.SOPInstanceUID] || !dicom.ValidUID(in.SOPInstanceUID) || digestOf(t, in) != digestOf(t, d.Source(source.Seed).Instance(n)) {
				t.Errorf("%s was sent before under this UID, or would be something else the next time", in.file.path)
			}
			seen[in.SOPInstanceUID] = true
			old, want := contentOf(t, in.file.path)
			old.file = &file{path: sent}
			writeFile(t, back, old, old)
			if _, got := contentOf(t, back); got != want {
				t.Errorf("%s was sent with other content", in.file.path)
			}
		}
	}
}

// The name of a file may be a patient's, and a query asks for one: no error has either, whether the file or the archive is gone.
func TestErrorsNameNobody(t *testing.T) {
	path := filepath.Join(t.TempDir(), "DOE^JANE")
	in := NewSource(Profiles["tiny"], 1).Instance(0)
	writeFile(t, path, in, in)
	d, err := ReadDirectory(t.Context(), filepath.Dir(path))
	if err == nil {
		err = errors.Join(os.Remove(path), os.Mkdir(path, 0o700)) // opened like a file, and fails when it is read
	}
	if err != nil {
		t.Fatal(err)
	}
	family, _, _ := strings.Cut(in.PatientName, "^")
	sent := d.Source(1).Instance(0)
	_, stored := sent.WriteTo(io.Discard)
	_, shown := sent.file.frame(io.Discard)
	byName, _ := LookupSearch("name-prefix")
	gone, load := Target{Web: "http://127.0.0.1:1"}, Load{Count: 1}
	_, asked := FindWeb(t.Context(), gone, d.Source(1), 1, byName, load)
	_, posted := StoreWeb(t.Context(), gone, d.Source(1), 0, 1, load)
	for _, err := range []error{stored, shown, asked, posted} {
		if err == nil || strings.Contains(err.Error(), "DOE") || strings.Contains(err.Error(), family) {
			t.Errorf("%v", err)
		}
	}
}

// picky takes no presentation context of the first IDs.
type picky struct{ *sink }

func (p picky) Associate(ctx context.Context, r *dul.Request) dimse.Decision {
	decision := p.sink.Associate(ctx, r)
	for i := range decision.Acceptance.Contexts {
		if pc := &decision.Acceptance.Contexts[i]; pc.ID < 2*40 {
			pc.Result = dul.ContextAbstractSyntax
		}
	}
	return decision
}

// A directory may have more SOP classes than an association has contexts, and an archive need not take them all: what it does not take is an
// error, and no reason to give up. What would hide other instances is not sent.
func TestFilesOfManyKinds(t *testing.T) {
	dir := t.TempDir()
	for i := range 200 {
		in := NewSource(Profiles["tiny"], uint64(i)).Instance(0)
		in.SOPClass = fmt.Sprintf("1.2.3.%d", i)
		in.head = in.header(in.source.Profile, 1, 1, time.Time{})
		writeFile(t, filepath.Join(dir, fmt.Sprint(i)), nil, in)
	}
	var note, title dicom.Dataset
	for _, tag := range []dicom.Tag{dicom.SOPClassUID, dicom.SOPInstanceUID, dicom.StudyInstanceUID, dicom.SeriesInstanceUID} {
		note.SetStrings(tag, "1.2.3")
	}
	title.SetStrings(dicom.CodeValue, "113001")
	title.SetStrings(dicom.CodingSchemeDesignator, "DCM")
	note.Set(dicom.Element{Tag: dicom.ConceptNameCodeSequence, VR: dicom.SQ, Items: []*dicom.Dataset{&title}})
	data, err := note.Encode(nil, TransferSyntax)
	if err != nil {
		t.Fatal(err)
	}
	writeFile(t, filepath.Join(dir, "note"), nil, bytes.NewBuffer(data))
	d, err := ReadDirectory(t.Context(), dir)
	if err != nil || d.Notes != 1 {
		t.Fatalf("%v, %v; want a rejection note", d, err)
	}
	for _, load := range []Load{{Count: 200}, {Count: 200, Window: 4, Workers: 2}} {
		s := &sink{uids: map[string]bool{}}
		result, err := Store(t.Context(), Target{DIMSE: serve(t, picky{s}), AET: "SINK"}, d.Source(1), 0, load)
		if err != nil {
			t.Fatal(err)
		}
		if result.Instances != 120 || result.Errors != 80 || len(s.uids) != 120 { // 40 of each association's contexts
			t.Errorf("%+v: %d stored, %d errors (%s), %d arrived; want 120, 80, 120", load, result.Instances, result.Errors, result.FirstError, len(s.uids))
		}
	}
}

// BenchmarkDirectory is what the client can do with files of 0.5 MB that the system has in memory.
func BenchmarkDirectory(b *testing.B) {
	dir, generated := b.TempDir(), NewSource(Profiles["ct"], 1)
	for i := range 400 {
		in := generated.Instance(i)
		writeFile(b, filepath.Join(dir, fmt.Sprint(i)), in, in)
	}
	d, err := ReadDirectory(b.Context(), dir)
	if err != nil {
		b.Fatal(err)
	}
	target := startSink(b, &sink{})
	b.SetBytes(generated.Profile.PixelBytes())
	b.ResetTimer()
	result, err := Store(b.Context(), target, d.Source(1), 0, Load{Workers: 2, Count: b.N})
	if err != nil {
		b.Fatal(err)
	}
	b.ReportMetric(result.PerSecond(), "instances/s")
}

// A kept header is sent like a parsed one, and is not used once its file has changed.
func TestKeptHeadersFollowTheirFiles(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	first := NewSource(Profiles["tiny"], 1).Instance(0)
	writeFile(t, path, first, first)
	d, err := ReadDirectory(t.Context(), filepath.Dir(path))
	if err != nil {
		t.Fatal(err)
	}
	for _, profile := range []string{"tiny", "small"} {
		content := NewSource(Profiles[profile], 1).Instance(0)
		writeFile(t, path, content, content)
		for n := range 3 {
			kept, parsed := d.Source(1).Instance(n), d.Source(1).Instance(n)
			parsed.file = &file{path: path}
			if digestOf(t, kept) != digestOf(t, parsed) {
				t.Errorf("pass %d over the %s file sent other bytes than the file has", n, profile)
			}
		}
	}
	if d.heads.of(&d.files[0]) == nil {
		t.Error("the header was not kept")
	}
}
