package nodetest

import (
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"osteon/erasure/place"
	"osteon/node"
	"osteon/node/config"
	"osteon/node/disks"
	"osteon/node/health"
	"osteon/node/member"
)

// addDisk gives a node another disk.
func (s *scenario) addDisk(name, path string) place.DiskID {
	s.Helper()
	if err := s.node(name).Disk.Mount().MkdirAll(path, 0o700); err != nil {
		s.Fatal(err)
	}
	r, err := s.node(name).Node().Disks().Add(s.Context(), operator, disks.DiskRequest{Path: path, SameFileSystem: true})
	if err != nil || !r.Done || r.State != "active" {
		s.Fatalf("add disk %s: %+v, %v", path, r, err)
	}
	return r.Disk
}

// disk returns what a node says of one of its disks; its state is empty when the node does not list it.
func (s *scenario) disk(name, path string) disks.DiskReport {
	s.Helper()
	list, err := s.node(name).Node().Disks().List(s.Context())
	if err != nil {
		s.Fatal(err)
	}
	if at := slices.IndexFunc(list, func(d disks.DiskReport) bool { return d.Path == path }); at >= 0 {
		return list[at]
	}
	return disks.DiskReport{}
}

// wantFailedDisks wants a node to tell people of these disks.
func (s *scenario) wantFailedDisks(name string, paths ...string) {
	s.Helper()
	if got, err := s.node(name).Node().Health().Status(s.Context()); err != nil || !slices.Equal(got.FailedDisks, paths) {
		s.Errorf("failed disks of %s: %q, %v; want %q", name, got.FailedDisks, err, paths)
	}
}

// wantSound wants everything readable at every node, and every shard on the disk that its placement names.
func (s *scenario) wantSound(objects []*object) {
	s.Helper()
	if err := s.load.Settle(true); err != nil {
		s.Fatal(err)
	}
	for _, err := range s.load.Check(true) {
		s.Error(err)
	}
	s.wantAllReadable(objects)
}

func (s *scenario) wantAllReadable(objects []*object) {
	s.Helper()
	for _, o := range objects {
		for _, n := range s.load.running() {
			s.wantReadable(n.Name, o)
		}
	}
}

// A node with several disks loses one, has one emptied, one that takes no writes any more and one that hangs. Each site has one node, so only its other disks can take
// what was there.
func TestDisksComeAndGo(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newScenario(t, 71, 3, 1, func(cfg *config.Config) { cfg.Seal.Quiet = config.Duration(2 * time.Second) })
		for _, path := range []string{"/gone", "/old", "/broken", "/stuck"} {
			s.addDisk("a1", path)
		}
		var objects []*object
		fill := func(paths ...string) {
			for slices.ContainsFunc(paths, func(p string) bool { return s.disk("a1", p).State == "active" && s.disk("a1", p).Holds.Shards == 0 }) {
				objects = append(objects, s.sealSome(1)...)
			}
		}
		fill("/gone", "/old", "/broken", "/stuck")

		if err := s.node("a1").Disk.Mount().RemoveAll("/gone"); err != nil {
			t.Fatal(err)
		}
		s.wantAllReadable(objects)
		s.ring.Await("what the lost disk had is made anew", func() bool { return s.disk("a1", "/gone").State == "failed" && s.disk("a1", "/gone").Holds.Shards == 0 })
		s.wantSound(objects)

		r, err := s.node("a1").Node().Disks().Retire(t.Context(), operator, disks.DiskRequest{Disk: "/old"})
		if err != nil || !r.Done || r.Preflight.Shards == 0 || r.Lost != 0 || r.After.Data != r.Now.Data {
			t.Fatalf("retire: %+v, %v", r, err)
		}
		s.ring.Await("the old disk is empty", func() bool {
			left, err := s.node("a1").Disk.Mount().List("/old")
			return s.disk("a1", "/old").State == "retired" && err == nil && len(left) == 0
		})
		s.wantSound(objects)

		s.node("a1").Disk.Watch(func(op Op, name string) error {
			if strings.HasPrefix(name, "/broken/") {
				return syscall.EIO
			}
			return nil
		})
		for s.disk("a1", "/broken").State == "active" {
			objects = append(objects, s.sealSome(1)...)
		}
		s.ring.Await("what the broken disk had is elsewhere", func() bool { return s.disk("a1", "/broken").Holds.Shards == 0 })
		if found := s.node("a1").Node().Health().Doctor(t.Context()).Findings; !slices.ContainsFunc(found, func(f health.Finding) bool { return f.Check == "disk /broken" && f.Health == health.HealthWarn }) {
			t.Errorf("the doctor does not know of the broken disk: %+v", found)
		}
		s.wantSound(objects)

		answer := make(chan struct{})
		s.node("a1").Disk.Watch(func(op Op, name string) error {
			if strings.HasPrefix(name, "/stuck/") {
				<-answer
			}
			return nil
		})
		for s.disk("a1", "/stuck").State == "active" {
			objects = append(objects, s.sealSome(1)...)
		}
		s.ring.Await("what the stuck disk had is elsewhere", func() bool { return s.disk("a1", "/stuck").Holds.Shards == 0 })
		close(answer)
		s.node("a1").Disk.Watch(nil)
		s.wantSound(objects)
		s.ring.Close()
	})
}

