package ring

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

// A node that stops waits for its rewrite, so a rewrite must not stay in a stuck database.
func TestRewriteReturnsAfterAFailedLogRotation(t *testing.T) {
	var armed, reported atomic.Bool
	cfg := storeConfig(vfs.NewMem())
	cfg.FS = errorfs.Wrap(cfg.FS, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if armed.Load() && op.Kind == errorfs.OpCreate && strings.HasSuffix(op.Path, ".log") {
			return errorfs.ErrInjected
		}
		return nil
	}))
	s, err := openLogStore(cfg, func(err error) { reported.Store(errors.Is(err, ErrDisk)) })
	if err != nil {
		t.Fatal(err)
	}
	armed.Store(true)
	if err := s.rewrite(t.Context()); !errors.Is(err, ErrDisk) || !reported.Load() {
		t.Errorf("rewrite: got %v, reported %v; want a reported ErrDisk", err, reported.Load())
	}
	if err := s.close(); !errors.Is(err, errorfs.ErrInjected) {
		t.Errorf("close: got %v, want the disk's error", err)
	}
}
