package erasure

import (
	"context"
	"errors"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"osteon/erasure/place"
	"osteon/erasure/shard"
	"osteon/raft/vault"
)

// Whoever finds that a disk does not answer any more hears why, also in the moment in which that is noticed.
func TestReadersOfSilentDisksHearWhy(t *testing.T) {
	s := &Store{}
	for range 2000 {
		d := &disk{id: place.DiskID{1}, mark: "mark", failed: func(place.DiskID, error) {}}
		never := make(chan struct{})
		noticed := make(chan struct{})
		go func() {
			defer close(noticed)
			_, _ = ask(d, time.Nanosecond, func() (int, error) { <-never; return 0, nil })
		}()
		for !d.silent.Load() {
		}
		if _, err := s.openOn(d, place.PackID{}, place.EncodeID{}, 0); !errors.Is(err, errDiskSilent) {
			t.Fatalf("got %v, want %v", err, errDiskSilent)
		}
		close(never)
		<-noticed
	}
}

// sleepySink takes long to commit.
type sleepySink struct {
	ShardSink
	takes time.Duration
}

func (sleepySink) WriteCell(context.Context, []byte) error { return nil }

func (s sleepySink) Commit(context.Context, int64) (shard.Root, error) {
	time.Sleep(s.takes)
	return shard.Root{}, nil
}

// A disk that needs minutes to sync a large shard and to read it again is slow, not dead.
func TestLargeShardsTakeTheirTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := &disk{id: place.DiskID{1}, mark: "mark", failed: func(_ place.DiskID, err error) { t.Error(err) }}
		cell := make([]byte, shard.CellBytesMax)
		const cells, rate = 4096, 30 // MiB, MiB a second
		w := diskSink{disk: d, sink: sleepySink{takes: 2 * cells / rate * time.Second}}
		for range cells {
			if err := w.WriteCell(t.Context(), cell); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := w.Commit(t.Context(), 0); err != nil {
			t.Error(err)
		}
	})
}

// stuckFS is a file system whose drive gets stuck on one kind of question: "stat", "list", "read" or "room".
type stuckFS struct {
	vfs.FS
	stuck  atomic.Value // string
	answer chan struct{}
}

func (s *stuckFS) ask(what string) {
	if s.stuck.Load() == what {
		<-s.answer
	}
}

func (s *stuckFS) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	f, err := s.FS.Open(name, opts...)
	return stuckFile{f, s}, err
}

func (s *stuckFS) Stat(name string) (vfs.FileInfo, error) {
	s.ask("stat")
	return s.FS.Stat(name)
}

func (s *stuckFS) List(dir string) ([]string, error) {
	s.ask("list")
	return s.FS.List(dir)
}

func (s *stuckFS) GetDiskUsage(path string) (vfs.DiskUsage, error) {
	s.ask("room")
	return s.FS.GetDiskUsage(path)
}

type stuckFile struct {
	vfs.File
	fs *stuckFS
}

func (f stuckFile) ReadAt(p []byte, off int64) (int, error) {
	if len(p) > 1000 { // neither header nor trailer
		f.fs.ask("read")
	}
	return f.File.ReadAt(p, off)
}

// A disk is used while its directories are still being listed. What a crash left is removed, but not a shard that was begun meanwhile, under such a name too.
func TestSweepRunsBesideWriters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := openStores(t, "a", testAck).nodes[0]
		home, id := s.cfg.FS, place.DiskID{9}
		header := func(i byte) shard.Header {
			return EncodeSpec{Ring: s.cfg.Ring, Pack: place.PackID{i}, Encode: place.EncodeID{i}, Geometry: place.Geometry{K: 1}}.Header(0)
		}
		for i := range byte(2) {
			if _, err := shard.Create(home, "more/shards", header(1+i)); err != nil { // left behind as by a crash
				t.Fatal(err)
			}
		}
		mark, err := home.Create("more/mark", "")
		if err != nil || mark.Close() != nil {
			t.Fatal(err)
		}
		slow := &stuckFS{FS: home, answer: make(chan struct{})}
		slow.stuck.Store("list")
		s.cfg.FS = slow
		if err := s.AddDisk(Disk{ID: id, Dir: "more", Mark: "more/mark"}); err != nil {
			t.Fatal(err)
		}
		var sinks []ShardSink
		for i := range byte(2) {
			sink, err := s.newLocalSink(id, header(2+i), 1)
			if err != nil {
				t.Fatal(err)
			}
			sinks = append(sinks, sink)
		}
		close(slow.answer)
		synctest.Wait()
		for _, sink := range sinks {
			err := sink.WriteCell(t.Context(), make([]byte, 64))
			if _, cerr := sink.Commit(t.Context(), 64); err != nil || cerr != nil {
				t.Errorf("a shard begun during the sweep: %v, %v", err, cerr)
			}
		}
		for name, err := range shard.Unfinished(t.Context(), home, "more/shards") {
			t.Errorf("left behind: %v, %v", name, err)
		}
	})
}

