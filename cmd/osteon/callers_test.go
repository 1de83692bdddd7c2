package main

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/dul"
)

// A caller has an AE title, or else a token, or neither.
type caller struct {
	t            *testing.T
	node         *testNode
	title, token string
	root         string
	web          *http.Client
}

// passes reports whether the caller gets an answer with a success status.
func (c caller) passes(request, kind, body string) bool {
	method, path, _ := strings.Cut(request, " ")
	r, _ := http.NewRequestWithContext(c.t.Context(), method, c.root+path, strings.NewReader(body))
	if r.Header.Set("Content-Type", cmp.Or(kind, "application/json")); c.token != "" {
		r.Header.Set("Authorization", "Bearer "+c.token)
	}
	response, err := c.web.Do(r)
	if err != nil {
		c.t.Fatal(err)
	}
	defer response.Body.Close()
	if text, _ := io.ReadAll(response.Body); response.StatusCode/100 != 2 && response.StatusCode != 401 && response.StatusCode != 403 {
		c.t.Errorf("%s is neither served nor refused: %d %.200s", request, response.StatusCode, text)
	}
	return response.StatusCode/100 == 2
}

// calls reports whether the caller gets through one DIMSE service. A retrieval must bring in.
func (c caller) calls(class string, in instance) bool {
	ctx := c.t.Context()
	contexts := append(contextFor(in), dul.ProposedContext{ID: 3, AbstractSyntax: class, TransferSyntaxes: []string{dicom.ExplicitVRLittleEndian}})
	var roles []dul.Role
	if class == dimse.StudyRootGet {
		roles = []dul.Role{{SOPClass: in.class, SCP: true}}
	}
	client, err := connectAs(ctx, c.node, c.title, contexts, roles...)
	if err != nil {
		return false
	}
	defer client.Close()
	query := dimse.QueryArgs{SOPClass: class, Identifier: dicom.ItemWith(dicom.QueryRetrieveLevel, "STUDY", dicom.StudyInstanceUID, in.study)}
	switch class {
	case in.class:
		response, err := client.Store(ctx, dimse.StoreArgs{SOPClass: in.class, SOPInstance: in.uid, Syntax: in.syntax, Data: bytes.NewReader(in.data)})
		return err == nil && response.Status == dimse.StatusSuccess
	case dimse.StudyRootGet:
		hasCome := false
		_, _ = client.Get(ctx, query, func(context.Context, *dimse.StoreRequest) dimse.StoreResponse {
			hasCome = true
			return dimse.StoreResponse{}
		}, nil)
		return hasCome
	case dimse.ModalityWorklistFind:
		query.Identifier = dicom.ItemWith(dicom.PatientID, "")
	}
	for _, err := range client.Find(ctx, query) {
		return err == nil
	}
	return true
}

// The ring comes from setup, and each device from the page of the manual that registers it.
func TestEachCallerPassesOnlyItsDoors(t *testing.T) {
	t.Parallel()
	made, _ := setUp(t, "--host=127.0.0.1", "--dimse", freeAddress(t))
	if covers := made.Addresses.CACovers; strings.Contains(covers, "/8") {
		t.Errorf("the ring's CA vouches for %s", covers)
	}
	do := func(line string) string {
		t.Helper()
		r := osteon(t, append(strings.Fields(line), "--dir", made.Dir)...)
		if r.code != exitOK {
			t.Fatalf("%s: %s", line, r.err)
		}
		return strings.TrimSpace(r.out)
	}
	for _, page := range []string{"connect-a-ct CT1", "pilot WS1", "routing AI", "connect-a-ct VNA"} {
		name, title, _ := strings.Cut(page, " ")
		line := regexp.MustCompile(`ae add ` + title + ` .*`).FindString(readPage(t, "docs/guide/"+name+".md"))
		do(regexp.MustCompile(`--address \S+|--notify \S+`).ReplaceAllString(line, "") + " --from 127.0.0.1")
	}
	do("ae add FAR --from 192.0.2.7 --allow store,query,retrieve")
	trust := &tls.Config{RootCAs: x509.NewCertPool()}
	trust.RootCAs.AppendCertsFromPEM([]byte(made.Addresses.CA))
	anyone := caller{
		t: t, node: &testNode{AET: "OSTEON", DIMSE: net.JoinHostPort("127.0.0.1", fmt.Sprint(made.Addresses.DICOMPort))},
		root: strings.TrimSuffix(made.Addresses.ConsoleURL, "/"), web: &http.Client{Transport: &http.Transport{TLSClientConfig: trust, DisableKeepAlives: true}},
	}
	scanner, exam := anyone, noiseInstance(1, 1, 1, 100, 1)
	if scanner.title = "CT1"; !scanner.calls(exam.class, exam) {
		t.Fatal("the scanner cannot store")
	}
	for title, want := range map[string]string{"CT1": "store worklist", "WS1": "find get", "AI": "store", "VNA": "store worklist", "FAR": "", "STRANGER": ""} {
		c, got := anyone, []string{}
		for door, class := range map[string]string{"store": exam.class, "find": dimse.StudyRootFind, "get": dimse.StudyRootGet, "worklist": dimse.ModalityWorklistFind} {
			if c.title = title; c.calls(class, exam) {
				got = append(got, door)
			}
		}
		if slices.Sort(got); strings.Join(got, " ") != want {
			t.Errorf("the device %s passes %q, want %q", title, got, want)
		}
	}
	const reads = "qido wado fhir list export changes"
	for i, row := range [][2]string{
		{"", ""}, {"read", reads}, {"store", "stow"}, {"clinician", reads + " share"}, {"curator", reads + " stow share reject"},
		{"operator", "status"}, {"auditor", "audit"}, {"admin", reads + " stow share reject delete status audit tokens"}, {"read --from 192.0.2.7", ""},
	} {
		c, got, own := anyone, []string{}, noiseInstance(i+2, 1, 1, 100, 1)
		if row[0] != "" {
			c.token = do(fmt.Sprint("token create --http --name t", i, " --role ", row[0]))
		}
		scanner.calls(own.class, own)
		file := "--b\r\nContent-Type: application/dicom\r\n\r\n" + string(dicom.AppendMeta(nil, exam.class, exam.uid, exam.syntax, "1.2", "T", "")) + string(exam.data) + "\r\n--b--\r\n"
		for _, door := range [][4]string{
			{"qido", "GET /dicom-web/studies"}, {"wado", "GET /dicom-web/studies/" + exam.study}, {"fhir", "GET /fhir/ImagingStudy"},
			{"list", "GET /api/v1/studies"}, {"export", "GET /api/v1/studies/" + exam.study + "/files"}, {"changes", "GET /changes"},
			{"stow", "POST /dicom-web/studies", `multipart/related; type="application/dicom"; boundary=b`, file},
			{"share", "POST /api/v1/shares", "", `{"studies":["` + exam.study + `"]}`},
			{"reject", "POST /dicom-web/studies/" + own.study + "/reject/113001%5EDCM"}, {"delete", "DELETE /dicom-web/studies/" + own.study + "?force=true"},
			{"status", "GET /api/v1/status"}, {"audit", "GET /api/v1/audit"}, {"tokens", "GET /api/v1/http-tokens"},
		} {
			if c.passes(door[1], door[2], door[3]) {
				got = append(got, door[0])
			}
		}
		if strings.Join(got, " ") != row[1] {
			t.Errorf("the role %q passes %q, want %q", row[0], got, row[1])
		}
	}
}
