package catalog

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"time"

	"osteon/dicomsvc/dicom"
)

const birthday = "19600405"

func bornAlike(t testing.TB, add Add) Add {
	for i := range add.Items {
		it := &add.Items[i]
		it.PatientAttributes = overlaid(it.PatientAttributes, set(t, dicom.PatientBirthDate, birthday))
	}
	return add
}

func laneIndex(shelf string, lane int) string { return fmt.Sprintf("%s %020d", shelf, lane) }

func (d *drawer) peopleCommands() []Command {
	cmds := d.variedCommands()
	for _, cmd := range cmds {
		add, _ := cmd.(Add)
		bornAlike(d.t, add)
	}
	w, _ := d.c.Record(ctxb, WorkSend, fmt.Sprint(d.rng.IntN(6)))
	cmds = append(cmds, PutWork{
		Kind: w.Kind, Key: w.Key, Base: w.Number, Change: [16]byte{byte(d.step)}, Body: []byte("xyz")[d.rng.IntN(4):],
		Index: laneIndex([]string{"q", "f", "d"}[d.rng.IntN(3)], d.rng.IntN(2)) + " 1",
	})
	if d.step > 15 && d.step%7 == 0 {
		cmds = append(cmds, Doubt{Study: d.study(), Kind: QCIdentity * QCKind(d.rng.IntN(2))})
	}
	return cmds
}

func (d *drawer) same(what string, got, want any, err error) {
	d.t.Helper()
	if err != nil || !reflect.DeepEqual(got, want) {
		d.t.Fatalf("step %d, %s: got %v, %v; want %v", d.step, what, got, err, want)
	}
}

func those[T any](list []T, keep func(T) bool) (kept []T) {
	for _, item := range list {
		if keep(item) {
			kept = append(kept, item)
		}
	}
	return kept
}

func TestIndexesOfPeopleEqualAScan(t *testing.T) {
	for seed := *first; seed < *first+*seeds/10; seed++ {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			d := &drawer{t: t, rng: rand.New(rand.NewPCG(seed, 13)), c: openTest(t)}
			for d.step < 70 {
				cmds := d.peopleCommands()
				applyBy(t, d.c, at(100+d.step), Principal{Name: fmt.Sprint("hl7:S", d.step%2)}, cmds...)
				if d.step > 20 && d.rng.IntN(4) == 0 {
					countAll(t, d.c, countStep(1000, nodeSites))
				}
				d.checkCorrections()
				d.checkStudiesOfPeople()
				lane := laneIndex([]string{"q", "f"}[d.step%2], 1)
				n, err := d.c.CountWork(ctxb, WorkSend, lane, 100)
				d.same("entries", n, len(all(t, d.c.WorkBetween(ctxb, WorkSend, lane, lane))), err)
			}
		})
	}
}

func (d *drawer) checkCorrections() {
	made, _ := d.c.Corrections(ctxb)
	p, uid, then := PatientKey{ID: d.shot().patient}, d.study(), at(100+d.rng.IntN(d.step))
	got, err := CorrectionsNaming(ctxb, d.c.Reader, p, uid)
	d.same("naming", got, those(made, func(r *CorrectionRecord) bool {
		return r.Patient == p || r.To == p || r.Study == uid || r.ToUID == uid || r.stored == uid
	}), err)

	got, err = CorrectionsOfID(ctxb, d.c.Reader, p.ID)
	d.same("of an ID", len(got), len(those(made, func(r *CorrectionRecord) bool { return r.Patient == p || r.To == p })), err)

	in := CorrectionRange{Source: "S1", Since: then, Until: then.Add(20 * time.Second), NewestFirst: true}
	within := func(r *CorrectionRecord) bool {
		return r.By.Name == "hl7:S1" && !r.At.Before(then) && r.At.Before(in.Until)
	}
	got = all(d.t, CorrectionsIn(ctxb, d.c.Reader, in))
	slices.Reverse(got)
	d.same("range", those(got, within), those(made, within), nil)

	s := newState(d.c.db, d.c.uids, d.c.tables)
	defer s.close()
	concerned := func(r *CorrectionRecord) bool {
		took, _ := s.tookFrom(r, map[PatientKey]bool{p: true})
		return took || r.Patient == p || r.To == p
	}
	got, err = s.correctionsAbout([]PatientKey{p})
	d.same("erasure", those(inOrder(got), concerned), those(made, concerned), err)
	if study, _ := s.study(uid); study != nil {
		want, _ := newHistory(made).patientAt(s.rulings(), study, then)
		holder, err := d.c.HolderAt(ctxb, uid, then)
		d.same("holder", holder, Holder{Patient: want.patient, Traits: TraitsOf(want.patientSet), At: then}, err)
	}
}

