package nodetest

import (
	"errors"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/raft/vault"
)

// renew has the ring change its keys and waits until every node that runs has destroyed those before the epoch.
func (s *stored) renew(epoch uint32) {
	s.t.Helper()
	s.ring.Await("a key epoch begins", func() bool { return s.a.Node().Keys().BeginEpoch(s.t.Context(), s.a.Node().Member().System()) == nil })
	s.awaitDestroyed(epoch, len(s.ring.Nodes()))
}

// awaitDestroyed waits until so many nodes have said that they destroyed the keys before the epoch.
func (s *stored) awaitDestroyed(epoch uint32, nodes int) {
	s.t.Helper()
	s.ring.Await("old keys are destroyed", func() bool {
		known, err := s.a.Node().Catalog().NodeKeys(s.t.Context())
		destroyed := 0
		for _, k := range known {
			if k.Oldest >= epoch {
				destroyed++
			}
		}
		return err == nil && destroyed >= nodes
	})
}

// A directory from before the last two changes of keys comes back while the second is under way: what the node seals can be read by all.
func TestDirectoryWithKeysThatNobodyHas(t *testing.T) {
	t.Parallel()
	threeSites(t, func(t *testing.T, s *stored) {
		s.store()
		old := s.b.Disk.Copy()
		s.renew(2)
		s.b.Kill()
		s.b.Disk.Restore(old)
		ctx, a := t.Context(), s.a.Node()
		s.ring.Await("a key epoch begins", func() bool { return a.Keys().BeginEpoch(ctx, a.Member().System()) == nil })
		if err := a.Archive().Freeze(ctx, personPrincipal, "so that it does not end"); err != nil {
			t.Fatal(err)
		}
		s.b.Start()
		s.ring.Await("b1 is back", func() bool { return s.b.Node() != nil && s.b.Node().Ready() == nil })
		s.store()
		s.complete()
		if err := s.b.Node().Archive().Sealer().SealNow(ctx, "2.25.1"); err != nil {
			t.Fatal(err)
		}
		if _, keys := keyTable(t, a); len(keys) == 0 { // it reports one that does not open
			t.Error("nothing was sealed")
		}
	})
}

// The keys of a node are brought back from a backup that is older than its journal: it asks the others for those that it lacks.
func TestOlderVaultIsPutBack(t *testing.T) {
	t.Parallel()
	threeSites(t, func(t *testing.T, s *stored) {
		s.store()
		old := s.b.Disk.Copy().Mount()
		s.renew(2)
		s.store()
		s.complete()
		s.b.Stop()
		now := s.b.Disk.Mount()
		for _, part := range []string{"vault", "root.key", "link.key", "node"} {
			if err := now.RemoveAll("/osteon/" + part); err != nil {
				t.Fatal(err)
			}
			if ok, err := vfs.Clone(old, now, "/osteon/"+part, "/osteon/"+part); !ok || err != nil {
				t.Fatalf("put %s back: %t, %v", part, ok, err)
			}
		}
		s.b.Start()
		s.awaitVotes(3)
		time.Sleep(time.Minute)
		s.store()
		s.complete()
		if held := s.b.Node().Archive().Store().Journal().Stats(); held.DamagedFiles > 0 {
			t.Errorf("the journal of b1 has %d unreadable segments", held.DamagedFiles)
		}
		joined, err := s.ring.Join("d1", "a").Node().Health().Status(t.Context())
		if err != nil || !joined.RootKeyRenewed.IsZero() { // its root.key is the first that it had
			t.Errorf("a node that joined after the change says that its root.key was renewed on %s, %v", joined.RootKeyRenewed, err)
		}
		if here, err := s.a.Node().Health().Status(t.Context()); err != nil || here.RootKeyRenewed.IsZero() {
			t.Errorf("a1 does not say that its root.key was renewed: %v", err)
		}
	})
}

// Segments from before a change of keys come back into a node's journal, by a backup or a power cut. While a node that is down still has their keys, the
// other does not start; when nobody has them, they hold nothing.
func TestSegmentsUnderDestroyedKeys(t *testing.T) {
	t.Parallel()
	threeSites(t, func(t *testing.T, s *stored) {
		s.store()
		s.complete()
		old := s.b.Disk.Copy().Mount()
		s.c.Kill()
		s.ring.Await("a key epoch begins", func() bool { return s.a.Node().Keys().BeginEpoch(t.Context(), s.a.Node().Member().System()) == nil })
		s.awaitDestroyed(2, 2)
		s.b.Stop()
		now := s.b.Disk.Mount()
		back := 0
		segments, err := old.List("/osteon/journal")
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range segments {
			path := "/osteon/journal/" + name
			if _, err := now.Stat(path); err == nil {
				continue
			}
			if ok, err := vfs.Clone(old, now, path, path); !ok || err != nil {
				t.Fatalf("put %s back: %t, %v", name, ok, err)
			}
			back++
		}
		if err := s.b.TryStart(); back == 0 || !errors.Is(err, vault.ErrUnknownEpoch) {
			t.Fatalf("%d segments were put back while c1 has their keys: %v", back, err)
		}
		s.c.Start()
		s.awaitDestroyed(2, 3)
		s.b.Start()
		if found := s.b.Node().Archive().Store().Journal().Stats().ErasedFiles; found != back {
			t.Errorf("%d segments were taken for erased, want %d", found, back)
		}
		s.store()
		s.complete()
	})
}
