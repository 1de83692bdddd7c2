package ring

import (
	"errors"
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

// A request proves nothing about the follower's entries behind its own.
func TestARequestCommitsNoLaterEntry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lead := form(t, 1, nil)[0]
		late := newPeer(lead.mesh, 2, nil)
		defer closeAll(t, []*peer{lead, late})
		late.mustOpen(t)
		stale := []*raft.Log{{Index: 1, Term: 1, Type: raft.LogNoop}, {Index: 2, Term: 1, Type: raft.LogNoop}}
		sendEntries(t, lead, late, raft.AppendEntriesRequest{Term: 1, Entries: stale})
		sendEntries(t, lead, late, raft.AppendEntriesRequest{Term: 2, PrevLogEntry: 1, PrevLogTerm: 1, LeaderCommitIndex: 2})
		if got := late.ring.raft.CommitIndex(); got != 1 {
			t.Errorf("entry %d is committed, want 1", got)
		}
	})
}

// The second snapshot comes before any entry has replaced those that the first one made void.
func TestTwoSnapshotsReplaceALongLog(t *testing.T) {
	for _, second := range []uint64{7, 10, 12} {
		synctest.Test(t, func(t *testing.T) {
			p := newPeer(newMesh(), 1, nil)
			p.mustOpen(t)
			defer p.close(t)
			s := p.ring.store
			var stale []*raft.Log
			for i := range uint64(10) {
				stale = append(stale, &raft.Log{Index: i + 1, Term: 1, Type: raft.LogNoop})
			}
			err := errors.Join(s.StoreLogs(stale), s.snapshotInstalled(5, 2), s.snapshotInstalled(second, 2))
			s.pos.snapshot = second
			if err = errors.Join(err, s.StoreLog(&raft.Log{Index: second + 1, Term: 2, Type: raft.LogNoop})); err != nil {
				t.Errorf("after a snapshot at %d: %v", second, err)
			}
		})
	}
}

// The library takes the request only after the second snapshot, which it then no longer follows.
func TestARequestBehindANewerSnapshotIsChecked(t *testing.T) {
	r := &Ring{store: &logStore{}}
	r.store.installed.Store(&End{Index: 5, Term: 2})
	r.hear(raft.RPC{Command: &raft.InstallSnapshotRequest{LastLogIndex: 9}})
	q := &raft.AppendEntriesRequest{PrevLogEntry: 5, PrevLogTerm: 2}
	if r.hear(raft.RPC{Command: q}); q.PrevLogEntry != 5 {
		t.Error("the request names no entry to check")
	}
}