// A disk fails, what it held is made anew, and people are told of it until they have done something: it is mounted again and used, or called lost.
func TestFailedDiskIsMissed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newScenario(t, 74, 3, 1, func(cfg *config.Config) {
			defaultWaits(cfg)
			cfg.Seal.Quiet, cfg.Repair.Grace = config.Duration(2*time.Second), config.Duration(time.Minute)
		})
		a := s.node("a1")
		id := s.addDisk("a1", "/b")
		var objects []*object
		for s.disk("a1", "/b").Holds.Shards == 0 {
			objects = append(objects, s.sealSome(1)...)
		}
		unmount := func() {
			if err := a.Disk.Mount().Rename("/b", "/elsewhere"); err != nil {
				t.Fatal(err)
			}
			s.ring.Await("the disk is gone", func() bool { return s.disk("a1", "/b").Gone })
		}
		awaitRebuild := func() {
			held := s.disk("a1", "/b").Holds.Shards
			time.Sleep(50 * time.Second)
			if got := s.disk("a1", "/b").Holds.Shards; got != held || got == 0 || !place.Lost(s.node("b1").Node().Topology())[id] {
				t.Errorf("within the grace the disk has %d of %d shards; want all, and b1 to know of the fault", got, held)
			}
			s.ring.Await("what the disk had is made anew", func() bool { return s.disk("a1", "/b").State != "active" && s.disk("a1", "/b").Holds.Shards == 0 })
			time.Sleep(time.Minute)
			s.wantFailedDisks("a1", "/b")
			if more := a.Node().Health().Doctor(t.Context()).Problems; slices.ContainsFunc(more, func(p health.Problem) bool { return p.Check == "disk /b" }) {
				t.Errorf("the doctor lists the node's own disk again: %+v", more)
			}
			if a.Node().Disks().Rooms() == nil {
				t.Error("the first disk keeps no reserve for the journal")
			}
		}
		unmount()
		awaitRebuild()
		a.Stop()
		a.Start()
		s.ring.AwaitReady()
		if err := a.Disk.Mount().Rename("/elsewhere", "/b"); err != nil {
			t.Fatal(err)
		}
		s.ring.Await("the disk is used again", func() bool { return s.disk("a1", "/b").State == "active" && s.disk("a1", "/b").Disk == id })
		for s.disk("a1", "/b").Holds.Shards == 0 {
			objects = append(objects, s.sealSome(1)...)
		}
		time.Sleep(2 * time.Minute) // what was made anew meanwhile is removed from it
		s.wantSound(objects)

		unmount()
		if r, err := a.Node().Disks().Retire(t.Context(), operator, disks.DiskRequest{Disk: "/b"}); err != nil || !r.Done {
			t.Fatalf("retire a failed disk: %+v, %v", r, err)
		}
		s.ring.Await("the disk is retired", func() bool { return s.disk("a1", "/b").State == "retired" })
		s.wantFailedDisks("a1")
		s.ring.Close()
	})
}

