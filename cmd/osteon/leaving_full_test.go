//go:build full

package main

import (
	"archive/zip"
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"encoding/xml"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/http/cookiejar"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"osteon/dicomsvc/audit/inquiry"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/share"
	"osteon/node/listen"
)

// words are in the objects that reported stores, in the order of the contents that include them.
var words = []string{"AXIAL", "CORRECTION", "SIGNED", "DRAFT", "MEASURED", "FIRSTWORD"}

// reported stores a study with a replaced, a corrected and a preliminary report, and two of devices.
func (s shift) reported() string {
	study := s.send(1, 2, annRoe, dicom.AccessionNumber, "R1", dicom.SeriesDescription, "AXIAL")
	for i, note := range [][2]string{{"SIGNED", "VERIFIED"}, {"MEASURED", "UNVERIFIED"}} {
		s.sendAs("CT1", s.files(1, 10+i, 10+i, annRoe, dicom.SeriesInstanceUID, fmt.Sprint("2.25.7", i), dicom.Modality, "SR",
			dicom.SeriesDescription, note[0], dicom.CompletionFlag, "COMPLETE", dicom.VerificationFlag, note[1]))
	}
	for i, r := range [][3]string{{"Chest", "F", "FIRSTWORD"}, {"Chest", "C", "CORRECTION"}, {"Spine", "P", "DRAFT"}} {
		s.tell("ORU^R01", fmt.Sprintf("OBR|1|||%s^%[1]s||||||||||||||R1|||||||%s", r[0], r[1]), "OBX|1|TX|||"+r[2])
		s.awaitReports(study, 3+i)
	}
	return study
}

func (s shift) wantWords(what, text string, n int) {
	s.t.Helper()
	if got := slices.DeleteFunc(slices.Clone(words), func(word string) bool { return !strings.Contains(text, word) }); !slices.Equal(got, words[:n]) {
		s.t.Errorf("%s has %v, want %v", what, got, words[:n])
	}
}

// openLink returns a function that reads a path below a new link.
func (s shift) openLink(args ...string) func(string) string {
	var link share.NewLink
	s.decode(&link, append([]string{"share", "create", "--download"}, args...)...)
	base, secret, _ := strings.Cut(link.URL, "#")
	jar, _ := cookiejar.New(nil)
	client := &http.Client{Jar: jar}
	read := func(response *http.Response, err error) string {
		if err != nil {
			s.t.Fatal(err)
		}
		defer response.Body.Close()
		text, err := io.ReadAll(response.Body)
		if err != nil {
			s.t.Fatal(err)
		}
		return string(text)
	}
	read(client.Post(base+"open", "application/json", strings.NewReader(`{"secret":"`+secret+`"}`)))
	return func(path string) string { return read(client.Get(base + path)) }
}

