package nodetest

import (
	"bytes"
	"context"
	"io"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"osteon/dicomsvc/dicomtest"
	"osteon/dicomsvc/rescue"
)

// A rescue that refills a ring sends each study's first image first, wherever that image is.

// refill returns the SOP Instance UIDs in the order in which the rescue sends them.
func (s *scenario) refill(key string, table io.Reader) (r *rescue.Report, order []string) {
	r, _ = s.rescueFromTheCopy(key, rescue.Config{Table: table, Original: true, Store: func(_ context.Context, in *rescue.Given) error {
		_, err := in.WriteTo(io.Discard)
		if err == nil {
			order = append(order, in.SOPInstanceUID)
		}
		return err
	}})
	return r, order
}

func (s *scenario) dropFromCopy(path string) {
	s.stopMending()
	s.ring.must(s.node("a1").Disk.Mount().Rename(path, "/shard.away"))
}

// The copy lacks the study's first pack. It has the later ones, and the pack that joined them all.
func TestARescueSendsTheImagesOfAJoinedPackOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newDenseRing(t, 469, 1, withCopy)
		a := s.node("a1")
		key, study := a.BeginBackups(), s.sealPieces(1, 1).study
		s.awaitCopied(1)
		first := s.filesIn("a1", "/shards")[0]
		time.Sleep(time.Second)
		s.sealPieces(2, 4)
		s.awaitCopied(4)
		time.Sleep(time.Minute)
		s.refuse("/backup/")
		s.ring.Await("the packs are joined", func() bool { n, _ := a.Node().Archive().Sealer().Reseal(t.Context(), study); return n > 0 })
		s.awaitCopied(5)
		s.dropFromCopy(first)

		if r, order := s.refill(key, nil); !r.Whole() || r.Resealed != 1 || r.Instances != 4 || len(order) != 4 || order[0] != study+".1" {
			t.Errorf("got %+v, and the order %v", r, order)
		}
	})
}

// The study's first pack is lost. The copy has the second one, both as it was and dense.
func TestARescueSendsEachImageOfALaterPackOnce(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"older table", "newer table and a damaged dense pack"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				s := newDenseRing(t, 470, 1, withCopy)
				key := s.node("a1").BeginBackups()
				s.sealOne(1000)
				s.awaitCopied(1)
				first := s.filesIn("a1", "/shards")[0]
				time.Sleep(time.Second)
				objects := s.sealImages()
				s.awaitCopied(2)
				time.Sleep(time.Minute)
				table, old := s.backup(), s.filesIn("a1", "/shards")
				if name != "older table" {
					s.refuse("/backup/")
				}
				s.ring.must(s.setDense(time.Second))
				s.awaitCopied(3)
				if name != "older table" {
					table = s.backup()
					s.damage(s.newInCopy(old))
				}
				s.dropFromCopy(first)

				r, order := s.refill(key, bytes.NewReader(table))
				if r.LostPacks != 1 || r.LostInstances != 1 || r.Instances != len(objects) || len(order) != len(objects) || r.Unsealed+r.NewerPacks != 0 {
					t.Errorf("got %+v, and the order %v", r, order)
				}
			})
		})
	}
}

// The first pack is there in its dense form, the second is lost, and the third is newer than the
// table.
func TestARescueSendsANewerPackAfterThePackWithTheFirstImage(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := newStaleBackup(t, 471, "6")
		a := m.node("a1")
		m.awaitDense(m.objects[0].study)
		m.ring.must(m.setDense(0))
		m.refuse("/backup/")
		m.awaitCopied(2)
		old := m.filesIn("a1", "/shards")
		m.sealLater()
		m.awaitCopied(3)
		second, table := m.newInCopy(old), m.backup()
		time.Sleep(time.Second)
		last := m.storeImage(a, dicomtest.Images()[0], 100)
		m.ring.must(a.Node().Archive().Sealer().SealNow(t.Context(), last.study))
		m.awaitCopied(4)
		m.dropFromCopy(second)

		if r, order := m.refill(m.key, bytes.NewReader(table)); r.LostInstances != 1 || slices.Index(order, last.uid) != len(m.objects) {
			t.Errorf("got %+v, and the order %v", r, order)
		}
	})
}

// The earlier pack begins with an image that was deleted, and its other images are in the dense
// pack.
func TestAnEarlierPackDoesNotMakeUpForAnotherOneOfItsStudy(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newDenseRing(t, 472, 1, withCopy)
		a := s.node("a1")
		key, first := a.BeginBackups(), s.storeImage(a, dicomtest.Images()[0], 98)
		time.Sleep(time.Second)
		m := missedCopy{s, key, s.sealImages()}
		s.awaitCopied(1)
		time.Sleep(time.Minute)
		s.refuse("/backup/")
		s.deleteImages(first)
		s.awaitDense(first.study)
		s.ring.must(s.setDense(0))
		s.awaitCopied(2)
		s.refuse("/backup/", "/shards/")
		m.sealLater()

		if r, order := s.refill(key, bytes.NewReader(s.backup())); r.LostInstances != 1 || len(order) != len(m.objects) {
			t.Errorf("got %+v, and the order %v", r, order)
		}
	})
}

// Two packs of one size have missed the copy. The copy has the earlier form of one of them.
func TestARescueWithAnOlderCatalogNamesThePackThatIsLost(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := newStaleBackup(t, 473, "6")
		a := m.node("a1").Node()
		var other *object
		for i := range m.objects {
			other = marked(t, 3901, i+1, "OTHER")
			sure(putObject(t.Context(), a, other))
		}
		m.ring.must(a.Archive().Sealer().SealNow(t.Context(), other.study))
		m.ring.must(m.setDense(time.Second))
		m.ring.Await("the pack is dense", func() bool { return packOf(t, a, m.objects[0].study).Dense })
		m.ring.must(m.setDense(0))
		time.Sleep(time.Minute)
		want := packOf(t, a, other.study).ID

		r, _ := m.rescueFromTheCopy(m.key, rescue.Config{Table: bytes.NewReader(m.backup())})
		if len(r.Lost) != 1 || r.Lost[0].Pack != want || r.Lost[0].Unconfirmed || r.Instances != len(m.objects) {
			t.Errorf("got %+v; want the loss of %s", r, want)
		}
	})
}

// The backup has never heard of the study, so nothing lists the instances of its dense pack.
func TestARescueSaysThatItCannotConfirmAPack(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newDenseRing(t, 475, 1, withCopy)
		key := s.node("a1").BeginBackups()
		time.Sleep(2 * time.Minute)
		s.refuse("/backup/")
		objects := s.sealImages()
		s.awaitCopied(1)
		s.refuse("/backup/", "/shards/")
		s.awaitDense(objects[0].study)

		r, order := s.refill(key, bytes.NewReader(s.backup()))
		if len(r.Lost) != 1 || !r.Lost[0].Unconfirmed || len(order) != len(objects) {
			t.Errorf("got %+v", r)
		}
	})
}
