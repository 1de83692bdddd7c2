//go:build full

package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"mime"
	"mime/multipart"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dicomtest"
	"osteon/dicomsvc/dicomtest/corpus"
	"osteon/dicomsvc/display"
	"osteon/dicomsvc/hl7"
	"osteon/dicomsvc/hl7/inbox"
)

const hl7Client = "testdata/clients/hl7_client.py"

// An hl7Answer is an acknowledgement as python-hl7 reads it.
type hl7Answer struct{ Type, Code, Control, Error string }

// sendHL7Files sends files over one connection with python-hl7.
func sendHL7Files(t *testing.T, n *testNode, files ...string) []hl7Answer {
	t.Helper()
	out := dcmtkRun(t, nil, "/usr/bin/python3", append([]string{hl7Client, "send", n.HL7}, files...)...)
	answers := make([]hl7Answer, len(files))
	lines := json.NewDecoder(strings.NewReader(out))
	for i := range answers {
		if err := lines.Decode(&answers[i]); err != nil {
			t.Fatalf("the answer to %s: %v\n%s", files[i], err, out)
		}
	}
	return answers
}

// sendHL7 sends a message of the RIS, and wants AA.
func sendHL7(t *testing.T, n *testNode, messageType, control string, segments ...string) {
	t.Helper()
	header := `MSH|^~\&|NORTHRIS|NORTH|OSTEON||20260105080000||` + messageType + "|" + control + "|P|2.5.1||||||UNICODE UTF-8"
	file := filepath.Join(t.TempDir(), "message")
	if err := os.WriteFile(file, []byte(header+"\r"+strings.Join(segments, "\r")+"\r"), 0o600); err != nil {
		t.Fatal(err)
	}
	if a := sendHL7Files(t, n, file)[0]; a.Code != "AA" || a.Control != control {
		t.Fatalf("%s at %s: got %+v", messageType, n.ID, a)
	}
}

