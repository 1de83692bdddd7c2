package shard

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"path/filepath"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/erasure/place"
)

func rewrite(t *testing.T, fs vfs.FS, h Header, want Root, cells [][]byte) error {
	t.Helper()
	w, err := Replace(fs, "d", h, want)
	if err != nil {
		t.Fatal(err)
	}
	defer w.Abort()
	for _, c := range cells {
		if err := w.WriteCell(c); err != nil {
			t.Fatal(err)
		}
	}
	_, err = w.Commit(2500)
	return err
}

// What takes a damaged shard's place is that shard to the last bit, or the old file stays.
func TestReplace(t *testing.T) {
	fs, h := vfs.NewMem(), header()
	root, _ := write(t, fs, "d", h, 2500)
	path := locate(fs, "d", h.Encode, h.Index).path
	whole := readFile(t, fs, path)
	damaged := bytes.Clone(whole)
	damaged[headerBytes+5] ^= 1
	writeFile(t, fs, path, damaged)
	wrong := body(h, 2500)
	wrong[1][7] ^= 1
	if err := rewrite(t, fs, h, root, wrong); !errors.Is(err, ErrRoot) {
		t.Errorf("other bytes: got %v, want ErrRoot", err)
	}
	if !bytes.Equal(readFile(t, fs, path), damaged) {
		t.Error("the old file is gone although nothing took its place")
	}
	if err := rewrite(t, fs, h, root, body(h, 2500)); err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(readFile(t, fs, path), whole) {
		t.Error("the new file differs from the first")
	}
	for name, err := range Unfinished(t.Context(), fs, "d") {
		t.Errorf("left behind: %v, %v", name, err)
	}
}

// A shard of the first version is written again as it was: the catalog has that root.
func TestReplaceOfVersion1(t *testing.T) {
	fs, h := vfs.NewMem(), header()
	old := readGolden(t, filepath.Join("testdata", "shard-v1.golden"))
	at := locate(fs, "d", h.Encode, h.Index)
	if err := fs.MkdirAll(at.leaf, 0o700); err != nil {
		t.Fatal(err)
	}
	writeFile(t, fs, at.path, old)
	r, err := Open(fs, "d", h.Pack, h.Encode, h.Index)
	if err != nil {
		t.Fatal(err)
	}
	root, err := r.Verify(t.Context())
	if err := errors.Join(err, r.Close(), fs.Remove(at.path)); err != nil {
		t.Fatal(err)
	}
	h.Version1 = true
	if err := rewrite(t, fs, h, root, body(h, 2500)); err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(readFile(t, fs, at.path), old) {
		t.Error("the new file differs from the golden file of version 1")
	}
}

// F11: a crash while a shard is replaced leaves the old file or the new one, whole.
func TestF11CrashWhileReplacing(t *testing.T) {
	h := header()
	for seed := range uint64(30) {
		fs := vfs.NewCrashableMem()
		if err := errors.Join(fs.MkdirAll("d", 0o700), syncDirs(fs, "/")); err != nil {
			t.Fatal(err)
		}
		root, _ := write(t, fs, "d", h, 2500)
		path := locate(fs, "d", h.Encode, h.Index).path
		whole := readFile(t, fs, path)
		w, err := Replace(fs, "d", h, root)
		if err != nil {
			t.Fatal(err)
		}
		check := func(when string) {
			t.Helper()
			after := fs.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 50, RNG: rand.New(rand.NewPCG(seed, 3))})
			if !bytes.Equal(readFile(t, after, path), whole) {
				t.Fatalf("seed %d: %s: the shard is not whole", seed, when)
			}
		}
		for _, c := range body(h, 2500) {
			if err := w.WriteCell(c); err != nil {
				t.Fatal(err)
			}
			check("while it is written")
		}
		if _, err := w.Commit(2500); err != nil {
			t.Fatal(err)
		}
		check("after the commit")
	}
}

func TestQuarantineKeepsEveryCopy(t *testing.T) {
	fs, h := vfs.NewMem(), header()
	now := time.Date(2026, 12, 18, 1, 2, 3, 0, time.UTC)
	for range 3 { // in the same second
		write(t, fs, "d", h, 2500)
		if err := Quarantine(fs, "d", h.Encode, h.Index, now, "unknown"); err != nil {
			t.Fatal(err)
		}
	}
	writeFile(t, fs, "d/quarantine/notes by an admin", nil)
	kept, err := Quarantined(fs, "d")
	if err != nil || len(kept) != 3 {
		t.Fatalf("%d copies, %v; want 3", len(kept), err)
	}
	for i, k := range kept {
		if k.Encode != h.Encode || k.Index != h.Index || k.Why != "unknown" || !k.At.Equal(now.Add(time.Duration(i)*time.Second)) || k.Bytes == 0 {
			t.Errorf("copy %d: %+v", i, k)
		}
	}
	if err := Discard(fs, "d", kept[0]); err != nil {
		t.Error(err)
	}
	if err := PutBack(fs, "d", kept[1]); err != nil {
		t.Error(err)
	}
	if err := PutBack(fs, "d", kept[2]); !errors.Is(err, ErrExists) {
		t.Errorf("put back where there is one: %v", err)
	}
	if kept, err := Quarantined(fs, "d"); err != nil || len(kept) != 1 {
		t.Errorf("%d copies left, %v; want 1", len(kept), err)
	}
	names, err := Names(fs, "d", h.Encode[0])
	if err != nil || len(names) != 1 || names[0] != (Name{h.Encode, h.Index}) {
		t.Errorf("names: %v, %v", names, err)
	}
	if names, err := Names(fs, "d", h.Encode[0]+1); err != nil || len(names) != 0 {
		t.Errorf("names of another byte: %v, %v", names, err)
	}
	if has, err := Exists(fs, "d", place.EncodeID{9}, 0); has || err != nil {
		t.Errorf("exists: %v, %v", has, err)
	}
}
