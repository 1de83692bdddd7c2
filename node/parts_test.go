package node

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"encoding/json"
	"io"
	"io/fs"
	"net/http"
	"net/http/cookiejar"
	"strings"
	"testing"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/export"
	"osteon/dicomsvc/ingest"
	"osteon/dicomsvc/share"
	"osteon/dicomsvc/verdict"
	"osteon/node/admin"
)

// unpacked returns the files of a ZIP or a tar.
func unpacked(t *testing.T, archive []byte) map[string]string {
	t.Helper()
	files := map[string]string{}
	if z, err := zip.NewReader(bytes.NewReader(archive), int64(len(archive))); err == nil {
		for _, f := range z.File {
			content, err := fs.ReadFile(z, f.Name)
			if files[f.Name] = string(content); err != nil {
				t.Fatal(err)
			}
		}
		return files
	}
	for in := tar.NewReader(bytes.NewReader(archive)); ; {
		h, err := in.Next()
		if err == io.EOF {
			return files
		} else if err != nil {
			t.Fatalf("no archive: %v: %.200q", err, archive)
		}
		content, _ := io.ReadAll(in) // Next reports a short file
		files[h.Name] = string(content)
	}
}

func TestEveryArchiveOfAPartSaysSo(t *testing.T) {
	t.Parallel()
	c := newCuratedNode(t)
	token := roleToken(t, c.client, admin.HTTPTokenRequest{Name: "root", Roles: []string{"admin"}})
	store := func(study, name, born, pixels string) {
		data, err := dicom.ItemWith(dicom.SOPClassUID, "1.2.840.10008.5.1.4.1.1.2", dicom.SOPInstanceUID, study+".1.1", dicom.ImageType, "ORIGINAL",
			dicom.StudyInstanceUID, study, dicom.SeriesInstanceUID, study+".1", dicom.Modality, "CT", dicom.BurnedInAnnotation, "NO",
			dicom.PatientID, "G", dicom.PatientName, name, dicom.PatientBirthDate, born).Encode(nil, dicom.ExplicitVRLittleEndian)
		c.must(nil, err)
		data = append(data, "\xe0\x7f\x10\x00OW\x00\x00\x02\x00\x00\x00"+pixels...)
		c.must(c.n.Archive().Put(t.Context(), ingest.PutRequest{TransferSyntaxUID: dicom.ExplicitVRLittleEndian, Body: bytes.NewReader(data)}))
		c.must(nil, c.n.Archive().Backlog().AwaitStudy(t.Context(), study))
	}
	store("2.25.1", "ROE^ANN", "19500203", "aa")
	store("2.25.2", "ROE^ANN", "19500203", "aa")
	store("2.25.2", "ROE^ANN", "19500203", "bb") // waits for a curator

	jar, _ := cookiejar.New(nil)
	web, base := &http.Client{Jar: jar, Transport: &http.Transport{DisableKeepAlives: true}}, "http://"+c.n.servers.HTTPAddress()
	ask := func(method, url, bearer, agent, body string) (*http.Response, []byte) {
		t.Helper()
		r, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
		c.must(nil, err)
		r.Header = http.Header{"Content-Type": {"application/json"}, "Authorization": {"Bearer " + bearer}, "User-Agent": {agent}}
		answer, err := web.Do(r)
		c.must(nil, err)
		defer answer.Body.Close()
		content, err := io.ReadAll(answer.Body)
		c.must(nil, err)
		return answer, content
	}
	post := func(path, body string, into any) {
		t.Helper()
		if answer, text := ask("POST", base+"/api/v1"+path, token, "test", body); answer.StatusCode != http.StatusOK || json.Unmarshal(text, into) != nil {
			t.Fatalf("%s: %s %s", path, answer.Status, text)
		}
	}
	batch := func(fields string) string {
		var b struct{ ID string }
		post("/batches", `{"action":"download",`+fields+`}`, &b)
		return "/batches/" + b.ID
	}
	// check wants an archive to be whole, or to have this line alone in its list.
	check := func(url, bearer, line string) (files map[string]string) {
		t.Helper()
		for agent, status := range map[string]int{"curl": http.StatusPartialContent, "Mozilla/5.0": http.StatusOK} {
			answer, content := ask("GET", url, bearer, agent, "")
			if line == "" {
				status = http.StatusOK
			}
			files = unpacked(t, content)
			got, isListed := files[export.MissingText]
			if answer.StatusCode != status || verdict.OfHeader(answer.Header).IsPart() != isListed || isListed != (line != "") ||
				!strings.HasPrefix(got, line) || strings.Count(got, "\n") > 1 || !bytes.Contains(content, []byte("\x02\x00\x00\x00aa")) {
				t.Errorf("%s for %s: %s, %v, and the list %q; want %d and %q", url, agent, answer.Status, answer.Header, got, status, line)
			}
		}
		if page, isDisc := files[export.DiscIndex]; isDisc {
			top, _, _ := strings.Cut(page, "Made on")
			if strings.Contains(top, "This disc is incomplete.") != (line != "") || strings.HasPrefix(files[export.DiscReadme], "This disc is incomplete.") != (line != "") {
				t.Errorf("%s: the disc says\n%s\n%s", url, top, files[export.DiscReadme])
			}
		}
		return files
	}
	wantBatch := func(path string, texts ...string) {
		t.Helper()
		_, got := askWith(t, c.n, token, "GET", "/api/v1"+path, "")
		for _, text := range texts {
			if !strings.Contains(got, text) {
				t.Errorf("%s lacks %s: %s", path, text, got)
			}
		}
	}

	const api, both = "/api/v1", `"studies":["2.25.1","2.25.2"]`
	reason := verdict.Verdict{Resent: true}.Error()
	line := "Study 2.25.2: " + reason
	for _, path := range []string{api + "/studies/@/files", api + "/studies/@/export", api + "/disc?studies=2.25.1,@", "/dicom-web/studies/@?accept=application/zip"} {
		check(base+strings.Replace(path, "@", "2.25.1", 1), token, "")
		check(base+strings.Replace(path, "@", "2.25.2", 1), token, line)
	}
	names, err := c.client.Pseudonym(t.Context(), "2.25.2", "basic")
	c.must(nil, err)
	check(base+api+"/studies/2.25.2/deidentified", token, "Study "+names.StudyUID+": "+reason)

	for fields, line := range map[string]string{both: "Study 0002 (2.25.2): " + reason, both + `,"disc":true`: line} {
		b := batch(fields)
		check(base+api+b+"/zip", token, line)
		wantBatch(b, `"done":1`, `"partial":1`)
		wantBatch(b+"/problems", `"study":"2.25.2"`, reason)
		post(b+"/retry", "", new(any))
		wantBatch(b, `"ready"`, `"waiting":1`)
	}

	var link share.NewLink
	post("/shares", `{`+both+`,"download":true}`, &link)
	at, secret, _ := strings.Cut(link.URL, "#")
	at = base + at[strings.Index(at, "/share"):]
	if answer, text := ask("POST", at+"open", secret, "test", `{"secret":"`+secret+`"}`); answer.StatusCode >= 300 {
		t.Fatalf("open the link: %s %s", answer.Status, text)
	}
	check(at+"zip", secret, line)
	check(at+"zip?study=2.25.1", secret, "")

	outdated := batch(both)
	c.must(nil, c.client.Delete(t.Context(), "2.25.2", admin.RemovalRequest{Force: true, Reason: "test"}))
	check(base+api+outdated+"/zip", token, "Study 0002 is missing")
	store("2.25.4", "ROE^ANN", "19500203", "aa")
	store("2.25.3", "HAZEL^HUGO", "19800506", "aa")
	b, leftOut := batch(`"disc":true,"studies":["2.25.1","2.25.3","2.25.4"]`), verdict.Verdict{LeftOut: 1}.Error()
	for _, path := range []string{"/disc?id=G", b + "/zip"} {
		for name, content := range check(base+api+path, token, leftOut) {
			if strings.Contains(content, "HUGO") || strings.Contains(content, "2.25.3") {
				t.Errorf("%s: %s names the stranger or his study", path, name)
			}
		}
	}
	wantBatch(b+"/problems", `"study":"2.25.3"`, leftOut)
}
