package nodetest

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"osteon/node"
	"osteon/raft/catalog"
)

// A missedCopy is a ring of one node with an old study whose dense pack cannot reach the off-ring copy.
type missedCopy struct {
	*scenario
	key     string
	objects []*object
}

func newMissedCopy(t *testing.T, seed uint64) missedCopy {
	s := newDenseRing(t, seed, 1, withCopy)
	s.set(catalog.SettingEdition, "5") // so that the pack's key cannot be derived
	objects := s.sealImages()
	s.set(catalog.SettingEdition, "6")
	key := s.node("a1").BeginBackups()
	s.awaitCopied(1)
	time.Sleep(time.Minute)
	s.stopCopying()
	s.awaitDense(objects[0].study)
	s.ring.must(s.setDense(0))
	return missedCopy{s, key, objects}
}

func (s *scenario) beginEpoch() {
	s.ring.Await("a key epoch begins", func() bool { return s.node("a1").Node().Keys().BeginEpoch(s.Context(), personPrincipal) == nil })
}

func (s *scenario) oldestEpoch() uint32 { return s.node("a1").Node().Member().Vault().Epochs().Oldest }

func (s *scenario) awaitOldestEpoch(epoch uint32) {
	s.Helper()
	s.ring.Await("the old keys are destroyed", func() bool { return s.oldestEpoch() == epoch })
}

func (s *scenario) jobsOf(name string) string {
	return fmt.Sprint(s.node(name).Node().Member().Jobs().Statuses())
}

func (m missedCopy) wantBackFromTheCopy(more ...*object) {
	m.Helper()
	m.restoreFromTheCopy(node.RestoreRequest{Identity: m.key})
	m.ring.Await("the shards are back", func() bool { return m.restoreReport().OnlyInCopy == 0 })
	m.ring.must(m.finishRestore(false))
	m.wantAllReadable(append(more, m.objects...))
}

func TestAChangeOfKeysKeepsTheOnlyFormThatTheCopyHas(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*scenario){"erase finish": (*scenario).beginEpoch, "key rotate": (*scenario).rotate} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				m := newMissedCopy(t, 453)
				change(m.scenario)
				time.Sleep(3 * time.Minute)
				m.wantBackFromTheCopy()
				m.awaitOldestEpoch(2)
			})
		})
	}
}

func TestOldKeysGoOnceTheCopyHasTheRewrittenPack(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := newMissedCopy(t, 454)
		a := m.node("a1")
		m.beginEpoch()
		time.Sleep(6 * time.Minute)
		dense := packOf(t, a.Node(), m.objects[0].study)
		if jobs := m.jobsOf("a1"); m.oldestEpoch() != 1 || !strings.Contains(jobs, "old keys stay") || !strings.Contains(jobs, dense.ID.String()) {
			t.Fatalf("the oldest key epoch is %d, and the jobs are %s", m.oldestEpoch(), jobs)
		}

		m.rotate() // a theft does not wait for the copy
		m.ring.Await("the keys are rotated", func() bool { return m.rotated("a1") })
		a.Disk.Watch(nil)
		m.awaitOldestEpoch(3)
		m.ring.Await("the copy has no old keys", func() bool {
			return !strings.Contains(fmt.Sprint(m.filesIn("a1", "/backup")), "-1/keys-")
		})
		m.wantBackFromTheCopy()
	})
}

// The dense job can work for weeks, so the copy may never have all rewritten packs at once.
func TestAPackThatIsRewrittenDuringTheWaitKeepsItsKey(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newDenseRing(t, 455, 1, withCopy)
		a := s.node("a1")
		s.set(catalog.SettingEdition, "5")
		first, second := s.sealImages(), []*object{s.known(s.sealPieces(1, 2)), s.known(s.sealPieces(3, 4))}
		s.set(catalog.SettingEdition, "6")
		key := a.BeginBackups()
		s.awaitCopied(5)
		s.stopCopying()
		s.ring.must(s.setDense(time.Second))
		s.ring.Await("the pack is dense", func() bool { return packOf(t, a.Node(), first[0].study).Dense })
		s.ring.must(s.setDense(0))
		s.beginEpoch()
		time.Sleep(3 * time.Minute)

		before := time.Now()
		s.ring.Await("the pieces are merged", func() bool { n, _ := a.Node().Archive().Sealer().Reseal(t.Context(), second[0].study); return n > 0 })
		merged := strings.ReplaceAll(packOf(t, a.Node(), second[0].study).Encode.String(), "-", "")
		a.Disk.Watch(func(_ Op, name string) error {
			if strings.HasPrefix(name, "/shards/") && strings.Contains(strings.ReplaceAll(name, "-", ""), merged) {
				return syscall.ENOSPC
			}
			return nil
		})
		s.awaitOldestEpoch(2)

		s.restoreFromTheCopy(node.RestoreRequest{Identity: key, At: before})
		s.ring.Await("the restore ends", func() bool { return s.finishRestore(false) == nil })
		s.wantAllReadable(append(first, second...))
	})
}

func TestAFreezeDuringTheWaitKeepsTheOldGenerations(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := newMissedCopy(t, 456)
		a := m.node("a1")
		m.beginEpoch()
		time.Sleep(3 * time.Minute)
		m.ring.must(a.Node().Member().Do(t.Context(), a.Node().Member().System(), catalog.Freeze{Why: "test"}))
		a.Disk.Watch(nil)
		m.awaitCopied(2)
		time.Sleep(2 * time.Minute)
		if files := fmt.Sprint(m.filesIn("a1", "/backup")); m.oldestEpoch() != 1 || strings.Contains(files, "-2/") {
			t.Errorf("the oldest key epoch is %d, and the copy has %s", m.oldestEpoch(), files)
		}
	})
}

func TestANewStudyThatMissesTheCopyDoesNotKeepOldKeys(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newDenseRing(t, 457, 1, withCopy)
		s.node("a1").BeginBackups()
		time.Sleep(2 * time.Minute)
		s.stopCopying()
		s.awaitDense(s.sealImages()[0].study) // the copy has neither form
		s.beginEpoch()
		s.awaitOldestEpoch(2)
	})
}
