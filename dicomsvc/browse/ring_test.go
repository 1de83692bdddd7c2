package browse_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/browse"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/ingest"
	"osteon/dicomsvc/internal/label"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/status"
	"osteon/node"
	"osteon/node/nodetest"
	"osteon/raft/catalog"
	"osteon/raft/setting"
	"osteon/raft/studyindex"
)

var reader = catalog.Principal{Kind: catalog.PrincipalPerson, Name: "reader"}

// A world is a node with the studies 1 to 3. Its policy and its audit trail belong to the test.
type world struct {
	*testing.T
	node    *node.Node
	config  browse.Config
	lister  *browse.Lister
	limits  []access.Limit
	denied  access.Action
	last    access.Record
	objects int
}

func (w *world) Record(_ context.Context, r access.Record) { w.last = r }
func (w *world) Refusal() error                            { return nil }

func inWorld(t *testing.T, test func(*world)) {
	synctest.Test(t, func(t *testing.T) {
		r := nodetest.New(t, nodetest.Config{})
		defer r.Close()
		w := &world{T: t, node: r.Found("a1", "a").Node()}
		guard := access.New(access.Config{Recorder: w, Trail: w, Now: time.Now, Policy: access.Policy{
			KnowsAnnotate: true,
			Allow:         func(_ catalog.Principal, act access.Action) bool { return act != w.denied },
			Limits:        func(catalog.Principal, access.Action) ([]access.Limit, bool) { return w.limits, w.limits != nil },
		}})
		a := w.node.Archive()
		w.config = browse.Config{
			Guard: guard, Catalog: w.node.Catalog(), Backlog: a.Backlog(), Ring: a.Ring(),
			Query: query.New(query.Config{Finder: query.NewFinder(guard, a.Backlog(), nil)}),
		}
		w.lister = browse.New(w.config)
		w.store("1", dicom.ReferringPhysicianName, "Weber^Eva", dicom.StationName, "ROOM4")
		w.store("2", dicom.InstitutionName, "South Clinic", dicom.IssuerOfPatientID, "SOUTH")
		w.store("3", dicom.Manufacturer, "Acme", dicom.ManufacturerModelName, "Spin 64")
		r.Await("the studies are applied", func() bool { return a.Backlog().Waiting() == 0 })
		test(w)
	})
}

func (w *world) is(got, want error) {
	w.Helper()
	if !errors.Is(got, want) {
		w.Fatalf("got %v, want %v", got, want)
	}
}

// store adds a series of one object to a study.
func (w *world) store(study string, pairs ...any) {
	w.put(study, w.object(study, pairs...))
}

func (w *world) object(study string, pairs ...any) *dicom.Dataset {
	w.objects++
	return dicom.ItemWith(append([]any{
		dicom.SOPClassUID, "1.2.840.10008.5.1.4.1.1.7", dicom.StudyInstanceUID, "2.25." + study,
		dicom.SeriesInstanceUID, fmt.Sprint("2.25.1.", w.objects), dicom.SOPInstanceUID, fmt.Sprint("2.25.2.", w.objects),
		dicom.PatientID, "P" + study, dicom.PatientName, "Adler^Zoe", dicom.Modality, "CT",
	}, pairs...)...)
}

func (w *world) put(study string, d *dicom.Dataset) {
	data, err := d.Encode(nil, dicom.ExplicitVRLittleEndian)
	w.is(err, nil)
	_, err = w.node.Archive().Put(w.Context(), ingest.PutRequest{
		TransferSyntaxUID: dicom.ExplicitVRLittleEndian, Body: bytes.NewReader(data), CallingAE: "SCANNER" + study,
	})
	w.is(err, nil)
}

func (w *world) change(study, add, remove string) error {
	return w.lister.Labels().Change(w.Context(), reader, "2.25."+study, strings.Fields(add), strings.Fields(remove))
}

// want checks that List and Each both give the studies with these numbers.
func (w *world) want(q browse.Request, want string) (all []browse.Study) {
	w.Helper()
	got := ""
	for s, err := range w.lister.Each(w.Context(), reader, q) {
		w.is(err, nil)
		all, got = append(all, s), got+strings.TrimPrefix(s.UID, "2.25.")
	}
	q.Limit = 10
	page, err := w.lister.List(w.Context(), reader, q)
	if err != nil || got != want || !slices.Equal(page.Studies, all) || page.Total != len(all) {
		w.Fatalf("%+v: got %q and %+v, error %v; want %q", q, got, page, err, want)
	}
	return all
}