// A patient's way through the hospital, with clients that we did not write and each step at another node.
func TestHospitalJourney(t *testing.T) {
	t.Parallel()
	f := &foreign{testRing: startRing(t, 3, 2, "--seal-quiet", "1s"), t: t, js: clientsDir(t)}
	a, b, c := f.site("a"), f.site("b"), f.site("c")
	ris := speaks(t, exec.Command("/usr/bin/python3", hl7Client, "receive"))
	f.eventually("the RIS listens", func() bool { return bytes.Contains(ris.bytes(), []byte("\n")) })
	dcmtkRun(t, nil, osteonBinary(t), "hl7", "sender", "add", "ris", "--application", "NORTHRIS", "--from", "127.0.0.1", "--issuer", "NORTH",
		"--address", strings.TrimSpace(string(ris.bytes())), "--notify", "images,steps", "--dir", a[0].Dir)
	f.awaitApplied(f.nodes...)

	const (
		pid = "PID|1||TMP7^^^NORTH^MR||Müller^Anna||19700131|F"
		obr = "OBR|1|PL1|FI1|CTH^CT head^L||||||||||||||ACC1|RP1|SPS1||||CT"
	)
	sendHL7(t, a[0], "ADT^A01^ADT_A01", "1", "EVN|A01|20260105080000", pid, "PV1|1|E")
	sendHL7(t, b[0], "ORM^O01^ORM_O01", "2", pid, "ORC|NW|PL1|FI1||SC||^^^20260105090000", obr)

	entry := f.worklistEntry(c[0], "ACC1")
	study := entry.String(dicom.StudyInstanceUID)
	if name, id := entry.String(dicom.PatientName), entry.String(dicom.PatientID); name != "Müller^Anna" || id != "TMP7" || !dicom.ValidUID(study) {
		t.Fatalf("the worklist has the patient %q with the ID %q and the study %q", name, id, study)
	}
	images := imagesFor(t, entry, 3)
	if _, err := dcmtkAt(a[1], "storescu", nil, images...); err != nil {
		t.Fatal(err)
	}
	announced := "got ORU^R01^ORU_R01 TMP7^^^NORTH PL1 CM ACC1 " + study + "^"
	f.eventually("the RIS hears of the images", func() bool { return bytes.Contains(ris.bytes(), []byte(announced)) })
	f.eventually("the queue counts the message as sent", func() bool {
		row := strings.Join(strings.Fields(dcmtkRun(t, nil, osteonBinary(t), "hl7", "queue", "--dir", b[0].Dir)), " ")
		return strings.Contains(row, "images,steps 1 0 0")
	})
	if out := dcmtkRun(t, nil, osteonBinary(t), "hl7", "queue", "--retry", "ris", "--dir", b[0].Dir); !strings.Contains(out, "0 refused messages") {
		t.Errorf("a retry prints %q", out)
	}

	sendHL7(t, b[1], "ORU^R01^ORU_R01", "3", pid, obr+"|F", "OBX|1|TX|&GDT||No haemorrhage.||||||F")
	sendHL7(t, c[1], "ADT^A40^ADT_A39", "4", "EVN|A40|20260105100000", "PID|1||4711^^^NORTH^MR||Müller^Anna||19700131|F", "MRG|TMP7^^^NORTH^MR")
	f.kill(c...) // at once: the merge is acknowledged, so it must survive

	survivor := url.QueryEscape("NORTH|4711")
	for _, path := range []string{"ImagingStudy", "DiagnosticReport"} {
		f.eventually("the survivor has a "+path, func() bool {
			_, body := fetchURL(t, httpOf(a[0])+"/fhir/"+path+"?patient.identifier=4711", "application/fhir+json")
			return bytes.Contains(body, []byte(`"entry"`))
		})
	}
	found := f.fhir(a[0], "ImagingStudy?_include=ImagingStudy:endpoint&_include=ImagingStudy:patient&patient.identifier="+survivor,
		"DiagnosticReport?patient.identifier="+survivor, "ImagingStudy?patient.identifier="+url.QueryEscape("SOUTH|4711"), "metadata")
	if len(found["ImagingStudy"]) != 1 || len(found["Endpoint"]) != 1 || len(found["Patient"]) != 1 || len(found["DiagnosticReport"]) != 1 {
		t.Fatalf("the FHIR client found %v, want one resource of each type", found)
	}
	if got := fmt.Sprint(found["ImagingStudy"][0]["identifier"]); !strings.Contains(got, "urn:oid:"+study) || !strings.Contains(got, "ACC1") {
		t.Errorf("the study has the identifiers %s", got)
	}
	if report := found["DiagnosticReport"][0]; report["status"] != "final" {
		t.Errorf("the report is %v", report)
	}
	checkServed(t, fmt.Sprint(found["Endpoint"][0]["address"], "/studies/", study), len(images))

	// A link in the record still has the ID that was merged away.
	link, _ := json.Marshal(display.Link{Query: "requestType=PATIENT&patientID=TMP7^^^NORTH"})
	f.awaitApplied(a[0], b[0])
	answer, err := adminHTTP(b[0]).Post("http://osteon/v1/search/display", "application/json", bytes.NewReader(link))
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	var shown display.Found
	if err := json.NewDecoder(answer.Body).Decode(&shown); err != nil || len(shown.Studies) != 1 || shown.Studies[0].PatientID != "4711" {
		t.Errorf("the link finds %+v, %v", shown, err)
	}

	t.Run("public samples", func(t *testing.T) { checkHL7Samples(t, f.testRing, b[1], 4) })
}

