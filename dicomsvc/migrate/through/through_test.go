package through_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"osteon/dicomsvc"
	"osteon/dicomsvc/browse"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dicomweb"
	"osteon/dicomsvc/ingest"
	"osteon/dicomsvc/migrate/ledger"
	"osteon/dicomsvc/migrate/through"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/verdict"
	"osteon/node/nodetest"
	"osteon/raft/catalog"
)

var reader = catalog.Principal{Kind: catalog.PrincipalPerson, Name: "admin socket"}

func header(study string) *dicom.Dataset {
	return dicom.ItemWith(dicom.StudyInstanceUID, "2.25."+study, dicom.StudyDate, "2020010"+study,
		dicom.PatientID, "P"+study, dicom.PatientName, "DOE^N"+study)
}

func put(ctx context.Context, a *dicomsvc.Archive, study string, n int) error {
	d := header(study)
	d.SetStrings(dicom.SOPClassUID, "1.2.840.10008.5.1.4.1.1.7")
	d.SetStrings(dicom.SeriesInstanceUID, "2.25."+study+".1")
	d.SetStrings(dicom.SOPInstanceUID, fmt.Sprintf("2.25.%s.1.%d", study, n))
	body, err := d.Encode(nil, dicom.ExplicitVRLittleEndian)
	if err == nil {
		_, err = a.Put(ctx, ingest.PutRequest{TransferSyntaxUID: dicom.ExplicitVRLittleEndian, Body: bytes.NewReader(body)})
	}
	return err
}

// Study 1 is stored. The source has studies 2 to 5 with three instances each, and sends one
// instance a second. It withholds the last instance of study 4, and all of study 5.
func TestReadThrough(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		ring := nodetest.New(t, nodetest.Config{Seed: 26})
		defer ring.Close()
		node := ring.Found("a1", "a").Node()
		ring.AwaitReady()
		ctx, a := t.Context(), node.Archive()
		must(put(ctx, a, "1", 1))
		l := ledger.New(node.Catalog(), a.Ring())
		must(l.PutJob(ctx, ledger.Job{Source: "OLD", Paused: true}))
		for _, study := range strings.Fields("2 3 4 5") {
			record := ledger.Study{Source: "OLD", UID: "2.25." + study, State: ledger.Waiting, Instances: 3}
			must(record.Describe(header(study)))
			_, err := l.PutStudies(ctx, record)
			must(err)
		}
		var demands, sent atomic.Int32
		service := through.New(through.Config{Catalog: node.Catalog(), Demand: func(ctx context.Context, uid string) error {
			demands.Add(1)
			for n := range 3 {
				if time.Sleep(time.Second); uid == "2.25.5" || uid == "2.25.4" && n == 2 {
					return errors.New("withheld")
				}
				if err := put(ctx, a, uid[5:], n); err != nil {
					return err
				}
				sent.Add(1)
			}
			return nil
		}})
		go service.Run(ctx)
		a.Queries().ReadThrough(service)

		find := func(want string, q catalog.Query) {
			t.Helper()
			got := ""
			for m, err := range a.Queries().Search(ctx, reader, &q) {
				must(err)
				got += m.PatientKey.ID[1:]
			}
			if got != want {
				t.Errorf("%+v found %q, want %q", q, got, want)
			}
		}
		by := func(tag dicom.Tag, value string) catalog.Query {
			return catalog.Query{Level: catalog.LevelStudy, Keys: []catalog.Key{{Tag: tag, VR: dicom.VROf(tag), Values: []string{value}}}}
		}
		for offset, want := range []string{"15", "54", "43", "32", "2", ""} {
			find(want, catalog.Query{Level: catalog.LevelStudy, Offset: offset, Limit: 2})
		}
		find("15432", catalog.Query{Level: catalog.LevelPatient})
		find("3", by(dicom.PatientID, "P3"))
		find("12345", by(dicom.PatientID, "P*"))
		find("4", by(dicom.PatientName, "doe^n4"))
		find("32", by(dicom.StudyDate, "20200102-20200103"))
		page, err := browse.New(browse.Config{Guard: a.Guard(), Catalog: node.Catalog(), Backlog: a.Backlog(), Query: a.Queries()}).
			List(ctx, reader, browse.Request{Text: "doe", Limit: 9})
		if must(err); len(page.Studies) != 5 || !page.Studies[0].Awaited || page.Studies[4].Awaited {
			t.Errorf("the console's list is %+v", page)
		}
		if demands.Load() != 0 {
			t.Error("a search called the source")
		}

		var readers sync.WaitGroup
		for range 5 {
			readers.Go(func() {
				got := 0
				for arrival, err := range a.Queries().Arrivals(ctx, reader, query.Selection{StudyInstanceUIDs: []string{"2.25.2"}}) {
					if err != nil || got == 0 && sent.Load() == 3 {
						t.Errorf("error %v, or the first instance waited for the last", err)
					}
					got += len(arrival.Instances)
				}
				if got != 3 {
					t.Errorf("got %d instances", got)
				}
			})
		}
		if readers.Wait(); demands.Load() != 1 {
			t.Errorf("five readers made %d fetches", demands.Load())
		}
		find("21543", catalog.Query{Level: catalog.LevelStudy})

		web, err := dicomweb.New(dicomweb.Config{Archive: a, Now: time.Now, Rand: rand.Reader,
			Identify: func(*http.Request) (catalog.Principal, error) { return reader, nil }})
		must(err)
		for _, c := range []struct {
			path, text  string
			code, count int
			incomplete  bool
		}{
			{"2.25.3", "DICM", 200, 3, false},
			{"2.25.4/metadata", "00080018", 206, 2, true},
			{"2.25.4/instances", "00080018", 200, 2, true},
			{"2.25.5", "DICM", 503, 0, true},
			{"2.25.5/series", "0020000E", 503, 0, true},
		} {
			w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, "GET", "http://localhost/dicom-web/studies/"+c.path, nil)
			r.Header.Set("Accept", "*/*")
			web.ServeHTTP(w, r)
			warned := strings.Contains(fmt.Sprint(w.Header()["Warning"]), "incomplete")
			if coded := w.Header().Get("Osteon-Warning") == "incomplete"; coded != warned {
				t.Errorf("the warning and its code disagree: %v", w.Header())
			}
			if n := strings.Count(w.Body.String(), c.text); w.Code != c.code || n != c.count || warned != c.incomplete {
				t.Errorf("%+v: status %d, count %d, warned %v: %.200s", c, w.Code, n, warned, w.Body)
			}
		}
		for _, first := range a.Queries().Instances(ctx, reader, query.Selection{StudyInstanceUIDs: []string{"2.25.4"}}) {
			if first != (verdict.Verdict{Uncopied: true}) {
				t.Errorf("a partial study began with %v", first)
			}
			break
		}
	})
}
