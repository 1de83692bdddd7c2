package engine

import (
	"errors"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

func TestGuardReleasesEveryWriter(t *testing.T) {
	var armed atomic.Bool
	fs := errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if armed.Load() && strings.HasSuffix(op.Path, ".log") {
			return errorfs.ErrInjected
		}
		return nil
	}))
	db, guard, err := OpenGuarded("/db", options(fs))
	if err != nil {
		t.Fatal(err)
	}
	for _, abort := range []func(){runtime.Goexit, func() { panic("disk") }} {
		if err := guard.Do(func() error { abort(); return nil }); !errors.Is(err, ErrAborted) {
			t.Errorf("an aborted write: got %v, want ErrAborted", err)
		}
	}
	armed.Store(true)
	var writers sync.WaitGroup
	for range 4 { // one gets stuck in the rotation, and the others wait for its lock
		writers.Go(func() {
			if err := guard.Do(db.Flush); !errors.Is(err, errorfs.ErrInjected) || guard.Stuck() == nil {
				t.Errorf("got %v, want the disk's error and a stuck database", err)
			}
		})
	}
	writers.Wait()
}
