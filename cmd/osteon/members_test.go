//go:build full

package main

import (
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	"osteon/node/admin"
	"osteon/node/health"
	"osteon/node/safety"
)

// TestF37NodesLeaveUnderLoad: while a ring of three sites stores, one node is drained and removed, and another dies for good with its
// disk and is replaced: senders notice nothing, and everything is read, from full sets of shards again.
func TestF37NodesLeaveUnderLoad(t *testing.T) {
	parallelInCI(t)
	r := startRing(t, 3, 2, "--seal-quiet", "1s")
	a1, b1 := r.node("a1"), r.node("b1")
	var sealed []instance
	for i := range 4 {
		in := noiseInstance(i, 1, 1, 200_000, 1)
		r.mustStore(r.nodes[i], in)
		r.eventually("sealed: "+in.study, func() bool { return a1.admin().Seal(context.Background(), in.study) == nil })
		sealed = append(sealed, in)
	}
	r.mustStore(r.node("c2"), noiseInstance(4, 1, 1, 1000, 1))
	load := startTraffic([]*testNode{a1, b1}, 100)

	if got := osteon(t, "node", "remove", "c2", "--dir", a1.Dir); got.code != exitFailed {
		t.Errorf("a node that is up was removed: exit code %d\n%s", got.code, got.out)
	}
	var change safety.DutyResult
	must(t, &change, "node", "drain", "c2", "--dir", a1.Dir, "--why", "old machine")
	if !change.Done || change.Shards == 0 || len(change.Stops) > 0 {
		t.Errorf("drain: %+v, want it done and some shards to be moved", change)
	}
	r.eventually("c2 drained", func() bool {
		m, _ := ringMember(nodeList(t, b1), "c2")
		return m.State == "drained"
	})
	change = safety.DutyResult{}
	r.eventually("c2 removed", func() bool { // refused while a copy that was under way when c2 was drained is in no pack yet
		got := osteon(t, "node", "remove", "c2", "--dir", b1.Dir, "--json")
		return got.code == exitOK && json.Unmarshal([]byte(got.out), &change) == nil
	})
	if !change.Done || change.Shards+change.Copies > 0 || change.Lost > 0 {
		t.Errorf("remove after the drain: %+v, want nothing held", change)
	}
	if len(change.Callers) == 0 {
		t.Errorf("remove: %+v, want the AE that has called c2", change)
	}
	r.awaitEvent("down", "c2")
	for _, name := range []string{"root.key", "link.key", "vault", "catalog"} {
		if _, err := os.Stat(filepath.Join(r.node("c2").Dir, name)); !os.IsNotExist(err) {
			t.Errorf("the drained and removed node still has %s: %v", name, err)
		}
	}

	a2 := r.node("a2")
	r.kill(a2)
	if err := os.RemoveAll(a2.Dir); err != nil {
		t.Fatal(err)
	}
	r.awaitStatus(a1, "sees a2 down", func(s health.Status) bool { m, ok := ringMember(s.Nodes, "a2"); return ok && !m.Live })
	var replaced struct {
		safety.DutyResult
		Token admin.TokenResult
	}
	must(t, &replaced, "node", "replace", "a2", "--dir", a1.Dir)
	if !replaced.Done || !replaced.KeepsPlace || replaced.Token.Site != "a" {
		t.Errorf("replace: %+v, want a token for site a", replaced)
	}

	acked := load.stop(t)
	left := []*testNode{a1, b1, r.node("b2"), r.node("c1")}
	r.awaitApplied(left...)
	for _, in := range sealed {
		r.eventually("shards of "+in.study+" complete again", func() bool {
			s, err := b1.admin().Study(context.Background(), in.study)
			if err != nil || len(s.Packs) == 0 {
				return false
			}
			for _, p := range s.Packs {
				for _, shard := range p.Shards {
					if !shard.Live {
						return false
					}
				}
			}
			return true
		})
	}
	for i, in := range append(sealed, acked...) {
		r.checkReadable(left[i%len(left)], in)
	}
}