// The disk of a stopped node can be called lost, and be added again. One that was retired is not missed.
func TestNodeWantsItsDisks(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newScenario(t, 72, 1, 1, func(cfg *config.Config) { cfg.Seal.Quiet = config.Duration(2 * time.Second) })
		a := s.node("a1")
		id := s.addDisk("a1", "/b")
		var objects []*object
		for s.disk("a1", "/b").Holds.Shards == 0 {
			objects = append(objects, s.sealSome(1)...)
		}
		a.Stop()
		if err := a.Disk.Mount().Rename("/b", "/elsewhere"); err != nil {
			t.Fatal(err)
		}
		if r, err := disks.LoseDisk(a.Config(), a.Env(), disks.DiskRequest{Disk: "/b"}); err != nil || !r.Done {
			t.Fatalf("call it lost: %+v, %v", r, err)
		}
		a.Start()
		s.ring.AwaitReady()
		s.ring.Await("the ring knows", func() bool { return place.Lost(a.Node().Topology())[id] })
		s.ring.Await("the packs of a ring of one node are out of reach", func() bool { return a.Node().Archive().Repairer().Status().Unreadable > 0 })
		// It was found again.
		if err := a.Disk.Mount().Rename("/elsewhere", "/b"); err != nil {
			t.Fatal(err)
		}
		if r, err := a.Node().Disks().Add(t.Context(), operator, disks.DiskRequest{Path: "/b"}); err != nil || !r.Done || r.Disk != id || r.State != "active" {
			t.Fatalf("take it back: %+v, %v", r, err)
		}
		s.wantSound(objects)
		if _, err := a.Node().Disks().Retire(t.Context(), operator, disks.DiskRequest{Disk: id.String()}); err != nil {
			t.Fatal(err)
		}
		s.ring.Await("the disk is empty", func() bool { return s.disk("a1", "/b").State == "retired" })
		a.Stop()
		if err := a.Disk.Mount().RemoveAll("/b"); err != nil {
			t.Fatal(err)
		}
		a.Start()
		s.ring.AwaitReady()
		s.wantSound(objects)
		s.ring.Close()
	})
}

// Two disks of a running node are mounted in each other's places: nothing is written to the wrong one, and both are used where they are now.
func TestSwappedDisksAreNoticed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newScenario(t, 73, 1, 1, func(cfg *config.Config) { cfg.Seal.Quiet = config.Duration(2 * time.Second) })
		one, two := s.addDisk("a1", "/one"), s.addDisk("a1", "/two")
		var objects []*object
		for s.disk("a1", "/one").Holds.Shards == 0 || s.disk("a1", "/two").Holds.Shards == 0 {
			objects = append(objects, s.sealSome(1)...)
		}
		fs := s.node("a1").Disk.Mount()
		for _, names := range [][2]string{{"/one", "/away"}, {"/two", "/one"}, {"/away", "/two"}} {
			if err := fs.Rename(names[0], names[1]); err != nil {
				t.Fatal(err)
			}
		}
		s.ring.Await("the node knows where its disks are", func() bool {
			a, b := s.disk("a1", "/one"), s.disk("a1", "/two")
			return a.Disk == two && b.Disk == one && a.State == "active" && b.State == "active"
		})
		objects = append(objects, s.sealSome(4)...)
		s.wantSound(objects)
		s.ring.Close()
	})
}

// defaultWaits undoes the short times that a scenario draws.
func defaultWaits(cfg *config.Config) { cfg.Repair.Grace, cfg.Seal.Anew = 0, 0 }

// A node starts without a disk, and then with a read-only one. No shard moves, and no admin acts.
func TestNodeStartsWithoutADisk(t *testing.T) {
	t.Parallel()
	for _, sites := range []int{1, 3} {
		synctest.Test(t, func(t *testing.T) {
			s := newScenario(t, 75, sites, 1, defaultWaits)
			a := s.node("a1")
			s.addDisk("a1", "/b")
			var objects []*object
			for s.disk("a1", "/b").Holds.Shards == 0 {
				objects = append(objects, s.sealSome(1)...)
			}
			held := s.disk("a1", "/b").Holds.Shards
			move := func(from, to string) {
				if err := a.Disk.Mount().Rename(from, to); err != nil {
					t.Fatal(err)
				}
			}
			wantGone := func(why string) {
				t.Helper()
				s.ring.AwaitReady()
				time.Sleep(30 * time.Second)
				if d := s.disk("a1", "/b"); !d.Gone || !strings.Contains(d.Why, why) || d.Holds.Shards != held {
					t.Fatalf("%d sites: got %+v, want %q and %d shards", sites, d, why, held)
				}
				s.wantFailedDisks("a1", "/b")
				objects = append(objects, s.sealOne(7500+len(objects)))
			}
			a.Stop()
			move("/b", "/elsewhere")
			a.Start()
			wantGone("not mounted")

			a.Disk.Watch(func(_ Op, name string) error {
				if strings.HasPrefix(name, "/b/") {
					return syscall.EROFS
				}
				return nil
			})
			move("/elsewhere", "/b")
			wantGone("read-only")
			s.wantAllReadable(objects)
			a.Stop()
			a.Start()
			wantGone("read-only")
			s.wantAllReadable(objects)

			mended := a.Env().Filled().Now()
			a.Disk.Watch(nil)
			s.ring.Await("the disk is used again", func() bool { return s.disk("a1", "/b").State == "active" })
			if scrub, err := a.Node().Archive().Scrubber().Status(); err != nil || scrub.Started.Before(mended) {
				t.Errorf("no scrub began when the read-only disk returned: %+v, %v", scrub, err)
			}
			s.wantFailedDisks("a1")
			s.wantSound(objects)
			s.ring.Close()
		})
	}
}

