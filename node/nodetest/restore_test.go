package nodetest

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/ingest"
	"osteon/dicomsvc/rescue"
	"osteon/erasure/place"
	"osteon/node"
	"osteon/node/config"
	"osteon/node/health"
	"osteon/node/internal/backup"
	"osteon/node/member"
	"osteon/node/statefile"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

func sealByHand(cfg *config.Config) {
	never := config.Duration(100 * time.Hour)
	cfg.Seal.Quiet, cfg.Seal.Old, cfg.Seal.Anew = never, never, never
}

// known lets the workload recognise an object.
func (s *scenario) known(o *object) *object {
	o.digest = sha256.Sum256(o.data)
	o.version = catalog.VersionOf(o.uid, objectSyntax, o.digest)
	return s.load.remember(o, nil)
}

// sealOne stores a study at a1, from a sender with the issuer NORTH, and seals it.
func (s *scenario) sealOne(study int) *object {
	s.Helper()
	o, a := s.known(marked(s.T, study, 1, fmt.Sprint("PATIENT", study))), s.node("a1").Node()
	_, err := a.Archive().Put(s.Context(), ingest.PutRequest{Principal: storePrincipal, TransferSyntaxUID: objectSyntax, Body: bytes.NewReader(o.data), CallingAE: "CTN", Issuer: "NORTH"})
	s.ring.must(err)
	s.ring.must(a.Archive().Sealer().SealNow(s.Context(), o.study))
	return o
}

func (s *scenario) filesIn(name, folder string) (paths []string) {
	for o, err := range backup.Folder(s.node(name).Disk.Mount(), "/").List(s.Context(), folder[1:]) {
		s.ring.must(err)
		paths = append(paths, "/"+o.Name)
	}
	return paths
}

func (s *scenario) restoreReport() node.RestoreReport {
	r, err := s.node("a1").Node().Restorer().Status(s.Context())
	s.ring.must(err)
	return r
}

func (s *scenario) wantError(err error, words string) {
	if s.Helper(); err == nil || !strings.Contains(err.Error(), words) {
		s.Fatalf("got %v, want an error with %q", err, words)
	}
}

func (s *scenario) finishRestore(force bool) error {
	_, err := s.node("a1").Node().Restorer().Finish(s.Context(), operator, force)
	return err
}

// finishWithAllShards ends a restore once no read needs the off-ring copy.
func (s *scenario) finishWithAllShards() {
	s.Helper()
	s.ring.Await("the restore ends", func() bool { return s.restoreReport().OnlyInCopy == 0 && s.finishRestore(false) == nil })
}

