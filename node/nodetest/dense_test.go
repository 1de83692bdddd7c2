package nodetest

import (
	"bytes"
	"context"
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/dicomtest"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/seal"
	"osteon/erasure"
	"osteon/erasure/place"
	"osteon/node"
	"osteon/node/config"
	"osteon/raft/catalog"
)

// newDenseScenario returns a ring without hot copies, in which one study has every kind of image.
func newDenseScenario(t *testing.T, seed uint64) (s *scenario, objects []*object) {
	s = newDenseRing(t, seed, 3, func(cfg *config.Config) { cfg.Survive = place.SurviveSite })
	return s, s.sealImages()
}

func newDenseRing(t *testing.T, seed uint64, sites int, configure func(*config.Config)) *scenario {
	return newCalmScenario(t, seed, sites, 1, func(cfg *config.Config) {
		sealByHand(cfg)
		cfg.Storage.Compress, cfg.Journal.SegmentBytes, cfg.Journal.HotBytes = new(true), 64<<10, 1
		configure(cfg)
	})
}

func (s *scenario) sealImages() (objects []*object) {
	for i, m := range dicomtest.Images() {
		objects = append(objects, s.storeImage(s.node("a1"), m, i))
	}
	s.ring.must(s.node("a1").Node().Archive().Sealer().SealNow(s.Context(), objects[0].study))
	return objects
}

func (s *scenario) setDense(olderThan time.Duration) error {
	n := s.node("a1").Node()
	return n.Archive().Sealer().SetDense(s.Context(), n.Member().System(), olderThan)
}

func (s *scenario) denseReport() seal.DenseReport {
	s.Helper()
	r, err := s.node("a1").Node().Archive().Sealer().Dense(s.Context(), s.compression("a1").Usage.StoredBytes)
	s.ring.must(err)
	return r
}

func (s *scenario) awaitDense(study string) catalog.Pack {
	s.Helper()
	s.ring.must(s.setDense(time.Second))
	s.ring.Await("the pack is dense", func() bool { return packOf(s.T, s.node("a1").Node(), study).Dense })
	for _, n := range s.ring.Nodes() {
		s.ring.Await("the old shard is gone", func() bool { return len(s.filesIn(n.Name, "/osteon/shards")) == 1 })
	}
	return packOf(s.T, s.node("a1").Node(), study).Pack
}

// inPack is the stored copy of an instance, as a program for an earlier release opens it.
type inPack struct {
	*erasure.SealedPack
	in erasure.ManifestInstance
}

func (p inPack) Size() int64 { return p.in.StoredBytes() }

func (p inPack) CopyRange(ctx context.Context, w io.Writer, off, n int64) error {
	return p.SealedPack.CopyRange(ctx, w, p.in.Offset+off, n)
}

func (s *scenario) wantReadableByManifest(p *catalog.Pack, objects []*object) {
	n := s.node("a1").Node()
	ref := retrieve.ShardsOf(p)
	key, err := retrieve.PackKey(n.Member().Vault(), n.Member().Vault().Ring(), p)
	ref.Key = key
	s.ring.must(err)
	pack, err := n.Archive().Store().OpenSealed(s.Context(), ref)
	s.ring.must(err)
	defer pack.Close()
	m, err := pack.Manifest(s.Context())
	if err != nil || len(m.Instances) != len(objects) {
		s.Fatalf("the manifest: %v", err)
	}
	for _, in := range m.Instances {
		var b bytes.Buffer
		err := erasure.NewDataSet(inPack{pack, in}, in.Size, in.Digest).CopyRange(s.Context(), &b, 0, in.Size)
		if err != nil || !bytes.Equal(b.Bytes(), s.load.sentObject(in.Version).data) {
			s.Errorf("%s differs: %v", in.SOPInstanceUID, err)
		}
	}
}