// A missing disk may hold the packs that were sealed after the backup.
func TestRestoreWaitsForAMissingDisk(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newCalmScenario(t, 76, 1, 1, sealByHand)
		a := s.node("a1")
		key := a.BeginBackups()
		s.addDisk("a1", "/b")
		s.addDisk("a1", "/dead")
		time.Sleep(time.Minute)
		a.Stop()
		s.ring.must(a.Disk.Mount().Rename("/b", "/elsewhere"))
		failWrites(a, "/dead/", func() error { return syscall.EIO })
		a.RestoreInPlace(node.RestoreRequest{Identity: key})
		s.wantError(s.finishRestore(true), "the disk /b of a1 is missing")
		s.ring.must(a.Disk.Mount().Rename("/elsewhere", "/b"))
		time.Sleep(10 * time.Second)
		s.wantError(s.finishRestore(true), "the disk /dead of a1 is missing or has failed")
		_, err := a.Node().Disks().Retire(t.Context(), operator, disks.DiskRequest{Disk: "/dead", Lost: true})
		s.ring.must(err)
		time.Sleep(10 * time.Second)
		s.ring.must(s.finishRestore(false))
		s.ring.Close()
	})
}

// failWrites lets fault decide the result of each change below dir.
func failWrites(n *Node, dir string, fault func() error) {
	n.Disk.Watch(func(_ Op, name string) error {
		if strings.HasPrefix(name, dir) {
			return fault()
		}
		return nil
	})
}

// A disk is slow at one start, goes while it is being retired, and takes no writes at another start.
func TestTroubledDiskOfASingleNode(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newScenario(t, 77, 1, 1, defaultWaits)
		a := s.node("a1")
		id := s.addDisk("a1", "/b")
		var objects []*object
		for s.disk("a1", "/b").Holds.Shards == 0 {
			objects = append(objects, s.sealSome(1)...)
		}
		restart := func(fault func() error) {
			a.Stop()
			failWrites(a, "/b/", fault)
			a.Start()
			s.ring.AwaitReady()
		}
		isActive := func() bool { return s.disk("a1", "/b").State == "active" }

		var probes atomic.Int32
		answer := make(chan struct{})
		restart(func() error { probes.Add(1); <-answer; return nil })
		time.Sleep(time.Minute)
		if d := s.disk("a1", "/b"); !d.Gone || probes.Load() != 1 {
			t.Errorf("got %+v and %d probes, want a disk that may return and one probe", d, probes.Load())
		}
		close(answer)
		s.ring.Await("the slow disk is used", isActive)

		_, err := a.Node().Disks().Retire(t.Context(), operator, disks.DiskRequest{Disk: "/b"})
		s.ring.must(err)
		s.ring.must(a.Disk.Mount().Rename("/b", "/elsewhere"))
		time.Sleep(15 * time.Second)
		if !place.Lost(a.Node().Topology())[id] {
			t.Error("the shards of a missing disk count because it is being retired")
		}
		s.ring.must(a.Disk.Mount().Rename("/elsewhere", "/b"))
		s.ring.Await("the disk is back", isActive)

		restart(func() error { return syscall.EIO })
		s.wantFailedDisks("a1", "/b")
		s.wantAllReadable(objects)
		s.ring.Close()
	})
}

func TestStoppingNodeDeclaresNoDiskFailed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newCalmScenario(t, 78, 3, 1, defaultWaits)
		a := s.node("a1")
		s.addDisk("a1", "/b")
		manager, stopped := a.Node().Disks(), make(chan struct{})
		a.Unplug() // its attempt to hand over the leadership then prolongs the stop
		go func() { a.Stop(); close(stopped) }()
		synctest.Wait()
		began := time.Now()
		s.ring.must(a.Disk.Mount().Rename("/b", "/elsewhere"))
		manager.Wake()
		if <-stopped; time.Since(began) == 0 {
			t.Error("the node had stopped before the disk went")
		}
		if id, err := member.LoadIdentity(a.Disk.Mount(), a.Config().Dir); err != nil || id.Disks[0].Failed != "" {
			t.Errorf("got %+v, %v; want a disk in use", id.Disks, err)
		}
		s.ring.Close()
	})
}
