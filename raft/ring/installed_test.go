package ring

import (
	"slices"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"
)

// sendEntries plays one request of a leader, and reports whether the follower accepts it.
func sendEntries(t *testing.T, from, to *peer, q raft.AppendEntriesRequest) bool {
	t.Helper()
	q.RPCHeader = raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(from.ring.self), Addr: []byte(from.ring.self)}
	for failures := 0; ; failures++ { // the pool can hold connections from before a crash
		var a raft.AppendEntriesResponse
		err := from.ring.trans.AppendEntries(to.ring.self, raft.ServerAddress(to.ring.self), &q, &a)
		if err == nil {
			return a.Success
		}
		if failures > poolPerPeer {
			t.Fatal(err)
		}
	}
}

// The leader repeats the first entries after a snapshot if their acknowledgement is lost.
func TestTheEntriesAfterASnapshotCanComeTwice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lead := form(t, 2, nil)
		late := newPeer(lead[0].mesh, 3, nil)
		defer closeAll(t, append(lead, late))
		fill(t, lead[0], 60)
		late.mustOpen(t)
		join(t, lead[0], late)
		snapshot, next := late.ring.snaps.newest().meta, new(raft.Log)
		if err := lead[0].ring.store.GetLog(snapshot.index+1, next); err != nil {
			t.Fatal(err)
		}
		q := raft.AppendEntriesRequest{Term: next.Term, PrevLogEntry: snapshot.index, PrevLogTerm: snapshot.term, Entries: []*raft.Log{next}}
		if !sendEntries(t, lead[0], late, q) {
			t.Error("the follower refuses the entry after its snapshot")
		}
		late.crash(t)
		late.mustOpen(t)
		if !sendEntries(t, lead[0], late, q) {
			t.Error("the follower refuses that entry after a restart")
		}
		if q.PrevLogTerm++; sendEntries(t, lead[0], late, q) {
			t.Error("the follower accepts an entry that follows another term")
		}
	})
}

// The entries of a deposed leader end exactly where the snapshot of the next one ends.
func TestASnapshotReplacesALogOfTheSameLength(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lead := form(t, 1, nil)[0]
		late := newPeer(lead.mesh, 2, nil)
		defer closeAll(t, []*peer{lead, late})
		fill(t, lead, 60)
		late.mustOpen(t)
		stale := raft.AppendEntriesRequest{Term: 1}
		for i := range lead.ring.snaps.newest().meta.index {
			stale.Entries = append(stale.Entries, &raft.Log{Index: i + 1, Term: 1, Type: raft.LogNoop})
		}
		if !sendEntries(t, lead, late, stale) {
			t.Fatal("the stale entries are refused")
		}
		late.fsm.before = func() {
			if late.fsm.restores > 1 {
				panic("the leader sends its snapshot again and again")
			}
		}
		join(t, lead, late)
		if late.fsm.restores != 1 || !slices.Equal(late.fsm.list(), lead.fsm.list()) {
			t.Errorf("%d of %d commands after %d snapshots, want all after one", len(late.fsm.list()), len(lead.fsm.list()), late.fsm.restores)
		}
	})
}