func (d *drawer) checkStudiesOfPeople() {
	s, one := newState(d.c.db, d.c.uids, d.c.tables), d.shot()
	defer s.close()
	var own, doubted, gotDoubted []string
	alike, gotAlike := map[PatientKey]bool{}, map[PatientKey]bool{}
	uids, _ := d.c.StudiesAfter(ctxb, "", 100)
	for _, uid := range uids {
		study, _ := s.study(uid)
		if study.patient.ID == one.patient {
			own = append(own, uid)
		}
		if yes, _ := s.rulings().doubted(uid); yes && study.instances > 0 {
			doubted = append(doubted, uid)
		}
		if name, _ := study.nameAndBirth(); name == ShortName(one.name) {
			alike[study.patient] = true
		}
	}
	got, err := d.c.StudiesOfPatient(ctxb, PatientKey{ID: one.patient}, 100)
	d.same("studies", got, own, err)
	left, err := d.c.PatientsWithStudies(ctxb, map[PatientKey]time.Time{{ID: one.patient}: {}})
	d.same("has studies", len(left) > 0, own != nil, err)
	for _, doubt := range all(d.t, d.c.Doubts(ctxb, "")) {
		gotDoubted = append(gotDoubted, doubt.Study)
	}
	d.same("doubts", gotDoubted, doubted, nil)
	namesakes, err := Namesakes(ctxb, d.c.Reader, ShortName(one.name), birthday, 10)
	for _, key := range namesakes {
		gotAlike[key] = true
	}
	d.same("namesakes", gotAlike, alike, err)
}

func crowdShot(i int) shot {
	s := ct(i, 1, 1)
	s.patient, s.name = fmt.Sprintf("CROWD-%04d", i), fmt.Sprintf("Crowd^Nr%04d", i)
	return s
}

// crowdOf returns a catalog of n patients. Each has a correction, a settled doubt, a queued send
// and a withdrawn erasure.
func crowdOf(t *testing.T, n int) *Catalog {
	c := guardedTest(t)
	for i := 1; i <= n; i++ {
		if i == 5 {
			mustOK(t, apply(t, c, at(i), countersOn))
		}
		s := crowdShot(i)
		mustOK(t, apply(t, c, at(i), bornAlike(t, items(t, s)), Doubt{Study: s.studyUID()},
			decision(byte(i), Correction{Kind: CorrectPatient, Patient: PatientKey{ID: s.patient}, PatientAttributes: set(t, dicom.PatientSex, "F")}),
			PutWork{Kind: WorkSend, Key: fmt.Sprint(i), Index: laneIndex("q", 1), Body: []byte("x")},
			PutRequest{toErase(byte(i), s)}, AnswerRequest{ID: [16]byte{byte(i)}, Withdraw: true}))
	}
	countAll(t, c, countStep(1e6, nodeSites))
	return c
}

