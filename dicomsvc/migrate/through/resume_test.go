package through_test

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/fhir"
	"osteon/dicomsvc/migrate/ledger"
	"osteon/raft/catalog"
)

// sync follows the pages of a FHIR search. It returns the sorted UIDs, and the rows that the last
// page has read. It calls afterPage, if that is not nil, with the last UID of each page.
// No page may have a match twice, and no total may count one twice.
func (m migrating) sync(search string, afterPage func(uid string)) (uids []string, rows int64) {
	m.Helper()
	n, anonymous := m.at.Node(), catalog.Principal{Kind: catalog.PrincipalAnonymous}
	server := fhir.New(fhir.Config{
		Archive: n.Archive(), Log: slog.New(slog.DiscardHandler),
		Now:      func() time.Time { return time.Now().Add(time.Hour) }, // no page may depend on this clock
		Identify: func(*http.Request) (catalog.Principal, error) { return anonymous, nil },
		MAC: func(label string, parts ...[]byte) [32]byte {
			return sha256.Sum256(fmt.Append(nil, label, parts))
		},
	})
	var total, highest int // of the last page, and of all pages
	for next := "/fhir/" + search + "&_count=3"; next != ""; {
		w, before := httptest.NewRecorder(), catalog.RowsRead(n.Catalog())
		if server.ServeHTTP(w, httptest.NewRequest("GET", next, nil)); w.Code != http.StatusOK {
			m.Fatal(next, w.Code, w.Body)
		}
		next, rows = "", catalog.RowsRead(n.Catalog())-before
		var bundle struct {
			Total int
			Link  []struct{ Relation, URL string }
			Entry []struct{ Resource struct{ ID string } }
		}
		m.must(json.Unmarshal(w.Body.Bytes(), &bundle))
		total, highest = bundle.Total, max(highest, bundle.Total)
		earlier := len(uids)
		for _, entry := range bundle.Entry {
			if entry.Resource.ID == "" { // the warning about uncopied studies
				continue
			}
			if slices.Contains(uids[earlier:], entry.Resource.ID) {
				m.Errorf("%s: one page has %s twice", search, entry.Resource.ID)
			}
			uids = append(uids, entry.Resource.ID)
		}
		for _, link := range bundle.Link {
			if link.Relation == "next" {
				next = link.URL
			}
		}
		if afterPage != nil && len(uids) > 0 {
			afterPage(uids[len(uids)-1])
		}
	}
	slices.Sort(uids)
	if n := len(slices.Compact(slices.Clone(uids))); highest > n || total != 0 && total != n {
		m.Errorf("%s: got totals up to %d and at last %d, want %d", search, highest, total, n)
	}
	return uids, rows
}

func (m migrating) listDated(uid, date string) {
	s := ledger.Study{Source: "OLD", UID: uid, State: ledger.Waiting, Instances: 1}
	m.must(s.Describe(dicom.ItemWith(dicom.StudyDate, date, dicom.PatientID, uid, dicom.ModalitiesInStudy, "XA")))
	_, err := m.ledger.PutStudies(m.Context(), s)
	m.must(err)
}

func TestAPollFindsEachChangeOfAnUncopiedStudyOnce(t *testing.T) {
	whileMigrating(t, func(m migrating) {
		const listed = 100
		since := "1999"
		poll := func(after string, want int) int64 {
			time.Sleep(2 * time.Second)
			got, rows := m.sync("ImagingStudy?_lastUpdated=gt"+since, nil)
			if len(got) != want || len(slices.Compact(got)) != want {
				t.Errorf("after %s: got %v, want %d studies", after, got, want)
			}
			since = time.Now().UTC().Format(time.RFC3339)
			time.Sleep(2 * time.Second)
			return rows
		}
		m.list(0, listed)
		if rows := poll("the start", listed+1); rows > 5*listed {
			t.Errorf("the last page read %d rows", rows)
		}
		m.list(listed, listed+4)
		if got, _ := m.sync("Patient?_lastUpdated=gt"+since, nil); len(got) != 4 {
			t.Errorf("got the new patients %v, want 4", got)
		}
		poll("more of the first listing", 4)
		if rows := poll("a pause in the first listing", 0); rows > listed {
			t.Errorf("a poll during the first listing read %d rows", rows)
		}

		m.must(m.ledger.PutProgress(m.Context(), "OLD", ledger.Progress{Listed: time.Now(), Round: 1}))
		poll("the end of the listing", 0)
		if rows := poll("no change", 0); rows > listed {
			t.Errorf("a poll without changes read %d rows", rows)
		}
		m.listDated("3.1", time.Now().Format("20060102"))
		poll("a new study", 1)
		m.enter(roe(0, "R"), ledger.Waiting)
		poll("an old study that is listed late", 1)
		m.enter(roe(0, "R"), ledger.Failed)
		poll("a failed copy", 0)
		m.enter(roe(0, "S"), ledger.Failed)
		poll("a change at the source", 1)
		_, err := m.at.Node().Archive().Curation().CorrectAhead(m.Context(), reader, catalog.Correction{
			ID: [16]byte{1}, Kind: catalog.MergePatient, KeepOwn: true,
			Patient: catalog.PatientKey{ID: "Q"}, To: catalog.PatientKey{ID: "Z"},
		})
		m.must(err)
		poll("a merge", 3)
		poll("no further change", 0)
	})
}

func TestPagesMissNoStudyWhileOthersLeaveTheLedger(t *testing.T) {
	whileMigrating(t, func(m migrating) {
		var want []string
		for i := range 20 {
			want = append(want, fmt.Sprint("3.", 10+i))
			m.listDated(want[i], []string{"19950101", "", "1995", "19900101"}[i%4])
		}
		time.Sleep(3 * time.Second)
		got, _ := m.sync("ImagingStudy?modality=XA", func(uid string) {
			s, _, err := m.ledger.Study(m.Context(), "OLD", uid)
			m.must(err)
			m.must(m.ledger.Remove(m.Context(), s))
		})
		if !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	})
}