func (w *world) wantNames(want ...string) {
	w.Helper()
	got, partial, err := w.lister.Labels().Names(w.Context(), reader)
	if err != nil || partial || !slices.Equal(got, want) {
		w.Errorf("got the labels %q, partial %t, error %v; want %q", got, partial, err, want)
	}
}

func TestLabels(t *testing.T) {
	inWorld(t, func(w *world) {
		w.is(w.change("1", "Teaching cohort", ""), nil)
		if w.last.Action != access.Annotate || w.last.Patient.ID != "P1" || !strings.Contains(w.last.Object, "cohort") {
			w.Errorf("the audit record is %+v", w.last)
		}
		w.is(w.change("1", "TEACHING", "absent"), nil)
		w.is(w.change("2", "teaching", ""), nil)
		w.wantNames("cohort", "Teaching")
		w.want(browse.Request{Label: "teach"}, "")
		if got := w.want(browse.Request{Label: " teaching, Cohort,"}, "1")[0].Labels; got != "cohort,Teaching" {
			w.Errorf("got the labels %q", got)
		}
		w.config.RowsMax = 1
		w.lister = browse.New(w.config)
		w.want(browse.Request{Label: "teaching", Text: "zoe"}, "21")

		w.limits = []access.Limit{{Issuers: []string{"SOUTH"}}}
		w.wantNames("teaching")
		w.want(browse.Request{Label: "teaching"}, "2")
		w.is(w.change("1", "", "cohort"), status.ErrNoStudy)
		_, err := w.lister.Labels().Of(w.Context(), reader, "2.25.1")
		w.is(err, status.ErrNoStudy)

		w.limits = nil
		w.is(w.change("1", "", "COHORT"), nil)
		w.wantNames("Teaching")
		w.is(w.change("9", "x", ""), status.ErrNoStudy)
		w.is(w.change("1", "x", "X"), status.ErrMalformed)
		w.is(w.change("1", "", ""), status.ErrMalformed)
		many := ""
		for n := range label.PerStudyMax {
			many += fmt.Sprint(" n", n)
		}
		w.is(w.change("1", many, ""), status.ErrConflict)
		w.is(w.change("1", many, "teaching"), nil)
		w.is(w.node.Member().Do(w.Context(), reader, setting.Edition.Put(5)), nil)
		w.is(w.change("3", "x", ""), catalog.ErrEdition)
		w.denied = access.Annotate
		w.is(w.change("3", "x", ""), status.ErrDenied)
	})
}

func TestDetailsAndTheirFilters(t *testing.T) {
	inWorld(t, func(w *world) {
		const sr = "1.2.840.10008.5.1.4.1.1.88."
		w.store("1", dicom.Modality, "SR", dicom.SOPClassUID, sr+"67")
		w.store("3", dicom.Modality, "SR", dicom.SOPClassUID, sr+"22", dicom.VerificationFlag, "VERIFIED",
			dicom.StationName, "ROOM4")
		time.Sleep(time.Second)
		for range 2 { // the catalog keeps fewer attributes of a sealed study
			w.want(browse.Request{Referrer: "eva web"}, "1")
			w.want(browse.Request{Institution: "clinic"}, "2")
			w.want(browse.Request{Device: "room4"}, "1")
			w.want(browse.Request{Device: "scanner3 spin"}, "3")
			w.want(browse.Request{Device: "acme", Referrer: "weber"}, "")
			all := w.want(browse.Request{Sort: "-referrer"}, "123")
			if all[0].HasReport || !all[2].HasReport || all[2].Devices != "SCANNER3, Acme Spin 64" {
				w.Errorf("got %+v", all)
			}
			w.is(w.node.Archive().Sealer().SealNow(w.Context(), "2.25.3"), nil)
		}
	})
}

func TestACancelledReportGivesNoMark(t *testing.T) {
	inWorld(t, func(w *world) {
		for i, state := range []string{"final", "cancelled"} {
			d := w.object("1", dicom.Modality, "SR", dicom.SOPClassUID, "1.2.840.10008.5.1.4.1.1.88.11",
				dicom.SeriesDate, fmt.Sprint(20240101+i))
			dicom.SetItems(d, dicom.SeriesDescriptionCodeSequence,
				dicom.ItemWith(dicom.CodeValue, state, dicom.CodingSchemeDesignator, "99OSTEON"))
			w.put("1", d)
			time.Sleep(time.Second)
			if got := w.want(browse.Request{ID: "P1"}, "1")[0].HasReport; got != (state == "final") {
				w.Errorf("after a %s report, the mark is %t", state, got)
			}
		}
	})
}