func TestWorkOnOnePersonReadsNoOthers(t *testing.T) {
	one := crowdShot(2)
	p, uid := PatientKey{ID: one.patient}, one.studyUID()
	steps := []struct {
		name string
		run  func(*Catalog) (any, error)
	}{
		{"history", func(c *Catalog) (any, error) { return collect(CorrectionsIn(ctxb, c.Reader, CorrectionRange{Last: 5})) }},
		{"corrections", func(c *Catalog) (any, error) { return CorrectionsNaming(ctxb, c.Reader, p, uid) }},
		{"holder", func(c *Catalog) (any, error) { return c.HolderAt(ctxb, uid, at(3)) }},
		{"namesakes", func(c *Catalog) (any, error) { return Namesakes(ctxb, c.Reader, ShortName(one.name), birthday, 9) }},
		{"questions", func(c *Catalog) (any, error) { return collect(c.QC(ctxb)) }},
		{"rejected", func(c *Catalog) (any, error) { return collect(StudiesWithRejections(ctxb, c.Reader, "")) }},
		{"queue", func(c *Catalog) (any, error) { return c.CountWork(ctxb, WorkSend, laneIndex("q", 1), 1000) }},
		{"studies", func(c *Catalog) (any, error) { return c.StudiesOfPatient(ctxb, p, 9) }},
		{"erasure", func(c *Catalog) (any, error) {
			r := toErase(200, one)
			r.Patient = p
			mustOK(t, apply(t, c, at(200), PutRequest{r}, approval(c, 0, r), approval(c, 1, r)))
			for n := range 6 {
				mustOK(t, apply(t, c, at(201), ReportNode{Node: nodeID(byte(n%3 + 1)), At: at(0).AddDate(0, n/3, 0)}))
			}
			mustOK(t, apply(t, c, at(202), ForgetPerson{Request: r.ID, IDs: []PatientKey{p}}))
			return c.PatientsWithStudies(ctxb, map[PatientKey]time.Time{p: {}})
		}},
		{"new keys", func(c *Catalog) (any, error) {
			notes, _ := c.ErasedStudies(ctxb)
			mustOK(t, apply(t, c, at(203), notes[0].Done, notes[1].Done, PutKeyEpoch{Number: 2, Check: [32]byte{2}}))
			return c.Uncovered(ctxb)
		}},
	}
	small, large := crowdOf(t, 10), crowdOf(t, 60)
	for _, step := range steps {
		var rows [2]int64
		for i, c := range []*Catalog{small, large} {
			before := RowsRead(c)
			if _, err := step.run(c); err != nil {
				t.Fatal(step.name, err)
			}
			rows[i] = RowsRead(c) - before
		}
		if rows[1] > rows[0]+5 {
			t.Errorf("%s: read %d rows among 60 patients, and %d among 10", step.name, rows[1], rows[0])
		}
	}
	left, err := UnfinishedRequests(ctxb, large.Reader)
	if err = firstError(err, large.settleCounters(ctxb)); err != nil || len(left) > 0 {
		t.Errorf("unfinished requests: %v, %v", left, err)
	}
	assertNoTrace(t, large, one.patient)
}

func TestAResumedSearchFindsEachMatchOnceAtAnEvenCost(t *testing.T) {
	c := crowdOf(t, 60)
	for i := 1; i < 60; i += 3 {
		second := crowdShot(i)
		second.study, second.modality = 100+i, "MR"
		mustOK(t, apply(t, c, at(100+i/9), items(t, second)))
	}
	countAll(t, c, countStep(1e6, nodeSites))
	r, err := c.With(items(t, crowdShot(300)).Items)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	for _, q := range []Query{
		{Level: LevelStudy}, {Level: LevelPatient},
		{Level: LevelStudy, Keys: []Key{key(dicom.ModalitiesInStudy, "CT", "MR"), key(dicom.StudyDate, "20260102-")}},
		{Level: LevelPatient, Keys: []Key{key(dicom.PatientName, "crow")}, Extended: Extended{Names: NamesByPrefix}},
	} {
		want, _ := find(t, r, q)
		slices.Sort(want)
		for _, from := range []Resumption{{}, {Since: at(0)}} {
			var got []string
			for more := true; more; {
				page := len(got)
				more, q.Stats = false, &Stats{}
				err := SearchFrom(ctxb, r, &q, from, func(m *Match, place string) bool {
					if from.Place, more = place, len(got) > page; !more && q.Level == LevelStudy {
						got = append(got, m.StudyInstanceUID)
					} else if !more {
						got = append(got, m.PatientKey.ID)
					}
					return !more
				})
				if err != nil || len(got) > len(want) || q.Stats.Examined > 100 {
					t.Fatalf("%v, page %d: examined %d rows: %v", q, page, q.Stats.Examined, err)
				}
			}
			if slices.Sort(got); !slices.Equal(got, want) {
				t.Errorf("%v since %v:\n got %v\nwant %v", q, from.Since, got, want)
			}
		}
	}
}

