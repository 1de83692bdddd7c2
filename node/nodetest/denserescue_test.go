package nodetest

import (
	"bytes"
	"context"
	"errors"
	"io"
	"strings"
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

// rescueFromTheCopy ends a1, and completes cfg as osteon rescue --identity does. Of the directories
// in cfg.Shards, only the journals are left.
func (s *scenario) rescueFromTheCopy(key string, cfg rescue.Config) (*rescue.Report, vfs.FS) {
	a, ctx, out := s.node("a1"), s.Context(), vfs.NewMem()
	time.Sleep(time.Minute) // for the backup
	a.Kill()
	for _, dir := range cfg.Shards {
		sure(vfs.Clone(a.Disk.Mount(), out, dir+"/journal", dir+"/journal"))
	}
	cfg.Copies = []*bucket.Bucket{sure(bucket.Open(bucket.Config{To: "/", FS: a.Disk.Mount()}))}
	left, faults := node.OpenBackupRemains(ctx, config.Env{FS: out}, key, "/scratch", nil, cfg.Copies)
	s.ring.must(errors.Join(faults...))
	defer left.Close()
	if cfg.FS, cfg.Out, cfg.Rejected = out, "/out", "/rejected"; cfg.Table == nil {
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

// withEitherTable runs a test on a ring whose dense pack has missed the off-ring copy. table
// returns the key table for the rescue: that of the backup, or a newer one.
func withEitherTable(t *testing.T, seed uint64, test func(t *testing.T, m missedCopy, refuse func(string), table func() io.Reader)) {
	t.Run("the backup's table", func(t *testing.T) {
		t.Parallel()
		synctest.Test(t, func(t *testing.T) {
			m := newMissedCopy(t, seed)
			test(t, m, func(path string) { m.refuse(path) }, func() io.Reader { return nil })
		})
	})
	t.Run("a newer table", func(t *testing.T) {
		t.Parallel()
		synctest.Test(t, func(t *testing.T) {
			m := newStaleBackup(t, seed, "5")
			m.awaitDense(m.objects[0].study)
			m.ring.must(m.setDense(0))
			test(t, m, func(path string) { m.refuse("/backup/", path) }, func() io.Reader { return bytes.NewReader(m.backup()) })
		})
	})
}

func TestARescueCountsAnImageThatBothPacksLackOnce(t *testing.T) {
	t.Parallel()
	withEitherTable(t, 465, func(t *testing.T, m missedCopy, _ func(string), table func() io.Reader) {
		r, _ := m.rescueFromTheCopy(m.key, rescue.Config{Table: table(), Store: func(_ context.Context, in *rescue.Given) error {
			if in.SOPInstanceUID == m.objects[3].uid {
				return rescue.ErrRefused
			}
			return nil
		}})
		if r.LostPacks != 1 || r.LostInstances != 1 || r.Instances != len(m.objects)-1 || r.NewerPacks != 0 ||
			!strings.Contains(r.Lost[0].Why, rescue.ErrRefused.Error()) || r.Lost[0].Study != m.objects[0].study {
			t.Errorf("got %+v", r)
		}
	})
}

// The first image that a ring receives decides the patient of its study.
func TestARescueSendsTheEarlierPackBeforeTheLaterImagesOfItsStudy(t *testing.T) {
	t.Parallel()
	withEitherTable(t, 466, func(t *testing.T, m missedCopy, refuse func(string), table func() io.Reader) {
		dense := packOf(t, m.node("a1").Node(), m.objects[0].study)
		later := m.sealLater()
		refuse(shard.Path(vfs.Default, "/shards", dense.Encode, 0))
		m.awaitCopied(2)

		r, order := m.refill(m.key, table())
		if !r.Whole() || r.Earlier != 1 || len(order) != len(m.objects)+1 || order[len(order)-1] != later.uid {
			t.Errorf("got %+v, and the order %v; want %s last", r, order, later.uid)
		}
	})
}

// newStaleBackup returns a ring whose folder backup in the off-ring copy stays as it is.
func newStaleBackup(t *testing.T, seed uint64, edition string) missedCopy {
	s := newDenseRing(t, seed, 1, withCopy)
	s.set(catalog.SettingEdition, edition)
	objects := s.sealImages()
	s.set(catalog.SettingEdition, "6")
	key := s.node("a1").BeginBackups()
	s.awaitCopied(1)
	time.Sleep(time.Minute)
	s.refuse("/backup/", "/shards/")
	return missedCopy{s, key, objects}
}

// sealLater adds a pack with one image to the study.
func (m missedCopy) sealLater() *object {
	a := m.node("a1")
	later := m.storeImage(a, dicomtest.Images()[0], 99)
	m.ring.must(a.Node().Archive().Sealer().SealNow(m.Context(), later.study))
	return later
}

// keys.age already names the dense pack, and the folder backup still has the earlier one.
func TestARescueWithATableThatIsNewerThanTheBackupTakesTheEarlierPack(t *testing.T) {
	t.Parallel()
	copyDense := func(m missedCopy) string {
		old := m.filesIn("a1", "/shards")
		m.refuse("/backup/")
		m.awaitCopied(2)
		return m.newInCopy(old)
	}
	deleteFirst := func(m missedCopy) { m.deleteImages(m.objects[0]) }
	for name, c := range map[string]struct {
		edition                string
		before, after          func(missedCopy) // the rewrite
		deleted, earlier, lost int
	}{
		"dense pack missing":       {edition: "5", earlier: 1},
		"dense pack copied":        {edition: "6", after: func(m missedCopy) { copyDense(m) }},
		"dense pack damaged":       {edition: "6", after: func(m missedCopy) { m.damage(copyDense(m)) }, earlier: 1},
		"another study missing":    {edition: "6", after: func(m missedCopy) { m.sealOne(3901) }, earlier: 1, lost: 1},
		"a later image missing":    {edition: "6", after: func(m missedCopy) { m.sealLater() }, earlier: 1, lost: 1},
		"deleted before a rewrite": {edition: "5", before: deleteFirst, deleted: 1, earlier: 1},
		"deleted after a rewrite":  {edition: "5", after: deleteFirst, deleted: 1, earlier: 1},
		"deleted, and a later image missing": {
			edition: "6", before: deleteFirst, after: func(m missedCopy) { m.sealLater() }, deleted: 1, earlier: 1, lost: 1,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				m := newStaleBackup(t, 467, c.edition)
				if c.before != nil {
					c.before(m)
				}
				dense := m.awaitDense(m.objects[0].study)
				m.ring.must(m.setDense(0))
				if c.after != nil {
					c.after(m)
				}

				r, out := m.rescueFromTheCopy(m.key, rescue.Config{Table: bytes.NewReader(m.backup())})
				if r.LostPacks != c.lost || r.LostInstances != c.lost || r.Earlier != c.earlier ||
					r.Instances != len(m.objects)-c.deleted || r.There+r.Unsealed+r.UnsealedRescued+r.NewerPacks != 0 {
					t.Fatalf("got %+v", r)
				}
				for _, lost := range r.Lost {
					if lost.Pack == dense.ID {
						t.Errorf("got %+v; the dense pack is %s", lost, dense.ID)
					}
				}
				for i, o := range m.objects {
					if file := rescuedFile(out, o); (i < c.deleted) != (file == nil) || file != nil && !bytes.HasSuffix(file, o.data) {
						t.Errorf("image %d: got a file of %d bytes", i, len(file))
					}
				}
			})
		})
	}
}