// The first node's backup is old. Since then, packs were sealed and merged, and a node got a disk.
func TestRestoreTakesInWhatIsNewerThanTheBackup(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newCalmScenario(t, 391, 3, 1, func(cfg *config.Config) { sealByHand(cfg); cfg.Survive = place.SurviveSite })
		a, b, c, ctx := s.node("a1"), s.node("b1"), s.node("c1"), t.Context()
		key := a.BeginBackups()
		kept := []*object{s.sealOne(3901), s.known(s.sealPieces(1, 2))}
		time.Sleep(30 * time.Second)
		old := a.Disk.Copy()
		s.addDisk("b1", "/second")
		time.Sleep(time.Minute)
		kept = append(kept, s.sealOne(3902), s.known(s.sealPieces(3, 4)))
		s.ring.Await("the pieces are merged", func() bool { n, _ := a.Node().Archive().Sealer().Reseal(ctx, "2.25.6001"); return n > 0 })
		time.Sleep(30 * time.Second)
		newer := packOf(t, a.Node(), kept[2].study)

		a.Kill()
		_, err := node.RestoreInPlace(ctx, a.Config(), a.Env(), node.RestoreRequest{NodeName: "a1", Site: "a", Identity: key})
		s.wantError(err, "still runs at the address of b1, c1")
		a.Ransack("shards")
		b.Ransack("shards", "backup")
		c.Wipe()
		s.ring.must(errors.Join(a.Disk.Mount().RemoveAll("/osteon/backup"), b.Disk.Mount().Remove("/second/osteon-disk")))
		_, err = vfs.Clone(old.Mount(), a.Disk.Mount(), "/osteon/backup", "/osteon/backup")
		s.ring.must(err)
		shards := s.filesIn("a1", "/osteon/shards")

		a.RestoreInPlace(node.RestoreRequest{Identity: key})
		s.wantError(s.finishRestore(false), "cannot be read whole: 2")
		b.Adopt()
		s.store("b1", false)
		if r := s.restoreReport(); r.Packs != 3 || len(r.Problems) != 1 || !strings.Contains(r.Problems[0], "b1 has a newer backup") || !slices.Equal(r.Absent, []string{"c1"}) {
			t.Fatalf("got %+v", r)
		}
		if got := packOf(t, a.Node(), newer.Study); !slices.Equal(got.Roots, newer.Roots) || got.PlainBytes != newer.PlainBytes || !slices.Equal(got.Placement, newer.Placement) {
			t.Errorf("adopted %+v, want %+v", got, newer)
		}
		if l, err := a.Node().Catalog().Find(ctx, kept[2].version); err != nil || l.Instance.PatientKey.Issuer != "NORTH" || l.Instance.CallingAE != "CTN" || l.Instance.ReceivedAt.After(newer.SealedAt) {
			t.Errorf("adopted %+v, %v", l.Instance, err)
		}
		if study, err := a.Node().Catalog().Study(ctx, newer.Study); err != nil || study.Last.After(newer.SealedAt) {
			t.Errorf("the retention of %+v starts again: %v", study, err)
		}
		s.wantError(a.Node().Archive().Delete(ctx, personPrincipal, curate.Removal{Study: kept[0].study}, "test", true), "osteon restore finish")
		if now := s.filesIn("a1", "/osteon/shards"); !slices.Equal(now, shards) {
			t.Errorf("the shards were %v, and are %v", shards, now)
		}
		s.ring.must(s.finishRestore(true))

		c.Adopt() // late, and with an empty disk
		if !s.restoreReport().Restoring {
			t.Error("the disks of a late node are not surveyed")
		}
		s.ring.must(s.finishRestore(true)) // b1 still has the newer backup
		s.ring.Await("c1 has its shards again", func() bool { return len(s.filesIn("c1", "/osteon/shards")) >= 3 })
		a.Kill()
		for _, o := range kept {
			s.wantReadable("c1", o)
		}
	})
}

func TestFailedRestoreHarmsNothing(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newCalmScenario(t, 392, 1, 1, sealByHand)
		a, ctx := s.node("a1"), t.Context()
		key, sealed := a.BeginBackups(), s.sealOne(3901)
		time.Sleep(30 * time.Second)
		unsealed := s.store("a1", false)
		time.Sleep(30 * time.Second)
		restore := func(name, key string) error {
			_, err := node.RestoreInPlace(ctx, a.Config(), a.Env(), node.RestoreRequest{NodeName: name, Site: "a", Identity: key})
			return err
		}
		s.wantError(restore("a1", key), "stop the node first")
		a.Ransack("shards", "backup", "journal")
		sound, files := a.Disk.Copy(), s.filesIn("a1", "/osteon")
		other, err := rescue.NewRecoveryKey()
		s.ring.must(err)
		s.wantError(restore("a1", other), "does not decrypt")
		s.wantError(restore("a2", key), "--name a1 --site a")
		fs := a.Disk.Mount()
		s.ring.must(statefile.Write(fs, s.filesIn("a1", "/osteon/backup")[1], []byte("pay")))
		s.wantError(restore("a1", key), "restores what lies before the damage")
		s.ring.must(member.Identity{Ring: place.RingID{1}}.Save(fs, "/osteon/backup"))
		s.wantError(restore("a1", key), "belongs to ring")
		if now := s.filesIn("a1", "/osteon"); !slices.Equal(now, files) {
			t.Fatalf("the files were %v, and are %v", files, now)
		}

		for _, at := range []string{"restore.tmp/catalog", "before-restore", "/osteon/link.key", "/osteon/raft/snapshots"} {
			a.Disk.Restore(sound)
			var cut atomic.Pointer[Disk]
			a.Disk.Watch(func(_ Op, name string) error {
				if strings.Contains(name, at) && cut.Load() == nil {
					cut.Store(a.Disk.Copy())
				}
				return nil
			})
			s.ring.must(restore("a1", key))
			a.Disk.Watch(nil)
			a.Disk.Restore(cut.Load())
			if _, err := node.Init(ctx, a.Config(), a.Env(), node.InitRequest{NodeName: "a1", Site: "a"}); err == nil || a.TryStart() == nil {
				t.Fatalf("a directory that was left at %s is used", at)
			}
			a.RestoreInPlace(node.RestoreRequest{Identity: key})
			s.ring.must(s.finishRestore(false))
			s.wantReadable("a1", sealed)
			s.wantReadable("a1", unsealed)
			a.Stop()
		}

		a.Ransack("backup")
		a.RestoreInPlace(node.RestoreRequest{Identity: key})
		if r := s.restoreReport(); !slices.Contains(r.Lost, unsealed.study) || !slices.Contains(r.Lost, sealed.study) {
			t.Errorf("without journal and shards: got %+v", r)
		}
	})
}

