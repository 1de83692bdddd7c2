package dicomsvc_test

import (
	"context"
	"sync/atomic"
	"testing"

	"osteon/dicomsvc"
	"osteon/erasure"
	"osteon/erasure/place"
	"osteon/raft/link"
)

// breakingMesh loses the connection under the next shard writes to the cluster's last node.
type breakingMesh struct {
	*member
	breaks *atomic.Int64
}

func (b breakingMesh) OpenStream(ctx context.Context, node place.NodeID, class link.Class, kind link.Kind) (link.Stream, error) {
	s, err := b.member.OpenStream(ctx, node, class, kind)
	if err == nil && kind == link.KindShardWrite && node == b.c.nodes[len(b.c.nodes)-1].place.ID && b.breaks.Add(-1) >= 0 {
		return brokenStream{s}, nil
	}
	return s, err
}

// brokenStream delivers no answer.
type brokenStream struct{ link.Stream }

func (brokenStream) Read([]byte) (int, error) { return 0, link.ErrLost }

// A live node gets a second chance after a lost connection, but no third.
func TestSealRetriesOnceAfterALostConnection(t *testing.T) {
	t.Parallel()
	for lost, shards := range map[int64]int{1: 3, 2: 2} {
		var breaks atomic.Int64
		breaks.Store(lost)
		c := newCluster(t, []string{"a", "b", "c"}, func(cfg *dicomsvc.Config, e *erasure.Config) {
			patient(cfg, e)
			e.Mesh = breakingMesh{e.Mesh.(*member), &breaks}
		})
		c.nodes[0].mustPut(object(t, "1.2.3", "1.2.3.1", "1.2.3.1.1", 100_000, "P1"))
		c.settled()
		c.nodes[0].sealSlopes()
		if got := len(c.nodes[0].packsOf("1.2.3")[0].Placement); got != shards {
			t.Errorf("after %d lost connections: %d shards, want %d", lost, got, shards)
		}
	}
}
