package backup

import (
	"context"
	crand "crypto/rand"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/raft/catalog"
	"osteon/raft/setting"
	"osteon/raft/vault"
)

// A node that does not tend the copy must not take an unmounted share for a copy without old keys.
func TestOtherNodesWaitForTheBackupInTheCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		s.cfg.Shards = noneRewritten{}
		s.do(setting.CopyPlace.Key("place").Put("marker"))
		s.tick(every)
		s.cfg.Vault.Use(must(s.cfg.Vault.Draw(1)))
		cfg := s.cfg
		cfg.Tends = func(context.Context) (bool, error) { return false, nil }
		other := New(cfg)
		must(0, s.cfg.FS.MkdirAll("/unmounted", 0o700))
		cfg.Copy = Folder(s.cfg.FS, "/unmounted")
		for _, k := range []*Keeper{other, New(cfg)} {
			if err := k.LeaveCopy(t.Context(), 2, func(error) {}); !errors.Is(err, errCopyLags) {
				t.Errorf("got %v, want a wait", err)
			}
		}

		s.now = s.now.Add(time.Second)
		must(0, s.LeaveCopy(t.Context(), 2, func(error) {}))
		must(0, other.LeaveCopy(t.Context(), 2, func(error) {}))
		if s.tick(every); !must(s.CopyOpensBefore(t.Context(), 2)) {
			t.Error("the copy has lost the old keys before the node gave them up")
		}
		must(0, s.Leave(t.Context(), 2))
		if s.tick(every); must(s.CopyOpensBefore(t.Context(), 2)) {
			t.Error("the copy keeps the old keys")
		}
		s.want(time.Time{}, s.live())
	})
}

// beginEpoch changes the keys as a ring does. It returns the node's vault as it was before.
func (s *site) beginEpoch() (before *vault.Vault) {
	before = must(vault.OfBundle(s.cfg.Vault.Bundle(), s.cfg.FS, crand.Reader))
	number := must(s.cfg.Vault.Draw(1))
	check, _ := s.cfg.Vault.EpochCheck(number)
	s.do(catalog.PutKeyEpoch{Number: number, Check: check})
	s.cfg.Vault.Use(number)
	s.now = s.now.Add(time.Second)
	return before
}

// The node was down while the others changed their keys, and tends the copy as soon as it is back.
func TestANodeWithOldKeysDoesNotSpoilTheBackupInTheCopy(t *testing.T) {
	for _, hasNewKey := range []bool{false, true} {
		s := newSite(t)
		s.cfg.Shards = noneRewritten{}
		s.do(setting.CopyPlace.Key("place").Put("marker"))
		s.tick(every)
		returned := s.cfg
		if before := s.beginEpoch(); !hasNewKey {
			returned.Vault = before
		}
		must(0, s.LeaveCopy(t.Context(), 2, func(error) {}))

		returned.Vault.Use(1)
		s.now = s.now.Add(every)
		s.do(setting.RingName.Put("later"))
		if err := New(returned).Jobs()[1].Step(t.Context()); err == nil {
			t.Errorf("has the new key: %v; the node does not say that it cannot write the backup yet", hasNewKey)
		}
		s.cfg.Vault.Use(2)
		s.tick(every)
		s.want(time.Time{}, s.live())
	}
}

// All machines of the ring were rolled back to before a change of keys, and the copy was not.
func TestABackupWithKeysThatTheRingNeverHadDoesNotStopItsOwn(t *testing.T) {
	later, s := newSite(t), newSite(t)
	later.cfg.Vault.Use(must(later.cfg.Vault.Draw(1)))
	must(0, later.Leave(t.Context(), 2))
	later.tick(every)
	must(vfs.Clone(later.cfg.FS, s.cfg.FS, "/copy/backup", "/copy/backup"))
	s.tick(time.Hour)
	s.want(time.Time{}, s.live())
}

// rolledBack returns a ring, and its future that a rollback has undone. Both have the same off-ring
// copy.
func rolledBack(t *testing.T) (s, later *site, undone *generation) {
	later, s = newSite(t), newSite(t)
	later.beginEpoch()
	must(0, later.Leave(t.Context(), 2))
	later.tick(every)
	must(vfs.Clone(later.cfg.FS, s.cfg.FS, "/copy/backup", "/copy/backup"))
	undone = must(list(t.Context(), s.copy.in))[0]
	s.cfg.Shards = noneRewritten{}
	s.do(setting.CopyPlace.Key("place").Put("marker"))
	s.tick(time.Hour)
	return s, later, undone
}

// The new epoch has the number of the one that the rollback has undone, and another key.
func TestAChangeOfKeysAfterARollbackWaitsForTheCopy(t *testing.T) {
	for _, damaged := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			s, later, undone := rolledBack(t)
			part := "/copy/" + undone.partName(undone.last(), 1)
			if damaged { // until the keys have changed
				must(0, s.cfg.FS.Rename(part, "/sound"))
				must(0, must(s.cfg.FS.Create(part, vfs.WriteCategoryUnspecified)).Close())
			}
			s.beginEpoch()
			if s.tick(tidyEvery); s.copy.keyEpoch != 1 {
				t.Errorf("the next generation would begin at key epoch %d, without keys that packs still need", s.copy.keyEpoch)
			}

			cfg := s.cfg
			cfg.Tends = func(context.Context) (bool, error) { return false, nil }
			if err := New(cfg).LeaveCopy(t.Context(), 2, func(error) {}); !errors.Is(err, errCopyLags) {
				t.Errorf("damaged: %v; got %v, want a wait", damaged, err)
			}
			must(0, s.LeaveCopy(t.Context(), 2, func(error) {}))
			must(0, New(cfg).LeaveCopy(t.Context(), 2, func(error) {}))
			must(0, s.Leave(t.Context(), 2))
			s.tick(every)
			s.want(time.Time{}, s.live())
			if damaged {
				must(0, s.cfg.FS.Rename("/sound", part))
			}
			if got, err := restored(t.Context(), s.copy.in, later.key, later.now); got != later.live() {
				t.Errorf("the undone state gives %q, %v", got, err)
			}
		})
	}
}