func TestReturnToAnEarlierTime(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newCalmScenario(t, 393, 1, 1, sealByHand)
		s.guard("a1", 0)
		a, ctx := s.node("a1"), t.Context()
		key, kept, erased := a.BeginBackups(), s.sealOne(3901), s.sealOne(3902)
		time.Sleep(30 * time.Second)
		good := node.RestoreRequest{NodeName: "a1", Site: "a", Identity: key, At: time.Now()}
		s.set("ring/name", "poisoned")
		later := s.sealOne(3903)
		s.ring.must(s.request("a1", catalog.Request{ID: [16]byte{1}, Kind: catalog.EraseStudies, Studies: []string{erased.study}, Why: "asked for"}))
		s.outcome("a1", [16]byte{1})
		check := func(req node.RestoreRequest) {
			t.Helper()
			a.RestoreInPlace(req)
			s.ring.must(s.finishRestore(false))
			s.wantReadable("a1", kept)
			s.wantReadable("a1", later)
			if name, _ := setting.RingName.Get(a.Node().Catalog()); name != "test" || s.readable("a1", erased) != "not found" {
				t.Errorf("the ring is called %q, and the erased study: %s", name, s.readable("a1", erased))
			}
		}
		a.Stop()
		check(good)

		(&stored{t: t, ring: s.ring, a: a}).renew(2)
		a.Ransack("shards", "backup")
		_, err := node.RestoreInPlace(ctx, a.Config(), a.Env(), good)
		s.wantError(err, "no continuous backup of that time")
		check(node.RestoreRequest{Identity: key})
		if e := a.Node().Member().Vault().Epochs(); e.Oldest != 2 {
			t.Errorf("the backup has the key epochs %+v", e)
		}
	})
}

// The disk is full when the first proof is due, and has room again some minutes later.
func TestAProofWaitsForRoom(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newCalmScenario(t, 394, 1, 1, sealByHand)
		a := s.node("a1")
		a.BeginBackups()
		s.sealOne(3901)
		time.Sleep(5 * time.Minute)
		a.Disk.SetFree(1, 0)
		time.Sleep(7 * time.Minute)
		s.awaitConcern("jobs", health.HealthWarn, `"try a restore" has been failing`)
		a.Disk.SetFree(1<<39, 0)
		time.Sleep(5 * time.Minute)
		s.awaitConcern("restore proof", health.HealthGood, "was proved")
	})
}

