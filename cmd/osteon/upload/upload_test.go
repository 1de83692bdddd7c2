package upload

import (
	"archive/zip"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"osteon/cmd/osteon/term"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dicomtest"
	"osteon/dicomsvc/importer"
	"osteon/dicomsvc/query"
	"osteon/node"
	"osteon/node/admin"
	"osteon/node/config"
	"osteon/raft/catalog"
)

const pdf = "%PDF-1.4\n1 0 obj<<>>endobj\ntrailer<<>>\n%%EOF\n"

// A site is a real node, reached over its admin socket.
type site struct {
	*testing.T
	node *node.Node
	dir  string
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newSite(t *testing.T) site {
	cfg := config.Config{Dir: filepath.Join(t.TempDir(), "a1")}
	free, err := net.ListenPacket("udp", "127.0.0.1:0")
	check(t, err)
	cfg.Link.Listen, cfg.DIMSE.Listen, cfg.HTTP.Listen = free.LocalAddr().String(), "127.0.0.1:0", "127.0.0.1:0"
	check(t, free.Close())
	cfg.HTTP.Trial = true
	cfg.Fill()
	env := config.Env{Log: slog.New(slog.DiscardHandler)}
	_, err = node.Init(t.Context(), cfg, env, node.InitRequest{RingName: "test", NodeName: "a1", Site: "a"})
	check(t, err)
	n, err := node.Open(cfg, env)
	check(t, err)
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- n.Serve(ctx) }()
	t.Cleanup(func() { stop(); <-ended })
	for n.Ready() != nil {
		time.Sleep(10 * time.Millisecond)
	}
	return site{t, n, cfg.Dir}
}

func (s site) system() catalog.Principal { return admin.SocketCaller(s.node.ID()) }

// run imports, and compares the counts of stored, duplicate, skipped, kept and failed files.
func (s site) run(cfg Config, want string, paths ...string) *Summary {
	s.Helper()
	cfg.Client, cfg.Open = admin.Dial(s.dir), os.Open
	sum, err := Run(s.Context(), cfg, paths)
	check(s.T, err)
	if got := fmt.Sprint(sum.Stored, sum.Duplicates, sum.Skipped, len(sum.Kept), len(sum.Failed)); got != want {
		s.Fatalf("got %s, want %s:\n%s", got, want, printed(sum))
	}
	return sum
}

func printed(sum *Summary) string {
	var text strings.Builder
	sum.Print(&text)
	return text.String()
}

// stored returns the data set of the first instance of a study.
func (s site) stored(study string) (*dicom.Dataset, []byte) {
	s.Helper()
	a := s.node.Archive()
	for in, err := range a.Queries().Instances(s.Context(), s.system(), query.Selection{StudyInstanceUIDs: []string{study}}) {
		check(s.T, err)
		o, err := a.Retrieval().Open(s.Context(), s.system(), in)
		check(s.T, err)
		defer o.Close()
		var b bytes.Buffer
		_, err = o.WriteTo(&b)
		check(s.T, err)
		d, err := dicom.Decode(b.Bytes(), in.TransferSyntaxUID, dicom.Limits{})
		check(s.T, err)
		return d, b.Bytes()
	}
	s.Fatalf("study %s is empty", study)
	return nil, nil
}

// object returns a generated file as the only instance of a study.
func object(t *testing.T, name, study, patient string, more ...any) []byte {
	return dicomtest.Variant(t, name, "", func(d *dicom.Dataset) {
		d.Remove(dicom.IssuerOfPatientID)
		for _, el := range dicom.ItemWith(append([]any{
			dicom.StudyInstanceUID, study, dicom.SeriesInstanceUID, study + ".1", dicom.SOPInstanceUID, study + ".1.1",
			dicom.PatientID, patient, dicom.PatientBirthDate, "19700101",
		}, more...)...).Elements {
			d.Set(el)
		}
	})
}

func folder(t *testing.T, files map[string][]byte) string {
	dir := t.TempDir()
	for name, content := range files {
		check(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o700))
		check(t, os.WriteFile(filepath.Join(dir, name), content, 0o600))
	}
	return dir
}

func zipped(t *testing.T, files map[string][]byte) []byte {
	var b bytes.Buffer
	w := zip.NewWriter(&b)
	for name, content := range files {
		entry, err := w.CreateHeader(&zip.FileHeader{Name: name, Method: zip.Store})
		check(t, err)
		entry.Write(content)
	}
	check(t, w.Close())
	return b.Bytes()
}

