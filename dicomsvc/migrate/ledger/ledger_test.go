package ledger

import (
	"context"
	"crypto/sha256"
	"flag"
	"fmt"
	"iter"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/remote"
	"osteon/erasure/place"
	"osteon/raft/catalog"
	"osteon/raft/ring"
)

var update = flag.Bool("update", false, "rewrite the golden file")

type alone struct{ *catalog.Catalog }

func (a alone) Propose(_ context.Context, data []byte) (uint64, []byte, error) {
	index := a.Applied() + 1
	return index, a.Apply([]ring.Entry{{Index: index, Term: 1, Data: data}})[0], nil
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// filled returns a ledger with the jobs OLD and OLD2, and four studies.
func filled(t *testing.T) *Ledger {
	t.Parallel()
	mac := func(purpose string, parts ...[]byte) [32]byte { return sha256.Sum256(fmt.Append(nil, purpose, parts)) }
	cat, err := catalog.Open(catalog.Config{FS: vfs.NewMem(), Dir: "catalog", MAC: mac, Now: time.Now})
	must(t, err)
	t.Cleanup(func() { cat.Close() })
	cat.SetProposer(alone{cat})
	l := New(cat, cluster.New(cluster.Config{Self: place.NodeID{1}, Catalog: cat}))
	at := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	must(t, l.PutJob(t.Context(), Job{Source: "OLD", Issuer: "N", Rate: 5000, Hours: "19:00-06:00", Zone: "UTC", Parallel: 4, Paused: true, StartedBy: "ann", Started: at, Mappings: 2, Round: 1}))
	must(t, l.PutJob(t.Context(), Job{Source: "OLD2"}))
	must(t, l.PutProgress(t.Context(), "OLD", Progress{
		Counts: Counts{3, 2, 1, 9, 4}, Node: place.NodeID{1}, Listed: at, Round: 1, Gaps: []remote.Gap{{Query: "q", Why: "w"}},
		ListingTook: 1, Bytes: 2, DoneBytes: 3, Worked: 4, Done: 5, Trouble: "down", TroubleSince: at,
	}))
	for _, row := range [][5]string{
		{"OLD", "1.1", "20200105", "P1", "Abel^Abe"}, {"OLD", "1.2", "2021.03.01", "P10", "Berg^Abby"}, {"OLD", "1.3", "", "P1", ""}, {"OLD2", "1.4", "20200105", "P2", ""},
	} {
		s := Study{Source: row[0], UID: row[1], State: Waiting, Instances: 3}
		must(t, s.Describe(dicom.ItemWith(dicom.StudyDate, row[2], dicom.StudyTime, "0815", dicom.PatientID, row[3], dicom.PatientName, row[4])))
		_, err := l.PutStudies(t.Context(), s)
		must(t, err)
	}
	return l
}

func wantUIDs(t *testing.T, studies iter.Seq2[Study, error], want string) {
	t.Helper()
	var got []string
	for s, err := range studies {
		must(t, err)
		got = append(got, s.UID)
	}
	if strings.Join(got, " ") != want {
		t.Errorf("got %v, want %s", got, want)
	}
}

func TestLookups(t *testing.T) {
	l, ctx := filled(t), t.Context()
	wantUIDs(t, l.Studies(ctx, "OLD", Waiting), "1.2 1.1 1.3")
	wantUIDs(t, l.Dated(ctx, "OLD", Waiting, "20200105", "20200105"), "1.1")
	wantUIDs(t, l.Dated(ctx, "OLD", Waiting, "20200106", ""), "1.2")
	wantUIDs(t, l.Dated(ctx, "OLD", Waiting, "", "20210228"), "1.1 1.3")
	wantUIDs(t, l.Find(ctx, ByPatientID, "P1", false), "1.1 1.3")
	wantUIDs(t, l.Find(ctx, ByPatientID, "p", true), "1.2 1.1 1.3 1.4")
	wantUIDs(t, l.Find(ctx, ByName, "ab", true), "1.2 1.1")

	s, _, err := l.Study(ctx, "OLD", "1.1")
	must(t, err)
	s.Patient.ID, s.Name = "Q", "Cohen"
	for _, want := range []bool{true, false} { // the second write is based on an old record
		s.Tries++
		if made, err := l.PutStudies(ctx, s); err != nil || made[0] != want {
			t.Fatalf("made %v, %v", made, err)
		}
	}
	wantUIDs(t, l.Find(ctx, ByPatientID, "P1", false), "1.3")
	wantUIDs(t, l.Find(ctx, ByPatientID, "Q", false), "1.1")
	wantUIDs(t, l.Find(ctx, ByName, "ab", true), "1.2")
}

func dump(t *testing.T, l *Ledger) (text string) {
	for _, kind := range []catalog.WorkKind{catalog.WorkMigration, catalog.WorkRemoteStudy, catalog.WorkRemoteIndex} {
		for w, err := range l.reader.WorkBetween(t.Context(), kind, "", "") {
			must(t, err)
			text += fmt.Sprintf("%d %q %q %s\n", kind, w.Key, w.Index, w.Body)
		}
	}
	return text
}

func TestErasureLeavesNoRecordEvenIfAFetchWritesLate(t *testing.T) {
	l := filled(t)
	late, _, err := l.Study(t.Context(), "OLD", "1.2")
	must(t, err)
	removals, err := l.Erasable(t.Context(), map[string]bool{"1.2": true})
	must(t, err)
	for _, removal := range removals {
		must(t, l.ring.Propose(t.Context(), removal))
	}
	_, err = l.PutStudies(t.Context(), late)
	must(t, err)
	if text := dump(t, l); strings.Contains(text, "1.2") || strings.Contains(text, "P10") || !strings.Contains(text, "1.1") {
		t.Errorf("after the erasure:\n%s", text)
	}
}

func TestTheListingTimeGolden(t *testing.T) {
	const name = "testdata/study-since-v1.golden"
	row, _ := Study{Source: "OLD", UID: "1.1", State: Failed, Since: time.Date(2026, 1, 2, 3, 4, 5, 6, time.UTC)}.row()
	if *update {
		must(t, os.WriteFile(name, row.Body, 0o644))
	}
	if want, err := os.ReadFile(name); err != nil || string(row.Body) != string(want) {
		t.Errorf("the stored format has changed (%v):\n%s", err, row.Body)
	}
}

func TestRecordsGolden(t *testing.T) {
	const name = "testdata/records-v1.golden"
	got := dump(t, filled(t))
	if *update {
		must(t, os.WriteFile(name, []byte(got), 0o644))
	}
	if want, err := os.ReadFile(name); err != nil || got != string(want) {
		t.Errorf("the stored format has changed (%v):\n%s", err, got)
	}
	if _, err := decode[Job](catalog.WorkRecord{Body: []byte(`{"version":2,"record":7}`)}); err == nil || !strings.Contains(err.Error(), "upgrade") {
		t.Errorf("a newer record: %v", err)
	}
}
