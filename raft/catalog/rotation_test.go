package catalog

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

func TestFailedLogRotationIsADiskError(t *testing.T) {
	var armed, reported atomic.Bool
	cfg := testConfig(errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if armed.Load() && op.Kind == errorfs.OpCreate && strings.HasSuffix(op.Path, ".log") {
			return errorfs.ErrInjected
		}
		return nil
	})), "catalog")
	cfg.Failed = func(error) { reported.Store(true) }
	c, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	armed.Store(true)
	if err := c.Rewrite(t.Context()); !errors.Is(err, ErrDisk) || !reported.Load() {
		t.Errorf("Rewrite: got %v, reported %v; want a reported ErrDisk", err, reported.Load())
	}
	if err := c.Close(); !errors.Is(err, ErrDisk) {
		t.Errorf("Close: got %v, want ErrDisk", err)
	}
}
