package audit

import (
	"reflect"
	"testing"
	"time"

	"golang.org/x/mod/sumdb/tlog"
)

func export(t testing.TB, s *Store, log string, from, to int64) Run {
	t.Helper()
	run, err := s.Export(log, from, to, 1<<20)
	must(t, err)
	return run
}

// replicate copies what is missing of a log, in small encoded runs.
func replicate(t *testing.T, to, from *Store, log string, expiredBefore time.Time) {
	t.Helper()
	want, _ := from.Head(log)
	for have, _ := to.Head(log); have.Size < want.Size; have, _ = to.Head(log) {
		run, err := from.Export(log, have.Size, want.Size, 250)
		must(t, err)
		data, err := run.MarshalBinary()
		must(t, err)
		var sent Run
		must(t, sent.UnmarshalBinary(data))
		must(t, to.Import(sent, expiredBefore))
	}
	if have, _ := to.Head(log); have.Root != want.Root {
		t.Fatalf("the replica has head %+v, want %+v", have, want)
	}
}

func TestRootsAndProofsOutlastRetention(t *testing.T) {
	const size = 21
	s := fill(t, empty(t), "a", size)

	// tlog alone computes the expected roots.
	var stored []Hash
	reader := tlog.HashReaderFunc(func(indexes []int64) (hashes []Hash, _ error) {
		for _, i := range indexes {
			hashes = append(hashes, stored[i])
		}
		return hashes, nil
	})
	for i, entry := range export(t, s, "a", 0, size).Entries {
		hashes, err := tlog.StoredHashes(int64(i), tree{}.leafOf(entry, day(i)), reader)
		must(t, err)
		stored = append(stored, hashes...)
	}
	whole, err := tlog.TreeHash(size, reader)
	must(t, err)

	for first := range int64(size + 1) {
		if n, err := s.Expire(t.Context(), day(int(first))); err != nil || n != min(first, 1) {
			t.Fatalf("expired %d before day %d: %v", n, first, err)
		}
		for n := range int64(size + 1) {
			root, err := s.Root("a", n)
			if n < first {
				wantErr(t, err, ErrExpired)
				continue
			}
			if want, _ := tlog.TreeHash(n, reader); err != nil || root != want {
				t.Fatalf("first %d: root at %d is %v, want %v: %v", first, n, root, want, err)
			}
			if n > 0 {
				proof, err := s.Prove("a", size, n)
				must(t, err)
				must(t, tlog.CheckTree(proof, size, whole, n, root))
			}
		}
		intact(t, s, size-first)
		if got := list(t, Filter{}, s); len(got) != int(size-first) {
			t.Fatalf("first %d: listed %d", first, len(got))
		}
	}
	_, err = s.Root("a", size+1)
	wantErr(t, err, ErrNotFound)
	add(t, s, read(size))
	intact(t, s, 1)
}

func TestImportChangesNothingUnlessTheRunFits(t *testing.T) {
	origin, replica := fill(t, empty(t), "a", 9), empty(t)
	fork := fill(t, empty(t), "a", 2)
	add(t, fork, read(50), read(3), read(4), read(5))
	must(t, replica.Import(export(t, origin, "a", 0, 4), epoch))
	before := replica.Heads()

	changed, malformed := export(t, origin, "a", 4, 6), export(t, origin, "a", 4, 6)
	changed.Entries[0], malformed.Entries[1] = changed.Entries[1], []byte("nonsense")
	wantErr(t, replica.Import(changed, epoch), ErrDiverged)
	wantErr(t, replica.Import(malformed, epoch), ErrInvalid)
	wantErr(t, replica.Import(export(t, fork, "a", 0, 3), epoch), ErrDiverged)
	wantErr(t, replica.Import(export(t, fork, "a", 4, 6), epoch), ErrDiverged)
	wantErr(t, replica.Import(export(t, origin, "a", 5, 9), day(99)), ErrGap)
	wantErr(t, replica.Import(Run{Log: "a", From: -1}, epoch), ErrInvalid)
	must(t, replica.Import(export(t, origin, "a", 1, 3), epoch))
	if !reflect.DeepEqual(replica.Heads(), before) {
		t.Errorf("heads changed to %+v", replica.Heads())
	}
	must(t, replica.Import(export(t, origin, "a", 2, 9), epoch))
	intact(t, replica, 9)

	// A node that was rolled back gets its old log again once it writes a new one.
	old := fill(t, empty(t), "a", 3)
	wantErr(t, old.Import(export(t, replica, "a", 3, 9), epoch), ErrDiverged)
	must(t, old.Begin("b"))
	replicate(t, old, replica, "a", epoch)
	intact(t, old, 9)
}

func TestOnlyExpiredEntriesMayBeSkipped(t *testing.T) {
	origin, behind := fill(t, empty(t), "a", 12), empty(t)
	must(t, behind.Import(export(t, origin, "a", 0, 3), epoch))
	_, err := origin.Expire(t.Context(), day(7))
	must(t, err)
	for _, s := range []*Store{empty(t), behind} {
		wantErr(t, s.Import(export(t, origin, "a", 0, 12), day(6)), ErrGap)
		replicate(t, s, origin, "a", day(7))
		intact(t, s, 5)
	}

	// A start of another history must not remove entries that are still due.
	newer := fill(t, empty(t), "a", 0)
	add(t, newer, read(100))
	must(t, newer.Begin("b"))
	wantErr(t, newer.Import(export(t, origin, "a", 0, 12), day(7)), ErrGap)
	intact(t, newer, 1)
}

func TestABackdatedEntryHidesNothing(t *testing.T) {
	s := fill(t, empty(t), "a", 0)
	add(t, s, read(100), read(0))
	if n, err := s.Expire(t.Context(), day(50)); n != 0 || err != nil {
		t.Fatalf("expired %d: %v", n, err)
	}
	_, err := s.Expire(t.Context(), day(101))
	must(t, err)
	if h, _ := s.Head("a"); h.First != 2 || !h.Expired.Equal(day(100)) {
		t.Errorf("head %+v", h)
	}
	wantErr(t, empty(t).Import(export(t, s, "a", 0, 2), day(50)), ErrGap)
}

func TestExpireAndDropTakeSeveralBatches(t *testing.T) {
	s := fill(t, empty(t), "a", 4000)
	if n, err := s.Expire(t.Context(), day(2000)); n != 2000 || err != nil {
		t.Fatalf("expired %d: %v", n, err)
	}
	intact(t, s, 2000)
	wantErr(t, s.Drop(t.Context(), "a"), ErrInvalid)
	must(t, fill(t, s, "b", 1).Drop(t.Context(), "a"))
	intact(t, s, 1)
}
