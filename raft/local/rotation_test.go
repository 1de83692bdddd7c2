package local

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

func TestFailedLogRotationFences(t *testing.T) {
	for name, fault := range map[string]struct {
		kind   errorfs.OpKind
		suffix string
	}{
		"write the old log's end": {errorfs.OpFileWrite, ".log"},
		"sync the old log":        {errorfs.OpFileSyncData, ".log"},
		"create the new log":      {errorfs.OpCreate, ".log"},
		"sync the directory":      {errorfs.OpFileSync, "local"},
	} {
		t.Run(name, func(t *testing.T) {
			var armed atomic.Bool
			disk := vfs.NewCrashableMem()
			faulty := errorfs.Wrap(disk, errorfs.InjectorFunc(func(op errorfs.Op) error {
				if armed.Load() && op.Kind == fault.kind && strings.HasSuffix(op.Path, fault.suffix) {
					return errorfs.ErrInjected
				}
				return nil
			}))
			var reports atomic.Int32
			d, err := Open(Config{FS: faulty, Dir: "/local", Failed: func(error) { reports.Add(1) }})
			must(t, err)
			must(t, d.Put("kept", []byte("yes")))

			armed.Store(true)
			err = d.Put("large", make([]byte, ValueBytesMax)) // exceeds the first memtable
			if !errors.Is(err, ErrFenced) || !strings.Contains(err.Error(), "write-ahead log: injected") {
				t.Errorf("got %v, want ErrFenced with the cause", err)
			}
			if reports.Load() != 1 {
				t.Errorf("the owner got %d reports, want 1", reports.Load())
			}
			must(t, d.Close())

			restarted := open(t, disk.CrashClone(vfs.CrashCloneCfg{}), "/local")
			if value, err := restarted.Get("kept"); string(value) != "yes" {
				t.Errorf("after a restart: got %q, %v", value, err)
			}
		})
	}
}