// The backup knows that the image was deleted and sent again. Only the table knows of its second
// deletion.
func TestARescueLeavesOutAnImageThatWasDeletedAgainAfterTheBackup(t *testing.T) {
	t.Parallel()
	for name, sentAgain := range map[string]bool{"for good": false, "and sent a third time": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				s := newDenseRing(t, 468, 1, withCopy)
				a := s.node("a1")
				key := a.BeginBackups()
				s.storeImage(a, dicomtest.Images()[0], 99)
				send := func() *object {
					o := s.storeImage(a, dicomtest.Images()[1], 99) // with the UID of another image
					s.ring.Await("the catalog has it", func() bool { _, err := a.Node().Member().Catalog().Find(t.Context(), o.version); return err == nil })
					return o
				}
				o := send()
				remove := func() {
					s.ring.must(a.Node().Member().Do(t.Context(), personPrincipal, catalog.Discard{Version: o.version}))
					time.Sleep(time.Second)
				}
				remove()
				send()
				want := 1 + len(s.sealImages())
				s.awaitCopied(1)
				time.Sleep(time.Minute)
				s.refuse("/backup/", "/shards/")
				remove()
				dense, table := s.awaitDense(o.study), s.backup()
				if s.ring.must(s.setDense(0)); sentAgain {
					time.Sleep(time.Second)
					send()
					s.ring.must(a.Node().Archive().Sealer().SealNow(t.Context(), o.study))
					s.refuse("/backup/", shard.Path(vfs.Default, "/shards", dense.Encode, 0))
					s.awaitCopied(2)
					want++
				}

				if r, _ := s.rescueFromTheCopy(key, rescue.Config{Table: bytes.NewReader(table)}); !r.Whole() || r.Instances != want {
					t.Errorf("got %+v", r)
				}
			})
		})
	}
}

// The backup has the image, and only the table knows that it was discarded or erased. An erased
// image goes to limbo when it comes again.
func TestARescueJudgesAnImageThatWasSentAgainAfterTheBackup(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ erased, beforeTable, journal bool }{
		"after the table":            {},
		"before the table":           {beforeTable: true},
		"only in the journal":        {journal: true},
		"erased, and in the journal": {erased: true, journal: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				s := newDenseRing(t, 474, 1, withCopy)
				a := s.node("a1")
				key := a.BeginBackups()
				send := func(image int) *object {
					time.Sleep(time.Second)
					defer time.Sleep(time.Second)
					return s.storeImage(a, dicomtest.Images()[image], 99)
				}
				send(0)
				o := send(1) // with the same UID
				want := len(s.sealImages())
				s.awaitCopied(1)
				time.Sleep(time.Minute)
				s.refuse("/backup/")
				if c.erased {
					s.deleteImages(o)
				} else {
					s.ring.must(a.Node().Member().Do(t.Context(), personPrincipal, catalog.Discard{Version: o.version}))
					want += 2
				}
				cfg := rescue.Config{Table: bytes.NewReader(s.backup())}
				if send(1); c.beforeTable {
					cfg.Table = bytes.NewReader(s.backup())
				}
				if c.journal {
					cfg.Shards = []string{a.Config().Dir}
				} else {
					s.ring.must(a.Node().Archive().Sealer().SealNow(t.Context(), o.study))
					s.awaitCopied(2)
				}

				if r, _ := s.rescueFromTheCopy(key, cfg); !r.Whole() || r.Instances != want || r.Unsealed != r.UnsealedRescued {
					t.Errorf("got %+v; want %d instances", r, want)
				}
			})
		})
	}
}
