package node

import (
	"archive/zip"
	"bytes"
	"fmt"
	"io/fs"
	"net/url"
	"strings"
	"testing"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/ingest"
	"osteon/node/admin"
	"osteon/node/config"
)

// storeUnder stores an object that names no issuer, as an AE with an issuer of its own does.
func storeUnder(t *testing.T, n *running, issuer, study string, instance int) (data []byte) {
	t.Helper()
	d := object(1)
	d.SetStrings(dicom.StudyInstanceUID, study)
	d.SetStrings(dicom.SeriesInstanceUID, study+".1")
	d.SetStrings(dicom.SOPInstanceUID, fmt.Sprint(study, ".1.", instance))
	data, err := d.Encode(nil, dicom.ExplicitVRLittleEndian)
	if err == nil {
		_, err = n.Archive().Put(t.Context(), ingest.PutRequest{
			Principal: n.socketCaller(), TransferSyntaxUID: dicom.ExplicitVRLittleEndian, Issuer: issuer, Body: bytes.NewReader(data),
		})
	}
	if err == nil {
		err = n.Archive().Backlog().AwaitStudy(t.Context(), study)
	}
	if err != nil {
		t.Fatal(err)
	}
	return data
}

func TestExportsNameTheIssuer(t *testing.T) {
	t.Parallel()
	n, client := registryNode(t, func(*config.Config) {})
	token := roleToken(t, client, admin.HTTPTokenRequest{Name: "root", Roles: []string{"admin"}})
	received := string(storeUnder(t, n, "SÜD", "2.25.1", 1))
	file := func(path, name string) string {
		t.Helper()
		code, body := askWith(t, n, token, "GET", path, "")
		archive, err := zip.NewReader(strings.NewReader(body), int64(len(body)))
		if err != nil {
			t.Fatalf("%s: %d %.200q", path, code, body)
		}
		content, err := fs.ReadFile(archive, name)
		if err != nil {
			t.Fatalf("%s: %v", path, err)
		}
		return string(content)
	}
	const study, image = "/api/v1/studies/2.25.1", "DICOM/S0000001/I0000001"
	zips := []string{study + "/files", "/dicom-web/studies/2.25.1?accept=application/zip"}
	for _, path := range zips {
		if !strings.Contains(file(path, "DICOMDIR"), "SÜD") || !strings.HasSuffix(file(path, image), received) {
			t.Errorf("%s: the DICOMDIR lacks the issuer, or the object has changed", path)
		}
	}
	if strings.Contains(file(study+"/deidentified", "DICOMDIR"), "SÜD") {
		t.Error("a de-identified DICOMDIR names the issuer")
	}
	if _, err := client.Correct(t.Context(), admin.CorrectionRequest{
		Kind: "patient correct", Patient: "P^^^SÜD", Values: map[string]string{"PatientName": "New^Name"}, Why: "typo",
	}); err != nil {
		t.Fatal(err)
	}
	if got := file(study+"/files?with_issuer", image); !strings.Contains(got, "SÜD") || !strings.Contains(got, "New^Name") {
		t.Errorf("with the issuer and a correction: %q", got)
	}
	storeUnder(t, n, "NORTH", "2.25.2", 1)
	if got := file("/api/v1/studies/2.25.2/files?with_issuer", image); !strings.Contains(got, "\x10\x00\x21\x00LO\x06\x00NORTH") {
		t.Errorf("with the issuer: %q", got)
	}

	for _, path := range zips {
		if got := file(path, image); !strings.Contains(got, "SÜD") {
			t.Errorf("%s: two hospitals have the ID now, and a file names no issuer: %q", path, got)
		}
	}
	_, disc := askWith(t, n, token, "GET", "/api/v1/disc?studies=2.25.2", "")
	if got := unpacked(t, []byte(disc))[image]; !strings.Contains(got, "NORTH") {
		t.Errorf("two hospitals have the ID now, and a disc's file names no issuer: %q", got)
	}

	storeUnder(t, n, "NORTH", "2.25.1", 2) // another hospital's patient P, in the same study
	for _, path := range zips {
		if got := file(path, "DICOMDIR"); strings.Count(got, "PATIENT") != 2 || strings.Count(got, "SÜD") != 1 {
			t.Errorf("%s lists a stranger's object under the study's patient: %q", path, got)
		}
	}
	for _, path := range []string{study + "/files?with_issuer", "/api/v1/studies/2.25.2/files?with_issuer&original"} {
		if code, text := askWith(t, n, token, "GET", path, ""); code != 400 {
			t.Errorf("%s: %d %.100q, want 400", path, code, text)
		}
	}
}

func TestABareIDOfSeveralPatientsIsRefused(t *testing.T) {
	t.Parallel()
	n, client := registryNode(t, func(*config.Config) {})
	token := roleToken(t, client, admin.HTTPTokenRequest{Name: "root", Roles: []string{"admin"}})
	storeUnder(t, n, "NORTH", "2.25.1", 1)
	storeUnder(t, n, "", "2.25.2", 1)
	southStudy.arrive(t, n)
	for _, c := range []struct{ method, path, body string }{
		{"GET", "import/target?patient=@", ""},
		{"GET", "patient?id=@", ""},
		{"GET", "patient/studies?id=@", ""},
		{"POST", "warm", `{"patient": "@"}`},
		{"POST", "patient/link", `{"patient": "@", "other": "` + southStudy.id() + `", "why": "test"}`},
		{"POST", "corrections", `{"kind": "study move", "study": "` + southStudy.uid + `", "to": "@", "why": "test"}`},
		{"POST", "corrections", `{"kind": "patient correct", "patient": "@", "values": {"PatientSex": "F"}, "why": "test"}`},
	} {
		ask := func(id string) (int, string) {
			return askWith(t, n, token, c.method, "/api/v1/"+strings.ReplaceAll(c.path, "@", url.QueryEscape(id)), strings.ReplaceAll(c.body, "@", id))
		}
		if code, text := ask("P"); code != 400 || !strings.Contains(text, "NORTH") {
			t.Errorf("%v with a bare ID: %d %.200s, want 400 with the issuers", c, code, text)
		}
		if code, text := ask("P^^^"); code != 200 || strings.Contains(text, "NORTH") || strings.Contains(text, `"2.25.1"`) {
			t.Errorf("%v with P^^^: %d %.200s, want the patient without an issuer", c, code, text)
		}
	}
	south := roleToken(t, client, admin.HTTPTokenRequest{Name: "south", Roles: []string{"curator"}, Issuers: []string{"SOUTH"}})
	if code, text := askWith(t, n, south, "GET", "/api/v1/patient?id=P", ""); code != 404 {
		t.Errorf("beyond the caller's limits: %d %s, want 404", code, text)
	}
}
