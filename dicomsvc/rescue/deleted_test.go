package rescue

import (
	"bytes"
	"errors"
	"os"
	"testing"
	"time"

	"osteon/erasure/place"
	"osteon/raft/catalog"
	"osteon/raft/vault"
)

func TestGoldenTableWithDeletions(t *testing.T) {
	t.Parallel()
	const golden = "testdata/table-3-deleted.golden"
	d, stray := catalog.Deletion{Version: [32]byte{1}, At: time.Unix(1_790_000_000, 123)}, [32]byte{2}
	var written bytes.Buffer
	w, err := NewTableWriter(&written, TableHead{Strays: true, Made: d.At})
	w.dead = map[uint32]int{1: 3}
	err = errors.Join(err, w.MACKey(vault.Key{}), w.Deleted(d), w.Stray(stray, catalog.Amended{}))
	for n := uint32(1); n <= 2; n++ {
		row := &catalog.NumberedPack{Number: n, Pack: catalog.Pack{Study: "1.2"}}
		err = errors.Join(err, w.state(row), w.Pack(PackEntry{Number: n, Geometry: place.Geometry{K: 2, M: 1}}))
	}
	if err = errors.Join(err, w.Close()); *update {
		err = errors.Join(err, os.WriteFile(golden, written.Bytes(), 0o644))
	}
	if want, failed := os.ReadFile(golden); err != nil || !bytes.Equal(written.Bytes(), want) {
		t.Fatalf("the table differs from %s: %v", golden, errors.Join(err, failed))
	}
	table, err := OpenTable(&written)
	if err != nil {
		t.Fatal(err)
	}
	if at, exact := table.deletedAt(d.Version); !exact || !at.Equal(d.At) {
		t.Errorf("deleted at %s; want %s", at, d.At)
	}
	if a, ok := table.amended.strays[stray]; !ok || a.Change != nil {
		t.Errorf("got the strays %v", table.amended.strays)
	}
	for _, want := range []uint32{3, 0} {
		if _, err := table.Next(); err != nil || table.filed.dead != want || (table.filed.study == studyTag("1.2")) != (want > 0) {
			t.Errorf("got %+v, %v; want %d deleted versions", table.filed, err, want)
		}
	}
}

// Older releases must read the table until the upgrade is finalized.
func TestVersion2HasNoTimesOfDeletions(t *testing.T) {
	t.Parallel()
	var got, want bytes.Buffer
	d := catalog.Deletion{Version: [32]byte{1}, At: time.Unix(1_790_000_000, 0)}
	w, err1 := NewTableWriter(&got, TableHead{})
	old, err2 := NewTableWriter(&want, TableHead{})
	err := errors.Join(err1, err2, w.Deleted(d), w.Stray(d.Version, catalog.Amended{}), w.Close(), old.Gone(d.Version, d.Pack), old.Close())
	if err != nil || !bytes.Equal(got.Bytes(), want.Bytes()) {
		t.Errorf("got %x, %v; want %x", &got, err, &want)
	}
}
