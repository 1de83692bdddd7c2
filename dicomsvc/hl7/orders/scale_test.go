package orders

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/hl7/inbox"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// sweep makes a whole sweep, two steps at a time.
func (svc *Service) sweep(ctx context.Context, from time.Time) (err error) {
	for p := svc.newSweep(from); len(p.sites) > 0 && err == nil; {
		err = svc.advance(ctx, &p, 2)
	}
	return err
}

func indexedWard(t *testing.T) *ward {
	t.Parallel()
	w := newWard(t)
	w.do(catalog.PutSetting{Key: catalog.SettingEdition, Value: fmt.Append(nil, catalog.EditionRecords)})
	w.wrap()
	return w
}

func (w *ward) wrap() { w.must(w.archive.Ring().Records().Wrap(w.Context())) }

func (w *ward) do(c catalog.Command) error {
	results, _, err := w.svc.cfg.Catalog.Do(w.Context(), system, c)
	w.must(err)
	return results[0].Err()
}

func (w *ward) rows(f func()) int64 {
	before := catalog.RowsRead(w.svc.cfg.Catalog)
	f()
	return catalog.RowsRead(w.svc.cfg.Catalog) - before
}

// perform records a performed step for the step S1 of a study.
func (w *ward) perform(uid, study string, state catalog.PerformedState) {
	body, err := performed(study).Encode(nil, dicom.ExplicitVRLittleEndian)
	w.must(err)
	w.clock = w.clock.Add(time.Second)
	w.must(w.do(catalog.AddPerformed{
		SOPInstanceUID: uid, ID: [32]byte{1}, Create: true, State: catalog.PerformedInProgress, At: w.clock, Body: body,
		Steps: []catalog.StepID{{StudyInstanceUID: study, ID: "S1"}},
	}))
	w.must(w.do(catalog.AddPerformed{SOPInstanceUID: uid, ID: [32]byte{2}, State: state, At: w.clock}))
}

func (w *ward) plan(study, id, person, modality, room, day string) {
	entry := dicom.ItemWith(studyUID, study, patientID, id, issuer, "HOSP", name, person, accession, "A"+study)
	dicom.SetItems(entry, dicom.ScheduledProcedureStepSequence, dicom.ItemWith(
		stepID, "S1", dicom.Modality, modality, station, room, date, day, dicom.ScheduledProcedureStepStartTime, "08"))
	_, _, err := w.archive.Workflow().PutWorklistItem(w.Context(), system, entry)
	w.must(err)
	_, err = w.archive.Workflow().CreateWorkitem(w.Context(), system, "", workitem(patientID, id, issuer, "HOSP", name, person))
	w.must(err)
}

// page returns the first entries of a query, and the first workitems if it is about the patient.
func (w *ward) page(most int, keys ...catalog.Key) (found []string) {
	work := w.archive.Workflow()
	for set, err := range work.Worklist(w.Context(), system, keys, catalog.Extended{}) {
		w.must(err)
		if found = append(found, set.String(studyUID)); len(found) == most {
			break
		}
	}
	if keys[0].Tag == name || keys[0].Tag == patientID {
		for set, err := range work.Workitems(w.Context(), system, keys[:1], catalog.Extended{}) {
			w.must(err)
			found = append(found, set.String(dicom.SOPInstanceUID))
		}
	}
	return found
}