// The node lacks the key of the later steps, and cannot read the last one for a while.
func TestANodeLeavesTheKeysOfAGenerationThatItCannotOpen(t *testing.T) {
	s := newSite(t)
	s.tick(every)
	without := s.cfg
	without.Vault = s.beginEpoch()
	for _, name := range []string{"one", "two"} {
		s.do(setting.RingName.Put(name))
		s.tick(every)
	}
	g, at, want := must(list(t.Context(), s.copy.in))[0], s.now, s.live()
	part := "/copy/" + g.partName(g.last(), 1)
	must(0, s.cfg.FS.Rename(part, "/sound"))
	must(0, must(s.cfg.FS.Create(part, vfs.WriteCategoryUnspecified)).Close())
	var log strings.Builder
	without.Log, s.now = slog.New(slog.NewTextHandler(&log, nil)), s.now.Add(every)
	must(0, New(without).Jobs()[1].Step(t.Context()))

	must(0, s.cfg.FS.Rename("/sound", part))
	if got, err := restored(t.Context(), s.copy.in, s.key, at); got != want || !strings.Contains(log.String(), "keeps its keys") {
		t.Errorf("got %q, %v; want %q and a warning in %q", got, err, want, &log)
	}
}

func TestAnInterruptedReadDoesNotWarnThatAGenerationKeepsItsKeys(t *testing.T) {
	s := newSite(t)
	s.tick(every)
	g := must(list(t.Context(), s.copy.in))[0]
	must(0, s.cfg.FS.Remove("/copy/"+g.partName(g.last(), 1)))
	s.beginEpoch()
	var log strings.Builder
	s.copy.cfg.Log = slog.New(slog.NewTextHandler(&log, nil))
	ctx, stop := context.WithCancel(t.Context())
	stop()
	g.keys = nil // so that new ones are due
	if err := s.copy.prune(ctx, g, g, 0); !errors.Is(err, context.Canceled) || log.Len() > 0 {
		t.Errorf("got %v, and the log %q", err, &log)
	}
}

// Without the new key, the node cannot tell the undone generation from one of its own ring.
func TestANodeLooksAtTheCopyAgainWhenItGetsAKey(t *testing.T) {
	s, _, _ := rolledBack(t)
	s.do(catalog.PutKeyEpoch{Number: 2})
	s.now = s.now.Add(tidyEvery)
	if err := s.Jobs()[1].Step(t.Context()); err == nil {
		t.Fatal("the node does not wait for the key")
	}
	s.cfg.Vault.Use(must(s.cfg.Vault.Draw(1)))
	if s.tick(every); s.copy.keyEpoch != 1 {
		t.Errorf("the next generation would begin at key epoch %d", s.copy.keyEpoch)
	}
}

// hanging is a share that does not answer until the channel is closed.
type hanging struct {
	Rewritten
	until chan struct{}
}

func (h hanging) EarlierOnly(context.Context) ([]string, error) { <-h.until; return nil, nil }

func TestAShareThatHangsDoesNotHoldUpTheNextKeyEpoch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, share := newSite(t), hanging{until: make(chan struct{})}
		s.cfg.Shards = share
		s.do(setting.CopyPlace.Key("place").Put("marker"))
		s.tick(every)
		s.cfg.Vault.Use(must(s.cfg.Vault.Draw(1)))
		ctx, stop := context.WithCancel(t.Context())
		left := make(chan error)
		go func() { left <- s.LeaveCopy(ctx, 2, func(error) {}) }()
		synctest.Wait()
		stop()
		synctest.Wait()
		if err := s.Purge(t.Context(), s.now); err != nil {
			t.Error(err)
		}
		if close(share.until); <-left == nil {
			t.Error("the stopped call lets the old keys go")
		}
	})
}

// The copy is an hour behind a job that goes on rewriting packs, so a new attempt would not end sooner.
func TestTheWaitGoesOnWhileTheCopyCatchesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, began := newSite(t), time.Now()
		err := s.await(t.Context(), func(error) {}, func() error {
			if s.earlierOnly = make([]string, max(0, 60-int(time.Since(began).Minutes()))); len(s.earlierOnly) > 0 {
				return errCopyLags
			}
			return nil
		})
		if err != nil {
			t.Errorf("gave up after %s: %v", time.Since(began), err)
		}
	})
}

func TestTheOldKeysStayWhileTheRingTakesUpItsCopyAnew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		s.tick(every)
		s.cfg.Vault.Use(must(s.cfg.Vault.Draw(1)))
		s.cfg.Tends = func(context.Context) (bool, error) { return false, nil } // the catalog names no place
		if err := s.LeaveCopy(t.Context(), 2, func(error) {}); !errors.Is(err, errCopyLags) {
			t.Errorf("got %v, want a wait", err)
		}
	})
}

type noneRewritten struct{ Rewritten }

func (noneRewritten) EarlierOnly(context.Context) ([]string, error) { return nil, nil }
