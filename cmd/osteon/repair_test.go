package main

import (
	"context"
	"os"
	"testing"

	"osteon/node/health"
)

// A node of six is lost with its directory. Once its grace is over the others have made what it held, `osteon repair` says so, and then another node may go and
// everything is read.
func TestLostNodeIsMadeUpFor(t *testing.T) {
	t.Parallel()
	r := startRing(t, 3, 2, "--seal-quiet", "1s", "--repair-grace", "3s")
	var sent []instance
	for i := range 6 {
		in := noiseInstance(i, 1, 1, 300_000, 61)
		r.mustStore(r.nodes[i], in)
		sent = append(sent, in)
	}
	ctx := context.Background()
	sealed := func(n *testNode) bool {
		for _, in := range sent {
			report, err := n.admin().Study(ctx, in.study)
			if err != nil || report.State != "sealed" {
				return false
			}
		}
		return true
	}
	r.eventually("everything is sealed", func() bool { return sealed(r.nodes[0]) })
	lost := r.site("c")[1]
	r.kill(lost)
	if err := os.RemoveAll(lost.Dir); err != nil {
		t.Fatal(err)
	}
	left := r.nodes[0]
	r.awaitStatus(left, "says that a node is down", func(s health.Status) bool {
		m, ok := ringMember(s.Nodes, lost.ID)
		return ok && !m.Live
	})
	r.eventually("no shard is at the lost node any more", func() bool { return sealed(left) })
	var status struct{ Shards, Resting, Unreadable int }
	r.eventually("osteon repair has nothing to tell", func() bool {
		must(t, &status, "repair", "--dir", left.Dir)
		return status.Shards+status.Resting+status.Unreadable == 0
	})
	r.kill(r.site("b")[0])
	for _, in := range sent {
		r.checkReadable(left, in)
		r.checkReadable(r.site("c")[0], in)
	}
}