// worklistEntry asks with findscu until the node has the entry with an accession number.
func (f *foreign) worklistEntry(n *testNode, accession string) *dicom.Dataset {
	dir := f.t.TempDir()
	options := []string{"-W", "-X", "-od", dir, "-k", "AccessionNumber=" + accession}
	for _, key := range []string{"SpecificCharacterSet", "PatientName", "PatientID", "IssuerOfPatientID", "PatientBirthDate", "PatientSex", "StudyInstanceUID"} {
		options = append(options, "-k", key)
	}
	var file []byte
	f.eventually("findscu gets the worklist entry", func() bool {
		if _, err := dcmtkAt(n, "findscu", options); err != nil {
			f.t.Fatal(err)
		}
		file, _ = os.ReadFile(filepath.Join(dir, "rsp0001.dcm")) // missing until there is a match
		return file != nil
	})
	return part10Set(f.t, bytes.NewReader(file))
}

func part10Set(t *testing.T, file io.Reader) *dicom.Dataset {
	t.Helper()
	_, syntax, rest, err := dicom.ReadPart10(file)
	if err != nil {
		t.Fatal(err)
	}
	body, err := io.ReadAll(rest)
	if err != nil {
		t.Fatal(err)
	}
	set, err := dicom.Decode(body, syntax, dicom.Limits{})
	if err != nil {
		t.Fatal(err)
	}
	return set
}

// imagesFor writes the files that a scanner makes for a worklist entry.
func imagesFor(t *testing.T, entry *dicom.Dataset, count int) (files []string) {
	dir, study := t.TempDir(), entry.String(dicom.StudyInstanceUID)
	for i := range count {
		file := dicomtest.Variant(t, "ct-small.dcm", "", func(set *dicom.Dataset) {
			for _, el := range entry.Elements {
				set.Set(el)
			}
			set.SetStrings(dicom.StudyDate, "20260105")
			set.SetStrings(dicom.SeriesInstanceUID, dicom.DeriveUID(study))
			set.SetStrings(dicom.SOPInstanceUID, dicom.DeriveUID(study, fmt.Sprint(i)))
		})
		files = append(files, filepath.Join(dir, fmt.Sprint(i)))
		if err := os.WriteFile(files[i], file, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return files
}

// fhir searches with Medplum's client, wants both validators to accept each answer, and returns the
// resources by type.
func (f *foreign) fhir(n *testNode, searches ...string) map[string][]map[string]any {
	f.t.Helper()
	answers, err := f.node("fhir.js", append([]string{httpOf(n)}, searches...)...)
	if err != nil || len(answers) != len(searches) {
		f.t.Fatalf("%d answers to %d searches: %v", len(answers), len(searches), err)
	}
	byType := map[string][]map[string]any{}
	for i, answer := range answers {
		for _, fault := range answer["faults"].([]any) {
			f.t.Errorf("%s: %s", searches[i], fault)
		}
		for _, entry := range answer["resources"].([]any) {
			resource := entry.(map[string]any)
			kind := resource["resourceType"].(string)
			byType[kind] = append(byType[kind], resource)
		}
	}
	return byType
}

func httpOf(n *testNode) string { return "http://" + strings.TrimPrefix(n.HTTP, "http://") }

func fetchURL(t testing.TB, address, accept string) (*http.Response, []byte) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), ringPatience)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, "GET", address, nil)
	if err != nil {
		t.Fatal(err)
	}
	request.Header.Set("Accept", accept)
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return response, body
}

// checkServed retrieves a study by WADO-RS, and wants its images and one report under the surviving ID.
func checkServed(t *testing.T, address string, images int) {
	response, body := fetchURL(t, address, `multipart/related; type="application/dicom"; transfer-syntax=*`)
	_, params, err := mime.ParseMediaType(response.Header.Get("Content-Type"))
	isInDoubt := response.StatusCode == http.StatusPartialContent // a site is dead, and the study is recent
	if err != nil || response.StatusCode != http.StatusOK && !isInDoubt {
		t.Fatalf("%s: %s, %v", address, response.Status, err)
	}
	got := map[string]int{}
	for parts := multipart.NewReader(bytes.NewReader(body), params["boundary"]); ; {
		part, err := parts.NextPart()
		if err == io.EOF {
			break
		}
		if err != nil {
			t.Fatal(err)
		}
		set := part10Set(t, part)
		got[set.String(dicom.Modality)+" "+set.String(dicom.PatientID)]++
	}
	if len(got) != 2 || got["CT 4711"] != images || got["SR 4711"] != 1 {
		t.Errorf("the Endpoint serves %v", got)
	}
}

