package nodetest

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/rescue"
	"osteon/dicomsvc/seal"
	"osteon/erasure/bucket"
	"osteon/node/config"
	"osteon/node/health"
	"osteon/node/keys"
	"osteon/raft/catalog"
)

// backup returns the key table of node a1, and notes the export as the command does.
func (s *scenario) backup() []byte {
	s.Helper()
	var keys bytes.Buffer
	if err := s.node("a1").Node().Keys().WriteTable(s.Context(), &keys); err != nil {
		s.Fatal(err)
	}
	s.set("ring/key-exports", s.node("a1").Env().Now().UTC().Format(time.RFC3339Nano))
	return keys.Bytes()
}

func (s *scenario) set(key, value string) {
	s.Helper()
	if _, _, err := s.node("a1").Node().Catalog().Do(s.Context(), catalog.Principal{}, catalog.PutSetting{Key: key, Value: []byte(value)}); err != nil {
		s.Fatal(err)
	}
}

// sealPieces stores instances of study 2.25.6001 and seals each as a pack of its own.
func (s *scenario) sealPieces(from, to int) (last *object) {
	s.Helper()
	a := s.node("a1").Node()
	for i := from; i <= to; i++ {
		last = marked(s.T, 6001, i, "PIECE")
		if _, err := putObject(s.Context(), a, last); err != nil {
			s.Fatal(err)
		}
		s.ring.Await("it is sealed", func() bool { return !waiting(s.ring) && a.Archive().Sealer().SealNow(s.Context(), last.study) == nil })
	}
	return last
}

// awaitConcern waits until a1's doctor gives a check that health, with the words in its finding.
func (s *scenario) awaitConcern(check string, want health.Health, words string) {
	s.Helper()
	s.ring.Await(check+" is "+string(want)+": "+words, func() bool {
		return slices.ContainsFunc(s.node("a1").Node().Health().Doctor(s.Context()).Findings, func(f health.Finding) bool {
			return f.Check == check && f.Health == want && strings.Contains(f.Found, words)
		})
	})
}

// Packs are merged, resealed for a larger ring, and resealed without deleted instances. Every backup
// on the way opens the last pack, from the nodes' shards and from an off-ring copy.
func TestBackupSurvivesReseals(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newScenario(t, 72, 2, 1, func(cfg *config.Config) { cfg.Seal.Anew = config.Duration(100 * time.Hour) })
		a, ctx := s.node("a1").Node(), t.Context()
		var backups [][]byte
		reseal := func(why string) {
			backups = append(backups, s.backup())
			s.ring.Await(why, func() bool {
				n, err := a.Archive().Sealer().Reseal(ctx, "2.25.6001")
				return n > 0 && err == nil
			})
		}
		s.sealPieces(1, 1)
		backups = append(backups, s.backup())
		last := s.sealPieces(2, 4)
		reseal("the packs are merged")
		s.ring.Join("c1", "c")
		s.ring.AwaitReady()
		reseal("the pack is resealed for three sites")
		if err := a.Archive().Delete(ctx, personPrincipal, curate.Removal{Study: last.study, Instances: []string{"2.25.6001.3", last.uid}}, "test", true); err != nil {
			t.Fatal(err)
		}
		reseal("the deleted instances are dropped")

		fs, pack := vfs.NewMem(), packOf(t, a, last.study)
		for _, slot := range []string{"a1", "b1", "c1"} {
			if _, err := vfs.Clone(s.node(slot).Env().FS, fs, s.node(slot).Config().Dir+"/shards", "/"+slot+"/shards"); err != nil {
				t.Fatal(err)
			}
		}
		current := strings.ReplaceAll(pack.Encode.String(), "-", "")
		var copies []*bucket.Bucket
		for _, name := range []string{"a1", "b1", "c1"} {
			fans, err := fs.List("/" + name + "/shards")
			if err != nil {
				t.Fatal(err)
			}
			for _, fan := range fans { // the old shards may not be collected yet
				if fan != current[:2] {
					if err := fs.RemoveAll("/" + name + "/shards/" + fan); err != nil {
						t.Fatal(err)
					}
				}
			}
			b, err := bucket.Open(bucket.Config{To: "/" + name, FS: fs})
			if err != nil {
				t.Fatal(err)
			}
			copies = append(copies, b)
		}
		for i, keys := range backups {
			check, err := a.Keys().CheckTable(ctx, bytes.NewReader(keys))
			if err != nil || check.Packs != 1 || check.Opened != 1 || check.Resealed != 1 {
				t.Errorf("check of backup %d: %+v, %v", i, check, err)
			}
			for _, cfg := range []rescue.Config{{Shards: []string{"/b1", "/c1"}}, {Copies: copies}} {
				cfg.FS, cfg.Table, cfg.Out = fs, bytes.NewReader(keys), "/out"
				if r, err := rescue.Run(ctx, cfg); err != nil || !r.Whole() || r.Instances != 2 {
					t.Errorf("rescue with backup %d from %d copies: %+v, %v", i, len(cfg.Copies), r, err)
				}
			}
		}
		s.awaitConcern("key backup", health.HealthGood, "")
		if err := a.Keys().BeginEpoch(ctx, a.Member().System()); err != nil {
			t.Fatal(err)
		}
		s.awaitConcern("key backup", health.HealthWarn, "erase finish")
		time.Sleep(time.Minute)
		s.backup()
		s.awaitConcern("key backup", health.HealthGood, "")
	})
}

// Older nodes cannot read a lineage. Until the upgrade is finalized, a reseal that only saves space
// waits, and one that protects the study is reported as making the backup stale.
func TestResealsBeforeFinalize(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newScenario(t, 73, 1, 2, func(cfg *config.Config) { cfg.Seal.Anew = config.Duration(100 * time.Hour) })
		a, ctx := s.node("a1").Node(), t.Context()
		s.set(catalog.SettingEdition, "4")
		study := s.sealPieces(1, 4).study
		keys := s.backup()
		if n, err := a.Archive().Sealer().Reseal(ctx, study); n != 0 || err != nil {
			t.Errorf("%d packs were merged, %v", n, err)
		}
		s.awaitConcern("key backup", health.HealthWarn, "finalized")
		s.ring.Join("b1", "b")
		s.ring.AwaitReady()
		s.ring.Await("the study is resealed for two sites", func() bool {
			n, err := a.Archive().Sealer().Reseal(ctx, study)
			return n > 0 && err == nil
		})
		if l, err := seal.PackLineage(ctx, a.Archive().Store(), &packOf(t, a, study).Pack); len(l) > 0 || err != nil {
			t.Errorf("the pack has %d links, %v", len(l), err)
		}
		if check, err := a.Keys().CheckTable(ctx, bytes.NewReader(keys)); err != nil || check.Opened != 0 || check.Instances != 4 {
			t.Errorf("check of the backup: %+v, %v", check, err)
		}
		s.awaitConcern("key backup", health.HealthBad, "stale")
	})
}

func TestStoppedEscrowIsReported(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newScenario(t, 74, 1, 1, nil)
		s.awaitConcern("key escrow", health.HealthWarn, "no key backup")
		s.set("ring/escrow", "age1damaged")
		s.awaitConcern("key escrow", health.HealthBad, "has stopped")
		s.set("ring/escrow", "age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p")
		s.awaitConcern("key escrow", health.HealthGood, "written at")
		fs, path := s.node("a1").Env().FS, s.node("a1").Config().Dir+"/"+keys.EscrowFile
		if err := fs.Remove(path); err != nil {
			t.Fatal(err)
		}
		s.ring.Await("the file is written again", func() bool { _, err := fs.Stat(path); return err == nil })
	})
}