// disc returns three images of a patient, with a DICOMDIR and a viewer of two files.
func disc(t *testing.T, root string) map[string][]byte {
	files := map[string][]byte{"VIEWER/view.exe": []byte("MZ\x90\x00"), "VIEWER/manual.pdf": []byte(pdf)}
	var directory dicom.Directory
	for i := range 3 {
		file := object(t, "ct-small.dcm", fmt.Sprint(root, ".", i+1), "OUT"+root)
		_, syntax, body, err := dicom.ReadPart10(bytes.NewReader(file))
		check(t, err)
		bare, _ := io.ReadAll(body)
		d, err := dicom.Decode(bare, syntax, dicom.Limits{})
		check(t, err)
		name := fmt.Sprint("IM", i)
		directory.Add(d, d.String(dicom.SOPClassUID), d.String(dicom.SOPInstanceUID), syntax, "DICOM", name)
		files["DICOM/"+name] = [][]byte{file, file[132:], bare}[i]
	}
	var err error
	files["DICOMDIR"], err = directory.Encode(dicom.AppendMeta(nil, "1.2.840.10008.1.3.10", root+".9", dicom.ExplicitVRLittleEndian, "1.2.3", "", ""))
	check(t, err)
	return files
}

func TestImport(t *testing.T) {
	shared := newSite(t)
	local := object(t, "ct-small.dcm", "1.1", "L1", dicom.SpecificCharacterSet, "ISO_IR 192", dicom.PatientName, "Müller^Jo")
	shared.run(Config{}, "1 0 0 0 0", folder(t, map[string][]byte{"a": local}))
	for name, test := range map[string]func(site){
		"disc": testDisc, "damage": testDamage, "archives": testArchives, "patient": testPatient,
		"documents": testDocuments, "order": testOrder, "refusals": testRefusals,
		"solid": testSolid, "directory": testDirectory, "copies": testCopies, "people": testPeople,
		"passed over": testPassedOver, "again": testAgain, "outside ID": testOutsideID,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(site{t, shared.node, shared.dir})
		})
	}
}

var toLocal = Config{To: admin.ImportAddress{Patient: "L1"}, SamePerson: true}

func testDisc(s site) {
	files := disc(s.T, "2")
	dir := folder(s.T, files)
	if text := printed(s.run(Config{DryRun: true}, "3 0 3 0 0", dir)); !strings.Contains(text, "Patient OUT2") || !strings.Contains(text, "2.3: 1 file, 1 new") {
		s.Errorf("the dry run printed:\n%s", text)
	}
	check(s.T, s.run(Config{}, "3 0 3 0 0", dir).Err())
	s.run(Config{}, "0 3 3 0 0", dir)
	s.run(Config{DryRun: true}, "0 3 3 0 0", dir)
	if _, got := s.stored("2.3"); !bytes.Equal(got, files["DICOM/IM2"]) {
		s.Error("the stored data set differs from the file")
	}
}

func testDamage(s site) {
	files := disc(s.T, "3")
	delete(files, "DICOM/IM1")
	files["DICOM/IM2"] = make([]byte, 4096)
	files["cut"] = object(s.T, "ct-small.dcm", "3.4", "X")[:20000]
	files["empty.dcm"] = nil
	flipped := zipped(s.T, map[string][]byte{"x": object(s.T, "mr-implicit.dcm", "3.5", "X")})
	flipped[100_000] ^= 1
	files["flipped.zip"] = flipped
	sum := s.run(Config{}, "1 0 3 0 5", folder(s.T, files))
	for _, want := range []string{"IM1: the DICOMDIR lists this file, but it is missing", "IM2: the DICOMDIR lists", "cut: ", "empty.dcm: ", "flipped.zip/x: read the file: zip: checksum"} {
		if !strings.Contains(printed(sum), want) {
			s.Errorf("%q is not in:\n%s", want, printed(sum))
		}
	}
	if !errors.Is(sum.Err(), term.ErrPartly) {
		s.Errorf("got %v, want ErrPartly", sum.Err())
	}
	// The node checks an archive that it opens itself, too.
	s.run(Config{}, "0 0 0 0 1", folder(s.T, map[string][]byte{"outer.zip": zipped(s.T, map[string][]byte{"inner.zip": flipped})}))
	s.run(Config{}, "1 0 0 0 0", folder(s.T, map[string][]byte{"x": object(s.T, "mr-implicit.dcm", "3.5", "X")}))
}

