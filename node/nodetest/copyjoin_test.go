package nodetest

import (
	"io"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"osteon/erasure/bucket"
	"osteon/node/health"
	"osteon/raft/setting"
)

// Each node sees a folder of its own here, so the test hands on the marker as a share would.
func TestNoNodeRestartsForItsFirstOffRingCopy(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const share = "/share"
		s := newCalmScenario(t, 96, 1, 1, nil)
		a1 := s.node("a1")
		s.ring.must(a1.Disk.Mount().MkdirAll(share, 0o700))
		s.ring.must(a1.Node().Member().Do(t.Context(), operator, setting.CopyLocation.Put(setting.Location{To: share})))
		awaitCopy := func(n *Node) {
			running := n.Node()
			s.scan("a1", 1000)
			s.ring.Await(n.Name+" copies a shard", func() bool {
				findings := sure(running.Health().Backups(t.Context())).Findings
				if slices.ContainsFunc(findings, func(f health.Finding) bool { return f.Key == "copy/pending" }) {
					t.Fatalf("%s wants a restart: %+v", n.Name, findings)
				}
				status, _ := running.Archive().Offsite().Status()
				return status.Copied > 0
			})
		}
		awaitCopy(a1)

		b1 := s.ring.Join("b1", "b")
		s.ring.must(b1.Disk.Mount().MkdirAll(share, 0o700))
		from := sure(bucket.Open(bucket.Config{To: share, FS: a1.Disk.Mount()}))
		to := sure(bucket.Open(bucket.Config{To: share, FS: b1.Disk.Mount()}))
		marker := sure(from.Open(t.Context(), "ring"))
		defer marker.Close()
		size := sure(from.Size(t.Context(), "ring"))
		s.ring.must(to.Put(t.Context(), "ring", size, io.NewSectionReader(marker, 0, size), time.Time{}))
		s.ring.AwaitReady()
		for range 8 { // which node copies a pack depends on its ID
			s.scan("a1", 1000)
		}
		awaitCopy(b1)
	})
}
