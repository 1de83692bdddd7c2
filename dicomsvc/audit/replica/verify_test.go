package replica

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/dicomsvc/audit"
)

// rewrite replaces a log of the node with another one and signs it, as root on the node can.
func (n *testNode) rewrite(log string, users ...string) {
	n.restart(vfs.NewMem())
	must(0, n.store.Begin(log))
	n.write(users...)
	n.restart(n.fs)
}

func TestVerifyFindsARewrittenLog(t *testing.T) {
	for name, users := range map[string][]string{
		"changed":            {"alice", "eve", "carol"},
		"removed":            {"alice", "carol"},
		"removed and padded": {"alice", "carol", "dan", "erin"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRing(t)
			a, b := r.add("a"), r.add("b")
			a.write("alice", "bob", "carol")
			b.wantReport()
			a.rewrite(a.store.Own(), users...)
			b.wantReport("a: ", "differ")
			a.wantReport("differ")
			if got, want := b.readers(), "alice bob carol"; got != want {
				t.Errorf("the other node lists %q, want %q", got, want)
			}
		})
	}
}

func TestCutLogIsFoundFetchedAndAccepted(t *testing.T) {
	r := newRing(t)
	a, b := r.add("a"), r.add("b")
	a.write("alice", "bob", "carol")
	b.wantReport()
	a.rewrite(a.store.Own(), "alice")
	b.wantReport("a: the log was cut: the node has 1 entries, but signed a checkpoint of 3")

	a.wantReport("a: entries 1 to 2 were missing")
	if got, want := a.readers(), "alice bob carol"; got != want {
		t.Errorf("the node lists %q, want %q", got, want)
	}
	b.wantReport("a: entries 1 to 2 were missing")

	// Removing the record of the loss is another loss.
	a.restart(vfs.NewMem())
	a.wantReport("a: entries 1 to 2 were missing", "a: entries 0 to 0 were missing")

	b.wantReport("a: entries 0 to 2 were missing")
	if got := must(b.Accept(t.Context(), "root", "restored from a snapshot")); len(got) != 3 {
		t.Errorf("accepted %v, want 3 losses", got)
	}
	for _, l := range a.wantReport().Losses {
		if l.AcceptedBy != "root" || l.Reason != "restored from a snapshot" {
			t.Errorf("the loss is listed as %+v", l)
		}
	}
}

func TestRestoredNodeKeepsBothHistories(t *testing.T) {
	r := newRing(t)
	a, b := r.add("a"), r.add("b")
	a.write("alice")
	old := a.snapshot()
	a.write("bob")
	b.wantReport()
	a.restart(old)
	a.write("carol")
	for _, n := range []*testNode{a, b} {
		if report := n.wantReport("a: entries 0 to 0 were missing"); len(report.Problems) > 0 {
			t.Errorf("problems at %s: %v", n.node.Name, report.Problems)
		}
		if got, want := n.readers(), "alice bob carol"; got != want {
			t.Errorf("%s lists %q, want %q", n.node.Name, got, want)
		}
	}
}

func TestForkedLogKeepsBothBranches(t *testing.T) {
	for name, c := range map[string]struct {
		undone, since []string
		restarts      bool
	}{
		"the undone branch is longer": {undone: []string{"alice", "bob", "carol"}, since: []string{"dan"}},
		"the new branch is longer":    {undone: []string{"alice"}, since: []string{"bob", "carol", "dan"}},
		"the node restarts first":     {undone: []string{"alice", "bob", "carol"}, since: []string{"dan"}, restarts: true},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRing(t)
			a, b, third := r.add("a"), r.add("b"), r.add("c")
			common := a.writeMany()
			a.write(c.undone...)
			b.CatchUp(t.Context())
			third.CatchUp(t.Context())
			log := a.store.Own()
			a.restart(vfs.NewMem()) // as if its memory went back too
			must(0, a.store.Begin(log))
			a.writeMany()
			a.write(c.since...)
			must(a.store.Append(audit.Record{AddsTo: new(int64(7)), Time: noon, Requests: 4}))
			a.write()
			var early bytes.Buffer
			must(0, a.WriteBackup(t.Context(), &early))
			if c.restarts {
				a.restart(a.fs)
			} else if a.push(t.Context(), b.node.ID, log, common, a.shelf.size(log)); a.store.Own() == log {
				t.Fatal("the node still writes a log that the other nodes refuse")
			}
			a.write("erin")
			a.wantReport(fmt.Sprintf("a: the entries from %d on differed", common))
			must(a.Accept(t.Context(), "root", "rolled back"))
			for _, n := range []*testNode{a, b, third} {
				n.wantReport()
				for user, want := range map[string]int64{"alice": 1, "bob": 1, "carol": 1, "dan": 1, "erin": 1, "user7": 5, "user1999": 1} {
					if got := requestsOf(t, n.store, user); got != want {
						t.Errorf("node %s has %d requests of %s, want %d", n.node.Name, got, user, want)
					}
				}
			}

			both := append(early.Bytes(), a.backup()...)
			a.write("fred")
			restored := openStore(t, vfs.NewMem())
			_, _, err := Restore(t.Context(), restored, bytes.NewReader(append(both, a.backup()...)), time.Time{})
			if got := requestsOf(t, restored, "fred"); got != 1 || !errors.Is(err, ErrBackup) {
				t.Errorf("a backup with both versions gives %d later requests and the error %v", got, err)
			}
		})
	}
}

func requestsOf(t *testing.T, store *audit.Store, user string) (n int64) {
	for _, r := range must(store.List(t.Context(), audit.Filter{User: user}, "", 100)).Records {
		n += r.Requests
	}
	return n
}

