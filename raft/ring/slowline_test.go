package ring

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"osteon/raft/link"
)

// slowLink reads its inbound Raft streams at 100 KiB a second.
type slowLink struct{ Link }

func (l slowLink) Handle(kind link.Kind, h func(context.Context, link.Stream)) {
	l.Link.Handle(kind, func(ctx context.Context, s link.Stream) { h(ctx, slowStream{s}) })
}

type slowStream struct{ link.Stream }

func (s slowStream) Read(p []byte) (int, error) {
	n, err := s.Stream.Read(p[:min(len(p), 16<<10)])
	time.Sleep(time.Duration(n) * time.Second / (100 << 10)) // virtual time
	return n, err
}

// The backlog takes 20 s on the line, and a request may take 5 s.
func TestFollowerBehindASlowLineCatchesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		peers := form(t, 3, nil)
		defer closeAll(t, peers)
		leader := leaderOf(t, peers...)
		slow := others(peers, leader)[0]
		slow.close(t)
		var last uint64
		for i := range 8 {
			last = propose(t, leader, fmt.Sprint(i, strings.Repeat("x", 256<<10)))
		}
		slow.tune = func(c *Config) { c.Link = slowLink{c.Link} }
		slow.mustOpen(t)
		for end := time.Now().Add(2 * time.Minute); slow.fsm.Applied() < last; time.Sleep(time.Second) {
			if time.Now().After(end) {
				t.Errorf("the follower is at entry %d of %d", slow.fsm.Applied(), last)
				break
			}
		}
		slow.close(t)
		time.Sleep(time.Second) // the slow reads end
		slow.tune = nil
		slow.mustOpen(t)
	})
}

func TestPartCommitsNothingBeyondItself(t *testing.T) {
	q := raft.AppendEntriesRequest{PrevLogEntry: 4, LeaderCommitIndex: 9}
	for i := range uint64(3) {
		q.Entries = append(q.Entries, &raft.Log{Index: 5 + i, Data: make([]byte, 10)})
	}
	for limit, want := range map[int][2]int{1: {1, 5}, 20: {2, 6}, 30: {3, 9}} {
		if p := firstPart(q, limit); len(p.Entries) != want[0] || p.LeaderCommitIndex != uint64(want[1]) {
			t.Errorf("limit %d: %d entries and commit index %d, want %v", limit, len(p.Entries), p.LeaderCommitIndex, want)
		}
	}
}