func testArchives(s site) {
	files := disc(s.T, "4")
	files["../../padding"] = make([]byte, 3<<20) // more than a node keeps in memory
	inner := zipped(s.T, files)
	var outcomes []string
	for _, size := range []int{importer.PreviewBytes, len(inner)} {
		check(s.T, admin.Dial(s.dir).PreviewImport(s.Context(), admin.ImportFile{Name: "d.zip", Body: bytes.NewReader(inner[:size]), Size: int64(len(inner))},
			func(r importer.Result) { outcomes = append(outcomes, string(r.Outcome)) }))
	}
	if slices.Sort(outcomes); strings.Join(outcomes, " ") != "incomplete new new new skipped skipped skipped skipped" {
		s.Errorf("previews: %v", outcomes)
	}
	dir := folder(s.T, map[string][]byte{"inner.zip": inner, "outer.zip": zipped(s.T, map[string][]byte{"inner.zip": inner})})
	s.run(toLocal, "3 0 4 0 0", filepath.Join(dir, "outer.zip"))
	s.run(toLocal, "0 3 4 0 0", filepath.Join(dir, "inner.zip"))

	deep := []byte(pdf)
	for range 6 {
		deep = zipped(s.T, map[string][]byte{"a": deep})
	}
	s.run(Config{}, "0 0 0 0 1", folder(s.T, map[string][]byte{"deep.zip": deep}))
}

func testPatient(s site) {
	files := map[string][]byte{}
	for i, name := range dicomtest.Names() {
		files[fmt.Sprint("5.", i+1)] = object(s.T, name, fmt.Sprint("5.", i+1), "OUT5")
	}
	dir, dry := folder(s.T, files), toLocal
	dry.DryRun = true
	s.run(dry, fmt.Sprint(len(files), " 0 0 0 0"), dir)
	s.run(toLocal, fmt.Sprint(len(files), " 0 0 0 0"), dir)
	for _, cfg := range []Config{toLocal, {}} {
		s.run(cfg, fmt.Sprint("0 ", len(files), " 0 0 0"), dir)
	}
	for study, file := range files {
		_, syntax, body, err := dicom.ReadPart10(bytes.NewReader(file))
		check(s.T, err)
		sent, _ := io.ReadAll(body)
		was, err := dicom.Decode(sent, syntax, dicom.Limits{})
		check(s.T, err)
		d, got := s.stored(study)
		notes := dicom.ItemsOf(d, dicom.OriginalAttributesSequence)
		if d.String(dicom.PatientID) != "L1" || d.String(dicom.PatientName) != "Müller^Jo" || len(notes) != 1 {
			s.Fatalf("%s: patient %q %q with %d notes", study, d.String(dicom.PatientID), d.String(dicom.PatientName), len(notes))
		}
		old := dicom.ItemsOf(notes[0], dicom.ModifiedAttributesSequence)[0]
		if old.String(dicom.PatientID) != "OUT5" || old.String(dicom.PatientName) != was.String(dicom.PatientName) || notes[0].String(dicom.ReasonForTheAttributeModification) != "COERCE" {
			s.Errorf("%s: the original patient is %q %q", study, old.String(dicom.PatientID), old.String(dicom.PatientName))
		}
		switch pixels := was.Get(dicom.PixelData); {
		case pixels == nil:
		case pixels.Bulk == nil && !bytes.Equal(pixels.Value, d.Get(dicom.PixelData).Value), pixels.Bulk != nil && !bytes.HasSuffix(got, sent[pixels.Bulk.Offset:]):
			s.Errorf("%s: the pixels changed", study)
		}
	}
}

func testDocuments(s site) {
	dir := folder(s.T, map[string][]byte{"letter.pdf": []byte(pdf), "image": object(s.T, "ct-small.dcm", "6.1", "P6")})
	letter := filepath.Join(dir, "letter.pdf")
	s.run(Config{}, "1 0 1 0 0", dir)
	s.run(Config{}, "0 0 0 0 1", letter)
	sum := s.run(toLocal, "1 0 0 0 0", letter)
	s.run(toLocal, "0 1 0 0 0", letter)
	if d, b := s.stored(sum.Studies[0].Study); d.String(dicom.PatientName) != "Müller^Jo" || !bytes.Contains(b, []byte(pdf)) {
		s.Errorf("the document is of %q, or has changed", d.String(dicom.PatientName))
	}
	if got := s.run(Config{To: admin.ImportAddress{Study: "6.1"}}, "1 0 0 0 0", letter).Studies[0]; got.Study != "6.1" || got.Patient != "P6" {
		s.Errorf("the document went to %+v", got)
	}
}