func textOfFiles(t *testing.T, files fs.FS) (text string) {
	err := fs.WalkDir(files, ".", func(name string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			var content []byte
			content, err = fs.ReadFile(files, name)
			text += string(content)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return text
}

func unzipped(t *testing.T, text string) fs.FS {
	files, err := zip.NewReader(strings.NewReader(text), int64(len(text)))
	if err != nil {
		t.Fatalf("%v: %.200q", err, text)
	}
	return files
}

func TestDCMTKLinksShowTheChosenContentAtEachDoor(t *testing.T) {
	s := newShift(t, "")
	study := s.reported()
	for content, n := range map[string]int{"images": 1, "": 3, "current": 5, "ALL": 6} {
		get, web := s.openLink(study, "--content="+content), "dicom-web/studies/"+study
		for _, path := range []string{web, web + "/metadata", "zip"} {
			s.wantWords(content+" "+path, get(path), n)
		}
		for _, path := range []string{web + "/series", "dicom-web/series", web + "/series?offset=1"} {
			if got := strings.Count(get(path), `"00080060"`) + strings.Count(path, "offset"); got != n {
				t.Errorf("%s %s has %d series, want %d", content, path, got, n)
			}
		}
		if got := get("dicom-web/studies"); strings.Contains(got, `"SR"`) != (n > 1) || !strings.Contains(got, fmt.Sprintf(`"00201206":{"vr":"IS","Value":[%d]`, n)) {
			t.Errorf("%s: the study is %s", content, got)
		}
		if got := get("dicom-web/studies?ModalitiesInStudy=SR"); strings.Contains(got, study) != (n > 1) {
			t.Errorf("%s: a search for reports gives %.100s", content, got)
		}
		if got := get(web + "/series/2.25.71/metadata"); strings.Contains(got, "MEASURED") != (n > 3) {
			t.Errorf("%s: the measurement's own address gives %.100s", content, got)
		}
	}
	s.says("share create --dry-run "+study, "ROE^ANN", "yes SR 1 Corrected report", "no SR 1 Preliminary report", "no SR 1 Replaced: Final report")
	s.says("share list", "content images")

	// Devices also store a signed PDF with their own modality, and a measurement among their images.
	odd := s.send(2, 1, annRoe, dicom.SeriesDescription, "AXIAL")
	s.sendAs("CT1", s.files(2, 2, 2, annRoe, dicom.SOPClassUID, "1.2.840.10008.5.1.4.1.1.104.1", dicom.SeriesInstanceUID, "2.25.8", dicom.ImageComments, "CORRECTION",
		dicom.VerificationFlag, "VERIFIED"))
	s.sendAs("CT1", s.files(2, 3, 3, annRoe, dicom.SOPClassUID, "1.2.840.10008.5.1.4.1.1.88.22", dicom.ImageComments, "SIGNED"))
	for content, n := range map[string]int{"images": 1, "final": 2, "current": 3} {
		s.wantWords(content, s.openLink(odd, "--content="+content)("dicom-web/studies/"+odd), n)
	}
	s.refuses("share|create|--content|drafts|"+study, "choose images, final")
}

func TestDCMTKLinksShowOnlyTheCurrentReportOfADevice(t *testing.T) {
	s := newShift(t, "")
	study := s.send(1, 1, annRoe, dicom.SeriesDescription, "AXIAL")
	report := func(n int, series, word, title string, more ...any) {
		s.sendAs("CT1", s.files(1, n, n, annRoe, append([]any{
			dicom.SOPClassUID, "1.2.840.10008.5.1.4.1.1.88.11", dicom.SOPInstanceUID, fmt.Sprint("2.25.9", n), dicom.SeriesInstanceUID, series,
			dicom.Modality, "SR", dicom.ImageComments, word, dicom.CompletionFlag, "COMPLETE", dicom.VerificationFlag, "VERIFIED",
			dicom.ConceptNameCodeSequence, []*dicom.Dataset{dicom.ItemWith(dicom.CodeValue, title, dicom.CodingSchemeDesignator, "LN")},
		}, more...)...))
	}
	after := func(uid, purpose string) []*dicom.Dataset {
		in, series, study := dicom.ItemWith(dicom.ReferencedSOPInstanceUID, uid), new(dicom.Dataset), dicom.ItemWith(dicom.StudyInstanceUID, study)
		if purpose != "" {
			dicom.SetItems(in, dicom.PurposeOfReferenceCodeSequence, dicom.ItemWith(dicom.CodeValue, purpose, dicom.CodingSchemeDesignator, "DCM"))
		}
		dicom.SetItems(series, dicom.ReferencedSOPSequence, in)
		dicom.SetItems(study, dicom.ReferencedSeriesSequence, series)
		return []*dicom.Dataset{study}
	}
	const follows, pdf = dicom.PredecessorDocumentsSequence, "1.2.840.10008.5.1.4.1.1.104.1"
	report(2, "2.25.81", "FIRSTWORD", "11528-7")
	report(3, "2.25.84", "FIRSTWORD", "18748-4", follows, after("2.25.92", "121360"), dicom.VerificationFlag, "UNVERIFIED")
	report(4, "2.25.81", "CORRECTION", "18748-4", follows, after("2.25.93", ""))
	report(5, "2.25.82", "SIGNED", "18748-4", follows, after("2.25.94", "121361")) // an addendum
	report(6, "2.25.82", "DRAFT", "18748-4", follows, after("2.25.94", ""), dicom.PreliminaryFlag, "PRELIMINARY")
	report(7, examOf(t, 1, annRoe).series, "MEASURED", "18748-4", dicom.SOPClassUID, pdf, dicom.Modality, "CT", dicom.VerificationFlag, "UNVERIFIED")
	s.says("share create --dry-run "+study, "yes SR 1", "no SR 1")
	for content, n := range map[string]int{"images": 1, "final": 3, "current": 5, "all": 6} {
		get, web := s.openLink(study, "--content="+content), "dicom-web/studies/"+study
		for _, path := range []string{web, web + "/metadata", "zip"} {
			s.wantWords(content+" "+path, get(path), n)
		}
		n += n / 6 // two versions are replaced
		if got := strings.Count(get(web+"/instances"), `"00080018"`); got != n {
			t.Errorf("%s lists %d instances, want %d", content, got, n)
		}
		if got := get("dicom-web/studies?SOPClassesInStudy=" + examOf(t, 1, annRoe).class); !strings.Contains(got, study) {
			t.Errorf("%s: a search by the images' class gives %.100s", content, got)
		}
		if got := get(web + "/series?SeriesInstanceUID=2.25.82"); content == "final" && !strings.Contains(got, `"00201209":{"vr":"IS","Value":[1]`) {
			t.Errorf("the series counts its draft: %s", got)
		}
		if isMarked := strings.Contains(get(web), "Replaced: "); isMarked != (content == "all") {
			t.Errorf("%s: a file is marked as replaced: %t", content, isMarked)
		}
	}
}

func TestDCMTKReplacedReportsSaySoOrStay(t *testing.T) {
	s, other := newShift(t, ""), shift{newEmptyClinic(t)}
	other.does("ae add OSTEON --from 127.0.0.1 --alias WS1", "ae add CT1 --from 127.0.0.1 --allow store,query,retrieve")
	s.does("ae add WS1 --address " + other.node.DIMSE)
	study := s.reported()
	marked := slices.DeleteFunc(s.get("CT1", study), func(d *dicom.Dataset) bool {
		return !strings.HasPrefix(d.String(dicom.SeriesDescription), "Replaced: Final report,") || d.String(dicom.CompletionFlagDescription) != "Replaced: Final report"
	})
	if len(marked) != 1 {
		t.Errorf("%d files say that they are replaced", len(marked))
	}
	s.does("study send --to WS1 " + study)
	other.awaitReports(study, 4)
	s.wantWords("a send", other.ask("/dicom-web/studies/"+study, ""), 5)
	s.does("study send --to WS1 --content all " + study)
	other.awaitReports(study, 5)
	if got := other.ask("/dicom-web/studies/"+study, ""); strings.Count(got, "Replaced: ") != 2 {
		t.Errorf("the second ring marks %d titles, want 2", strings.Count(got, "Replaced: "))
	}

	var batch struct{ ID string }
	if err := json.Unmarshal([]byte(s.ask("/api/v1/batches", `{"action":"download","studies":["`+study+`"]}`)), &batch); err != nil {
		t.Fatal(err)
	}
	s.wantWords("a download", s.ask("/api/v1/batches/"+batch.ID+"/zip", ""), 5)
	dir := t.TempDir()
	s.does("export " + study + " --out " + dir)
	s.wantWords("an export", textOfFiles(t, os.DirFS(dir)), 6)
	files, _ := filepath.Glob(filepath.Join(dir, "*"))
	s.sendAs("CT1", files)
	s.says("study show "+study, "7 ")
	s.awaitQuestions(0)

	socket := &http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: func(context.Context, string, string) (net.Conn, error) {
		return net.Dial("unix", listen.AdminSocket(s.dir))
	}}}
	s.await("the access report names the sender", func() bool {
		var report struct{ Readers []inquiry.Reader }
		response, err := socket.Get("http://osteon/v1/audit/report?patient=A1%5E%5E%5EN")
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		return json.NewDecoder(response.Body).Decode(&report) == nil && slices.ContainsFunc(report.Readers, func(r inquiry.Reader) bool {
			return r.Kind == "person" && slices.Contains(r.Did, "sent") && slices.Equal(r.Sends["WS1"], []string{study})
		})
	})
}