func TestRowsDoNotGrowWithTheWorklist(t *testing.T) {
	w, ctx := indexedWard(t), t.Context()
	w.plan("1.1", "P1", "Roe^Ann", "MR", "MR1", "20260401")
	w.send(orm, pid, "ORC|NW|own", seg("OBR", 24, "US"))
	leader, calendar, start := &watcher{Service: w.svc}, NewCalendar(w.svc), w.clock
	requests := map[string]func(){
		"leader":  func() { w.must(leader.readFeed(ctx)); w.must(leader.sweepSome(ctx)) },
		"unmerge": func() { w.must(w.svc.followFamily(ctx, catalog.PatientKey{Issuer: "HOSP", ID: "P1"})) },
		"calendar": func() {
			_, err := calendar.Appointments(ctx, "a", start, start.AddDate(0, 0, 2))
			w.must(err)
		},
		"performed": func() {
			if lines, err := w.archive.Workflow().PerformedSteps(ctx, system, 2); len(lines) != 2 || !lines[0].Began.Equal(w.clock) {
				t.Errorf("performed steps: got %v, %v; want the latest two", lines, err)
			}
		},
	}
	for _, k := range []catalog.Key{
		key(accession, "A1.1"), key(patientID, "P1"), key(name, "roe*"), stepKeyOf(station, "MR*"), stepKeyOf(dicom.Modality, "MR"),
	} {
		requests[fmt.Sprint(k)] = func() {
			if got := w.page(2, k); !slices.Contains(got, "1.1") {
				t.Errorf("%v finds %v", k, got)
			}
		}
	}
	few := map[string]int64{}
	for i := range 20 {
		study, other := fmt.Sprint("2.", i), fmt.Sprintf("PID|1||Q%d||Other^%d", i, i)
		w.send(orm, other, fmt.Sprint("ORC|NW|", i), seg("OBR", 24, "CT"))
		w.send("ADT^A08", other)
		w.perform(study+".1", study, catalog.PerformedCompleted)
		w.plan(study, "Q", "Other", "MR", "MR1", "20260301")
		if i != 3 && i != 19 {
			continue
		}
		w.wrap()
		for what, request := range requests {
			request()
			if rows := w.rows(request); i == 3 {
				few[what] = rows
			} else if rows > few[what] {
				t.Errorf("%s: %d rows, but %d with a fifth of the orders", what, rows, few[what])
			}
		}
	}
}

func TestBirthDateReadsOnlyItsEntries(t *testing.T) {
	w := indexedWard(t)
	order := func(id, born string) {
		w.send(orm, "PID|1||"+id+"||Roe^Ann||"+born, "ORC|NW|"+id, seg("OBR", 18, id, 24, "CT"))
	}
	enter := func(id string) { // unlike an order's entry, this one is never rewritten
		w.plan("1."+id, id, "Roe^Ann", "MR", "MR1", "20260401")
	}
	order("own", "19800202")
	enter("1")
	w.send("ADT^A08", "PID|1||1||Roe^Ann||19800202")
	enter("2")
	w.send("ADT^A40", "PID|1||1", "MRG|2")
	enter("3")
	corrected, err := dicom.ItemWith(name, "Roe^Ann", dicom.PatientBirthDate, "1980.02.02").Encode(nil, dicom.ExplicitVRLittleEndian)
	w.must(err)
	w.must(w.do(catalog.Correct{Correction: catalog.Correction{
		ID: [16]byte{1}, Kind: catalog.MergePatient, PatientAttributes: corrected, Why: "one person", Ahead: true,
		Patient: catalog.PatientKey{Issuer: "HOSP", ID: "3"}, To: catalog.PatientKey{Issuer: "HOSP", ID: "4"},
	}}))
	few := map[string]int64{}
	for i := range 20 {
		order(fmt.Sprint("Q", i), "19800203")
		if w.send("ADT^A08", fmt.Sprint("PID|1||Q", i, "||Roe^Ann||19800203")); i != 3 && i != 19 {
			continue
		}
		w.wrap()
		for _, born := range []string{"19800202", "19791115-19800202", "-19800202"} {
			ask := func() {
				if got := w.page(math.MaxInt, key(dicom.PatientBirthDate, born)); len(got) != 4 {
					t.Errorf("%s finds %v, want four entries", born, got)
				}
			}
			ask()
			if rows := w.rows(ask); i == 3 {
				few[born] = rows
			} else if rows > few[born] {
				t.Errorf("%s: %d rows, but %d with a fifth of the orders", born, rows, few[born])
			}
		}
	}
	for born, want := range map[string]int{"1980": 24, "19800203-": 20, "1980-02-02": 4, "*03": 20, "1981-1979": 0} {
		if got := w.page(math.MaxInt, key(dicom.PatientBirthDate, born)); len(got) != want {
			t.Errorf("%s finds %d entries, want %d", born, len(got), want)
		}
	}
}

