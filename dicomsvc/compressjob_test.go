package dicomsvc_test

import (
	"sync/atomic"
	"testing"

	"osteon/dicomsvc"
	"osteon/dicomsvc/status"
	"osteon/erasure"
	"osteon/erasure/place"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// sealPlain seals an instance into an uncompressed pack of its own, and drops its journal copies.
func (c *cluster) sealPlain(sop string) {
	c.t.Helper()
	c.edition.Store(catalog.EditionCompressed - 1)
	c.nodes[0].mustPut(object(c.t, "1.2.3", "1.2.3.1", sop, 100_000, "P1"))
	c.settled()
	c.nodes[0].sealSlopes()
	for _, m := range c.nodes {
		dropJournal(m)
	}
}

func (c *cluster) startCompression() {
	c.t.Helper()
	c.edition.Store(0)
	if err := c.nodes[0].archive.Sealer().StartCompression(c.t.Context(), administrator, 0); err != nil {
		c.t.Fatal(err)
	}
}

func (c *cluster) compressionIsOver() bool {
	_, err := setting.Compression.Get(c.nodes[0].cat)
	return status.IsNotFound(err)
}

// An unreadable pack does not hold up the next pack of its study. Once it is known to be lost, it
// does not keep the job running either.
func TestCompressionJobPassesOverALostPack(t *testing.T) {
	t.Parallel()
	c := newCluster(t, []string{"a", "b", "c"}, func(cfg *dicomsvc.Config, e *erasure.Config) {
		patient(cfg, e)
		withoutRepair(cfg, e)
		cfg.Scrub.Rate = 1 << 30
	})
	c.sealPlain("1.2.3.1.1")
	for _, m := range c.nodes {
		flip(t, m.dir+"/shards/*/*", 20_000)
	}
	c.sealPlain("1.2.3.1.2")
	c.startCompression()
	eventually(t, "the healthy pack is compressed", func() bool {
		packs := c.nodes[0].packsOf("1.2.3")
		return len(packs) == 2 && packs[0].IsCompressed() != packs[1].IsCompressed()
	})
	for _, m := range c.nodes {
		m.archive.Scrubber().ScrubNow()
	}
	eventually(t, "the job ends", c.compressionIsOver)
}

// A pack that survives more than the ring now asks for stays as it is, and the job ends.
func TestCompressionJobEndsBesideAStrongerPack(t *testing.T) {
	t.Parallel()
	var want atomic.Value
	want.Store(place.SurviveSiteNode)
	c := newCluster(t, []string{"a", "b", "c"}, func(cfg *dicomsvc.Config, e *erasure.Config) {
		patient(cfg, e)
		cfg.Survive = func() place.Survive { return want.Load().(place.Survive) }
	})
	c.sealPlain("1.2.3.1.1")
	strong := c.nodes[0].packsOf("1.2.3")[0].ID
	want.Store(place.SurviveSite)
	c.sealPlain("1.2.3.1.2")
	c.startCompression()
	eventually(t, "the job ends", c.compressionIsOver)
	packs := c.nodes[0].packsOf("1.2.3")
	if len(packs) != 2 || packs[0].IsCompressed() == packs[1].IsCompressed() {
		t.Fatalf("got the packs %+v, want one of two compressed", packs)
	}
	for _, p := range packs {
		if p.IsCompressed() == (p.ID == strong) {
			t.Errorf("pack %s: compressed is %t; the strong pack is %s", p.ID, p.IsCompressed(), strong)
		}
	}
}
