package rescue

import (
	"bytes"
	"context"
	"errors"
	"testing"

	"osteon/erasure/place"
	"osteon/erasure/shard"
)

// reseal seals versions as the successor of old packs, and leaves their shards in place.
func (b *bones) reseal(old []PackEntry, versions ...version) PackEntry {
	b.replaces = old
	defer func() { b.replaces = nil }()
	return b.seal("1.2", versions...)
}

// drop removes the first n shards of each pack.
func (b *bones) drop(n int, packs ...PackEntry) {
	b.t.Helper()
	for _, e := range packs {
		for i, dir := range b.dirs[:n] {
			if err := b.fs.Remove(shard.Path(b.fs, dir, e.Encode, i)); err != nil {
				b.t.Fatal(err)
			}
		}
	}
}

// Packs 1 and 2 are merged into 3, which is resealed as 4 without a deleted instance. A backup from
// any point rescues each instance once, from whichever packs are left.
func TestRescueFollowsReseals(t *testing.T) {
	t.Parallel()
	one, two, deleted := newVersion("1.2.1.1", 1, 700_000), newVersion("1.2.1.2", 2, 1000), newVersion("1.2.1.3", 3, 10)
	for _, c := range []struct {
		name                      string
		backup, removed           []int
		instances, resealed, lost int
	}{
		{"before the merge", []int{1, 2}, []int{1, 2, 3}, 2, 2, 0},
		{"before the second pack", []int{1}, []int{1, 2, 3}, 2, 1, 0},
		{"after the merge", []int{3}, []int{1, 2, 3}, 2, 1, 0},
		{"one old pack is left", []int{1, 2}, []int{2, 3}, 2, 1, 0},
		{"two successors are left", []int{1, 2}, []int{1, 2}, 2, 2, 0},
		{"only the first successor is left", []int{1, 2}, []int{1, 2, 4}, 3, 2, 0},
		{"a newer key opens no older pack", []int{4}, []int{4}, 0, 0, 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			b := newBones(t)
			first, second := b.seal("1.2", one), b.seal("1.2", two, deleted)
			b.reseal([]PackEntry{b.reseal([]PackEntry{first, second}, one, two, deleted)}, one, two)
			b.seal("1.3", newVersion("1.3.1.1", 4, 10)) // no backup covers this study
			all := b.packs
			b.packs = nil
			for _, n := range c.backup {
				b.packs = append(b.packs, all[n-1])
			}
			for _, n := range c.removed {
				b.drop(3, all[n-1])
			}
			r := b.rescue("b", "c")
			if r.Instances != c.instances || r.There != 0 || r.Resealed != c.resealed || r.LostPacks != c.lost || r.DamagedShards != 0 {
				t.Errorf("got %+v", r)
			}
			if c.instances == 2 {
				compareFiles(t, written(t, b.fs, "out"), map[string]version{"1.2/1.2.1/1.2.1.1.dcm": one, "1.2/1.2.1/1.2.1.2.dcm": two})
			}
		})
	}
}

func TestFaultySuccessorIsReported(t *testing.T) {
	t.Parallel()
	b := newBones(t)
	good, bad, again := newVersion("1.2.1.1", 1, 100), newVersion("1.2.1.2", 2, 100), newVersion("1.2.1.3", 3, 100)
	old := b.seal("1.2", good, bad, again)
	b.gone[again.id] = old.Pack // deleted once, and stored again
	bad.altered = true
	next := b.reseal([]PackEntry{old}, good, bad, again)
	b.packs = b.packs[:1]
	b.drop(3, old)
	if r := b.rescue(b.dirs...); r.Whole() || r.Instances != 2 || r.LostInstances != 1 {
		t.Errorf("with a bad instance: got %+v", r)
	}
	b.drop(2, next)
	if r := b.rescue(b.dirs...); r.Whole() || r.LostInstances != 3 || r.Untraced != 1 {
		t.Errorf("with one shard: got %+v", r)
	}
}

// A pack without enough shards is not lost if journals supply all its instances that are not deleted.
func TestJournalsMakeUpForAWholePack(t *testing.T) {
	t.Parallel()
	b := newBones(t)
	one, two, deleted := newVersion("1.2.1.1", 1, 100), newVersion("1.2.1.2", 2, 100), newVersion("1.2.1.3", 3, 100)
	pack := b.seal("1.2", one, two, deleted)
	b.gone[deleted.id] = place.PackID{}
	b.drop(2, pack)
	for _, held := range [][]version{{one, one}, {one, two, one}} {
		journals := func(yield func(*Journalled, error) bool) {
			for _, v := range held {
				in := journalled("1.2", v, pack.Pack)
				in.PackLeft = func() (int, error) { return 2, nil }
				if !yield(in, nil) {
					return
				}
			}
		}
		r, err := Run(context.Background(), Config{FS: b.fs, Table: bytes.NewReader(b.table()), Shards: b.dirs, Journals: journals, Out: "out"})
		if missing := 3 - len(held); err != nil || r.Whole() != (missing == 0) || r.LostInstances != missing || len(r.Lost) != missing {
			t.Errorf("%d instances are missing: got %+v, %v", missing, r, err)
		}
	}
}

func TestRecoveryKeyOpensItsBackups(t *testing.T) {
	t.Parallel()
	key, err := NewRecoveryKey()
	other, oerr := NewRecoveryKey()
	recipient, rerr := RecipientOf(key)
	var file bytes.Buffer
	w, lerr := Lock(&file, []string{recipient}, "")
	if err := errors.Join(err, oerr, rerr, lerr); err != nil {
		t.Fatal(err)
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := Unlock(bytes.NewReader(file.Bytes()), Keys{Identities: key}); err != nil {
		t.Error(err)
	}
	if _, err := Unlock(bytes.NewReader(file.Bytes()), Keys{Identities: other}); !errors.Is(err, ErrLocked) {
		t.Errorf("another recovery key: %v", err)
	}
}