// Nobody waits for ever for a disk that stops to answer in the middle of a shard, or when it is asked for names.
func TestReadsOfStuckDisksEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := openStores(t, "abc", testAck)
		ref, roots := m.sealPack(place.Geometry{K: 1, M: 2}, 3_000_000)
		s := m.nodes[0]
		home := s.cfg.FS
		further := func(name string) (place.DiskID, *stuckFS) {
			stuck := &stuckFS{FS: home, answer: make(chan struct{})}
			id := place.DiskID{name[0]}
			if err := vault.MakeDir(home, name); err != nil {
				t.Fatal(err)
			}
			mark, err := home.Create(name+"/mark", "")
			if err == nil {
				err = mark.Close()
			}
			if err != nil {
				t.Fatal(err)
			}
			s.cfg.FS = stuck
			defer func() { s.cfg.FS = home }()
			if err := s.AddDisk(Disk{ID: id, Dir: name, Mark: name + "/mark"}); err != nil {
				t.Fatal(err)
			}
			return id, stuck
		}
		rebuild := func(on place.DiskID) error {
			return s.Rebuild(t.Context(), RebuildSpec{Pack: ref, Index: 0, Root: roots[0], Disk: on, Generation: 1})
		}

		id, stuck := further("room")
		stuck.stuck.Store("room")
		if err := rebuild(id); !errors.Is(err, ErrDiskFailed) {
			t.Errorf("rebuild on a disk that does not tell its room: %v, want %v", err, ErrDiskFailed)
		}
		close(stuck.answer)

		id, stuck = further("x")
		if err := rebuild(id); err != nil {
			t.Fatal(err)
		}
		stuck.stuck.Store("read")
		if err := rebuild(id); !errors.Is(err, ErrDiskFailed) {
			t.Errorf("rebuild on the stuck disk: %v, want %v", err, ErrDiskFailed)
		}
		if err := rebuild(s.node.Disk); err != nil {
			t.Errorf("rebuild beside the stuck disk: %v", err)
		}
		close(stuck.answer)

		for what, read := range map[string]func(place.DiskID) error{
			"stat": func(id place.DiskID) error { _, err := s.HasShard(id, ref.Encode, 0); return err },
			"list": func(place.DiskID) error { _, err := s.Shards(ref.Encode[0]); return err },
		} {
			id, stuck := further(what)
			if err := rebuild(id); err != nil {
				t.Fatal(err)
			}
			stuck.stuck.Store(what)
			if err := read(id); !errors.Is(err, ErrDiskFailed) {
				t.Errorf("%s: %v, want %v", what, err, ErrDiskFailed)
			}
			close(stuck.answer)
		}
	})
}

// F45: a disk has not failed because the process could not open its mark; it has when the drive refuses that.
func TestF45DiskOutlastsALackOfDescriptors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := openStores(t, "a", testAck).nodes[0]
		if err := vault.MakeDir(s.cfg.FS, "disk"); err != nil {
			t.Fatal(err)
		}
		mark, err := s.cfg.FS.Create("disk/mark", "")
		if err != nil {
			t.Fatal(err)
		}
		defer mark.Close()
		var refusal atomic.Uintptr
		home := s.cfg.FS
		s.cfg.FS = errorfs.Wrap(home, errorfs.InjectorFunc(func(op errorfs.Op) error {
			if errno := syscall.Errno(refusal.Load()); errno != 0 && op.Path == "disk/mark" {
				return errno
			}
			return nil
		}))
		err = s.AddDisk(Disk{ID: place.DiskID{1}, Dir: "disk", Mark: "disk/mark"})
		if s.cfg.FS = home; err != nil {
			t.Fatal(err)
		}
		for _, errno := range []syscall.Errno{syscall.EMFILE, syscall.ENFILE, 0, syscall.EIO} {
			refusal.Store(uintptr(errno))
			if failed := s.Disks()[1].Failed; (failed != nil) != (errno == syscall.EIO) {
				t.Errorf("with errno %d the disk has failed for: %v", errno, failed)
			}
		}
	})
}