func TestProofAndRestoreFromTheOffRingCopy(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newCalmScenario(t, 394, 1, 1, func(cfg *config.Config) {
			sealByHand(cfg)
			cfg.Copy.To = "/"
		})
		a := s.node("a1")
		key, kept := a.BeginBackups(), s.sealOne(3901)
		time.Sleep(9 * time.Minute)
		s.awaitConcern("restore proof", health.HealthGood, "was proved")
		prove := func() setting.Proof {
			p, err := a.Node().Restorer().Prove(t.Context(), operator, 10)
			s.ring.must(err)
			return p
		}
		s.ring.must(statefile.Write(a.Disk.Mount(), s.filesIn("a1", "/backup")[0], []byte("pay")))
		if p := prove(); len(p.Trials) != 2 || p.Trials[0].Failure != "" || p.Trials[1].Failure == "" {
			t.Fatalf("with a damaged copy: %+v", p)
		}
		s.awaitConcern("restore proof", health.HealthBad, "cannot be read")
		for _, trial := range prove().Trials {
			if trial.Failure != "" || trial.Instances != 1 || trial.Unparsed != 0 || trial.AuditEntries == 0 {
				t.Errorf("with a new generation: %+v", trial)
			}
		}
		s.ring.SetClocks(9 * 24 * time.Hour)
		s.awaitConcern("restore proof", health.HealthWarn, "no trial restore has succeeded")

		a.Kill()
		s.ring.must(a.Disk.Mount().RemoveAll("/osteon"))
		a.RestoreInPlace(node.RestoreRequest{Identity: key})
		s.wantReadable("a1", kept)
		s.ring.Await("the study is copied back", func() bool { return s.restoreReport().OnlyInCopy == 0 })
		s.ring.must(errors.Join(s.finishRestore(false), a.Disk.Mount().RemoveAll("/shards")))
		s.wantReadable("a1", kept)
	})
}

func TestOneAdminCannotDestroyTheGenerations(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newCalmScenario(t, 395, 1, 1, sealByHand)
		s.guard("a1", 0)
		a := s.node("a1")
		key, kept := a.BeginBackups(), s.sealOne(3901)
		time.Sleep(30 * time.Second)
		good := node.RestoreRequest{Identity: key, At: time.Now()}
		s.set("ring/name", "poisoned")
		s.rotate()
		s.ring.Await("the keys are rotated", func() bool { return s.rotated("a1") })
		time.Sleep(2 * time.Minute)
		if p := sure(a.Node().Restorer().Prove(t.Context(), operator, 10)); p.Proved.IsZero() {
			t.Errorf("while the old keys are kept: %+v", p)
		}
		a.BeginBackups() // with a key that only the attacker has
		time.Sleep(time.Minute)
		a.Ransack("shards", "backup")
		a.RestoreInPlace(good)
		s.ring.must(s.finishRestore(false))
		s.wantReadable("a1", kept)
		if name, _ := setting.RingName.Get(a.Node().Catalog()); name != "test" {
			t.Errorf("the ring is called %q", name)
		}
		s.ring.SetClocks(8 * 24 * time.Hour)
		s.ring.Await("the old keys are destroyed", func() bool { return a.Node().Member().Vault().Epochs().Oldest == 2 })
	})
}

func TestStudyThatARestoreGaveUpIsNotCalledSafe(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newCalmScenario(t, 396, 1, 1, sealByHand)
		a, ctx := s.node("a1"), t.Context()
		key, lost := a.BeginBackups(), s.sealOne(3901)
		time.Sleep(30 * time.Second)
		a.Ransack("backup")
		a.RestoreInPlace(node.RestoreRequest{Identity: key})
		s.ring.must(s.finishRestore(true))
		time.Sleep(10 * time.Second)

		study, err1 := a.Node().Health().Study(ctx, lost.study)
		ring, err2 := a.Node().Assessor().Survive(ctx, 1)
		status, err3 := a.Node().Health().Status(ctx)
		s.ring.must(errors.Join(err1, err2, err3))
		for _, got := range []place.Survive{study.Survives.Data, ring.Survives.Data, status.Survives.Data} {
			if got != place.SurviveLost {
				t.Errorf("a study without shards survives %q", got)
			}
		}
	})
}
