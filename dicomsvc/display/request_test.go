package display

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"osteon/dicomsvc/browse"
	"osteon/dicomsvc/hl7"
	"osteon/dicomsvc/status"
)

func TestRedirect(t *testing.T) {
	for query, want := range map[string]string{
		"requestType=PATIENT&patientID=4711^^^NORTH%261.2%26ISO&viewerType=IHE_BIR": "",
		"requesttype=study&studyuid=1.2,1.3":                                        "",
		"requestType=STUDY&accessionNumber=%3Cb%3E%23":                              "",
		"":                                       "requestType=PATIENT or",
		"requestType=PATIENT&patientID=^^^NORTH": "wants patientID",
		"requestType=PATIENT&patientID=47*":      "no wildcard",
		"requestType=PATIENT&patientID=1&patientId=2":                      "twice",
		"requestType=PATIENT&patientID=1&mostRecentResults=-1":             "mostRecentResults",
		"requestType=PATIENT&patientID=1&lowerDateTime=yesterday":          "lowerDateTime",
		"requestType=STUDY&studyUID=,":                                     "either",
		"requestType=STUDY&studyUID=1&accessionNumber=2":                   "either",
		"requestType=STUDY&accessionNumber=A%5CB":                          "no wildcard",
		"requestType=STUDY&studyUID=%zz":                                   "percent-encoded",
		"requestType=STUDY&studyUID=" + strings.Repeat("1,", namedMax+1):   "more than",
		"requestType=STUDY&studyUID=" + strings.Repeat("1", queryBytesMax): "longer than",
	} {
		w := httptest.NewRecorder()
		Redirect(w, httptest.NewRequest("GET", Path+"?"+query, nil))
		if want != "" {
			if w.Code != http.StatusBadRequest || !strings.Contains(w.Body.String(), want) {
				t.Errorf("%.80s: %d %s, want 400 and %q", query, w.Code, w.Body, want)
			}
			continue
		}
		place, _ := strings.CutPrefix(w.Header().Get("Location"), "./#/display?")
		if kept, _ := url.ParseQuery(place); w.Code != http.StatusFound || kept.Get("link") != query {
			t.Errorf("%s: %d to %s", query, w.Code, w.Header().Get("Location"))
		}
	}
}

func TestPatientID(t *testing.T) {
	for cx, want := range map[string]hl7.Identifier{
		"4711":                    {ID: "4711"},
		"4711^^^NORTH^MR":         {ID: "4711", Namespace: "NORTH"},
		"4711^^^&1.2&ISO":         {ID: "4711", UniversalID: "1.2"},
		`47\S\11^^^A\T\E&1.2&ISO`: {ID: "47^11", Namespace: "A&E", UniversalID: "1.2"},
	} {
		if r, err := parse("requestType=PATIENT&patientID="+url.QueryEscape(cx), time.UTC); r.patient != want || err != nil {
			t.Errorf("%s: got %+v, %v, want %+v", cx, r.patient, err, want)
		}
	}
}

func TestFilters(t *testing.T) {
	study := browse.Study{Date: "20260131", Time: "0815", Modalities: "CT/SR"}
	for filter, want := range map[string]bool{
		"lowerDateTime=2026-01-31T08:15:00":                 true,
		"lowerDateTime=2026-01-31T08:15:01":                 false,
		"lowerDateTime=2026-01-31T07:30:00Z":                false,
		"upperDateTime=2026-01-31T09:00:00+02:00":           false,
		"lowerDateTime=2026-01-31&upperDateTime=2026-01-31": true,
		"modalitiesInStudy=mr,ct":                           true,
		"modalitiesInStudy=MR":                              false,
	} {
		r, err := parse("requestType=PATIENT&patientID=1&"+filter, time.FixedZone("", 3600))
		if err != nil || r.wants(study) != want {
			t.Errorf("%s: got %v, %v", filter, !want, err)
		}
	}
}

// FuzzParse checks that a link is refused, or names exactly one kind of thing without wildcards.
func FuzzParse(f *testing.F) {
	f.Add("requestType=PATIENT&patientID=1^^^A%261.2%26ISO&lowerDateTime=2026-01-31&mostRecentResults=1")
	f.Add("requestType=STUDY&accessionNumber=1,2")
	f.Fuzz(func(t *testing.T, query string) {
		r, err := parse(query, time.UTC)
		if err != nil {
			if !errors.Is(err, status.ErrMalformed) {
				t.Fatal(err)
			}
			return
		}
		kinds := min(len(r.patient.ID), 1) + min(len(r.uids), 1) + min(len(r.accessions), 1)
		if kinds != 1 || strings.ContainsAny(r.patient.ID+strings.Join(append(r.uids, r.accessions...), ""), wildcards) {
			t.Fatalf("%q: %+v", query, r)
		}
	})
}

// An authority that is cut off at a raw ampersand must not be taken for the ring's own.
func TestAuthorityWithRawAmpersands(t *testing.T) {
	if _, err := parse("requestType=PATIENT&patientID=4711^^^&1.2.3&ISO", time.UTC); err == nil || !strings.Contains(err.Error(), "%26") {
		t.Errorf("got %v, want advice to encode the ampersands", err)
	}
	if r, err := parse("requestType=PATIENT&patientID=4711^^^NORTH&1.2.3&ISO", time.UTC); err != nil || r.patient.Namespace != "NORTH" {
		t.Errorf("got %+v, %v", r, err)
	}
}
