package nodetest

import (
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"osteon/dicomsvc/curate"
	"osteon/node"
	"osteon/node/config"
	"osteon/raft/catalog"
)

func withCopy(cfg *config.Config) { cfg.Copy.To = "/" }

func (s *scenario) deleteImages(objects ...*object) {
	r := curate.Removal{Study: objects[0].study}
	for _, o := range objects {
		r.Instances = append(r.Instances, o.uid)
	}
	s.ring.must(s.node("a1").Node().Archive().Delete(s.Context(), personPrincipal, r, "test", true))
}

func (s *scenario) awaitCopied(shards int) {
	s.Helper()
	s.ring.Await("the off-ring copy has its shards", func() bool { return len(s.filesIn("a1", "/shards")) == shards })
}

// The new shard is damaged after its holder has read it back, so only the comparison can notice.
func TestADensePackThatDoesNotComeBackReplacesNothing(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newDenseRing(t, 443, 1, func(*config.Config) {})
		a, objects := s.node("a1"), s.sealImages()
		old, fs := packOf(t, a.Node(), objects[0].study), a.Disk.Mount()
		oldShard := s.filesIn("a1", "/osteon/shards")[0]
		time.Sleep(2 * time.Second) // so that the study is old
		var opens atomic.Int32
		a.Disk.opening.Store(new(func(name string) {
			if strings.HasSuffix(name, ".shard") && name != oldShard && opens.Add(1) == 2 {
				if err := flipBit(fs, name, 8*5000); err != nil {
					t.Error(err)
				}
			}
		}))
		s.ring.must(s.setDense(time.Second))
		time.Sleep(30 * time.Second)
		jobs := fmt.Sprint(a.Node().Member().Jobs().Statuses())
		if got := packOf(t, a.Node(), old.Study); got.ID != old.ID || !strings.Contains(jobs, "from the new dense pack") {
			t.Fatalf("the pack is %+v, and the jobs are %s", got, jobs)
		}
		s.wantAllReadable(objects)
		s.awaitDense(old.Study) // the command tries it again
	})
}

func TestAFreezeKeepsThePackThatIsBecomingDense(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newDenseRing(t, 450, 1, func(*config.Config) {})
		a, objects := s.node("a1"), s.sealImages()
		old, m := packOf(t, a.Node(), objects[0].study), a.Node().Member()
		oldShard := s.filesIn("a1", "/osteon/shards")[0]
		time.Sleep(2 * time.Second) // so that the study is old
		var opens atomic.Int32
		a.Disk.opening.Store(new(func(name string) {
			if strings.HasSuffix(name, ".shard") && name != oldShard && opens.Add(1) == 2 {
				if err := m.Do(t.Context(), m.System(), catalog.Freeze{Why: "test"}); err != nil {
					t.Error(err)
				}
			}
		}))
		s.ring.must(s.setDense(time.Second))
		time.Sleep(30 * time.Second)
		jobs := fmt.Sprint(m.Jobs().Statuses())
		if got := packOf(t, a.Node(), old.Study); got.ID != old.ID || opens.Load() < 2 || strings.Contains(jobs, old.ID.String()+":") {
			t.Fatalf("after %d opens the pack is %+v, and the jobs are %s", opens.Load(), got, jobs)
		}
	})
}

func TestAResealKeepsAPackDense(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newDenseRing(t, 444, 1, func(*config.Config) {})
		a, objects := s.node("a1"), s.sealImages()
		study := objects[0].study
		first := s.awaitDense(study)
		s.ring.must(s.setDense(0))
		kept := objects[len(objects)/2:]
		s.deleteImages(objects[:len(objects)/2]...)
		s.ring.Await("it is resealed", func() bool { n, _ := a.Node().Archive().Sealer().Reseal(t.Context(), study); return n > 0 })
		if got := packOf(t, a.Node(), study); !got.Dense || got.ID == first.ID || got.Instances != len(kept) {
			t.Errorf("the resealed pack is %+v", got)
		}
		s.wantAllReadable(kept)
	})
}

func TestAnErasureTakesBothFormsOfADenseStudy(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newDenseRing(t, 449, 1, withCopy)
		s.guard("a1", 0)
		first := s.sealImages()[0]
		study := first.study
		s.awaitCopied(1)
		s.awaitDense(study)
		s.awaitCopied(2)
		s.ring.must(s.request("a1", catalog.Request{ID: [16]byte{1}, Kind: catalog.EraseStudies, Studies: []string{study}, Why: "asked for"}))
		s.outcome("a1", [16]byte{1})
		s.awaitCopied(0)
		s.ring.Await("the shards are gone", func() bool { return len(s.filesIn("a1", "/osteon/shards")) == 0 })
		if got := s.readable("a1", first); got != "not found" {
			t.Errorf("after the erasure: %s", got)
		}
	})
}

