package main

import (
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"slices"
	"testing"
	"time"
)

// without returns the nodes that are not among dead.
func (r *testRing) without(dead []*testNode) (out []*testNode) {
	for _, n := range r.nodes {
		if !slices.Contains(dead, n) {
			out = append(out, n)
		}
	}
	return out
}

// checkAt finds and reads every instance at every given node.
func (r *testRing) checkAt(nodes []*testNode, sent []instance) {
	r.t.Helper()
	studies := map[string]map[string][sha256.Size]byte{}
	for _, in := range sent {
		if studies[in.study] == nil {
			studies[in.study] = map[string][sha256.Size]byte{}
		}
		studies[in.study][in.uid] = in.digest
	}
	for _, n := range nodes {
		for study, acked := range studies {
			r.eventually("study "+study+" found at "+n.ID, func() bool {
				found, err := findInstances(context.Background(), n, study)
				if err != nil {
					r.t.Errorf("query at live node %s: %v", n.ID, err)
					return true
				}
				return len(found) == len(acked) && len(missing(acked, found)) == 0
			})
			r.checkStudy(n, study, acked)
		}
	}
}

// The receiver of an instance is killed right after its acknowledgement and its directory removed: the
// instance is found and read at every other node.
func TestReceiverGoneAfterAck(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct{ sites, nodes int }{{3, 1}, {1, 3}} {
		t.Run(fmt.Sprintf("%dx%d", tc.sites, tc.nodes), func(t *testing.T) {
			r := startRing(t, tc.sites, tc.nodes)
			receiver := r.nodes[len(r.nodes)-1]
			var sent []instance
			for number := range 10 {
				in := noiseInstance(number%3, 1, number, 100_000, 1)
				r.mustStore(receiver, in)
				sent = append(sent, in)
			}
			acked := time.Now()
			r.kill(receiver)
			if err := os.RemoveAll(receiver.Dir); err != nil {
				t.Fatal(err)
			}
			if _, err := os.Stat(receiver.Dir); !os.IsNotExist(err) {
				t.Fatalf("directory of %s: %v, want it gone", receiver.ID, err)
			}
			r.checkAt(r.without([]*testNode{receiver}), sent)
			t.Logf("all found and read at the others %d ms after the last acknowledgement", time.Since(acked).Milliseconds())
		})
	}
}
