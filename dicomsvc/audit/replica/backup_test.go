package replica

import (
	"bytes"
	"context"
	"crypto/x509"
	"errors"
	"flag"
	"io"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/dicomsvc/audit"
)

var update = flag.Bool("update", false, "write the golden file")

const goldenBackup = "testdata/backup-v1"

func (n *testNode) backup() []byte {
	var b bytes.Buffer
	n.CatchUp(context.Background())
	must(0, n.WriteBackup(context.Background(), &b))
	return b.Bytes()
}

func TestGoldenBackupIsRestored(t *testing.T) {
	if *update {
		r := newRing(t)
		r.add("a").write("alice", "bob")
		b := r.add("b")
		b.write("carol")
		must(0, os.WriteFile(goldenBackup, b.backup(), 0o644))
	}
	golden, disk := must(os.ReadFile(goldenBackup)), vfs.NewMem()
	store := openStore(t, disk)
	entries, cas, err := Restore(t.Context(), store, bytes.NewReader(golden), time.Time{})
	if err = errors.Join(err, store.Close()); entries != 3 || len(cas) != 1 || err != nil {
		t.Fatalf("restored %d entries with %d CAs (%v), want 3 with 1", entries, len(cas), err)
	}
	n := newRing(t).connect("new")
	n.restart(disk)
	n.wantReport("no trusted CA")
	cas = append(cas, n.ring.ca.Certificate())
	n.cfg.CAs = func() []*x509.Certificate { return cas }
	n.wantReport()
	if got, want := n.readers(), "alice bob carol"; got != want {
		t.Errorf("the new ring lists %q, want %q", got, want)
	}

	for size := 1; size < len(golden); size++ {
		if _, err := readBackup(t.Context(), bytes.NewReader(golden[:size]), func(piece) error { return nil }); !errors.Is(err, ErrBackup) {
			t.Fatalf("backup cut to %d of %d bytes: got %v, want ErrBackup", size, len(golden), err)
		}
	}
}

func TestSalvageWritesEachEntryOnce(t *testing.T) {
	r := newRing(t)
	a, b := r.add("a"), r.add("b")
	a.write("alice")
	b.write("bob")
	backup := b.backup()
	must(a.store.Append(read("unsigned", noon)))
	must(0, a.store.Sync(t.Context()))

	out := vfs.NewMem()
	fromBackup := func(s *Salvage) { must(0, s.AddBackup(t.Context(), bytes.NewReader(backup))) }
	fromNode := func(s *Salvage) { must(0, s.AddStore(t.Context(), a.store)) }
	for i, step := range []struct {
		fill func(*Salvage)
		want int64
	}{{func(*Salvage) {}, 0}, {fromBackup, 2}, {fromNode, 3}, {fromBackup, 3}} {
		if got := must(SalvageTo(out, "audit.jsonl", step.fill)); got != step.want {
			t.Errorf("step %d: %d entries, want %d", i, got, step.want)
		}
	}
	f := must(out.Open("audit.jsonl"))
	defer f.Close()
	text := string(must(io.ReadAll(f)))
	for _, user := range []string{"alice", "bob", "unsigned"} {
		if n := strings.Count(text, `"user":"`+user+`"`); n != 1 {
			t.Errorf("%s is in the file %d times:\n%s", user, n, text)
		}
	}
}

// FuzzPiece checks that a piece from a peer or a backup never panics, and adds only signed entries.
func FuzzPiece(f *testing.F) {
	golden, signed := must(os.ReadFile(goldenBackup)), map[audit.Hash]bool{}
	cas := must(readBackup(f.Context(), bytes.NewReader(golden), func(p piece) error {
		f.Add(must(p.encode()))
		signed[p.run.Root] = true
		return nil
	}))
	f.Add(golden)
	f.Fuzz(func(t *testing.T, b []byte) {
		if p, err := decodePiece(b); err == nil && p.seal.check(p.run.Log, cas) == nil && !signed[p.run.Root] {
			t.Errorf("accepted a tree that nobody signed: %q", b)
		}
		readBackup(t.Context(), bytes.NewReader(b), func(piece) error { return nil })
	})
}

func TestRestoreMergesSeveralBackups(t *testing.T) {
	r := newRing(t)
	a := r.add("a")
	a.write("alice")
	first := a.backup()
	a.write("bob")
	store := openStore(t, vfs.NewMem())
	defer store.Close()
	all := bytes.Join([][]byte{first, must(os.ReadFile(goldenBackup)), a.backup(), first}, nil)
	if entries, cas, err := Restore(t.Context(), store, bytes.NewReader(all), time.Time{}); entries != 5 || len(cas) != 2 || err != nil {
		t.Errorf("restored %d entries with %d CAs (%v), want 5 with 2", entries, len(cas), err)
	}
}
