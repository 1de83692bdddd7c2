package nodetest

import (
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"osteon/node"
	"osteon/raft/catalog"
)

// stopCopying keeps further shards out of the off-ring copy. The backup still reaches it.
func (s *scenario) stopCopying() { s.refuse("/shards/") }

func (s *scenario) restoreFromTheCopy(req node.RestoreRequest) {
	a := s.node("a1")
	time.Sleep(time.Minute) // for the backup
	a.Kill()
	s.refuse()
	s.ring.must(a.Disk.Mount().RemoveAll("/osteon"))
	a.RestoreInPlace(req)
}

func TestARestoreTakesTheEarlierPackIfTheDenseOneMissedTheCopy(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newDenseRing(t, 451, 1, withCopy)
		s.set(catalog.SettingEdition, "5") // so that the pack's key cannot be derived
		a, objects := s.node("a1"), s.sealImages()
		s.set(catalog.SettingEdition, "6")
		key, old := a.BeginBackups(), packOf(t, a.Node(), objects[0].study)
		s.awaitCopied(1)
		time.Sleep(time.Minute)
		s.stopCopying()
		s.awaitDense(old.Study)
		s.ring.must(s.setDense(0))
		recent := s.sealOne(3901)
		wantOnlyRecentLost := func() {
			t.Helper()
			s.ring.Await("the shards are back", func() bool { return s.restoreReport().OnlyInCopy == 0 })
			if r := s.restoreReport(); !slices.Equal(r.Lost, []string{recent.study}) || len(r.Problems) != 1 {
				t.Fatalf("got %+v; want only the study that never reached the copy", r)
			}
		}
		again := node.RestoreRequest{Identity: key, At: time.Now().Add(50 * time.Second)}
		s.restoreFromTheCopy(node.RestoreRequest{Identity: key})
		wantOnlyRecentLost()

		time.Sleep(time.Minute) // the newest backup is now that of the first restore
		a.Kill()
		a.RestoreInPlace(again)
		wantOnlyRecentLost()
		s.ring.must(s.finishRestore(true))
		time.Sleep(2 * time.Minute)
		if got, r := packOf(t, a.Node(), old.Study), s.denseReport(); got.ID != old.ID || !got.SealedAt.Equal(old.SealedAt) || r.SavedBytes != 0 || r.On {
			t.Errorf("got the pack %+v and the job %+v; want %+v", got, r, old)
		}
		s.wantAllReadable(objects)
		s.awaitDense(old.Study)
		s.wantAllReadable(objects)
	})
}

func TestARestoreSaysWhyItCannotTakeTheEarlierPack(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"deleted image", "damaged copy"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				s := newDenseRing(t, 452, 1, withCopy)
				a := s.node("a1")
				key, objects := a.BeginBackups(), s.sealImages()
				s.awaitCopied(1)
				flip := func() {}
				if name == "deleted image" {
					s.deleteImages(objects[0])
				} else {
					flip = func() { s.ring.must(flipBit(a.Disk.Mount(), s.filesIn("a1", "/shards")[0], 8*5000)) }
				}
				time.Sleep(2 * time.Minute)
				synctest.Wait()
				flip()
				s.stopCopying()
				dense := s.awaitDense(objects[0].study)

				s.restoreFromTheCopy(node.RestoreRequest{Identity: key})
				r := s.restoreReport()
				advice := regexp.MustCompile(`--at (\S+Z)`).FindStringSubmatch(strings.Join(r.Problems, " "))
				if (advice != nil) != (name == "deleted image") || !strings.HasPrefix(r.Problems[0], "Studies whose rewritten pack is lost") || r.Unreadable != 1 || packOf(t, a.Node(), dense.Study).ID != dense.ID {
					t.Fatalf("got %+v", r)
				}
				if name == "damaged copy" {
					s.wantError(s.finishRestore(true), "only the off-ring copy has")
				}
				if flip(); name == "deleted image" {
					s.restoreFromTheCopy(node.RestoreRequest{Identity: key, At: sure(time.Parse(time.RFC3339, advice[1]))})
					if got := s.readable("a1", objects[0]); got != "not found" {
						t.Errorf("the deleted image: %s", got)
					}
				}
				s.finishWithAllShards()
				s.wantAllReadable(objects[1:])
			})
		})
	}
}

// The share vanishes before or after the survey has searched it for newer packs.
func TestForceDoesNotEndARestoreWhoseSurveyFailed(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"search", "count"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				s := newDenseRing(t, 458, 1, withCopy)
				a := s.node("a1")
				key, kept := a.BeginBackups(), s.sealOne(3901)
				s.awaitCopied(1)
				time.Sleep(time.Minute)
				if name == "search" {
					a.Ransack("shards", "backup")
				} else {
					a.Ransack("backup")
				}
				a.Disk.Watch(func(_ Op, name string) error { // so that no shard is copied back yet
					if strings.HasPrefix(name, "/osteon/shards/") && strings.Contains(name, ".shard") {
						return syscall.ENOSPC
					}
					return nil
				})
				mount := func(from, to string) {
					for _, name := range []string{"/ring", "/shards"} {
						s.ring.must(a.Disk.Mount().Rename(name+from, name+to))
					}
				}
				if name == "search" {
					mount("", ".away")
				}
				a.RestoreInPlace(node.RestoreRequest{Identity: key})
				if name == "count" {
					if r := s.restoreReport(); r.OnlyInCopy != 1 {
						t.Fatalf("got %+v", r)
					}
					mount("", ".away")
					time.Sleep(time.Second)
				}
				s.wantError(s.finishRestore(true), "copy is not in")
				mount(".away", "")
				a.Disk.Watch(nil)
				s.finishWithAllShards()
				s.wantReadable("a1", kept)
			})
		})
	}
}
