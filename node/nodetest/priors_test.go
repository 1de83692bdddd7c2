package nodetest

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dicomtest"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/verdict"
	"osteon/erasure/place"
	"osteon/erasure/room"
	"osteon/node/config"
	"osteon/raft/catalog"
)

func person(name string) catalog.Principal {
	return catalog.Principal{Kind: catalog.PrincipalPerson, Name: name}
}

// priorsRing returns three sites at 2+1 that keep no hot copy for long. Each cache has so many bytes.
func priorsRing(t *testing.T, perSite int, cacheBytes int64) *scenario {
	return newCalmScenario(t, 67, 3, perSite, func(cfg *config.Config) {
		sealByHand(cfg)
		cfg.Survive, cfg.Storage.Compress = place.SurviveSite, new(true)
		cfg.Journal.SegmentBytes, cfg.Journal.HotBytes = 4<<20, cacheBytes
	})
}

// cool drops the hot copies of some objects at every node.
func (s *scenario) cool(objects ...*object) {
	time.Sleep(5 * time.Second)
	for _, n := range s.ring.Nodes() {
		for _, o := range objects {
			n.Node().Archive().Store().Journal().Drop([32]byte(o.version))
		}
	}
}

// prior stores and seals a study of so many slices that do not compress.
func (s *scenario) prior(count, bytes int) (objects []*object) {
	n := s.node("a1").Node()
	for i := range count {
		o := s.noise(bytes)
		if i > 0 {
			o = s.noiseIn(objects[0].study, fmt.Sprintf("%s.1.%d", objects[0].study, 1000+i), bytes)
		}
		sure(putObject(s.Context(), n, o))
		objects = append(objects, o)
	}
	s.ring.must(n.Archive().Sealer().SealNow(s.Context(), objects[0].study))
	s.cool(objects...)
	return objects
}

func (s *scenario) instances(at string, who catalog.Principal, study string) (list []*retrieve.Instance) {
	for in, err := range verdict.Aside(s.node(at).Node().Archive().Instances(s.Context(), who, query.Selection{StudyInstanceUIDs: []string{study}})) {
		s.ring.must(err)
		list = append(list, in)
	}
	return list
}

// look reads an instance as a viewer does: the frame table first.
func (s *scenario) look(at string, who catalog.Principal, in *retrieve.Instance) error {
	a := s.node(at).Node().Archive()
	if _, err := a.Frames(s.Context(), who, in); err != nil {
		return err
	}
	o, err := a.Open(s.Context(), who, in)
	if err != nil {
		return err
	}
	defer o.Close()
	o.RequireHash()
	_, err = o.WriteTo(new(bytes.Buffer))
	return err
}

// scroll looks at the instances in turn, several at a time.
func (s *scenario) scroll(at string, who catalog.Principal, list []*retrieve.Instance, atOnce int) {
	s.Helper()
	var next atomic.Int64
	done := make(chan error)
	for range atOnce {
		go func() {
			var err error
			for i := next.Add(1) - 1; i < int64(len(list)) && err == nil; i = next.Add(1) - 1 {
				err = s.look(at, who, list[i])
			}
			done <- err
		}()
	}
	for range atOnce {
		if err := <-done; err != nil {
			s.Errorf("read at %s: %v", at, err)
		}
	}
}

// shardReads counts the reads of the data of shards. Headers and trailers do not count.
type shardReads struct{ count, bytes atomic.Int64 }

// aTrip is what a read of another node's disk takes. The network takes next to nothing.
const aTrip = 50 * time.Millisecond

func (s *scenario) countReads(reader string) *shardReads {
	reads := new(shardReads)
	s.ring.Net.Lines(Path{}, Path{})
	for _, n := range s.ring.Nodes() {
		n.Disk.reading.Store(new(func(name string, bytes int) {
			if strings.Contains(name, "/shards/") && bytes > 256 {
				reads.count.Add(1)
				reads.bytes.Add(int64(bytes))
				if n.Name != reader {
					time.Sleep(aTrip)
				}
			}
		}))
	}
	return reads
}

func (r *shardReads) take() (count, bytes int64) {
	time.Sleep(3 * time.Second) // the cache may still be fetching ahead
	return r.count.Swap(0), r.bytes.Swap(0)
}

// emptyCache restarts a node without its cache.
func (s *scenario) emptyCache(name string, objects []*object) {
	n := s.node(name)
	n.Stop()
	s.ring.must(n.Disk.Mount().RemoveAll("/osteon/cache"))
	n.Start()
	s.ring.AwaitReady()
	s.cool(objects...)
}

