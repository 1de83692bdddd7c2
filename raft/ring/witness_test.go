package ring

import (
	"testing"

	"github.com/hashicorp/raft"
)

type countingPipeline struct {
	raft.AppendPipeline
	sent int
}

func (c *countingPipeline) AppendEntries(*raft.AppendEntriesRequest, *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	c.sent++
	return nil, nil
}

// Whatever is news to a follower goes at once; of the rest it gets a little.
func TestPipelineLeavesRepetitionsOut(t *testing.T) {
	inner := &countingPipeline{}
	p := &witnessPipeline{AppendPipeline: inner}
	one := []*raft.Log{{}}
	for _, step := range []struct {
		name        string
		q           raft.AppendEntriesRequest
		times, sent int
	}{
		{"the first request", raft.AppendEntriesRequest{Term: 2, PrevLogEntry: 5, LeaderCommitIndex: 5}, 1, 1},
		{"an idle leader", raft.AppendEntriesRequest{Term: 2, PrevLogEntry: 5, LeaderCommitIndex: 5}, 3*(repeatsMax+1) + 1, 3},
		{"an entry", raft.AppendEntriesRequest{Term: 2, PrevLogEntry: 5, LeaderCommitIndex: 5, Entries: one}, 1, 1},
		{"the same entry", raft.AppendEntriesRequest{Term: 2, PrevLogEntry: 5, LeaderCommitIndex: 5, Entries: one}, 1, 1},
		{"not committed yet", raft.AppendEntriesRequest{Term: 2, PrevLogEntry: 6, LeaderCommitIndex: 5}, 2, 0},
		{"committed", raft.AppendEntriesRequest{Term: 2, PrevLogEntry: 6, LeaderCommitIndex: 6}, 2, 1},
		{"another term", raft.AppendEntriesRequest{Term: 3, PrevLogEntry: 6, LeaderCommitIndex: 6}, 1, 1},
	} {
		inner.sent = 0
		for range step.times {
			if _, err := p.AppendEntries(&step.q, nil); err != nil {
				t.Fatal(err)
			}
		}
		if inner.sent != step.sent {
			t.Errorf("%s: %d of %d requests were sent, want %d", step.name, inner.sent, step.times, step.sent)
		}
	}
}