func TestOldStudiesBecomeDenseAndComeBack(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, objects := newDenseScenario(t, 441)
		a, study, images := s.node("a1").Node(), objects[0].study, dicomtest.Images()
		noise := dicomtest.Image{Syntax: images[0].Syntax, Rows: 200, Columns: 200, Bits: 16, Noise: true}
		old, received := packOf(t, a, study), s.compression("a1").Usage.ReceivedBytes
		if r := s.denseReport(); r != (seal.DenseReport{On: true, OlderThanSeconds: 90 * 24 * 3600}) {
			t.Errorf("a new ring reports %+v", r)
		}
		s.set(catalog.SettingEdition, "5")
		if err := s.setDense(time.Second); !errors.Is(err, catalog.ErrEdition) {
			t.Errorf("before the upgrade is finalized: %v", err)
		}
		s.set(catalog.SettingEdition, "6")
		s.ring.must(s.setDense(time.Hour))
		if time.Sleep(20 * time.Second); packOf(t, a, study).ID != old.ID {
			t.Fatal("a young study was rewritten")
		}

		pack := s.awaitDense(study)
		r, u := s.denseReport(), s.compression("a1").Usage
		if r.SavedBytes != old.PlainBytes-pack.PlainBytes || r.WouldSaveBytes != 0 || u.ReceivedBytes != received || u.StoredBytes != pack.PlainBytes {
			t.Errorf("%d bytes became %d, and the ring reports %+v and %+v", old.PlainBytes, pack.PlainBytes, r, u)
		}
		s.wantReadableByManifest(&pack, objects)

		s.storeImage(s.node("a1"), noise, len(images))
		s.ring.must(a.Archive().Sealer().SealNow(t.Context(), study))
		time.Sleep(2 * time.Second)
		s.ring.must(s.setDense(time.Second))
		s.ring.Await("the pack of noise is spared", func() bool {
			packs, err := a.Catalog().Packs(t.Context(), study)
			return err == nil && len(packs) == 2 && packs[0].ID == pack.ID && packs[1].Spared && !packs[1].Dense
		})

		s.node("b1").Kill()
		time.Sleep(20 * time.Second)
		for i, o := range objects {
			s.wantReadable("c1", o)
			s.wantLastFrame("c1", o, images[i], uint64(i))
		}
		s.ring.must(a.Archive().Delete(t.Context(), personPrincipal, curate.Removal{Study: study}, "test", true))
		if r := s.denseReport(); r.SavedBytes != 0 {
			t.Errorf("after the deletion: %+v", r)
		}
	})
}

func TestARestoreTakesInADensePackThatIsNewerThanTheBackup(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, objects := newDenseScenario(t, 442)
		a, b, c := s.node("a1"), s.node("b1"), s.node("c1")
		key := a.BeginBackups()
		time.Sleep(30 * time.Second)
		old := a.Disk.Copy()
		dense := s.awaitDense(objects[0].study)
		a.Ransack("shards")
		b.Ransack("shards")
		c.Wipe()
		s.ring.must(a.Disk.Mount().RemoveAll("/osteon/backup"))
		_, err := vfs.Clone(old.Mount(), a.Disk.Mount(), "/osteon/backup", "/osteon/backup")
		s.ring.must(err)
		a.RestoreInPlace(node.RestoreRequest{Identity: key})
		b.Adopt()
		s.ring.must(s.finishRestore(true))
		if got := packOf(t, a.Node(), dense.Study); got.ID != dense.ID || !got.Dense || got.SavedBytes != dense.SavedBytes {
			t.Errorf("adopted %+v, want %+v", got, dense)
		}
		c.Adopt()
		s.ring.must(s.finishRestore(true))
		s.ring.Await("c1 has its shard again", func() bool {
			ref := retrieve.ShardsOf(&packOf(t, c.Node(), dense.Study).Pack)
			reaches := func(shard int) bool { return c.Node().Archive().Store().Reaches(t.Context(), ref, shard) }
			return reaches(0) && reaches(1) && reaches(2)
		})
		a.Kill()
		for _, o := range objects {
			s.wantReadable("c1", o)
		}
	})
}
