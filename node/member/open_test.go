package member

import (
	"crypto/rand"
	"errors"
	"log/slog"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"osteon/erasure/place"
	"osteon/node/config"
	"osteon/node/statefile"
	"osteon/raft/vault"
)

// F45: a node that lacks a descriptor at its start fails to start, and gives up no database for that.
func TestF45NoDatabaseIsSetAsideForWantOfDescriptors(t *testing.T) {
	var short atomic.Bool
	fs := errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpOpen && strings.Contains(op.Path, "MANIFEST") && short.Load() {
			return syscall.EMFILE
		}
		return nil
	}))
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	c := newMember(config.Config{Dir: "/n"}, config.Env{FS: fs, Log: slog.New(slog.DiscardHandler), Now: time.Now})
	must(vault.MakeDir(fs, c.Path("vault")))
	root, err := vault.CreateRootKeyFile(fs, c.Path("root.key"), rand.Reader)
	must(err)
	c.vault, err = vault.Create(vault.Config{FS: fs, Dir: c.Path("vault"), Ring: place.RingID{1}, Root: root, Rand: rand.Reader})
	must(err)
	must(errors.Join(c.openCatalog(), c.openLocal()))
	must(errors.Join(c.cat.Close(), c.local.Close()))

	short.Store(true)
	for part, open := range map[string]func() error{"catalog": c.openCatalog, "local": c.openLocal} {
		if err := open(); !errors.Is(err, syscall.EMFILE) || statefile.Exists(fs, c.Path(part+AsideSuffix)) {
			t.Errorf("%s: %v, set aside: %t; want EMFILE and the database where it was", part, err, statefile.Exists(fs, c.Path(part+AsideSuffix)))
		}
	}
}
