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

	"osteon/dicomsvc/dicomtest"
	"osteon/dicomsvc/rescue"
	"osteon/erasure/bucket"
	"osteon/erasure/shard"
	"osteon/node"
	"osteon/node/config"
	"osteon/raft/catalog"
)

// rescueFromTheCopy ends a1, and completes cfg as osteon rescue --identity does.
func (s *scenario) rescueFromTheCopy(key string, cfg rescue.Config) (*rescue.Report, vfs.FS) {
	a, ctx, out := s.node("a1"), s.Context(), vfs.NewMem()
	time.Sleep(time.Minute) // for the backup
	a.Kill()
	cfg.Copies = []*bucket.Bucket{sure(bucket.Open(bucket.Config{To: "/", FS: a.Disk.Mount()}))}
	left, faults := node.OpenBackupRemains(ctx, config.Env{FS: out}, key, "/scratch", nil, cfg.Copies)
	s.ring.must(errors.Join(faults...))
	defer left.Close()
	if cfg.FS, cfg.Out = out, "/out"; cfg.Table == nil {
		var table bytes.Buffer
		s.ring.must(left.WriteKeyTable(ctx, &table))
		cfg.Table = &table
	}
	node.PrepareRescue(ctx, &cfg, []*node.Remains{left})
	return sure(rescue.Run(ctx, cfg)), out
}

// rescuedFile returns nil if the rescue has not written the object.
func rescuedFile(out vfs.FS, o *object) []byte {
	series, _ := out.List("/out/" + o.study)
	for _, name := range series {
		if f, err := out.Open("/out/" + o.study + "/" + name + "/" + o.uid + ".dcm"); err == nil {
			defer f.Close()
			return sure(io.ReadAll(f))
		}
	}
	return nil
}

func TestARescueTakesTheEarlierPackIfTheDenseOneMissedTheCopy(t *testing.T) {
	t.Parallel()
	for _, edition := range []string{"5", "6"} { // from edition 6 on, the key of a pack can be derived
		t.Run(edition, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				s := newDenseRing(t, 459, 1, withCopy)
				a := s.node("a1")
				s.set(catalog.SettingEdition, edition)
				objects, other := s.sealImages(), s.sealOne(3901)
				s.set(catalog.SettingEdition, "6")
				key := a.BeginBackups()
				s.awaitCopied(2)
				time.Sleep(time.Minute)
				s.stopCopying()
				s.deleteImages(objects[0])
				s.ring.must(s.setDense(time.Second))
				s.ring.Await("the pack is dense", func() bool { return packOf(t, a.Node(), objects[0].study).Dense })
				s.deleteImages(objects[1])
				s.deleteImages(other)

				r, out := s.rescueFromTheCopy(key, rescue.Config{})
				if !r.Whole() || r.Instances != len(objects)-2 || r.Earlier != 1 || r.Unsealed+r.UnsealedRescued+r.NewerPacks != 0 {
					t.Errorf("got %+v; want the %d images that were not deleted", r, len(objects)-2)
				}
				for i, o := range objects {
					if file := rescuedFile(out, o); (i < 2) != (file == nil) || i >= 2 && !bytes.HasSuffix(file, o.data) {
						t.Errorf("image %d: got a file of %d bytes", i, len(file))
					}
				}
			})
		})
	}
}

func TestARescueCountsAnImageThatBothPacksLackOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := newMissedCopy(t, 465)
		r, _ := m.rescueFromTheCopy(m.key, rescue.Config{Store: func(_ context.Context, in *rescue.Given) error {
			if in.SOPInstanceUID == m.objects[3].uid {
				return rescue.ErrRefused
			}
			return nil
		}})
		if r.LostPacks != 1 || r.LostInstances != 1 || r.Instances != len(m.objects)-1 || r.NewerPacks != 0 {
			t.Errorf("got %+v", r)
		}
	})
}

// The first image that a ring receives decides the patient of its study.
func TestARescueSendsTheEarlierPackBeforeTheLaterImagesOfItsStudy(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := newMissedCopy(t, 466)
		a, old := m.node("a1"), m.filesIn("a1", "/shards")
		dense := packOf(t, a.Node(), m.objects[0].study)
		later := m.storeImage(a, dicomtest.Images()[0], 99)
		m.ring.must(a.Node().Archive().Sealer().SealNow(t.Context(), later.study))
		m.refuse(shard.Path(vfs.Default, "/shards", dense.Encode, 0))
		m.awaitCopied(len(old) + 1)

		var order []string
		r, _ := m.rescueFromTheCopy(m.key, rescue.Config{Original: true, Store: func(_ context.Context, in *rescue.Given) error {
			order = append(order, in.SOPInstanceUID)
			return nil
		}})
		if !r.Whole() || r.Earlier != 1 || len(order) != len(m.objects)+1 || order[len(order)-1] != later.uid {
			t.Errorf("got %+v, and the order %v; want %s last", r, order, later.uid)
		}
	})
}

// keys.age already names the dense pack, and the folder backup still has the earlier one.
func TestARescueWithATableThatIsNewerThanTheBackupTakesTheEarlierPack(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newDenseRing(t, 467, 1, withCopy)
		s.set(catalog.SettingEdition, "5")
		objects := s.sealImages()
		s.set(catalog.SettingEdition, "6")
		key := s.node("a1").BeginBackups()
		s.awaitCopied(1)
		time.Sleep(time.Minute)
		s.refuse("/backup/", "/shards/")
		s.awaitDense(objects[0].study)

		_, out := s.rescueFromTheCopy(key, rescue.Config{Table: bytes.NewReader(s.backup())})
		for i, o := range objects {
			if !bytes.HasSuffix(rescuedFile(out, o), o.data) {
				t.Errorf("image %d was not rescued", i)
			}
		}
	})
}
