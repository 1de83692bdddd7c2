package reports

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/hl7"
	"osteon/dicomsvc/hl7/inbox"
	"osteon/raft/catalog"
)

var update = flag.Bool("update", false, "rewrite the golden files")

const (
	testHead = "MSH|^~\\&|RIS|NORTH|||20260304101500+0100||ORU^R01|C1|P|2.5.1\rPID|1||P1^^^NORTH||Roe^Al\r"
	testOBR  = "OBR|1|PLACER|FILLER|71020^Chest||||||||||||||A1|||||||F|||||||7&Müller&Eva\r"
	testPDF  = "%PDF-1.4\n1 0 obj<</Type/Catalog>>endobj\ntrailer<</Root 1 0 R>>\n%%EOF\n"
)

func received(text string) (inbox.Received, error) {
	m, err := hl7.Parse([]byte(text), hl7.Defaults{})
	return inbox.Received{
		ID: [32]byte{1}, At: time.Date(2026, 3, 4, 9, 15, 1, 0, time.UTC), Message: m,
		Sender: inbox.Sender{Name: "ris", Issuer: "NORTH", Issuers: []string{inbox.AnyIssuer}},
	}, err
}

func readText(t *testing.T, text string) ([]report, error) {
	t.Helper()
	r, err := received(text)
	if err != nil {
		t.Fatal(err)
	}
	return read(r)
}

// objectsOf returns the objects of a report as they are after storing.
func objectsOf(t *testing.T, r report, others ...Version) (objects []*dicom.Dataset) {
	t.Helper()
	built, err := r.objects(exam{stored: &catalog.Study{StudyInstanceUID: "2.25.1"}}, others)
	if err != nil {
		t.Fatal(err)
	}
	for _, d := range built {
		b, err := d.Encode(nil, dicom.ExplicitVRLittleEndian)
		if err == nil {
			d, err = dicom.Decode(b, dicom.ExplicitVRLittleEndian, dicom.Limits{})
		}
		if err != nil {
			t.Fatal(err)
		}
		objects = append(objects, d)
	}
	return objects
}

func TestHL7Behaviour25TextReports(t *testing.T) {
	for observations, want := range map[string]string{
		"OBX|1|TX|||one\rOBX|2|TX\rOBX|3|TX|||  two & 10^3~three\\.br\\four\rOBX|4|TX": "one\n\n  two & 10^3\nthree\nfour",
		"OBX|1|FT|71020&GDT||Clear.\rOBX|2|FT|71020&IMP||Größe normal.\rNTE|1||Called": "Findings: Clear.\nImpression: Größe normal.\nNote: Called",
		"OBX|1|NM|D^Dose||12|mGy|1-10|H\rOBX|2|CE|R^Result||N^Normal^L":                "Dose: 12 mGy (reference range 1-10) [H]\nResult: Normal",
		"OBX|1|NM|D^Dose||12|mGy||HH\rOBX|2|TX|T^Text||Clear.|||N":                     "Dose: 12 mGy [HH]\nText: Clear.",
		"OBX|1|ST|113014^DICOM Study^DCM||2.25.1\rOBX|2|TX|||only this":                "only this",
		"OBX|1|ED|||^application^pdf^Base64^aXQgaXMgdGV4dA==":                          "it is text",
		"OBX|1|TX|||text\rOBX|2|ED|||^application^pdf^Base64^":                         "Findings: text\nAttachment: The attachment in OBX 2 is not shown: it is empty, or not a PDF, a CDA document or text.",
	} {
		list, err := readText(t, testHead+testOBR+observations)
		if err != nil {
			t.Fatalf("%q: %v", observations, err)
		}
		if objects := objectsOf(t, list[0]); len(objects) != 1 || Text(objects[0]) != want {
			t.Errorf("%q: %d objects, text %q, want %q", observations, len(objects), Text(objects[0]), want)
		}
	}
}