func TestAWarmedDenseStudyNeedsNoShard(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newDenseRing(t, 445, 3, func(cfg *config.Config) { cfg.Journal.HotBytes = 0 })
		objects := s.sealImages()
		s.awaitDense(objects[0].study)
		for _, site := range []string{"b", "c"} { // only one of them was the partner
			s.warm(objects[0].study, site)
		}
		s.node("a1").Kill()
		for _, name := range []string{"b1", "c1"} {
			s.ring.must(s.node(name).Disk.Mount().RemoveAll("/osteon/shards"))
			if hot := s.node(name).Node().Archive().Store().Journal().Stats().Released; hot != len(objects) && s.cachedAt(name) == 0 {
				t.Errorf("%s has %d hot copies of %d, and nothing cached", name, hot, len(objects))
			}
		}
		s.wantAllReadable(objects)
	})
}

func TestAnOffRingCopyRaisesTheGainThatAPackNeeds(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newDenseRing(t, 446, 1, func(cfg *config.Config) {
			withCopy(cfg)
			cfg.Copy.Keep = config.Duration(4 * 365 * 24 * time.Hour)
		})
		study := s.sealImages()[0].study
		s.ring.must(s.setDense(time.Second))
		s.ring.Await("the pack is spared", func() bool { return packOf(t, s.node("a1").Node(), study).Spared })
		if p := packOf(t, s.node("a1").Node(), study); p.Dense || p.DenseGain < 10 {
			t.Errorf("got %+v, want a gain that is enough without a copy", p.Density)
		}
	})
}

func TestAFreezeStopsTheDenseJob(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newDenseRing(t, 447, 1, func(*config.Config) {})
		n, study := s.node("a1").Node(), s.sealImages()[0].study
		s.ring.must(n.Member().Do(t.Context(), n.Member().System(), catalog.Freeze{Why: "test"}))
		s.ring.must(s.setDense(time.Second))
		if time.Sleep(2 * time.Minute); packOf(t, n, study).Dense {
			t.Error("the pack was rewritten")
		}
	})
}

func TestReturnToATimeBeforeAPackWasDense(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"whole", "without a deleted image", "not yet copied"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				s := newDenseRing(t, 448, 1, func(cfg *config.Config) {
					if name != "whole" {
						withCopy(cfg)
					}
				})
				a := s.node("a1")
				key, objects := a.BeginBackups(), s.sealImages()
				time.Sleep(90 * time.Second)
				copied := s.filesIn("a1", "/shards")
				good := node.RestoreRequest{Identity: key, At: time.Now()}
				if time.Sleep(time.Second); name == "without a deleted image" {
					s.deleteImages(objects[0])
				}
				dense := s.awaitDense(objects[0].study)
				time.Sleep(time.Minute)
				if a.Ransack("shards", "backup"); name == "not yet copied" {
					for _, path := range append(s.filesIn("a1", "/shards"), s.filesIn("a1", "/osteon/shards")...) {
						if path != copied[0] {
							s.ring.must(a.Disk.Mount().Remove(path))
						}
					}
				}
				a.RestoreInPlace(good)
				s.finishWithAllShards()
				if got := packOf(t, a.Node(), dense.Study); name == "whole" && (got.ID != dense.ID || !got.SealedAt.Equal(dense.SealedAt)) {
					t.Errorf("got the pack %+v, want %+v", got, dense)
				}
				s.wantAllReadable(objects)
			})
		})
	}
}

// The old pack has the only copy of an image that the restore brings back.
func TestReturnToATimeBeforeADeletionWaitsForAnUnreadableCopy(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newDenseRing(t, 460, 1, withCopy)
		a := s.node("a1")
		key, objects := a.BeginBackups(), s.sealImages()
		s.awaitCopied(1)
		time.Sleep(30 * time.Second)
		good, old := node.RestoreRequest{Identity: key, At: time.Now()}, s.filesIn("a1", "/shards")[0]
		time.Sleep(time.Second)
		s.deleteImages(objects[0])
		s.awaitDense(objects[0].study)
		time.Sleep(time.Minute)
		a.Ransack("shards", "backup")
		fs := a.Disk.Mount()
		s.ring.must(errors.Join(fs.Rename("/ring", "/ring.away"), fs.Rename(old, "/shard.away")))

		a.RestoreInPlace(good)
		s.wantError(s.finishRestore(true), "copy is not in")
		s.ring.must(errors.Join(fs.Rename("/ring.away", "/ring"), fs.Rename("/shard.away", old)))
		s.finishWithAllShards()
		s.wantAllReadable(objects)
	})
}

func TestTheDenseJobWaitsForAnOffRingCopyThatIsBehind(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newDenseRing(t, 450, 1, withCopy)
		a := s.node("a1")
		s.stopCopying()
		study := s.sealImages()[0].study
		time.Sleep(6 * time.Minute)
		s.ring.must(s.setDense(time.Second))
		if time.Sleep(time.Minute); packOf(t, a.Node(), study).Dense {
			t.Fatal("the pack was rewritten")
		}
		a.Disk.Watch(nil)
		s.ring.Await("the pack is dense", func() bool { return packOf(t, a.Node(), study).Dense })
	})
}
