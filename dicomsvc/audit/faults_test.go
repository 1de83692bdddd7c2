package audit

import (
	"errors"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

// crashed returns the disk of a node that lost power, with three entries in a table and one in
// Pebble's log.
func crashed(t *testing.T) *vfs.MemFS {
	fs := vfs.NewCrashableMem()
	s := fill(t, openAt(t, fs, "audit"), "a", 3)
	must(t, s.db.Flush())
	add(t, s, read(3))
	return fs.CrashClone(vfs.CrashCloneCfg{})
}

// The disk stops taking writes at each point of a start, a commit and a stop.
func TestADiskThatFailsAtAnyPointLosesNoRecord(t *testing.T) {
	disk := crashed(t)
	for point, reached := int64(0), true; reached; point++ {
		var writes atomic.Int64
		fs := disk.CrashClone(vfs.CrashCloneCfg{})
		s := Open(Config{Dir: "audit", FS: errorfs.Wrap(fs, errorfs.InjectorFunc(func(op errorfs.Op) error {
			if op.Kind.ReadOrWrite() == errorfs.OpIsWrite && writes.Add(1) > point {
				return syscall.EIO
			}
			return nil
		}))})
		want := int64(4)
		if _, err := s.Append(read(4)); err == nil && s.Sync(t.Context()) == nil {
			want++
		}
		_ = s.Close()
		reached = writes.Load() > point

		s = openAt(t, fs.CrashClone(vfs.CrashCloneCfg{}), "audit")
		if h, _ := s.Head("a"); h.Size < want || s.Damage() != nil {
			t.Fatalf("write %d failed: %d entries, want %d; damage %v", point, h.Size, want, s.Damage())
		}
		must(t, s.Close())
	}
}

// One failed operation is no reason to set the records aside.
func TestAPassingDiskErrorIsNoDamage(t *testing.T) {
	disk := crashed(t)
	for point, reached := int64(1), true; reached; point++ {
		var ops atomic.Int64
		fs := disk.CrashClone(vfs.CrashCloneCfg{})
		s := Open(Config{Dir: "audit", FS: errorfs.Wrap(fs, errorfs.InjectorFunc(func(errorfs.Op) error {
			if ops.Add(1) == point {
				return syscall.EIO
			}
			return nil
		}))})
		reached = ops.Load() >= point
		if _, err := fs.Stat("audit.damaged.1"); err == nil {
			t.Errorf("operation %d failed, and the store was set aside: %v; %v", point, s.Damage(), s.Err())
		}
		_ = s.Close()
	}
}

func TestNoDamagedFileKeepsTheStoreFromWorking(t *testing.T) {
	disk := crashed(t)
	names, err := disk.List("audit")
	must(t, err)
	for _, name := range names {
		for _, how := range []string{"removed", "emptied", "overwritten"} {
			t.Run(name+" "+how, func(t *testing.T) {
				fs, path := disk.CrashClone(vfs.CrashCloneCfg{}), "audit/"+name
				must(t, fs.Remove(path))
				if how != "removed" {
					f, err := fs.Create(path, vfs.WriteCategoryUnspecified)
					must(t, err)
					if how == "overwritten" {
						_, err = f.Write([]byte("this is not what Pebble wrote here, and it is longer than any footer of a table"))
					}
					must(t, errors.Join(err, f.Close()))
				}
				fill(t, openAt(t, fs, "audit"), "b", 1)
			})
		}
	}
}
