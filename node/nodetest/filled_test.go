package nodetest

import (
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/dicomsvc/dicom"
	"osteon/erasure"
	"osteon/erasure/place"
	"osteon/node/config"
	"osteon/raft/catalog"
)

// bytesIn returns the size of the files below a directory.
func (d *Disk) bytesIn(dir string) int64 {
	d.mu.Lock()
	tree := d.tree
	d.mu.Unlock()
	tree.mu.Lock()
	defer tree.mu.Unlock()
	var sum func(*inode) int64
	sum = func(n *inode) int64 {
		bytes := n.size
		for _, child := range n.children {
			bytes += sum(child)
		}
		return bytes
	}
	n, err := tree.look(dir)
	if err != nil {
		return 0
	}
	return sum(n)
}

func (n *Node) shardBytes() int64 { return n.Disk.bytesIn("/osteon/shards") }

// shrink gives the disk the size at which its shards fill so many percent. Only shards and the
// journal take room, because at this scale the databases would outweigh them.
func (n *Node) shrink(percent int64) {
	total := n.shardBytes() * 100 / percent
	measure := func(string) vfs.DiskUsage {
		used := min(total, n.shardBytes()+n.Disk.bytesIn("/osteon/journal")+n.Disk.bytesIn("/osteon/cache"))
		return vfs.DiskUsage{TotalBytes: uint64(total), UsedBytes: uint64(used), AvailBytes: uint64(total - used)}
	}
	n.Disk.measure.Store(&measure)
}

// df shows such a disk as 60 % full. Four fifths of its blocks are kept for root. scan fails unless
// the study is stored and sealed.
func TestBlocksKeptForRootDoNotFillADisk(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newCalmScenario(t, 67, 1, 1, func(*config.Config) {})
		n := s.node("a1")
		n.Disk.measure.Store(new(func(string) vfs.DiskUsage {
			return vfs.DiskUsage{TotalBytes: 250 << 30, UsedBytes: 27 << 30, AvailBytes: 18 << 30}
		}))
		time.Sleep(time.Minute)
		s.scan("a1", 20_000)
	})
}

// noise makes a new study that does not compress.
func (s *scenario) noise(bytes int) *object {
	s.load.next++
	return s.noiseIn(fmt.Sprint("2.25.9", s.load.next), fmt.Sprint("2.25.7.", s.load.next), bytes)
}

func (s *scenario) noiseIn(study, uid string, bytes int) *object {
	o := &object{study: study, uid: uid, number: 1}
	o.series = o.study + ".1"
	pixels, d := make([]byte, bytes), new(dicom.Dataset)
	rand.NewChaCha8(sha256.Sum256([]byte(o.uid))).Read(pixels)
	d.SetStrings(dicom.SOPClassUID, objectClass)
	d.SetStrings(dicom.SOPInstanceUID, o.uid)
	d.SetStrings(dicom.StudyInstanceUID, o.study)
	d.SetStrings(dicom.SeriesInstanceUID, o.series)
	d.SetStrings(dicom.PatientID, o.study)
	d.Set(dicom.Element{Tag: dicom.PixelData, VR: dicom.OB, Value: pixels})
	o.data = sure(d.Encode(nil, objectSyntax))
	o.digest = sha256.Sum256(o.data)
	o.version = catalog.VersionOf(o.uid, objectSyntax, o.digest)
	return s.load.remember(o, nil)
}

// scan stores and seals such a study.
func (s *scenario) scan(at string, bytes int) *object {
	s.Helper()
	o, n := s.noise(bytes), s.node(at).Node()
	if result, err := putObject(s.Context(), n, o); err != nil || result.Spooled {
		s.Fatalf("store at %s: spooled %t, %v", at, result.Spooled, err)
	}
	s.load.acked[o.version] = true
	if err := n.Archive().Sealer().SealNow(s.Context(), o.study); err != nil {
		s.Fatalf("seal at %s: %v", at, err)
	}
	return o
}

// filledRing returns three sites whose disks are of unequal size, and 74 to 79 % full.
func filledRing(t *testing.T, perSite int, survive place.Survive) *scenario {
	s := newCalmScenario(t, 66, 3, perSite, func(cfg *config.Config) {
		cfg.Survive, cfg.Repair.Grace = survive, config.Duration(30*time.Second)
		cfg.Journal.SegmentBytes, cfg.Journal.HotBytes = 32<<10, 0 // the disks shrink after the start
	})
	for i := range 60 {
		s.scan(s.ring.Nodes()[i%(3*perSite)].Name, 150_000)
	}
	for i, n := range s.ring.Nodes() {
		n.shrink(int64(79 - i))
	}
	time.Sleep(20 * time.Second)
	return s
}

func TestSiteDownWithFilledDisks(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := filledRing(t, 2, place.SurviveAuto)
		a := s.node("a2")
		before := a.shardBytes()
		s.node("c1").PowerCut(1)
		s.node("c2").PowerCut(1)
		time.Sleep(90 * time.Second)
		for range 2 {
			for _, at := range []string{"a1", "a2", "b1", "b2"} {
				study := sure(s.node(at).Node().Catalog().StudyPacks(t.Context(), s.scan(at, 20_000).study))
				if got := place.Survives(study[0].Geometry, study[0].Placement, nil); got != place.SurviveSiteNode {
					t.Errorf("a new study survives %s", got)
				}
				time.Sleep(time.Second)
			}
		}
		if got := a.Node().Archive().Repairer().Status(); got.Made == 0 || got.NoRoom == 0 || got.NoRoomBytes < int64(got.NoRoom)*50_000 {
			t.Errorf("got %+v, want some shards rebuilt, and the others waiting for room", got)
		}

		s.node("c1").Start()
		s.node("c2").Start()
		s.ring.Await("the room of the outage is given back", func() bool {
			time.Sleep(time.Second)
			for p := range a.Node().Catalog().AllPacks(t.Context()) {
				if p.Geometry.K != 3 || place.Survives(p.Geometry, p.Placement, nil) != place.SurviveSiteNode {
					return false
				}
			}
			return a.shardBytes() < before+8*20_000
		})
		s.finish()
	})
}

