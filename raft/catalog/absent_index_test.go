package catalog

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"osteon/dicomsvc/dicom"
	"osteon/raft/studyindex"
)

// ledgerChange returns the command that gives a study a state, or removes it if that is empty.
func ledgerChange(t *testing.T, c *Catalog, uid, state string, attributes []byte) Command {
	w, err := c.Record(ctxb, WorkRemoteStudy, `OLD\`+uid)
	put := PutWork{Kind: w.Kind, Key: w.Key, Base: w.Number, Change: [16]byte{byte(c.Applied())}}
	body := ledgerRecord{Version: 1}
	body.Record.State, body.Record.Instances, body.Record.Attributes = state, len(uid), attributes
	if state != "" && err == nil {
		put.Body, err = json.Marshal(body)
	}
	if err != nil {
		t.Fatal(err)
	}
	return put
}

func indexLedger(t *testing.T, c *Catalog) {
	for more := true; more; {
		changes, err1 := c.CountChanges(ctxb, countStep(200, nodeSites))
		old, err2 := c.CountOldStudies(ctxb, countStep(200, nodeSites))
		if more = changes || old; err1 != nil || err2 != nil {
			t.Fatal(err1, err2)
		}
	}
}

// The rows within a shelf are those of package studyindex.
func TestAbsentRows(t *testing.T) {
	c, study := openTest(t), set(t, dicom.PatientID, "P")
	apply(t, c, at(1), countersOn, ledgerChange(t, c, "1.1", "waiting", study))
	indexLedger(t, c)
	apply(t, c, at(2), ledgerChange(t, c, "1.2", "failed", study))
	rows := keyShelf("OLD", shelfListed)
	if err := c.read(ctxb, func(v *view) error {
		return v.walk(keyCount(absentProgress), keyCount(absentByListing+1), func(key, row []byte) (bool, error) {
			if key[1] != absentShelf {
				rows = appendBytes(appendBytes(rows, key), row)
			}
			return true, nil
		})
	}); err != nil {
		t.Fatal(err)
	}
	golden(t, "rows-absent-1.golden", rows)
}

func TestTheAbsentIndexAgreesWithAScan(t *testing.T) {
	name := func(value string, how NameMatching) Query {
		return Query{Keys: []Key{key(dicom.PatientName, value)}, Extended: Extended{Names: how}}
	}
	queries := []Query{{}, name("*ülle*", 0), name("meier", NamesBySound), name("an mil", NamesBySound|NamesByPrefix)}
	queries = append(queries, name("an mül", NamesByPrefix))
	for _, k := range []Key{
		key(dicom.PatientBirthDate, "19700101"), key(dicom.PatientID, "*2"), key(dicom.PatientSex, "F"),
		key(dicom.ModalitiesInStudy, "MR"), key(dicom.OtherPatientNames, "X"),
	} {
		queries = append(queries, Query{Keys: []Key{k}})
	}
	for seed := range uint64(2) {
		c, rng := openTest(t), rand.New(rand.NewPCG(seed, 5))
		pick := func(from ...string) string { return from[rng.IntN(len(from))] }
		patient := func() PatientKey { return PatientKey{ID: pick("P1", "P2", "P3", "P4")} }
		for step := range 50 {
			if step == 0 {
				apply(t, c, at(step), PutSetting{Key: SettingEdition, Value: []byte("5")})
			} else if step == 8 {
				apply(t, c, at(step), countersOn)
			}
			person := []any{
				dicom.PatientName, pick("Muller^Ann", "Mayer^Bo", "Miller^Anna", ""), dicom.PatientSex, pick("F", "M"),
				dicom.PatientBirthDate, pick("19700101", "19800101", ""), dicom.OtherPatientNames, pick("X", ""),
			}
			fix := Correction{ID: [16]byte{byte(step)}, Kind: CorrectPatient, Patient: patient(), Ahead: true, Why: "test"}
			switch kind := rng.IntN(10); {
			case step < 8 || kind < 5:
				study := set(t, append(person, dicom.PatientID, patient().ID, dicom.ModalitiesInStudy, pick("CT", `CT\MR`))...)
				state := pick("waiting", "waiting", "waiting", "failed", stateCopied, "")
				apply(t, c, at(step), ledgerChange(t, c, fmt.Sprint("1.", rng.IntN(12)), state, study))
			case kind < 7:
				fix.PatientAttributes = set(t, person...)
				apply(t, c, at(step), Correct{Correction: fix})
			case kind < 8:
				fix.Kind, fix.To, fix.KeepOwn = MergePatient, patient(), true
				apply(t, c, at(step), Correct{Correction: fix})
			default:
				if made := all(t, c.UnsortedCorrections(ctxb)); len(made) > 0 {
					apply(t, c, at(step), UndoCorrection{ID: made[rng.IntN(len(made))].ID, Why: "test"})
				}
			}
			if _, err := CountAbsent(ctxb, c.Reader, "OLD"); errors.Is(err, ErrStudiesNotIndexed) != (step <= 10) {
				t.Fatalf("step %d: the count ends with %v", step, err)
			}
			if step == 10 || step > 10 && rng.IntN(3) == 0 {
				indexLedger(t, c)
			}
			if step >= 10 {
				compareListings(t, c, StudyUpdate{At: at(step / 2)})
			}
			for i := 0; i < len(queries) && step >= 10; i++ {
				if err := compareAbsent(t, c, queries[i]); err != nil {
					t.Fatalf("seed %d, step %d, %v: %v", seed, step, queries[i].Keys, err)
				}
			}
		}
		wantNoTraceOfLedger(t, c)
	}
}

func compareAbsent(t *testing.T, c *Catalog, q Query) error {
	q.Level = LevelStudy
	search, err := NewAbsentSearch(q)
	if err != nil {
		return err
	}
	index, found := AbsentIndex{Reader: c.Reader, Sources: []string{"OLD"}}, map[string][]AbsentCard{}
	for _, card := range all(t, index.Find(ctxb, studyindex.Query{Need: search.Clues().Clauses()})) {
		found[card.Card[studyindex.UID]] = append(found[card.Card[studyindex.UID]], card)
	}
	want := map[string]Amount{}
	for _, w := range all(t, c.Records(ctxb, WorkRemoteStudy, "", "")) {
		share, listed := decodeLedgerRecord(w)
		if want[share.state] = want[share.state].plus(share.amount(), 1); listed == nil {
			continue
		}
		study, err1 := c.Identify(ctxb, listed)
		m, err2 := search.Match(study)
		cards := found[study.UID]
		if err1 != nil || err2 != nil || m != nil && len(cards) != 1 || m == nil && len(cards) > 0 && !cards[0].Unsure {
			return errors.Join(err1, err2, fmt.Errorf("study %s matches: %v; its cards are %v", study.UID, m != nil, cards))
		}
		delete(found, study.UID)
	}
	got, err := CountAbsent(ctxb, c.Reader, "OLD")
	maps.DeleteFunc(got, func(_ string, a Amount) bool { return a == Amount{} })
	if !maps.Equal(got, want) || len(found) > 0 {
		return fmt.Errorf("counted %v, want %v; cards without a record: %v", got, want, found)
	}
	return err
}

func compareListings(t *testing.T, c *Catalog, start StudyUpdate) {
	var got, want []StudyUpdate
	for _, w := range all(t, c.Records(ctxb, WorkRemoteStudy, "", "")) {
		if share, study := decodeLedgerRecord(w); study != nil && !w.At.Before(start.At) {
			want = append(want, share.listing(study.UID))
		}
	}
	err := EachListing(ctxb, c.Reader, "OLD", start, func(u StudyUpdate) (bool, error) {
		got = append(got, u)
		return true, nil
	})
	if slices.SortFunc(want, StudyUpdate.compare); !slices.Equal(got, want) || err != nil {
		t.Fatalf("got the listings %v, %v; want %v", got, err, want)
	}
}

func wantNoTraceOfLedger(t *testing.T, c *Catalog) {
	for _, w := range all(t, c.Records(ctxb, WorkRemoteStudy, "", "")) {
		apply(t, c, at(99), ledgerChange(t, c, w.Key[len(`OLD\`):], "", nil))
	}
	err := firstError(c.settleCounters(ctxb), c.read(ctxb, func(v *view) error {
		return v.walk(keyCount(absentNote), keyCount(absentByListing+1), func(key, _ []byte) (bool, error) {
			return false, fmt.Errorf("the row %q remains", key)
		})
	}))
	if err != nil {
		t.Error(err)
	}
}
