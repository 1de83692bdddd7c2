package dicomsvc_test

import (
	"bytes"
	"context"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"osteon/dicomsvc"
	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/retrieve"
	"osteon/erasure"
	"osteon/erasure/journal"
	"osteon/erasure/place"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// packsOf returns the packs of a study as the node's catalog lists them.
func (m *member) packsOf(study string) []catalog.StudyPack {
	m.t.Helper()
	packs, err := m.cat.StudyPacks(context.Background(), study)
	if err != nil {
		m.t.Fatal(err)
	}
	return packs
}

// shardFiles counts the shards on the disks of all nodes, and their bytes.
func (c *cluster) shardFiles() (files int, size int64) {
	for _, m := range c.nodes {
		filepath.WalkDir(m.dir+"/shards", func(_ string, d fs.DirEntry, err error) error {
			if err != nil || !d.Type().IsRegular() {
				return nil
			}
			if info, err := d.Info(); err == nil {
				files++
				size += info.Size()
			}
			return nil
		})
	}
	return files, size
}

func (c *cluster) wantShards(want int) {
	c.t.Helper()
	eventually(c.t, fmt.Sprintf("%d shards are left", want), func() bool {
		files, _ := c.shardFiles()
		return files == want
	})
}

// What was sealed while a site was away gets the geometry that the ring wants once the site is back. Whoever reads meanwhile gets every
// byte, and the old shards go.
func TestSealedAnewWhenASiteIsBack(t *testing.T) {
	t.Parallel()
	c := newCluster(t, []string{"a", "b", "c"}, nil)
	b := object(t, "1.2.3", "1.2.3.1", "1.2.3.1.1", 3_000_000, "P1")
	c.nodes[2].shut()
	c.nodes[0].mustPut(b)
	c.settled()
	ctx := context.Background()
	if err := c.nodes[0].archive.Sealer().SealNow(ctx, "1.2.3"); err != nil {
		t.Fatal(err)
	}
	if n, err := c.nodes[0].archive.Sealer().Reseal(ctx, "1.2.3"); n != 0 || err != nil {
		t.Errorf("with the site still away: %d packs replaced, %v; want none", n, err)
	}
	weak := c.nodes[0].packsOf("1.2.3")
	c.nodes[2].start()
	reader := c.nodes[0]
	var open *retrieve.Object
	for in, err := range reader.archive.Instances(ctx, anyone, query.Selection{SOPInstanceUIDs: []string{"1.2.3.1.1"}}) {
		if err != nil {
			t.Fatal(err)
		}
		dropJournal(reader)
		if open, err = reader.archive.Open(ctx, anyone, in); err != nil {
			t.Fatal(err)
		}
	}
	defer open.Close()
	if n, err := c.nodes[1].archive.Sealer().Reseal(ctx, "1.2.3"); n != 1 || err != nil {
		t.Fatalf("with the site back: %d packs replaced, %v; want 1", n, err)
	}
	strong := c.nodes[0].packsOf("1.2.3")
	if len(weak) != 1 || len(strong) != 1 || strong[0].ID == weak[0].ID || len(strong[0].Placement) != 3 ||
		!place.Survives(strong[0].Geometry, strong[0].Placement, nil).Meets(place.SurviveSiteNode) {
		t.Errorf("got the packs %+v after %+v, want one that survives a site and a node", strong, weak)
	}
	c.wantShards(3)
	var got bytes.Buffer
	if _, err := open.WriteTo(&got); err != nil || !bytes.Equal(got.Bytes(), b) {
		t.Errorf("what was opened before: %d bytes, %v", got.Len(), err)
	}
	for _, m := range c.nodes {
		if got, err := m.fetch("1.2.3.1.1"); err != nil || !bytes.Equal(got, b) {
			t.Errorf("fetch at %s: %d bytes, %v", m.place.Name, len(got), err)
		}
	}
	if n, err := c.nodes[0].archive.Sealer().Reseal(ctx, "1.2.3"); n != 0 || err != nil {
		t.Errorf("once more: %d packs replaced, %v; want none", n, err)
	}
}

// begun has something happen between the first bytes of a read and the others.
type begun struct {
	bytes.Buffer
	then func()
}

func (b *begun) Write(p []byte) (int, error) {
	if b.Len() == 0 {
		defer b.then()
	}
	return b.Buffer.Write(p)
}

// A read whose pack is replaced and gone in the middle goes on in the new one, where it was.
func TestReadGoesOnInTheNewPack(t *testing.T) {
	t.Parallel()
	c := newCluster(t, []string{"a", "b", "c"}, nil)
	b := object(t, "1.2.3", "1.2.3.1", "1.2.3.1.1", 6_000_000, "P1")
	c.nodes[2].shut()
	c.nodes[0].mustPut(b)
	c.settled()
	if err := c.nodes[0].archive.Sealer().SealNow(t.Context(), "1.2.3"); err != nil {
		t.Fatal(err)
	}
	c.nodes[2].start()
	dropJournal(c.nodes[0])
	got := begun{then: func() {
		for _, m := range c.nodes[:2] {
			flip(t, m.dir+"/shards/*/*", 5_000_000)
		}
		if n, err := c.nodes[1].archive.Sealer().Reseal(t.Context(), "1.2.3"); n != 1 || err != nil { // from its hot copy
			t.Errorf("%d packs replaced, %v; want 1", n, err)
		}
	}}
	for in, err := range c.nodes[0].archive.Instances(t.Context(), anyone, query.Selection{SOPInstanceUIDs: []string{"1.2.3.1.1"}}) {
		if err != nil {
			t.Fatal(err)
		}
		o, err := c.nodes[0].archive.Open(t.Context(), anyone, in)
		if err != nil {
			t.Fatal(err)
		}
		defer o.Close()
		if _, err := o.WriteTo(&got); err != nil || !bytes.Equal(got.Bytes(), b) {
			t.Errorf("read %d of %d bytes, %v", got.Len(), len(b), err)
		}
	}
}

// dropJournal makes a node read from packs.
func dropJournal(m *member) {
	for info := range m.archive.Store().Journal().Keys {
		m.archive.Store().Journal().Drop(info.Key)
	}
}

// Deleting half of a study gives the space of that half back, and a study that came in pieces ends in one pack.
func TestSealedAnewWithoutWhatWasDeleted(t *testing.T) {
	t.Parallel()
	c := newCluster(t, []string{"a", "b", "c"}, nil)
	a, ctx := c.nodes[0], context.Background()
	edition := catalog.PutSetting{Key: catalog.SettingEdition, Value: []byte("2")} // what was deleted is counted
	if _, _, err := a.cat.Do(ctx, catalog.Principal{Kind: catalog.PrincipalSystem}, edition); err != nil {
		t.Fatal(err)
	}
	kept := map[string][]byte{}
	for piece := range 4 {
		for i := range 2 {
			sop := fmt.Sprintf("1.2.3.1.%d", 2*piece+i)
			b := object(t, "1.2.3", "1.2.3.1", sop, 200_000, "P1")
			a.mustPut(b)
			if piece > 0 || i > 0 {
				kept[sop] = b
			}
		}
		c.settled()
		if err := a.archive.Sealer().SealNow(ctx, "1.2.3"); err != nil {
			t.Fatal(err)
		}
	}
	c.wantShards(4 * 3)
	_, before := c.shardFiles()
	if err := a.archive.Delete(ctx, administrator, curate.Removal{Study: "1.2.3", Instances: []string{"1.2.3.1.0"}}, "test", true); err != nil {
		t.Fatal(err)
	}
	if n, err := a.archive.Sealer().Reseal(ctx, "1.2.3"); n != 5 || err != nil { // the pack with the deletion, and then what that made with the others
		t.Errorf("%d packs replaced, %v; want 5", n, err)
	}
	c.wantShards(3)
	if _, after := c.shardFiles(); after > before*9/10 {
		t.Errorf("the shards have %d bytes, %d before one of eight instances was deleted", after, before)
	}
	if n := a.shown(anyone, "1.2.3"); n != len(kept) {
		t.Errorf("%d instances are shown, want %d", n, len(kept))
	}
	for sop, b := range kept {
		if got, err := c.nodes[1].fetch(sop); err != nil || !bytes.Equal(got, b) {
			t.Errorf("fetch %s: %d bytes, %v", sop, len(got), err)
		}
	}
}

// A study that was sealed while a site was away is committed once the site is back, without anybody's doing.
func TestCommitmentOfWhatWasSealedWithoutASite(t *testing.T) {
	t.Parallel()
	peer, clock := startModality(t), &jumping{}
	c := newCluster(t, []string{"a", "a", "b"}, func(cfg *dicomsvc.Config, _ *erasure.Config) {
		cfg.Now, cfg.Call, cfg.AETitle = clock.now, peer.call, "OSTEON"
		cfg.CommitFloor = func() place.Survive { return place.SurviveSite }
		cfg.Seal.Anew = 100 * time.Millisecond
	})
	c.nodes[2].shut()
	c.nodes[0].mustPut(object(t, "1.2.3", "1.2.3.1", "1.2.3.1.1", 10_000, "P1"))
	c.settled()
	if err := c.nodes[0].archive.Sealer().SealNow(context.Background(), "1.2.3"); err != nil {
		t.Fatal(err)
	}
	c.nodes[0].ask("1.9.3", nil, dimse.Reference{SOPClass: ctClass, SOPInstance: "1.2.3.1.1"})
	eventually(t, "the request waits", func() bool {
		list, err := c.nodes[0].archive.Commitment().List(context.Background())
		return err == nil && len(list) == 1 && list[0].State == "sealing" && list[0].Why != ""
	})
	c.nodes[2].start()
	if committed, failed := peer.result(t, "1.9.3"); len(committed) != 1 || len(failed) != 0 {
		t.Errorf("committed %v, failed %v", committed, failed)
	}
}

// Classes of studies get what was said for them; where several rules fit, the strongest counts.
func TestSurviveRules(t *testing.T) {
	t.Parallel()
	rules := []setting.SurviveRule{
		{Modality: "CT", Survive: place.SurviveNode}, {AE: "TEST", Modality: "ct", Site: "b", Survive: place.SurviveTwoSites}, {Modality: "MR", Survive: place.SurviveTwoSites},
	}
	c := newCluster(t, []string{"a", "b", "c"}, func(cfg *dicomsvc.Config, _ *erasure.Config) {
		cfg.Survive = func() place.Survive { return place.SurviveSite }
		cfg.SurviveRules = func() []setting.SurviveRule { return rules }
	})
	for i, want := range []place.Survive{place.SurviveSite, place.SurviveTwoSites} { // a node's loss is a site's here
		study := fmt.Sprint("1.2.", i)
		c.nodes[i].mustPut(object(t, study, study+".1", study+".1.1", 1000, "P1"))
		c.settled()
		if err := c.nodes[2].archive.Sealer().SealNow(context.Background(), study); err != nil {
			t.Fatal(err)
		}
		p := c.nodes[2].packsOf(study)[0]
		if got := place.Survives(p.Geometry, p.Placement, nil); got != want {
			t.Errorf("received at %s: %s survives %s, want %s", c.nodes[i].place.Site, p.Geometry, got, want)
		}
	}
}

// withoutRepair leaves shards where they are.
func withoutRepair(cfg *dicomsvc.Config, _ *erasure.Config) {
	cfg.Repair.Paused = func() bool { return true }
}

// A journal copy at another site than a weak pack's stays until shards of the pack have moved there, and goes then.
func TestJournalCopyGoesOnceThePackIsGood(t *testing.T) {
	t.Parallel()
	c := newCluster(t, []string{"a", "b", "b"}, withoutRepair)
	a, b := c.nodes[0], c.nodes[1]
	a.mustPut(object(t, "1.2.3", "1.2.3.1", "1.2.3.1.1", 1000, "P1"))
	c.settled()
	a.shut()
	if err := b.archive.Sealer().SealNow(context.Background(), "1.2.3"); err != nil {
		t.Fatal(err)
	}
	p := b.packsOf("1.2.3")[0]
	a.start()
	l, err := a.located("1.2.3.1.1")
	if err != nil || l.State != catalog.VersionSealed {
		t.Fatalf("%+v, %v", l.State, err)
	}
	released := func() bool {
		info, held := a.archive.Store().Journal().Stat(journal.Key(l.Instance.Version))
		return !held || info.Released
	}
	if released() {
		t.Error("the only copy at site a was released")
	}
	move := catalog.Relocate{Pack: p.ID, Encode: p.Encode, Generation: p.Generation, Moves: []catalog.ShardMove{{To: place.Slot{Node: a.place.ID, Disk: a.place.Disk, Site: "a"}}}}
	if results, _, err := b.cat.Do(context.Background(), anyone, move); err != nil || results[0].Err() != nil && a.packsOf("1.2.3")[0].Generation == p.Generation {
		t.Fatalf("move a shard: %+v, %v", results, err)
	}
	eventually(t, "the copy at site a is released", released)
}

// Images whose pack is lost for good, and that another archive sends again, are sealed again once all of them are there, or what nobody has any more was deleted.
func TestSentAgainAfterItsPackWasLost(t *testing.T) {
	t.Parallel()
	for _, all := range []bool{true, false} {
		t.Run(fmt.Sprintf("all %t", all), func(t *testing.T) {
			t.Parallel()
			testSentAgainAfterItsPackWasLost(t, all)
		})
	}
}

func testSentAgainAfterItsPackWasLost(t *testing.T, all bool) {
	c := newCluster(t, []string{"a", "b", "c"}, func(cfg *dicomsvc.Config, e *erasure.Config) {
		patient(cfg, e)
		withoutRepair(cfg, e)
		cfg.Seal.Anew = 100 * time.Millisecond
	})
	images := map[string][]byte{}
	for i := range 2 {
		sop := fmt.Sprintf("1.2.3.1.%d", i)
		images[sop] = object(t, "1.2.3", "1.2.3.1", sop, 10_000, "P1")
		c.nodes[0].mustPut(images[sop])
	}
	if !all {
		c.nodes[0].mustPut(object(t, "1.2.3", "1.2.3.1", "1.2.3.1.9", 10_000, "P1"))
	}
	c.settled()
	if err := c.nodes[0].archive.Sealer().SealNow(t.Context(), "1.2.3"); err != nil {
		t.Fatal(err)
	}
	for _, m := range c.nodes {
		dropJournal(m)
	}
	c.losePack("1.2.3")
	lost := c.nodes[0].packsOf("1.2.3")[0].ID
	for _, b := range images {
		c.nodes[0].mustPut(b)
	}
	if !all {
		what := curate.Removal{Study: "1.2.3", Instances: []string{"1.2.3.1.9"}}
		if err := c.nodes[0].archive.Delete(t.Context(), administrator, what, "lost", true); err != nil {
			t.Fatal(err)
		}
	}
	eventually(t, "the images are in a new pack", func() bool { return c.nodes[0].packsOf("1.2.3")[0].ID != lost })
	for _, m := range c.nodes {
		dropJournal(m)
	}
	for sop, b := range images {
		if got, err := c.nodes[1].fetch(sop); err != nil || !bytes.Equal(got, b) {
			t.Errorf("%s: %d bytes, %v", sop, len(got), err)
		}
	}
}

// A pack that is damaged beyond its parity keeps the hot copies of its images, and is made again from them.
func TestHotCopiesOfADamagedPackStay(t *testing.T) {
	t.Parallel()
	for _, anew := range []time.Duration{time.Hour, 100 * time.Millisecond} {
		t.Run(fmt.Sprintf("sealed anew after %s", anew), func(t *testing.T) {
			t.Parallel()
			testHotCopiesOfADamagedPackStay(t, anew)
		})
	}
}

func testHotCopiesOfADamagedPackStay(t *testing.T, anew time.Duration) {
	c := newCluster(t, []string{"a", "b", "c"}, func(cfg *dicomsvc.Config, e *erasure.Config) {
		patient(cfg, e)
		withoutRepair(cfg, e)
		cfg.Survive = func() place.Survive { return place.SurviveSite } // 2+1
		cfg.Seal.Anew, cfg.Scrub.Rate = anew, 1<<30
		e.Journal.SegmentBytes = 1 << 20 // the last one is never evicted
	})
	b := object(t, "1.2.3", "1.2.3.1", "1.2.3.1.1", 6_000_000, "P1")
	c.nodes[0].mustPut(b)
	c.settled()
	if err := c.nodes[0].archive.Sealer().SealNow(t.Context(), "1.2.3"); err != nil {
		t.Fatal(err)
	}
	hot := func(m *member) bool { return m.archive.Warmer().Status().Instances > 0 }
	eventually(t, "a copy is hot", func() bool { return hot(c.nodes[0]) })
	damaged := c.nodes[0].packsOf("1.2.3")[0].ID
	for _, m := range c.nodes {
		flip(t, m.dir+"/shards/*/*", 2_000_000)
		m.archive.Scrubber().ScrubNow()
	}
	if anew < time.Minute {
		eventually(t, "the image is in a new pack", func() bool { return c.nodes[0].packsOf("1.2.3")[0].ID != damaged })
	} else {
		eventually(t, "no copy may be evicted", func() bool {
			return !slices.ContainsFunc(c.nodes, func(m *member) bool { return m.archive.Scrubber().Damaged() == 0 || hot(m) })
		})
	}
	for _, m := range c.nodes {
		if err := m.archive.Store().Journal().EvictTo(journal.Keep{}); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := c.nodes[2].fetch("1.2.3.1.1"); err != nil || !bytes.Equal(got, b) {
		t.Errorf("fetch once hot copies had to go: %d of %d bytes, %v", len(got), len(b), err)
	}
}
