package dicomsvc_test

import (
	"bytes"
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"osteon/dicomsvc"
	"osteon/erasure"
	"osteon/erasure/journal"
	"osteon/erasure/place"
	"osteon/raft/link"
)

// shardMeter counts the bytes of shard write streams.
type shardMeter struct {
	*member
	sent *atomic.Int64
}

func (m shardMeter) OpenStream(ctx context.Context, node place.NodeID, class link.Class, kind link.Kind) (link.Stream, error) {
	s, err := m.member.OpenStream(ctx, node, class, kind)
	if err == nil && kind == link.KindShardWrite {
		return meteredShard{s, m.sent}, nil
	}
	return s, err
}

type meteredShard struct {
	link.Stream
	sent *atomic.Int64
}

func (s meteredShard) Write(p []byte) (int, error) {
	s.sent.Add(int64(len(p)))
	return s.Stream.Write(p)
}

func TestThePartnerIsSentAShardOnlyIfItLostItsCopy(t *testing.T) {
	t.Parallel()
	for _, lost := range []bool{false, true} {
		var sent atomic.Int64
		c := newCluster(t, []string{"a", "b"}, func(cfg *dicomsvc.Config, e *erasure.Config) {
			patient(cfg, e)
			e.Mesh = shardMeter{e.Mesh.(*member), &sent}
		})
		data := object(t, "1.2.3", "1.2.3.1", "1.2.3.1.1", 2<<20, "P1")
		c.nodes[0].mustPut(data)
		c.settled()
		l, err := c.nodes[0].located("1.2.3.1.1")
		if err != nil {
			t.Fatal(err)
		}
		drop := func() { c.nodes[1].archive.Store().Journal().Drop(journal.Key(l.Instance.Version)) }
		if lost {
			drop()
		}
		c.nodes[0].sealSlopes()
		if (sent.Load() > 10_000) != lost {
			t.Errorf("copy lost: %v; %d bytes were sent", lost, sent.Load())
		}
		c.settled()
		c.nodes[0].shut()
		drop()
		if got, err := c.nodes[1].fetch("1.2.3.1.1"); err != nil || !bytes.Equal(got, data) {
			t.Errorf("copy lost: %v; the partner's shard gives other bytes: %v", lost, err)
		}
	}
}

func TestASmallPackOfNineNodesSurvivesASiteAndANode(t *testing.T) {
	t.Parallel()
	c := newCluster(t, strings.Split("aaabbbccc", ""), patient)
	data := object(t, "1.2.3", "1.2.3.1", "1.2.3.1.1", 49_000, "P1")
	c.nodes[0].mustPut(data)
	c.settled()
	c.nodes[0].sealSlopes()
	c.settled()
	placed := c.nodes[0].packsOf("1.2.3")[0].Placement
	if n, err := c.nodes[0].archive.Sealer().Reseal(t.Context(), "1.2.3"); len(placed) != 3 || n != 0 || err != nil {
		t.Fatalf("%d shards, and %d packs resealed: %v", len(placed), n, err)
	}
	for _, m := range c.nodes {
		if m.place.Site == "a" || m.place.Site == "b" && slices.ContainsFunc(placed, func(s place.Slot) bool { return s.Node == m.place.ID }) {
			m.shut()
		}
	}
	for _, m := range c.nodes[6:] {
		if got, err := m.fetch("1.2.3.1.1"); err != nil || !bytes.Equal(got, data) {
			t.Errorf("%s reads other bytes: %v", m.place.Name, err)
		}
	}
}