func TestIndexedWorklistEqualsTheScan(t *testing.T) {
	const seed = 43
	w, rng := indexedWard(t), rand.New(rand.NewPCG(seed, 0))
	pick := func(from ...string) string { return from[rng.IntN(len(from))] }
	id := func() string { return pick("P1", "P10", "P2", "Q1", "Q2", "Q3") }
	who := func() string { return pick("Müller^Ann", "MULLER", "Møller^Ann", "Roe^Ann=山田", "Poe^Ann") }
	queries := []catalog.Key{
		key(accession, "A1.1"), key(accession, "A1.1*"), key(patientID, "P1"), key(patientID, "Q2"), key(patientID, "P*"),
		key(name, "muller^*"), key(name, "MOLLER^ANN"), key(name, "山田"), key(name, "Wed*"), key(name, "Adt^Ann"), key(name, "*oe*"),
		stepKeyOf(station, "R1"), stepKeyOf(station, "R*"), stepKeyOf(dicom.Modality, "CR"), stepKeyOf(dicom.Modality, "C?"),
		stepKeyOf(date, "20260302"), stepKeyOf(date, "20260302-"), stepKeyOf(dicom.ScheduledProcedureStepStatus, "COMPLETED"),
		stepKeyOf(dicom.ScheduledProcedureStepStatus, "STARTED"),
	}
	renamed, err := dicom.ItemWith(name, "Wed^Ann").Encode(nil, dicom.ExplicitVRLittleEndian)
	w.must(err)
	matches, last := make([]int, len(queries)), [16]byte{1}
	for i := range 160 {
		switch study := fmt.Sprint("1.", rng.IntN(12)); rng.IntN(12) {
		case 0:
			w.send(orm, "PID|1||"+id()+"||Roe^Ann", fmt.Sprint("ORC|NW|", i), seg("OBR", 4, pick("1^Chest", "2^X-ray")))
		case 1:
			w.send("ADT^A08", "PID|1||"+id()+"||"+pick("Adt^Ann", "Møller^Ann"))
		case 2: // the catalog refuses some of these, and some undos
			last = [16]byte{1, byte(i)}
			w.do(catalog.Correct{Correction: catalog.Correction{
				ID: last, Kind: catalog.MergePatient, PatientAttributes: renamed, Why: "one person", Ahead: true,
				Patient: catalog.PatientKey{Issuer: "HOSP", ID: id()}, To: catalog.PatientKey{Issuer: "HOSP", ID: pick("P3", "Q2")},
			}})
		case 3:
			w.do(catalog.UndoCorrection{ID: last, Why: "two people"})
		case 4, 5, 6:
			w.perform(fmt.Sprint("9.", i), study, []catalog.PerformedState{catalog.PerformedInProgress, catalog.PerformedCompleted}[i%2])
		case 7:
			w.wrap()
		case 8: // as a restore does, this leaves an entry unwrapped
			if r, err := w.svc.cfg.Catalog.Work(t.Context(), catalog.WorkScheduled, study+"/S1"); err == nil {
				w.must(w.do(catalog.PutWork{Kind: r.Kind, Key: r.Key, Base: r.Number, Change: [16]byte{byte(i)}, Index: r.Index, Body: r.Body}))
			}
		default:
			w.plan(study, id(), who(), pick("CT", "CR", "MR"), pick("R1", "R10", `X\R1`), pick("20260301", "20260302", "20260303"))
		}
		if i%16 != 15 {
			continue
		}
		kinds, err := setting.Wrapped.Get(w.svc.cfg.Catalog)
		w.must(err)
		var got [][]string
		for _, k := range queries {
			got = append(got, w.page(math.MaxInt, k))
		}
		w.must(w.do(setting.Wrapped.Remove()))
		for j, k := range queries {
			if want := w.page(math.MaxInt, k); !slices.Equal(got[j], want) {
				t.Fatalf("seed %d, change %d, %v: got %v, want %v", seed, i, k, got[j], want)
			}
			matches[j] += len(got[j])
		}
		w.must(w.do(setting.Wrapped.Put(kinds)))
	}
	if slices.Contains(matches, 0) {
		t.Errorf("seed %d: some queries never matched: %v", seed, matches)
	}
}