// checkDisc checks the layout of a disc, and returns its page.
func checkDisc(t *testing.T, disc fs.FS) string {
	t.Helper()
	isPlain := regexp.MustCompile(`^(\.|DICOMDIR|README\.TXT|INDEX\.HTM|DICOM(/\w{1,8}){0,2}|IHE_PDI(/\w{8}\.JPG)?|DOCS(/\w{8}\.PDF)?)$`)
	_ = fs.WalkDir(disc, ".", func(name string, _ fs.DirEntry, err error) error {
		if err != nil || !isPlain.MatchString(name) {
			t.Errorf("the disc has %s, %v", name, err)
		}
		return nil
	})
	page, err := fs.ReadFile(disc, "INDEX.HTM")
	for words := xml.NewDecoder(bytes.NewReader(page)); err == nil; {
		_, err = words.Token()
	}
	if err != io.EOF || len(page) == 0 {
		t.Fatalf("the page is no XHTML: %v", err)
	}
	for _, link := range regexp.MustCompile(`(?:href|src)="(.*?)"`).FindAllSubmatch(page, -1) {
		if _, err := fs.Stat(disc, string(link[1])); err != nil {
			t.Error(err)
		}
	}
	return string(page)
}

func TestDCMTKReadsAPatientsDisc(t *testing.T) {
	s, other := newShift(t, ""), shift{newEmptyClinic(t)}
	const pdf = "%PDF-1.4\nletter\n%%EOF\n\n"
	who := []any{dicom.InstitutionName, "Klinik <b>Süd\x01", dicom.StudyDescription, "A & B", dicom.AccessionNumber, "R1", dicom.StudyID, "1"}
	who = append(who, dicom.PhotometricInterpretation, "MONOCHROME2", dicom.PixelData, bytes.Repeat([]byte{7, 1, 9, 2}, 32),
		dicom.ImageType, "ORIGINAL", dicom.SeriesNumber, "1")
	for tag, n := range map[dicom.Tag]byte{
		dicom.Rows: 8, dicom.Columns: 8, dicom.SamplesPerPixel: 1, dicom.BitsAllocated: 16, dicom.BitsStored: 12, dicom.HighBit: 11, dicom.PixelRepresentation: 0,
	} {
		who = append(who, tag, dicom.Element{VR: dicom.US, Value: []byte{n, 0}})
	}
	for n, tool := range [][]string{{"dcmconv", "+ti"}, {"dcmcjpls"}, {"dcmcrle"}} {
		var files []string
		for _, file := range s.files(n+1, 1, 5, annRoe, append(who, dicom.AccessionNumber, fmt.Sprint("R", n+1))...) {
			dcmtkRun(t, nil, tool[0], append(tool[1:], file, file+".dcm")...)
			files = append(files, file+".dcm")
		}
		s.does("import " + strings.Join(files, " "))
	}
	first, stranger := examOf(t, 1, annRoe).study, s.send(4, 1, bobPoe)
	s.tell("ORU^R01", "OBR|1|||C^Chest||||||||||||||R1|||||||F", "OBX|1|TX|||No <script> found", "OBX|2|ED|||^application^pdf^Base64^"+base64.StdEncoding.EncodeToString([]byte(pdf)))
	s.awaitReports(first, 1)
	s.tell("ORU^R01", "OBR|1|||S^Spine||||||||||||||R1|||||||P", "OBX|1|TX|||DRAFT")
	s.awaitReports(first, 2)

	dir := filepath.Join(t.TempDir(), "disc")
	s.refuses("export|--disc|--out|"+dir+"|"+first+"|"+stranger, "for one patient")
	s.says("export --disc --patient A1^^^N --out "+dir, "17 DICOM files")
	s.refuses("export|--disc|--out|"+dir+"|"+stranger, "is in use")
	page := checkDisc(t, os.DirFS(dir))
	if strings.Count(page, "<img") != 12 || strings.Count(page, "ANN ROE") != 2 || !strings.Contains(page, "No &lt;script&gt; found") || strings.Contains(textOfFiles(t, os.DirFS(dir)), "DRAFT") {
		t.Errorf("the page is %s", page)
	}
	if got := textOfFiles(t, os.DirFS(filepath.Join(dir, "DOCS"))); got != pdf {
		t.Errorf("the PDF is %q", got)
	}
	tool := func(name string, args ...string) string {
		command := exec.CommandContext(t.Context(), name, args...)
		command.Dir = dir
		out, err := command.CombinedOutput()
		if err != nil {
			t.Errorf("%s: %v: %s", name, err, out)
		}
		return string(out)
	}
	if out := tool("dciodvfy", "DICOMDIR") + tool("dcdirdmp", "DICOMDIR"); strings.Contains(out, "Error") || strings.Count(out, "PATIENT") != 1 || strings.Count(out, "STUDY") != 3 {
		t.Errorf("dicom3tools say: %s", out)
	}
	// DCMTK takes only files in Explicit VR Little Endian for the general profile of CDs.
	if out := tool(dcmtkPath(t, "dcmmkdir"), "--general-purpose", "--abort-inconsist-file", "+I", "+r", "+D", filepath.Join(t.TempDir(), "DICOMDIR"), "DICOM"); strings.Contains(out, "E: ") {
		t.Errorf("dcmmkdir says: %s", out)
	}
	other.says("import "+dir, "17 ")
	other.says("study list --patient A1^^^N", first)
	if got := other.ask("/dicom-web/instances", ""); strings.Count(got, `"00080018"`) != 17 {
		t.Errorf("the import has stored %d instances", strings.Count(got, `"00080018"`))
	}

	var batch struct{ ID string }
	if err := json.Unmarshal([]byte(s.ask("/api/v1/batches", `{"action":"download","disc":true,"matches":{"patient_id":"A1"}}`)), &batch); err != nil {
		t.Fatal(err)
	}
	day := regexp.MustCompile("Made on " + strings.Repeat(".", len(time.DateOnly)))
	if got := checkDisc(t, unzipped(t, s.ask("/api/v1/batches/"+batch.ID+"/zip", ""))); day.ReplaceAllString(got, "") != day.ReplaceAllString(page, "") {
		t.Errorf("the batch's page is %s", got)
	}
	if got := checkDisc(t, unzipped(t, s.openLink(first)("zip"))); strings.Count(got, "<img") != 4 || !strings.Contains(got, "Open the PDF") {
		t.Errorf("the link's page is %s", got)
	}
}