func TestEachGivesAllMatchesOrAnError(t *testing.T) {
	inWorld(t, func(w *world) {
		few := w.costs()
		for n := 4; n <= 260; n++ {
			w.store(fmt.Sprint(n), dicom.StudyDate, fmt.Sprint(20240101+n/10))
		}
		time.Sleep(time.Second)
		walk := func(q browse.Request, thenDeny access.Action) (int, error) {
			seen := map[string]bool{}
			w.denied = ""
			for s, err := range w.lister.Each(w.Context(), reader, q) {
				if err != nil {
					return len(seen), err
				}
				if seen[s.UID] || !slices.ContainsFunc(w.last.Subjects, func(a access.Subject) bool { return a.Study == s.UID }) {
					w.Fatalf("%s comes twice, or before its audit record", s.UID)
				}
				seen[s.UID], w.denied = true, thenDeny
			}
			return len(seen), nil
		}
		if n, err := walk(browse.Request{Offset: 5, Limit: 1}, ""); n != 260 || err != nil {
			w.Errorf("got %d studies and %v, want 260", n, err)
		}
		_, err := walk(browse.Request{}, access.Query)
		w.is(err, status.ErrDenied)
		_, err = walk(browse.Request{Text: "dler"}, "")
		w.is(err, status.ErrMalformed)
		w.checkPages()
		for q, rows := range w.costs() {
			if rows > few[q]+100 {
				w.Errorf("%s read %d rows of 260 studies, and %d of 3", q, rows, few[q])
			}
		}
		w.checkTotals()
		w.checkWithoutIndex()
	})
}

// checkPages compares the pages, which are approached in several ways, with the whole list.
func (w *world) checkPages() {
	time.Sleep(11 * time.Second) // the index takes in the new studies
	for _, sort := range []string{"date", "-date", "id"} {
		whole, err := w.lister.List(w.Context(), reader, browse.Request{Sort: sort, Name: "zoe", Limit: 300})
		w.is(err, nil)
		for _, offset := range []int{0, 77, 201, 258} {
			page, err := w.lister.List(w.Context(), reader, browse.Request{Sort: sort, Offset: offset, Limit: 3})
			if err != nil || page.Total != 260 || !slices.Equal(page.Studies, whole.Studies[offset:min(offset+3, 260)]) {
				w.Errorf("by %s from %d: got %+v, error %v", sort, offset, page, err)
			}
		}
	}
}

// checkTotals pages by the total, as a program does.
func (w *world) checkTotals() {
	w.lister.SetRoughMax(5)
	for _, q := range []browse.Request{{}, {RoughTotal: true}} {
		q.Name, q.Date, q.Limit = "zoe", "2024-01-02..2024-01-04", 7
		seen := map[string]bool{}
		for total := 1; q.Offset < total; q.Offset += q.Limit {
			page, err := w.lister.List(w.Context(), reader, q)
			w.is(err, nil)
			if total = page.Total; q.Offset == 0 && page.AtLeast != q.RoughTotal || !page.AtLeast && total != 30 {
				w.Errorf("%+v: got a total of %d, at least: %t", q, total, page.AtLeast)
			}
			for _, s := range page.Studies {
				seen[s.UID] = true
			}
		}
		if len(seen) != 30 {
			w.Errorf("%+v: the pages have %d of 30 studies", q, len(seen))
		}
	}
}

