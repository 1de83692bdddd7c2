package catalog

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/raft/studyindex"
)

func TestStudyIndexesFollowEveryCommand(t *testing.T) {
	for seed := *first; seed < *first+*seeds/20; seed++ {
		d := &drawer{t: t, rng: rand.New(rand.NewPCG(seed, 13)), c: openTest(t)}
		for d.step < 90 {
			if cmds := d.variedCommands(); len(cmds) > 0 {
				apply(t, d.c, at(100+d.step), cmds...)
			}
			if d.step == 15 || d.step > 15 && d.rng.IntN(2) == 0 {
				countAll(t, d.c, countStep(1000, nodeSites))
			}
			if d.step < 15 {
				continue
			}
			if err := d.c.read(ctxb, d.compareStudyIndexes); err != nil {
				t.Fatalf("seed %d, step %d: %v", seed, d.step, err)
			}
		}
	}
}

func (d *drawer) compareStudyIndexes(v *view) error {
	always := func(_, _ string) bool { return true }
	need := []studyindex.Clause{{studyindex.Where(studyindex.Node, always), studyindex.Where(studyindex.Devices, always)}}
	scan := &studyindex.Index{Changed: map[string]*studyindex.Card{}}
	uids, err := d.c.StudiesAfter(ctxb, "", 1000)
	var want []StudyUpdate
	for _, uid := range uids {
		study, err1 := v.studyRow(uid)
		card, err2 := v.readCard(uid, need)
		at, err3 := v.updatedAt(study)
		scan.Changed[uid], want = card, append(want, StudyUpdate{At: at.UTC(), UID: uid})
		err = errors.Join(err, err1, err2, err3)
	}
	slices.SortFunc(want, StudyUpdate.compare)
	var from StudyUpdate
	if len(want) > 0 && d.step%3 == 0 {
		from, want = want[0], want[1:]
	}
	got := all(d.t, studiesByUpdate(ctxb, d.c.Reader, from.At, from.UID))
	isHidden := func(u StudyUpdate) bool { return scan.Changed[u.UID] == nil && slices.Contains(uids, u.UID) }
	got, want = slices.DeleteFunc(got, isHidden), slices.DeleteFunc(want, isHidden)
	if err != nil || slices.CompareFunc(got, want, StudyUpdate.compare) != 0 {
		return errors.Join(err, fmt.Errorf("got the updates %v, want %v", got, want))
	}
	return v.withIndex(need, func(x *studyindex.Index) error {
		q := studyindex.Query{Need: need}
		got, want := all(d.t, x.Find(q)), all(d.t, scan.Find(q))
		if !slices.EqualFunc(got, want, func(a, b *studyindex.Card) bool { return *a == *b }) {
			return fmt.Errorf("got %d cards that differ from the %d studies", len(got), len(want))
		}
		return nil
	})
}

// listedStudies returns studies of which the first ten have rare values.
func listedStudies(t *testing.T, from, to int) (add Add) {
	for n := from; n < to; n++ {
		s := ct(n, 1, 1)
		s.patient, s.modality = fmt.Sprintf("P%05d", n/2), []string{"CT", "CT", "CT", "MR"}[n%4]
		s.date = at(0).AddDate(0, 0, n/20).Format("20060102")
		name, born, text, issuer := "Müller^Anna", "19700101", "Thorax", "NORTH"
		if n < 10 {
			name = []string{"Müller^Jürgen", "O'Łęcka^Eva=ﾔﾏﾀﾞ^太郎", `Berg\Müller^Ola`}[n%3]
			born, text, issuer = []string{"19550304", "", "1955.03.04", `1\19550304`}[n%4], `Knee\left`, "SOUTH"
		}
		it := s.item(t)
		it.PatientKey.Issuer = issuer
		it.PatientAttributes = set(t, dicom.PatientName, name, dicom.PatientBirthDate, born)
		it.StudyAttributes = set(t, dicom.StudyDate, s.date, dicom.StudyTime, fmt.Sprint(10+n%7), dicom.StudyID, text[:4],
			dicom.AccessionNumber, issuer+"-1", dicom.StudyDescription, text, dicom.ReferringPhysicianName, name)
		add.Items = append(add.Items, it)
	}
	return add
}