func TestRowsOfTheIndexesOfPeople(t *testing.T) {
	c := crowdOf(t, 5)
	hide := Reject{Removal: Removal{Study: crowdShot(1).studyUID()}, Reason: RejectedAsExpired}
	doubt := Doubt{Study: crowdShot(2).studyUID(), Kind: QCIdentity}
	mustOK(t, apply(t, c, at(9), hide, doubt, PutRequest{toErase(9, crowdShot(3))}))
	countAll(t, c, countStep(1e6, nodeSites))
	var rows []byte
	for _, prefix := range [][]byte{
		keyOf(tableCorrectionBy), keyOf(tableUnfinished), keyMeta(metaLane), keyMeta(metaErasures),
		keyCount(peopleShare), keyCount(peopleHidden), keyCount(peopleDoubted), keyCount(peopleAlike),
	} {
		join := func(key, value []byte) ([]byte, error) { return slices.Concat(key, value), nil }
		rows = append(rows, slices.Concat(all(t, eachRowIn(ctxb, c.Reader, prefix, after(prefix), join))...)...)
	}
	golden(t, "rows-people-1.golden", rows)
}

func TestAResumedSearchWithinLimitsSkipsOtherStudies(t *testing.T) {
	c := openTest(t)
	var shots []shot
	for i := range 600 {
		s := crowdShot(i)
		if i%40 == 0 {
			s.patient, s.modality = "OWN", []string{"CT", "MR"}[i/40%2]
		}
		if i%200 == 0 {
			s.date = ""
		}
		shots = append(shots, s)
	}
	mustOK(t, apply(t, c, at(1), countersOn, items(t, shots...)))
	both, late := key(dicom.ModalitiesInStudy, "CT", "MR"), key(dicom.StudyDate, "20260110-")
	pages := func() (places []string, rows int64) {
		before := RowsRead(c)
		for _, keys := range [][]Key{nil, {both}, {late}, {both, late}} {
			q := Query{Level: LevelStudy, Keys: keys, Within: StudyClauses([]Key{key(dicom.PatientID, "OWN")})}
			for from, more := (Resumption{}), true; more && len(places) < 100; {
				end := len(places) + 7
				more = false
				err := SearchFrom(ctxb, c.Reader, &q, from, func(_ *Match, place string) bool {
					if from.Place, more = place, len(places) == end; !more {
						places = append(places, place)
					}
					return !more
				})
				if err != nil {
					t.Fatal(err)
				}
			}
		}
		return places, RowsRead(c) - before
	}
	want, scanned := pages()
	countAll(t, c, countStep(1e6, nodeSites))
	if got, rows := pages(); len(got) <= 30 || !slices.Equal(got, want) || rows > scanned/3 {
		t.Errorf("read %d rows with the index and %d without:\n got %q\nwant %q", rows, scanned, got, want)
	}
}

func TestAnErasureFindsTheCarriedMovesOfItsPatient(t *testing.T) {
	from, shown, _ := decided(t)
	for finalized := range 3 {
		to := openTest(t)
		var carried []Command
		for _, entry := range all(t, from.Decisions(ctxb)) {
			batch, _ := DecodeNote(entry)
			carried = append(carried, batch.Commands...)
		}
		for i, commands := range slices.Insert([][]Command{carried, {shown}}, finalized, []Command{countersOn}) {
			mustOK(t, apply(t, to, at(3+i), commands...))
		}
		s := newState(to.db, to.uids, to.tables)
		found, err := s.correctionsAbout([]PatientKey{{ID: "P1"}})
		s.close()
		if len(found) != 2 || found[0].Kind != MoveSeries || found[1].Kind != MoveStudy || err != nil {
			t.Errorf("finalized at step %d: got %d corrections, %v; want both moves", finalized, len(found), err)
		}
	}
}