func TestPreviewEqualsOneBookOfAllMessages(t *testing.T) {
	const seed = 43
	w, rng, ctx := indexedWard(t), rand.New(rand.NewPCG(seed, 1)), t.Context()
	calendar, start := NewCalendar(w.svc), w.clock
	for i := range 100 {
		n := rng.IntN(10)
		patient := fmt.Sprint("PID|1||P", (n+rng.IntN(8)/7)%4, "||Roe^Ann")
		r := w.message(orm, patient, seg("ORC", 1, []string{"NW", "XO", "XO", "CA"}[rng.IntN(4)], 2+rng.IntN(2), fmt.Sprint("N", n),
			7, fmt.Sprint("^^^2026030", 1+rng.IntN(5))), seg("OBR", 18, []string{"", fmt.Sprint("A", n)}[rng.IntN(2)]))
		switch choice := rng.IntN(8); {
		case choice == 0:
			w.send("ADT^A08", fmt.Sprint(patient, i))
		case choice == 1: // another node received it, and it may be refused
			_, _ = w.svc.Apply(ctx, r)
		case choice < 4 && len(w.waiting) > 0:
			_, _ = w.svc.Apply(ctx, w.waiting[0])
			w.waiting = w.waiting[1:]
		default:
			w.waiting = append(w.waiting, r)
		}
		b := newBook(w.svc.cfg.Catalog.Reader)
		for _, r := range w.waiting {
			_, _, _ = w.svc.enter(ctx, b, r)
		}
		want, err := b.entries(ctx, w.svc.cfg)
		w.must(err)
		if got, err := w.svc.Waiting(ctx); err != nil || len(got)+len(want) > 0 && !reflect.DeepEqual(got, want) {
			t.Fatalf("seed %d, change %d: got %v, %v; want %v", seed, i, got, err, want)
		}
		cached, err1 := calendar.Appointments(ctx, "a", start, start.AddDate(0, 0, 2))
		read, err2 := w.svc.Appointments(ctx, "a", start, start.AddDate(0, 0, 2))
		if w.must(errors.Join(err1, err2)); !slices.EqualFunc(cached, read, func(a, b Appointment) bool { return a.Due.Equal(b.Due) }) {
			t.Fatalf("seed %d, change %d: the calendar has %v, want %v", seed, i, cached, read)
		}
	}
}

func (w *ward) burstOrder(i int) inbox.Received {
	return w.message(orm, fmt.Sprint("PID|1||P", i, "||Roe^Ann"), fmt.Sprint("ORC|NW|", i), seg("OBR", 18, fmt.Sprint("A", i), 24, "CT"))
}

func TestQueryEntersOnlyTheNewOrder(t *testing.T) {
	w := indexedWard(t)
	var rows []int64
	for i := range 10 {
		w.waiting = append(w.waiting, w.burstOrder(i))
		rows = append(rows, w.rows(func() { w.wantFor([]catalog.Key{key(accession, "A0")}, "A0", accession) }))
	}
	if rows[9] > rows[1] {
		t.Errorf("rows for each further waiting order: %v", rows)
	}
}

// BenchmarkQueryInBurst asks for one entry while 3,000 orders wait and the catalog changes.
func BenchmarkQueryInBurst(b *testing.B) {
	w := newWard(b)
	for i := range 3000 {
		w.waiting = append(w.waiting, w.burstOrder(i))
	}
	began := time.Now()
	w.page(1, key(accession, "A7"))
	first := time.Since(began)
	for b.Loop() {
		w.send("ADT^A08", "PID|1||X||Roe^Ann")
		w.page(1, key(accession, "A7"))
	}
	b.ReportMetric(float64(first.Milliseconds()), "first-ms")
}

func TestUnmergeWithoutStudiesReachesTheEntries(t *testing.T) {
	w := indexedWard(t)
	w.send(orm, "PID|1||P2||Roe^Anna||19500203", "ORC|NW|1", "OBR|1")
	merge := w.send("ADT^A40", "PID|1||P2", "MRG|P1")
	w.send("ADT^A08", "PID|1||P1||Poe^Anna||19500203")
	w.want("Poe^Anna", name)
	_, err := w.archive.Curation().UndoCorrection(t.Context(), system, merge.Corrections[0], "two people")
	w.must(errors.Join(err, w.svc.followChanged(t.Context())))
	w.want("Roe^Anna", name)
}