func TestSearchesThroughTheStudyIndex(t *testing.T) {
	born := key(dicom.PatientBirthDate, "19550304")
	name := func(values ...string) Key { return key(dicom.PatientName, values...) }
	var queries []Query
	for _, keys := range [][]Key{
		{born}, {key(dicom.PatientBirthDate, "-19600101")}, {name("*ürg*")}, {name("*o'le?ka*")}, {name("*ﾏﾀ*")},
		{name("*nobody*")}, {name("*郎", "*ola")}, {name("*eva"), born}, {key(dicom.IssuerOfPatientID, "SOUTH")},
		{key(dicom.StudyDescription, "left")}, {key(dicom.StudyDescription, "*thorax*")}, {key(dicom.StudyID, "Knee")},
		{key(dicom.ReferringPhysicianName, "*eva*")}, {key(dicom.AccessionNumber, "*UTH-*")},
		{born, key(dicom.ModalitiesInStudy, "MR", "CT")}, {born, key(dicom.StudyDate, "20260301-")},
	} {
		for level := LevelPatient; level <= LevelSeries; level++ {
			queries = append(queries, Query{Level: level, Keys: keys, Limit: 20})
		}
	}
	south := StudyClauses([]Key{key(dicom.IssuerOfPatientID, "SOUTH")})
	queries = append(queries, Query{Level: LevelStudy, Within: south}, Query{Level: LevelPatient, Within: south})
	flat := len(queries) // the others read keys, but few rows
	for level := LevelPatient; level <= LevelStudy; level++ {
		queries = append(queries,
			Query{Level: level, Keys: []Key{name("mul*"), born}},
			Query{Level: level, Keys: []Key{name("mueller jurgn")}, Extended: Extended{Names: NamesBySound}},
			Query{Level: level, Offset: 233, Limit: 5},
			Query{Level: level, Offset: 205, Limit: 5, Keys: []Key{key(dicom.Modality, "CT"), key(dicom.StudyDate, "-20260320")}})
	}
	indexed, plain, cost := openTest(t), openTest(t), map[int]int64{}
	apply(t, indexed, at(0), countersOn)
	if _, err := collect(studiesByUpdate(ctxb, indexed.Reader, time.Time{}, "")); !errors.Is(err, ErrStudiesNotIndexed) {
		t.Errorf("got %v before the index is built", err)
	}
	for round, size := range [][2]int{{3, 150}, {150, 450}} {
		for _, c := range []*Catalog{indexed, plain} {
			apply(t, c, at(1), listedStudies(t, size[0], size[1]))
			if c == indexed {
				countAll(t, c, countStep(1e6, nodeSites))
			}
			apply(t, c, at(2), listedStudies(t, round, round+1)) // its note waits
		}
		with := func(c *Catalog) *Reader {
			r, err := c.With(listedStudies(t, 2, 3).Items)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { r.Close() })
			return r
		}
		quick, slow := with(indexed), with(plain)
		for i, q := range queries {
			before := RowsRead(indexed)
			got, _ := find(t, quick, q)
			rows := RowsRead(indexed) - before
			if want, _ := find(t, slow, q); !slices.Equal(got, want) {
				t.Errorf("%+v:\n got %v\nwant %v", q, got, want)
			}
			if round > 0 && (i < flat && rows > cost[i]+50 || q.Offset > 0 && q.Level == LevelStudy && rows > 200) {
				t.Errorf("%+v read %d rows, and %d in a third of the studies", q, rows, cost[i])
			}
			cost[i] = rows
		}
	}
}

func TestTheStudyIndexKeepsTheOrderOfMalformedDates(t *testing.T) {
	checkOrderOfDates(t, 16)
	checkOrderOfDates(t, 3*undatedMax+60)
}

func checkOrderOfDates(t *testing.T, studies int) {
	c, add := openTest(t), listedStudies(t, 10, 10+studies)
	for i := range add.Items {
		date := []string{"20240105", "2024-01-06", "", "20240107", "2025", "00000000", "2024.01.04"}[i%7]
		add.Items[i].StudyAttributes = set(t, dicom.StudyDate, date, dicom.StudyDescription, "Knee")
	}
	for items := range slices.Chunk(add.Items, MaxBatchItems) {
		apply(t, c, at(0), countersOn, Add{Items: items})
	}
	lists := func() (all [][]string) {
		for _, k := range []Key{
			key(dicom.StudyDate), key(dicom.StudyDate, "-20240106"), key(dicom.ModalitiesInStudy, "MR", "CT"),
		} {
			got, _ := find(t, c.Reader, Query{Level: LevelStudy, Keys: []Key{k, key(dicom.StudyDescription, "Knee")}})
			all = append(all, got)
		}
		return all
	}
	want := lists()
	countAll(t, c, countStep(1e6, nodeSites))
	if got := lists(); !slices.EqualFunc(got, want, slices.Equal) || len(want[0]) != len(add.Items) {
		t.Errorf("with the index:\n got %v\nwant %v", got, want)
	}
}

func studiesByUpdate(ctx context.Context, r *Reader, from time.Time, afterUID string) iter.Seq2[StudyUpdate, error] {
	return func(yield func(StudyUpdate, error) bool) {
		err := r.read(ctx, func(v *view) error {
			start := StudyUpdate{At: from, UID: afterUID}
			return v.eachUpdate(start, func(u StudyUpdate) bool { return yield(u, nil) })
		})
		if err != nil {
			yield(StudyUpdate{}, err)
		}
	}
}