func TestNoRebuildWithoutGain(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := filledRing(t, 1, place.SurviveSite)
		s.node("c1").PowerCut(1)
		time.Sleep(time.Minute)
		for _, at := range []string{"a1", "b1"} {
			if got := s.node(at).Node().Archive().Repairer().Status(); got.Made > 0 || got.Stuck != 60 || got.NoRoom > 0 {
				t.Errorf("%s: got %+v, want 60 shards that wait for a node", at, got)
			}
			s.scan(at, 20_000)
		}
		s.finish()
	})
}

// Repair puts both copies at site b, because a1 is short of room. A reseal would bring one back.
func TestResealOfEqualSizeLeavesTheReserve(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newCalmScenario(t, 66, 2, 2, func(cfg *config.Config) {
			cfg.Survive, cfg.Repair.Grace = place.SurviveSite, config.Duration(20*time.Second)
			cfg.Journal.SegmentBytes, cfg.Journal.HotBytes = 32<<10, 0
		})
		for range 30 {
			s.scan("b1", 150_000)
		}
		a := s.node("a1")
		a.shrink(82)
		time.Sleep(20 * time.Second)
		before := a.shardBytes()
		s.node("a2").PowerCut(1)
		if time.Sleep(time.Minute); a.shardBytes() != before {
			t.Errorf("background work took %d bytes of the reserve", a.shardBytes()-before)
		}
		s.scan("a1", 20_000)
	})
}

func TestShardsLeaveTheJournalItsRoom(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := filledRing(t, 1, place.SurviveSite)
		s.node("a1").shrink(86)
		s.node("b1").shrink(50)
		s.node("c1").shrink(50)
		time.Sleep(20 * time.Second)
		for range 40 { // their shards would take another tenth of a1's disk
			s.wantReadable("b1", s.scan("a1", 25_000))
			time.Sleep(time.Second)
		}
	})
}

// a1 has room for 2 % more shards, and the study's shard would take 11 %.
func TestALargeShardLeavesTheJournalItsRoom(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := filledRing(t, 1, place.SurviveSite)
		a, b := s.node("a1"), s.node("b1").Node()
		s.node("b1").shrink(20)
		s.node("c1").shrink(20)
		a.Stop() // so that its journal gets no copy
		large := s.noise(1_200_000)
		sure(putObject(t.Context(), b, large))
		s.load.acked[large.version] = true
		a.shrink(86)
		before := a.shardBytes()
		a.Start()
		s.ring.AwaitReady()
		s.ring.Await("b1 sees a1", func() bool { return b.Member().Topology().Live(s.idOf("a1")) })
		s.ring.must(b.Archive().Sealer().SealNow(t.Context(), large.study))
		if time.Sleep(time.Minute); a.shardBytes() > before+100_000 {
			t.Errorf("a1 took %d bytes of shards", a.shardBytes()-before)
		}
		s.scan("a1", 20_000)
		s.wantReadable("a1", large)
	})
}

// Hot copies fill a1's disk, and each shard is larger than the space that they leave free.
func TestHotCopiesGiveWayToALargeShard(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newCalmScenario(t, 66, 3, 1, func(cfg *config.Config) {
			sealByHand(cfg)
			cfg.Survive, cfg.Journal.SegmentBytes, cfg.Journal.HotBytes = place.SurviveSite, 32<<10, 100<<20
		})
		a, b := s.node("a1"), s.node("b1").Node()
		for range 20 {
			s.scan("a1", 150_000)
		}
		a.Stop() // so that its journal gets no copy
		large := s.noise(1_600_000)
		sure(putObject(t.Context(), b, large))
		a.shrink(30)
		a.Start()
		time.Sleep(20 * time.Second)
		var wasFull atomic.Bool
		a.Disk.Watch(func(Op, string) error {
			u := (*a.Disk.measure.Load())("")
			wasFull.CompareAndSwap(false, erasure.BelowReserve(int64(u.AvailBytes), int64(u.TotalBytes)))
			return nil
		})
		s.ring.must(b.Archive().Sealer().SealNow(t.Context(), large.study))
		if got := packOf(t, b, large.study).Geometry; got.K != 2 || wasFull.Load() {
			t.Errorf("got %v, and a1 was full: %t; want a shard at a1, and room all the time", got, wasFull.Load())
		}
	})
}

// Each of the four old nodes refuses its shard in turn.
func TestASealFindsTheNodesWithRoom(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newCalmScenario(t, 66, 6, 1, func(cfg *config.Config) { sealByHand(cfg); cfg.Survive = place.SurviveSite })
		old := s.ring.Nodes()[2:]
		for _, n := range old {
			n.Stop() // so that its journal gets no copy
		}
		large := s.noise(1_200_000)
		sure(putObject(t.Context(), s.node("a1").Node(), large))
		for _, n := range old {
			n.Disk.SetFree(130_000, 1_000_000)
			n.Start()
		}
		time.Sleep(30 * time.Second)
		s.ring.must(s.node("a1").Node().Archive().Sealer().SealNow(t.Context(), large.study))
		if got := packOf(t, s.node("a1").Node(), large.study).Geometry; got.N() != 2 {
			t.Errorf("got %v, want a copy at each node with room", got)
		}
	})
}