// The test counts round trips as the time of the simulation, in which only they take any.
func (s *scenario) wantFewReads(objects []*object) {
	p := packOf(s.T, s.node("a1").Node(), objects[0].study)
	for _, row := range []struct{ shard, atOnce int }{{0, 1}, {1, 5}, {2, 8}} {
		at := s.ring.Nodes()[slices.IndexFunc(s.ring.Nodes(), func(n *Node) bool { return s.idOf(n.Name) == p.Placement[row.shard].Node })].Name
		s.emptyCache(at, objects)
		reads, list := s.countReads(at), s.instances(at, person("ann"), objects[0].study)
		began := time.Now()
		s.scroll(at, person("ann"), list[:1], 1)
		first := time.Since(began) / aTrip
		s.scroll(at, person("ann"), list[1:], row.atOnce)
		all := time.Since(began) / aTrip
		count, bytes := reads.take()
		s.Logf("%+v: %d and %d round trips, %d reads, %d of %d bytes", row, first, all, count, bytes, p.StreamBytes)
		if first > 3 || all > 8 || count > 15 || 10*bytes > 12*p.StreamBytes {
			s.Errorf("%+v: want at most 3 and 8 round trips, 15 reads, and 1.2 times the bytes", row)
		}
		s.scroll(at, person("bob"), list, row.atOnce)
		time.Sleep(time.Minute) // the warmer looks at the study
		if count, _ := reads.take(); count > 0 {
			s.Errorf("%+v: the second look read %d times", row, count)
		}
	}
}

func TestAColdStudyTakesFewReads(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := priorsRing(t, 1, 1<<30)
		s.wantFewReads(s.prior(100, 133_000))
	})
}

func TestAColdDenseStudyTakesFewReads(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := priorsRing(t, 1, 1<<30)
		var objects []*object
		for i := range 60 {
			objects = append(objects, s.storeImage(s.node("a1"), dicomtest.Image{Syntax: dicom.ExplicitVRLittleEndian, Rows: 512, Columns: 512, Bits: 16}, 100+i))
		}
		s.ring.must(s.node("a1").Node().Archive().Sealer().SealNow(t.Context(), objects[0].study))
		s.awaitDense(objects[0].study)
		s.wantFewReads(objects)
	})
}

func TestEveryKindOfStudyIsReadOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := priorsRing(t, 1, 1<<30)
		for _, kind := range [][2]int{{1, 200_000}, {1, 900_000}, {2, 3_000_000}, {150, 12_000}, {5, 500_000}} {
			objects := s.prior(kind[0], kind[1])
			reads, stored := s.countReads("b1"), packOf(t, s.node("a1").Node(), objects[0].study).StreamBytes
			s.scroll("b1", person("ann"), s.instances("b1", person("ann"), objects[0].study), 5)
			if _, bytes := reads.take(); 10*bytes > 12*stored {
				t.Errorf("%d objects of %d bytes: read %d of %d bytes", kind[0], kind[1], bytes, stored)
			}
		}
	})
}

func TestWhatAPersonHasOpenedStaysAtTheSite(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := priorsRing(t, 2, 1<<30)
		objects := s.prior(20, 133_000)
		list := s.instances("b1", person("ann"), objects[0].study)
		s.scroll("b1", person("ann"), list[7:8], 1)
		time.Sleep(time.Minute)
		reads := s.countReads("b1")
		s.scroll("b2", person("bob"), list, 5)
		if count, _ := reads.take(); count > 2 {
			t.Errorf("the other node of the site read %d times, want only the manifest", count)
		}
		s.ring.Net.Isolate("b")
		s.node("b1").Kill()
		s.node("b1").Start()
		s.cool(objects...)
		time.Sleep(30 * time.Second)
		for _, at := range []string{"b1", "b2"} {
			s.scroll(at, person("bob"), list, 5)
			n := s.node(at).Node()
			if sure(n.Archive().Source().Outage().Affects(t.Context(), n.Catalog().Reader, objects[0].study, "")) {
				t.Errorf("%s calls the study unavailable", at)
			}
		}
	})
}

func (s *scenario) cachedAt(name string) int64 { return s.node(name).Disk.bytesIn("/osteon/cache") }

