package replica

import (
	"bytes"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/dicomsvc/audit"
)

// forked returns a node that was rolled back, and one that has the undone record of bob.
func forked(t *testing.T) (a, b *testNode, log string) {
	r := newRing(t)
	a, b = r.add("a"), r.add("b")
	a.write("alice", "bob")
	b.CatchUp(t.Context())
	log = a.store.Own()
	a.rewrite(log, "alice", "carol", "dan")
	return a, b, log
}

func TestDroppedBranchDoesNotComeBack(t *testing.T) {
	a, b, log := forked(t)
	c := a.ring.add("c")
	must(0, c.pull(t.Context(), a.node.ID))
	head, _ := a.store.Head(log)
	must(0, a.moveBranch(t.Context(), b.node.ID, head, 2))
	a.restart(a.fs) // before the drop
	must(0, a.giveWay(t.Context(), b.node.ID, offer{log, b.shelf.seal(log).tree}))
	a.restart(a.fs) // before the fetch
	if err := a.pull(t.Context(), c.node.ID); !errors.Is(err, audit.ErrDiverged) {
		t.Errorf("the dropped branch gives %v", err)
	}
	a.wantReport("at node b; this node's 2 are now among entries 0 to 1")
	if got, want := a.readers(), "alice bob carol dan"; got != want {
		t.Errorf("the node lists %q, want %q", got, want)
	}
}

func TestMendedLogReachesBackupAndRepository(t *testing.T) {
	a, _, log := forked(t)
	before := a.Sizes()
	a.CatchUp(t.Context())
	var step bytes.Buffer
	must(0, a.WriteBackupSince(t.Context(), &step, before))
	restored := openStore(t, vfs.NewMem())
	_, _, err := Restore(t.Context(), restored, &step, time.Time{})
	if err != nil || requestsOf(t, restored, "bob") != 1 || a.Sizes()[log] != 0 {
		t.Errorf("the next backup lacks the undone record: sizes %v, error %v", a.Sizes(), err)
	}
	var sent []string
	for range must(a.Queue().Waiting()) {
		a.restart(a.fs)
		q := a.Queue()
		r := must(q.Next(1))[0]
		if must(0, q.Advance(r)); r.User != watchdog {
			sent = append(sent, r.User)
		}
	}
	if !slices.Equal(sent, []string{"alice", "bob", "carol", "dan"}) || must(a.Queue().Waiting()) != 0 {
		t.Errorf("the repository got %q", sent)
	}
}

func TestGoldenForkMarkIsRead(t *testing.T) {
	a := newRing(t).add("a")
	must(0, a.store.Keep("fork1/log", []byte(`{"at":7,"dropped":"YWJj","unsent":5}`)))
	a.restart(a.fs)
	if f, _ := a.shelf.fork("log"); f.At != 7 || string(f.Dropped) != "abc" || f.Unsent != 5 {
		t.Errorf("got %+v", f)
	}
}

func TestUnsoundBranchIsNotMoved(t *testing.T) {
	for name, spoil := range map[string]func(a *testNode, log string){
		"an entry was changed": func(a *testNode, _ string) {
			a.store.Close()
			db := must(pebble.Open("audit", &pebble.Options{FS: a.fs}))
			rows := must(db.NewIter(nil))
			for rows.First(); rows.Valid(); rows.Next() {
				must(0, db.Set(rows.Key(), bytes.ReplaceAll(rows.Value(), []byte("carol"), []byte("carla")), nil))
			}
			must(0, errors.Join(rows.Close(), db.Close()))
		},
		"an entry adds to an expired one": func(a *testNode, log string) {
			a.restart(vfs.NewMem())
			must(0, a.store.Begin(log))
			a.write("alice")
			later := noon.Add(time.Hour)
			must(a.store.Append(read("carol", later)))
			must(a.store.Append(audit.Record{AddsTo: new(int64(0)), Time: later, Last: later, Requests: 1}))
			a.write()
			must(a.store.Expire(t.Context(), later))
		},
	} {
		a, b, log := forked(t)
		spoil(a, log)
		a.restart(a.fs)
		err := a.pull(t.Context(), b.node.ID)
		a.write()
		if head, _ := a.store.Head(log); !errors.Is(err, audit.ErrDiverged) || !head.Own || a.shelf.size(a.store.Own()) != 0 {
			t.Errorf("%s: the node copied or dropped entries; error %v", name, err)
		}
	}
}