func TestVerifyFindsEarlyExpiry(t *testing.T) {
	r := newRing(t)
	a, b := r.add("a"), r.add("b")
	must(a.store.Append(read("ancient", noon.AddDate(-7, 0, 0))))
	a.write("alice")
	must(a.store.Expire(t.Context(), a.cfg.ExpiredBefore()))
	b.wantReport()
	if got, want := b.readers(), "alice"; got != want {
		t.Errorf("the other node lists %q, want %q", got, want)
	}
	must(a.store.Expire(t.Context(), noon.AddDate(0, 0, 1)))
	b.wantReport("a: entries 0 to 1 were removed before the end of their retention")
}

func TestVerifyFindsAChangedReplica(t *testing.T) {
	r := newRing(t)
	a, b := r.add("a"), r.add("b")
	a.write("alice")
	a.Flush(t.Context())
	log := a.store.Own()
	a.node.Live = false
	forged := openStore(t, vfs.NewMem())
	must(0, forged.Begin(log))
	must(forged.Append(read("eve", noon)))
	must(forged.Append(read("eve", noon)))
	must(0, forged.Sync(t.Context()))

	must(0, b.store.Drop(t.Context(), log))
	if report := b.wantReport("b: the log was cut"); len(report.Skipped) != 1 {
		t.Errorf("skipped %v, want the node that is down", report.Skipped)
	}
	must(0, b.store.Import(must(forged.Export(log, 0, 2, runBytes)), noon))
	b.wantReport("b: the entries differ from the signed checkpoint", "b: no checkpoint covers entries 1 to 1")
}

func TestOnlyTheOriginSignsALog(t *testing.T) {
	r := newRing(t)
	a, b, c := r.add("a"), r.add("b"), r.add("c")
	stranger := newRing(t).add("x")
	stranger.write("eve")
	must(0, b.store.Begin(a.node.ID.String()+".forged"))
	must(b.store.Append(read("eve", noon)))
	must(0, errors.Join(b.store.Sync(t.Context()), b.sign(b.store.Own())))
	a.writeMany()
	first := func(n *testNode) piece { return must(n.shelf.read(n.store.Own(), 0)) }
	unproven, renamed, changed := first(a), first(a), first(a)
	unproven.seal.Steps[0].Proof = slices.Clone(unproven.seal.Steps[0].Proof)
	unproven.seal.Steps[0].Proof[0][0] ^= 1
	renamed.run.Log += "2"
	changed.run.Entries[0] = changed.run.Entries[1]

	for name, test := range map[string]struct {
		piece
		want error
	}{
		"another ring": {first(stranger), errForged},
		"another node": {first(b), errForged},
		"wrong proof":  {unproven, errForged},
		"another log":  {renamed, errForged},
		"other entry":  {changed, audit.ErrDiverged},
	} {
		if _, err := c.accept(t.Context(), must(test.encode())); !errors.Is(err, test.want) {
			t.Errorf("%s: got %v, want %v", name, err, test.want)
		}
	}
	if got := c.readers(); got != "" {
		t.Errorf("the node took records of %q", got)
	}
}

func TestPartialReplicaSpreads(t *testing.T) {
	r := newRing(t)
	a, b, c := r.add("a"), r.add("b"), r.add("c")
	all, log := a.writeMany(), a.store.Own()
	for range 2 {
		must(b.accept(t.Context(), must(must(a.shelf.read(log, b.shelf.size(log))).encode())))
	}
	a.node.Live = false
	if got, want := c.wantReport().Entries, b.shelf.size(log); got != want || want == 0 || want >= all {
		t.Errorf("without the origin: %d entries, want %d, a part of %d", got, want, all)
	}
	a.node.Live = true
	if got := c.wantReport().Entries; got != all {
		t.Errorf("with the origin: %d entries, want %d", got, all)
	}
}

func TestOlderReleaseIsSkippedAndCatchesUp(t *testing.T) {
	t.Parallel() // the link waits a second for a handler
	r := newRing(t)
	a, b := r.add("a"), r.connect("b")
	a.write("alice")
	if report := a.wantReport(); len(report.Skipped) != 1 || report.Skipped[0].Node != "b" {
		t.Errorf("skipped %v, want b", report.Skipped)
	}
	a.Flush(t.Context())
	b.restart(vfs.NewMem())
	must(0, b.pull(t.Context(), a.node.ID))
	a.write("bob")
	a.Flush(t.Context())
	if got, want := b.readers(), "alice bob"; got != want {
		t.Errorf("the upgraded node lists %q, want %q", got, want)
	}
}

func TestVerifyFindsAnInventedStart(t *testing.T) {
	r := newRing(t)
	a, b := r.add("a"), r.add("b")
	a.write("alice", "bob", "carol")
	b.wantReport()
	log := a.store.Own()
	a.restart(vfs.NewMem())
	must(0, a.store.Begin(log))
	for range 4 {
		must(a.store.Append(read("ancient", noon.AddDate(-7, 0, 0))))
	}
	a.write()
	must(a.store.Expire(t.Context(), a.cfg.ExpiredBefore()))
	a.restart(a.fs)
	b.wantReport("a: entries 0 to 3 were removed before the end of their retention")
}

func TestReplicaMayKeepExpiredEntriesLonger(t *testing.T) {
	r := newRing(t)
	a, b := r.add("a"), r.add("b")
	must(a.store.Append(read("ancient", noon.AddDate(-7, 0, 0))))
	a.write("alice")
	b.wantReport()
	must(a.store.Expire(t.Context(), a.cfg.ExpiredBefore()))
	b.wantReport()
}