func TestHL7Behaviour25PDFReports(t *testing.T) {
	digits := base64.StdEncoding.EncodeToString([]byte(testPDF))
	forms := []string{
		"OBX|1|ED|||^application^pdf^Base64^" + digits,
		"OBX|1|ED|||^TEXT^XML^A^" + digits,
		"OBX|1|ED|||^PDF^Base64^" + digits,
		"OBX|1|TX|||" + strings.TrimRight(digits, "="),
		"OBX|1|ED|||^^^Base64^" + digits[:30] + `\X0D0A\` + digits[30:60] + "~" + digits[60:],
		"OBX|1|ED|||^AP^PDF^Hex^" + hex.EncodeToString([]byte(testPDF)),
	}
	for cut := 8; cut < len(digits); cut++ {
		forms = append(forms, "OBX|1|ED|||^^^Base64^"+digits[:cut]+"\rOBX|2|ED|||^^^Base64^"+digits[cut:])
	}
	forms = append(forms, "OBX|1|TX|||"+digits[:30]+"\rOBX|2|TX|||"+digits[30:])
	for _, observations := range forms {
		list, err := readText(t, testHead+testOBR+observations)
		if err != nil {
			t.Fatalf("%q: %v", observations, err)
		}
		objects := objectsOf(t, list[0])
		if len(objects) != 1 || !objects[0].Has(dicom.EncapsulatedDocument) {
			t.Fatalf("%q: %d objects, want one PDF", observations, len(objects))
		}
		if size, _ := objects[0].Int(dicom.EncapsulatedDocumentLength); string(objects[0].Get(dicom.EncapsulatedDocument).Value[:size]) != testPDF {
			t.Errorf("%q: the PDF has changed", observations)
		}
	}
}

func TestEachOrderIsAReport(t *testing.T) {
	list, err := readText(t, testHead+"OBX|1|NM|Weight||70\rORC|RE|O1\rOBR|1\rOBX|1|TX|||a||||||P\rZDS|2.25.7\rORC|RE|O2\rOBR|2\r"+
		"PID|2||P2^^^NORTH\r"+testOBR+"OBX|1|ST|^Study Instance UID||2.25.8\rOBX|2|TX|||b")
	var got []string
	for _, r := range list {
		got = append(got, fmt.Sprintln(r.Patients[0].ID, r.Accessions, r.StudyUID, r.Status, r.Sections[0].Lines))
	}
	if want := []string{"P1 [O1] 2.25.7 preliminary [a]\n", "P2 [A1] 2.25.8 final [b]\n"}; err != nil || !slices.Equal(got, want) {
		t.Errorf("reports = %q, %v; want %q", got, err, want)
	}
}

func TestReportRefusals(t *testing.T) {
	for text, want := range map[string]string{
		testHead:                            "no OBR",
		testHead + "OBR|1\rOBX|1|TX|||text": "no accession number",
		strings.Replace(testHead, "P1^^^NORTH", "", 1) + testOBR:                 "no patient ID",
		testHead + testOBR + "OBX|1|ED|||^^^Base64^JVBERi0x!!!!":                 "not valid BASE64",
		testHead + testOBR + "OBX|1|ED|||^^^Base64^AAECAw==":                     "not a PDF",
		testHead + strings.Repeat(testOBR, reportsMax+1):                         "OBR segments",
		testHead + testOBR + "OBX|1|TX|||" + strings.Repeat("x", textBytesMax+1): "longer than",
	} {
		_, err := readText(t, text)
		if fault := new(hl7.Fault); !errors.As(err, &fault) || !strings.Contains(fault.Reason, want) {
			t.Errorf("%.200q: %v, want a Fault with %q", text, err, want)
		}
	}
}

func TestWaitingReportGolden(t *testing.T) {
	checkGolden(t, 1, testHead+testOBR+"OBX|1|TX|IMP^Impression||Clear.\rOBX|2|ED|||^^^Base64^JVBERi0xLjQK\rZDS|2.25.1")
	mdm := strings.NewReplacer("ORU^R01", "MDM^T10", "Roe^Al", "Roe^Al||19400101").Replace(testHead)
	checkGolden(t, 2, mdm+testOBR+"IPC|A1^RIS\rTXA|1|DI||||||||||D2|D1||||AU\rOBX|1|ED|||^^^A^"+testCDA)
	if list, err := readText(t, testHead+testOBR+attached(testCDA)); err != nil {
		t.Error(err)
	} else if _, err := list[0].records(1); err == nil {
		t.Error("version 1 took a CDA document")
	}
}

func checkGolden(t *testing.T, version int, message string) {
	list, err := readText(t, message)
	if err != nil {
		t.Fatal(err)
	}
	records, err := list[0].records(version)
	if err != nil {
		t.Fatal(err)
	}
	var got []byte
	for _, r := range records {
		got = fmt.Appendf(got, "%s\t%s\t%s\n", r.Key, r.Index, r.Body)
	}
	name := fmt.Sprintf("testdata/waiting-v%d.tsv", version)
	if *update {
		if err := os.WriteFile(name, got, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if want, err := os.ReadFile(name); err != nil || !bytes.Equal(got, want) {
		t.Errorf("records:\n%s\nwant:\n%s%v", got, want, err)
	}
	if _, err := decodeHead(records[len(records)-1].Body); err != nil {
		t.Error(err)
	}
	if _, err := decodeHead(bytes.Replace(records[len(records)-1].Body, fmt.Appendf(nil, `"version":%d`, version), []byte(`"version":3`), 1)); err == nil {
		t.Error("a record of a later version was read")
	}
}

// FuzzReport checks that a report which is accepted can also be stored.
func FuzzReport(f *testing.F) {
	f.Add("OBX|1|TX|A&IMP^x||a~b\rNTE|||c\rOBX|2|ED|||^^^Base64^JVBERi0xL\rOBX|3|ED|||^^^Base64^jQK\rOBR|2|O\rOBX|1|SN|||<^5|g|1|H")
	f.Add(attached(testRTF) + "OBX|2|ED|||^^^A^" + testCDA + "\rOBX|3|FT|||{\\rtf1 a\rADD|b~c}\rNTE|||<p>d</p>")
	f.Fuzz(func(t *testing.T, observations string) {
		r, err := received(testHead + testOBR + observations)
		if err != nil {
			return
		}
		list, err := read(r)
		if fault := new(hl7.Fault); err != nil && !errors.As(err, &fault) {
			t.Fatalf("error %v is no Fault", err)
		}
		for _, rep := range list {
			if _, err := rep.records(recordVersion); err != nil || len(objectsOf(t, rep)) == 0 {
				t.Fatalf("the report cannot be kept: %v", err)
			}
		}
	})
}

func TestWithdrawnLinesAreNoFindings(t *testing.T) {
	const wrong, right = "OBX|1|TX|||Large tumour.||||||W\rNTE|1||The tumour grows.\rOBX|2|TX|||Second tumour.||||||d\r", "OBX|3|TX|||No fracture.||||||F\r"
	noStatus := strings.Replace(testOBR, "|F|", "||", 1)
	for text, want := range map[string]Status{testOBR + right + wrong: Final, noStatus + wrong + right: Final, noStatus + wrong: Cancelled} {
		list, err := readText(t, testHead+text)
		if err != nil || len(list) != 1 {
			t.Fatalf("%q: %v, %v", text, list, err)
		}
		got := fmt.Sprint(list[0].Sections)
		if list[0].Status != want || strings.Contains(got, "tumour") || !strings.Contains(got, "withdrew") || strings.Contains(got, "No fracture.") != (want == Final) {
			t.Errorf("%q gives the %s report %s", text, list[0].Status, got)
		}
	}
}

func TestContinuedReportIsNotFiledCut(t *testing.T) {
	for _, rest := range []string{"ADD", "DSC|NEXT|F"} {
		if _, err := readText(t, testHead+testOBR+"OBX|1|TX|||There is a\r"+rest); err == nil || !strings.Contains(err.Error(), "continued") {
			t.Errorf("%s: %v, want a refusal", rest, err)
		}
	}
}

func TestPartialUpdateIsRefused(t *testing.T) {
	const unsent, changed = "OBX|1|TX|F||||||||U\r", "OBX|2|TX|I||Malignant||||||C\r"
	for segments, refused := range map[string]bool{
		"OBX|1|TX|F|2|Fluid||||||D":         true,
		unsent + changed:                    true,
		unsent + testOBR + changed:          true,
		unsent + "OBX|2|TX|I||Fluid||||||W": true,
		unsent + "OBX|2|TX|F||Fluid||||||U": false,
		"OBX|1|TX|F||Fluid||||||W":          false,
	} {
		if _, err := readText(t, testHead+testOBR+segments); (err != nil) != refused {
			t.Errorf("%q: %v", segments, err)
		}
	}
}

func TestCDAOfAnotherPersonIsRefused(t *testing.T) {
	const zed, al = "<name><given>Zed</given> <family>Zorn</family></name>", "<name><given>Al</given><family>Roe</family></name>"
	const born = `<birthTime value="199909091200"/>`
	head := strings.Replace(testHead, "Roe^Al", "Roe^Al||19600606|F", 1) + testOBR
	for patient, refused := range map[string]bool{
		zed + born:                     true,
		"<name>Zed Zorn</name>" + born: true,
		zed + `<administrativeGenderCode code="M"/>`:                                    true,
		zed + born + "<guardian><guardianPerson>" + al + "</guardianPerson></guardian>": true,
		zed + al + born:                            true,
		zed + `<birthTime value="19600606"/>`:      true,
		zed + al + `<birthTime value="19600606"/>`: false,
		born: false,
	} {
		_, err := readText(t, head+attached(`<ClinicalDocument xmlns="urn:hl7-org:v3"><id root="2.25.1"/><recordTarget><patientRole><patient>`+
			patient+"</patient></patientRole></recordTarget></ClinicalDocument>"))
		if (err != nil) != refused {
			t.Errorf("%s: %v", patient, err)
		}
	}
}

func TestAReportReplacesOnlyOneOfItsOwnOrder(t *testing.T) {
	list := []Version{
		{ID: "first", message: "1", Procedure: "CT", Status: Final},
		{ID: "second", message: "2", Procedure: "CT", Status: Final, further: "G2"},
		{ID: "correction", message: "3", Procedure: "CT", Status: Corrected, further: "G2"},
	}
	markSuperseded(list)
	if list[0].Superseded || !list[1].Superseded || list[2].Superseded || list[2].Report != "second" {
		t.Errorf("the correction must replace the second report alone: %+v", list)
	}
}