// checkWithoutIndex drops the index, and expects the same pages from less memory than they need.
func (w *world) checkWithoutIndex() {
	w.config.RowsMax = 40
	w.lister = browse.New(w.config)
	list := func(q browse.Request) string {
		q.Limit = 3
		page, err := w.lister.List(w.Context(), reader, q)
		w.is(err, nil)
		return fmt.Sprintf("%+v", page)
	}
	want := map[browse.Request]string{}
	for _, q := range []browse.Request{
		{Offset: 256}, {Sort: "date", Offset: 39}, {Sort: "-id", Offset: 79}, {Sort: "id", Offset: 1e9},
		{Text: "17"}, {Text: "dler"}, {Device: "acme"}, {Date: "..2024-01-03"},
	} {
		want[q] = list(q)
	}
	synctest.Wait()
	w.is(w.config.Catalog.Load(func(catalog.RowFunc) error { return nil }), nil)
	for q := range want {
		if got := list(q); got != want[q] {
			w.Errorf("%+v:\n got %s\nwant %s", q, got, want[q])
		}
	}
	w.checkTotals()
	before := catalog.RowsRead(w.config.Catalog)
	list(browse.Request{RoughTotal: true})
	if rows := catalog.RowsRead(w.config.Catalog) - before; rows >= 260 {
		w.Errorf("the newest page read %d rows", rows)
	}
	unused := func(*studyindex.Index) error { return nil }
	w.is(catalog.ReadStudyIndex(w.Context(), w.config.Catalog.Reader, nil, unused), catalog.ErrStudiesNotIndexed)
}

// costs returns the rows that some requests read.
func (w *world) costs() map[string]int64 {
	time.Sleep(11 * time.Second)
	costs := map[string]int64{}
	measure := func(q browse.Request) {
		synctest.Wait()
		before := catalog.RowsRead(w.config.Catalog)
		q.Limit = 2
		_, err := browse.New(w.config).List(w.Context(), reader, q)
		w.is(err, nil)
		costs[fmt.Sprint(q, w.limits)] = catalog.RowsRead(w.config.Catalog) - before
	}
	for _, q := range []browse.Request{
		{}, {Sort: "patient"}, {Sort: "-received"}, {Text: "ct nobody"}, {Referrer: "weber", Sort: "id"},
	} {
		measure(q)
	}
	for _, w.limits = range [][]access.Limit{{{Issuers: []string{"SOUTH"}}}, {{Sites: []string{"b"}}}, nil} {
		measure(browse.Request{})
	}
	return costs
}

func TestPagesAreTheSameWithoutTheIndex(t *testing.T) {
	inWorld(t, func(w *world) {
		rng := rand.New(rand.NewPCG(1, 2))
		oneOf := func(texts ...string) string { return texts[rng.IntN(len(texts))] }
		for n := 4; n <= 28; n++ {
			w.store(fmt.Sprint(n), dicom.PatientID, oneOf("", "p1", "P1", "Q-1", "a1"),
				dicom.IssuerOfPatientID, fmt.Sprint(n), dicom.AccessionNumber, oneOf("", "a1", "A1", "A10"),
				dicom.PatientName, oneOf("", "ADLER^ZOE", "Adler^Zoe", "Adler", "Zoe^Adler"),
				dicom.StudyDate, oneOf("", "2024", "2024-01-02", "2024.01.02", "20240102", "20240103", "00000000"),
				dicom.StudyTime, oneOf("", "10", "100000", "10:00:00.5", "0930"))
		}
		time.Sleep(12 * time.Second)
		w.config.RowsMax = 8
		w.lister = browse.New(w.config)
		pages := func(q browse.Request) (uids []string) {
			for total := 1; q.Offset < total; q.Offset += q.Limit {
				page, err := w.lister.List(w.Context(), reader, q)
				w.is(err, nil)
				total = page.Total
				for _, s := range page.Studies {
					uids = append(uids, s.UID)
				}
			}
			return uids
		}
		unused := func(*studyindex.Index) error { return nil }
		w.is(catalog.ReadStudyIndex(w.Context(), w.config.Catalog.Reader, nil, unused), nil)
		want := map[browse.Request][]string{}
		for _, sort := range strings.Fields("date -date -patient id") {
			for _, q := range []browse.Request{{}, {Text: "a1"}, {Date: "..2024-01-02"}} {
				q.Sort, q.Limit, q.RoughTotal = sort, 6, true
				want[q] = pages(q)
			}
		}
		synctest.Wait()
		w.is(w.config.Catalog.Load(func(catalog.RowFunc) error { return nil }), nil)
		for q := range want {
			if got := pages(q); !slices.Equal(got, want[q]) || len(got) == 0 {
				w.Errorf("%+v:\n got %s\nwant %s", q, got, want[q])
			}
		}
		w.is(catalog.ReadStudyIndex(w.Context(), w.config.Catalog.Reader, nil, unused), catalog.ErrStudiesNotIndexed)
	})
}