func TestTheCacheFollowsThePacks(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := priorsRing(t, 1, 1<<30)
		objects := s.prior(12, 133_000)
		a, study := s.node("a1").Node(), objects[0].study
		s.warm(study, "b")
		before := s.filesIn("b1", "/osteon/cache")
		gone := curate.Removal{Study: study, Instances: []string{objects[0].uid, objects[1].uid, objects[2].uid, objects[3].uid}}
		s.ring.must(a.Archive().Delete(t.Context(), personPrincipal, gone, "test", true))
		if sure(a.Archive().Sealer().Reseal(t.Context(), study)) != 1 {
			t.Fatal("no reseal")
		}
		time.Sleep(3 * time.Minute)
		if got, want := s.cachedAt("b1"), packOf(t, a, study).StreamBytes; got < want || slices.Contains(s.filesIn("b1", "/osteon/cache"), before[0]) {
			t.Errorf("after a reseal the cache has %d bytes, want the %d of the new pack alone", got, want)
		}
		s.ring.must(a.Archive().Delete(t.Context(), personPrincipal, curate.Removal{Study: study}, "test", true))
		if time.Sleep(15 * time.Second); s.cachedAt("b1") > 0 {
			t.Errorf("%d bytes of a deleted study are left", s.cachedAt("b1"))
		}
	})
}

func TestADamagedCacheBlamesNoShard(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := priorsRing(t, 1, 1<<30)
		objects := s.prior(12, 133_000)
		list, fs := s.instances("b1", person("ann"), objects[0].study), s.node("b1").Disk.Mount()
		for _, damage := range []func(string){
			func(name string) { sure(sure(fs.OpenReadWrite(name, "")).WriteAt([]byte("damage"), 100)) },
			func(name string) { sure(fs.Create(name, "")) },
			func(name string) { s.ring.must(fs.Remove(name)) },
		} {
			s.warm(objects[0].study, "b")
			for _, name := range s.filesIn("b1", "/osteon/cache") {
				damage(name)
			}
			s.scroll("b1", person("ann"), list, 5)
		}
		if bad := s.node("b1").Node().Archive().Stats().BadShards.Load(); bad > 0 {
			t.Errorf("%d shards were blamed", bad)
		}
	})
}

func TestTheCacheGivesWayToImages(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := priorsRing(t, 1, 1<<30)
		objects := s.prior(12, 133_000)
		s.warm(objects[0].study, "b")
		s.node("b1").Disk.SetFree(9<<30, 100<<30)
		if time.Sleep(10 * time.Second); s.cachedAt("b1") > 0 {
			t.Errorf("the cache keeps %d bytes of a disk that is 91 %% full", s.cachedAt("b1"))
		}
		reads := s.countReads("b1")
		s.scroll("b1", person("ann"), s.instances("b1", person("ann"), objects[0].study), 5)
		if count, _ := reads.take(); count > 15 || s.cachedAt("b1") > 0 {
			t.Errorf("without room, a study took %d reads and left %d bytes", count, s.cachedAt("b1"))
		}
	})
}

func TestTheCacheLeavesTheJournalItsRoom(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const total, free = 10_000_000, 1_500_000
		s := priorsRing(t, 1, 1<<30)
		objects := s.prior(12, 133_000)
		s.node("b1").Disk.measure.Store(new(func(string) vfs.DiskUsage {
			left := uint64(max(0, free-s.cachedAt("b1")))
			return vfs.DiskUsage{TotalBytes: total, UsedBytes: total - left, AvailBytes: left}
		}))
		s.scroll("b1", person("ann"), s.instances("b1", person("ann"), objects[0].study), 5)
		synctest.Wait()
		if spare := (room.Disk{Free: free - s.cachedAt("b1"), Total: total, IsFirst: true}).Spare(); spare < 0 {
			t.Errorf("the cache has taken %d bytes of the journal's room", -spare)
		}
	})
}

func TestAnUnmarkedBulkReadDoesNotFlushTheCache(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := priorsRing(t, 1, 100<<20)
		objects := s.prior(12, 133_000)
		list := s.instances("b1", person("ann"), objects[0].study)
		s.scroll("b1", person("ann"), list, 5)
		for range 8 {
			s.scroll("b1", research, s.instances("b1", research, s.prior(4, 4<<20)[0].study), 1)
		}
		reads := s.countReads("b1")
		s.scroll("b1", person("bob"), list, 5)
		if count, _ := reads.take(); count > 0 {
			t.Errorf("the second look read %d times", count)
		}
	})
}

func TestVerifyReadsTheShardsOfACachedStudy(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := priorsRing(t, 1, 1<<30)
		study := s.prior(3, 133_000)[0].study
		s.warm(study, "b")
		reads := s.countReads("b1")
		report := sure(s.node("b1").Node().Health().Verify(t.Context(), person("ann"), study))
		if _, bytes := reads.take(); report.Good != 3 || bytes < 3*133_000 {
			t.Errorf("%+v after %d bytes of shards", report, bytes)
		}
	})
}