// refusedSamples lists the public messages that get no AA, with a part of the reason.
var refusedSamples = map[string]string{"ms-omg-o19-01.hl7": "the order has no order number"}

// unansweredSamples ask in MSH-15 and MSH-16 not to be told of success.
var unansweredSamples = []string{"ipf-msg-01-utf8.hl7", "ms-adt-a40-01.hl7", "ms-adt-a40-02.hl7"}

// checkHL7Samples sends every public message over one connection, and checks each answer. Every
// accepted message must then be applied or ignored. The log already has some earlier messages.
func checkHL7Samples(t *testing.T, r *testRing, n *testNode, earlier int) {
	files, _ := filepath.Glob(filepath.Join(corpus.Dir(t), "..", "hl7", "*.hl7")) // the pattern is valid
	if len(files) == 0 {
		t.Skip("no folder hl7 beside the corpus")
	}
	// This sample asks for two answers, and the client reads one for each message. So it goes last.
	if i := slices.IndexFunc(files, func(f string) bool { return filepath.Base(f) == "cdc-orm-o01-full.hl7" }); i >= 0 {
		files = slices.Concat(files[:i], files[i+1:], files[i:i+1])
	}
	for i, file := range files {
		if slices.Contains(unansweredSamples, filepath.Base(file)) {
			files[i] = "unanswered:" + file
		}
	}
	for i, answer := range sendHL7Files(t, n, files...) {
		name := filepath.Base(files[i])
		if slices.Contains(unansweredSamples, name) {
			continue // an answer would be taken for the next message's, and fail its check
		}
		raw, err := os.ReadFile(files[i])
		if err != nil {
			t.Fatal(err)
		}
		sent, _ := hl7.Parse(raw, hl7.Defaults{}) // a message that cannot be parsed still has its header
		_, event := sent.Type()
		response := "ACK^" + event
		if answer.Code == "AA" || answer.Code == "AE" {
			response = cmp.Or(map[string]string{"O23": "ORI^O24", "O19": "ORG^O20"}[event], response)
		}
		if control := sent.Get("MSH-10").Encoded(); answer.Control != control || !strings.HasPrefix(answer.Type, response) {
			t.Errorf("%s: got %+v, want %s for %q", name, answer, response, control)
		}
		want := refusedSamples[name]
		if accepted := slices.Contains([]string{"AA", "CA"}, answer.Code); accepted != (want == "") || !strings.Contains(answer.Error, want) {
			t.Errorf("%s: got %s %s, want %s", name, answer.Code, answer.Error, cmp.Or(want, "AA"))
		}
	}
	var log []inbox.Entry
	r.eventually("no message waits", func() bool {
		log = nil
		if err := json.Unmarshal([]byte(dcmtkRun(t, nil, osteonBinary(t), "hl7", "log", "--json", "--dir", n.Dir)), &log); err != nil {
			t.Fatal(err)
		}
		return !slices.ContainsFunc(log, func(e inbox.Entry) bool { return e.State == inbox.Waiting })
	})
	const repeats = 1 // the two ipf-iti8-a40 files differ only in MSH-5 and MSH-6
	if want := earlier + len(files) - repeats; len(log) != want {
		t.Errorf("the log has %d messages, want %d", len(log), want)
	}
	if rest := slices.DeleteFunc(log, func(e inbox.Entry) bool { return e.State == inbox.Applied || e.State == inbox.Ignored }); len(rest) != len(refusedSamples) {
		t.Errorf("only the refused samples may stay unapplied, got %+v", rest)
	}
}
