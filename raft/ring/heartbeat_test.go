package ring

import (
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// A follower's disk is slow while the follower records a new term. Heartbeats arrive meanwhile.
// The test runs in real time, because virtual time stands still while a goroutine waits for a mutex.
func TestHeartbeatDoesNotLowerTheTerm(t *testing.T) {
	t.Parallel()
	peers := form(t, 2, func(c *Config) { c.Heartbeat, c.RPCTimeout = 3*time.Second, time.Minute })
	defer closeAll(t, peers)
	leader := leaderOf(t, peers...)
	from, to := leader.ring, others(peers, leader)[0].ring
	header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(from.self), Addr: []byte(from.self)}
	heartbeat := func(term uint64) (a raft.AppendEntriesResponse) {
		q := raft.AppendEntriesRequest{RPCHeader: header, Term: term}
		if err := from.trans.AppendEntries(to.self, raft.ServerAddress(to.self), &q, &a); err != nil {
			t.Errorf("heartbeat of term %d: %v", term, err)
		}
		return a
	}
	for _, r := range []*Ring{from, to} { // no election disturbs the terms below
		timing := r.raft.ReloadableConfig()
		timing.HeartbeatTimeout, timing.ElectionTimeout = time.Hour, time.Hour
		if err := r.raft.ReloadConfig(timing); err != nil {
			t.Fatal(err)
		}
	}
	const current, older, newer = 100, 101, 102
	heartbeat(current)

	// The pauses only make the harmful order likely. The checks hold in every order.
	const pause = 100 * time.Millisecond
	var calls sync.WaitGroup
	to.store.wmu.Lock()
	calls.Go(func() {
		q := raft.RequestVoteRequest{RPCHeader: header, Term: newer, LeadershipTransfer: true}
		if err := from.trans.RequestVote(to.self, raft.ServerAddress(to.self), &q, new(raft.RequestVoteResponse)); err != nil {
			t.Errorf("request a vote: %v", err)
		}
	})
	time.Sleep(pause)
	if a := heartbeat(current); !a.Success || a.Term != current {
		t.Errorf("a follower with a slow disk answers its leader with %+v", a)
	}
	calls.Go(func() { heartbeat(older) })
	time.Sleep(pause)
	to.store.wmu.Unlock()
	calls.Wait()

	if stored, err := to.store.GetUint64([]byte(keyCurrentTerm)); err != nil || stored != newer || to.Term() != newer {
		t.Errorf("the term is %d, and %d on disk (%v); want %d", to.Term(), stored, err, newer)
	}
	if a := heartbeat(current); a.Success || a.Term != newer {
		t.Errorf("the follower answers a deposed leader with %+v", a)
	}
}
