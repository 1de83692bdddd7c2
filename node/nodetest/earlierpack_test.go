package nodetest

import (
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"osteon/node"
)

// refuse fails every change of a1's files below the folders.
func (s *scenario) refuse(folders ...string) {
	s.refused = folders
	s.node("a1").Disk.Watch(func(_ Op, name string) error {
		for _, folder := range folders {
			if strings.HasPrefix(name, folder) {
				return syscall.ENOSPC
			}
		}
		return nil
	})
}

// stopMending also refuses the shards of the copy. Otherwise the node may repair a damaged one.
func (s *scenario) stopMending() { s.refuse(append([]string{"/shards/"}, s.refused...)...) }

// damage spoils a shard in the copy until the test calls flip. It also calls stopMending.
func (s *scenario) damage(path string) {
	synctest.Wait() // so that no check of the copy runs between the next two steps
	s.flip(path)
	s.stopMending()
}

// flip flips a bit in an image of a shard in the copy.
func (s *scenario) flip(path string) {
	s.ring.must(flipBit(s.node("a1").Disk.Mount(), path, 8*50_000))
}

func (s *scenario) newInCopy(before []string) string {
	for _, path := range s.filesIn("a1", "/shards") {
		if !strings.Contains(strings.Join(before, " "), path) {
			return path
		}
	}
	return ""
}

// The pack was sealed and replaced between two steps of the backup.
func TestARestoreTakesAnEarlierPackThatTheBackupNeverListed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newDenseRing(t, 461, 1, withCopy)
		key := s.node("a1").BeginBackups()
		time.Sleep(2 * time.Minute)
		s.refuse("/backup/")
		objects := s.sealImages()
		s.awaitCopied(1)
		s.refuse("/backup/", "/shards/")
		s.awaitDense(objects[0].study)
		s.ring.must(s.setDense(0))
		s.refuse("/shards/")
		missedCopy{s, key, objects}.wantBackFromTheCopy()
	})
}

// Only the key of the destroyed epoch opens the study's first pack, which the copy still keeps.
func TestAnEarlierPackWithoutAKeyDoesNotHoldUpARestore(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newDenseRing(t, 462, 1, withCopy)
		key, study := s.node("a1").BeginBackups(), s.sealImages()[0].study
		s.awaitCopied(1)
		old := s.filesIn("a1", "/shards")
		s.awaitDense(study)
		s.awaitCopied(2)
		s.beginEpoch()
		s.awaitOldestEpoch(2)
		s.dropFromCopy(s.newInCopy(old))
		s.restoreFromTheCopy(node.RestoreRequest{Identity: key})
		s.wantError(s.finishRestore(false), "cannot be read whole: 1")
		s.ring.must(s.finishRestore(true))
	})
}

// The copy has the first pack, with an image that was deleted since, and its exact successor.
func TestAnUnfitPackDoesNotHideOneThatCannotBeRead(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newDenseRing(t, 463, 1, withCopy)
		a := s.node("a1")
		key, objects := a.BeginBackups(), s.sealImages()
		study, kept := objects[0].study, objects[len(objects)*2/3:]
		s.awaitCopied(1)
		first := s.filesIn("a1", "/shards")
		s.deleteImages(objects[:len(objects)*2/3]...)
		s.ring.Await("it is resealed", func() bool { n, _ := a.Node().Archive().Sealer().Reseal(t.Context(), study); return n > 0 })
		s.awaitCopied(2)
		time.Sleep(30 * time.Second)
		second := s.newInCopy(first)
		s.damage(second)
		s.awaitDense(study)

		s.restoreFromTheCopy(node.RestoreRequest{Identity: key})
		if r := s.restoreReport(); r.Unreadable != 1 || !strings.Contains(r.Problems[0], "cannot be read now") {
			t.Fatalf("got %+v", r)
		}
		s.wantError(s.finishRestore(true), "only the off-ring copy has")
		s.flip(second)
		s.finishWithAllShards()
		s.wantAllReadable(kept)
	})
}

func TestForceDoesNotGiveUpANewerPackThatCannotBeRead(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newDenseRing(t, 464, 1, withCopy)
		key := s.node("a1").BeginBackups()
		time.Sleep(2 * time.Minute)
		s.refuse("/backup/")
		objects := s.sealImages()
		s.awaitCopied(1)
		path := s.filesIn("a1", "/shards")[0]
		s.damage(path)

		s.restoreFromTheCopy(node.RestoreRequest{Identity: key})
		s.wantError(s.finishRestore(true), "only the off-ring copy has")
		s.flip(path)
		s.finishWithAllShards()
		s.wantAllReadable(objects)
	})
}