func testOrder(s site) {
	order := dicom.ItemWith(dicom.PatientID, "W7", dicom.PatientName, "New^Pat", dicom.AccessionNumber, "A7", dicom.StudyInstanceUID, "7.1", dicom.RequestedProcedureID, "R7")
	dicom.AddItem(order, dicom.ScheduledProcedureStepSequence, dicom.ItemWith(dicom.ScheduledProcedureStepID, "S7", dicom.Modality, "OT",
		dicom.ScheduledStationAETitle, "IMPORT", dicom.ScheduledProcedureStepStartDate, time.Now().Format("20060102"), dicom.ScheduledProcedureStepStartTime, "1200"))
	_, _, err := s.node.Archive().Workflow().PutWorklistItem(s.Context(), s.system(), order)
	check(s.T, err)
	s.run(Config{}, "0 0 0 0 1", folder(s.T, map[string][]byte{"a": object(s.T, "ct-small.dcm", "7.3", "W7")})) // a stranger under the order's ID
	dir := folder(s.T, map[string][]byte{"letter.pdf": []byte(pdf), "image": object(s.T, "ct-small.dcm", "7.2", "OUT7")})
	s.run(Config{DryRun: true, To: admin.ImportAddress{Patient: "W7"}}, "1 0 1 0 0", dir)
	for _, want := range []string{"2 0 0 0 0", "0 2 0 0 0"} {
		s.run(Config{To: admin.ImportAddress{Order: "A7"}, SamePerson: true}, want, filepath.Join(dir, "letter.pdf"), filepath.Join(dir, "image"))
	}
	s.run(Config{}, "0 1 0 0 0", filepath.Join(dir, "image"))
	for _, study := range []string{"7.1", "7.2"} {
		if d, _ := s.stored(study); d.String(dicom.PatientID) != "W7" || d.String(dicom.AccessionNumber) != "A7" {
			s.Errorf("%s has the patient %q and the number %q", study, d.String(dicom.PatientID), d.String(dicom.AccessionNumber))
		}
	}
}

func testRefusals(s site) {
	dir := folder(s.T, map[string][]byte{
		"a": object(s.T, "ct-small.dcm", "8.1", "P8", dicom.IssuerOfPatientID, "NORTH"), "b": object(s.T, "ct-small.dcm", "8.2", "P8", dicom.IssuerOfPatientID, "SOUTH"),
	})
	s.run(Config{}, "2 0 0 0 0", dir)
	s.run(toLocal, "0 0 0 0 2", dir) // the studies have a patient
	for to, want := range map[admin.ImportAddress]error{
		{Patient: "nobody"}: config.ErrNotFound, {Patient: "L*"}: config.ErrNotFound, {Study: "8.9"}: config.ErrNotFound, {Order: "none"}: config.ErrNotFound,
		{Patient: "P8"}: config.ErrUsage, {Patient: "L1", Study: "8.1"}: config.ErrUsage, {Patient: "P8^^^NORTH"}: nil,
	} {
		if _, err := Run(s.Context(), Config{Client: admin.Dial(s.dir), Open: os.Open, To: to, DryRun: true}, []string{dir}); !errors.Is(err, want) {
			s.Errorf("%+v: got %v, want %v", to, err, want)
		}
	}
	stranger := folder(s.T, map[string][]byte{"a": object(s.T, "ct-small.dcm", "8.3", "L1", dicom.PatientBirthDate, "19991231")})
	if text := printed(s.run(Config{DryRun: true, To: toLocal.To}, "1 0 0 0 0", stranger)); !strings.Contains(text, "Warning") {
		s.Errorf("no warning in:\n%s", text)
	}
	if s.run(Config{}, "0 0 1 0 0", folder(s.T, map[string][]byte{"a.txt": []byte("text")})).Err() == nil {
		s.Error("an import of nothing succeeded")
	}
}
