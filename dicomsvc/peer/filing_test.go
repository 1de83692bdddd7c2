package peer_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/status"
)

// A person has an ID, a name and a birth date. Every ID has the issuer N.
type person [3]string

// serveStudies is a DICOMweb server with one file for each person of a study. It lists a study under
// the first. before is called before each file, and may end the answer by returning false.
func serveStudies(studies [][]person, before func(r *http.Request, file int) bool) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var matches []string
		for number, people := range studies {
			study, series, _ := uids(number, 0)
			if target := r.URL.String(); strings.Contains(target, "2.25.") && !strings.Contains(target, study) {
				continue
			}
			for n, p := range people {
				_, _, instance := uids(number, n)
				switch last := path.Base(r.URL.Path); {
				case last == "instances", n == 0 && (last == "studies" || last == "series"):
					matches = append(matches, fmt.Sprintf(matchForm, study, series, instance, len(people), p[0], p[1], p[2]))
				case last == study, last == series, last == instance:
					w.Header().Set("Content-Type", `multipart/related; type="application/dicom"; boundary=b`)
					fmt.Fprint(w, "--b\r\nContent-Type: application/dicom\r\n\r\n")
					http.NewResponseController(w).Flush()
					if !before(r, n) {
						return
					}
					writePart(w, p, study, series, instance)
				}
			}
		}
		if w.Header().Get("Content-Type") != "" {
			fmt.Fprint(w, "--b--\r\n")
			return
		}
		offset, _ := strconv.Atoi(r.FormValue("offset"))
		fmt.Fprintf(w, "[%s]", strings.Join(matches[min(offset, len(matches)):], ","))
	}
}

const matchForm = `{"0020000D":{"vr":"UI","Value":[%q]},"0020000E":{"vr":"UI","Value":[%q]},
"00080018":{"vr":"UI","Value":[%q]},"00201208":{"vr":"IS","Value":[%d]},
"00100020":{"vr":"LO","Value":[%q]},"00100021":{"vr":"LO","Value":["N"]},
"00100010":{"vr":"PN","Value":[{"Alphabetic":%q}]},"00100030":{"vr":"DA","Value":[%q]}}`

func writePart(w http.ResponseWriter, p person, study, series, instance string) {
	meta := dicom.AppendMeta(nil, secondaryCapture, instance, dicom.ExplicitVRLittleEndian, "2.25.1", "TEST", "")
	fmt.Fprintf(w, "%s%s\r\n", meta, p.dataSet(study, series, instance))
}

func (p person) dataSet(study, series, instance string) []byte {
	data, err := dicom.ItemWith(dicom.SOPClassUID, secondaryCapture, dicom.SOPInstanceUID, instance,
		dicom.StudyInstanceUID, study, dicom.SeriesInstanceUID, series, dicom.IssuerOfPatientID, "N",
		dicom.PatientID, p[0], dicom.PatientName, p[1], dicom.PatientBirthDate, p[2],
	).Encode(nil, dicom.ExplicitVRLittleEndian)
	if err != nil {
		panic(err)
	}
	return data
}

// expectFiles checks which patient each stored file of a study names.
func (a api) expectFiles(number int, want string) {
	a.Helper()
	time.Sleep(time.Second) // virtual time, in which the catalog gets the files
	study, _, _ := uids(number, 0)
	var got []string
	for v, err := range a.machine.Node().Member().Catalog().Versions(a.Context(), study, "") {
		if status.IsNotFound(err) {
			break
		}
		if err != nil {
			a.Fatal(err)
		}
		got = append(got, v.Instance.PatientKey.ID+"/"+v.Instance.PatientKey.Issuer)
	}
	if strings.Join(got, " ") != want {
		a.Errorf("study %d: got %s, want %s", number, got, want)
	}
}

func TestAFetchedFileHasItsPatientFromTheStart(t *testing.T) {
	ann, bob := person{"7", "Roe^Ann", "19500203"}, person{"7", "Kim^Bob", "19810405"}
	eve, cy := person{"7", "Ott^Eve", "19920607"}, person{"8", "Lund^Cy", "19630809"}
	studies := [][]person{{ann}, {cy}, {bob, bob}, {eve, cy, ann}, {bob}, {bob, bob}}
	for range 200 {
		studies = append(studies, []person{ann})
	}
	var stalls atomic.Bool
	withServer(t, serveStudies(studies, func(r *http.Request, file int) bool {
		if file > 0 && stalls.Load() {
			<-r.Context().Done()
		}
		return r.Context().Err() == nil
	}), func(a api) {
		const route, end = "/ae/OLD/import", `"end":true`
		ask := func(number int, choice string) string {
			study, _, _ := uids(number, 0)
			return fmt.Sprintf(`{"study":%q%s}`, study, choice)
		}
		cancelled := func(body string) {
			stalls.Store(true)
			defer stalls.Store(false)
			ctx, cancel := context.WithTimeout(a.Context(), time.Second)
			defer cancel()
			r := httptest.NewRequestWithContext(ctx, "POST", "/v1"+route, strings.NewReader(body))
			a.mux.ServeHTTP(httptest.NewRecorder(), r)
		}
		a.expect(route, ask(0, ""), end)
		a.expect(route, ask(1, ""), end)
		a.expectFiles(0, "7/N")

		// The rest of a moved study names the patient as the first file did.
		cancelled(ask(2, `,"apart":true`))
		a.expectFiles(2, "7/FROM-OLD")
		a.expect("/corrections", ask(2, `,"kind":"study move","to":"8^^^N","why":"test"`), "200 ")
		a.expect(route, ask(2, ""), "another name or birth date")
		a.expect(route, ask(2, `,"patient":"7^^^N"`), "already here under another patient")
		a.expect(route, ask(2, `,"patient":"8^^^N"`), "may be another person")
		a.expect(route, ask(2, `,"patient":"8^^^N","same_person":true`), `"received":1`)
		a.expectFiles(2, "7/FROM-OLD 7/FROM-OLD")

		a.expect(route, ask(3, `,"apart":true`), "names another patient than its study")
		a.expectFiles(3, "7/FROM-OLD")
		a.expect(route, ask(4, `,"apart":true`), end)
		a.expectFiles(4, "7/FROM-OLD-2")

		cancelled(ask(5, `,"patient":"8^^^N","same_person":true`))
		a.expectFiles(5, "8/N")
		a.expect(route, ask(5, `,"patient":"8^^^N","same_person":true`), end)
		a.expectFiles(5, "8/N 8/N")

		a.expect("/corrections", `{"kind":"patient merge","patient":"7^^^FROM-OLD","to":"8^^^N","why":"test"}`, "200 ")
		a.expect("/ae/OLD/search", `{"keys":["StudyInstanceUID=2.25.1003"]}`, `"apart":"7^^^FROM-OLD-3"`)
		found := a.expect("/ae/OLD/search", `{"keys":["PatientName=*"]}`, `"more":true`)
		if n := strings.Count(found, `"study"`); n != 200 {
			a.Errorf("got %d matches, want 200", n)
		}
	})
}
