package keys

import (
	"errors"
	"strings"
	"sync"
	"testing"

	"filippo.io/age"
	"golang.org/x/sync/errgroup"

	"osteon/node/config"
	"osteon/node/member"
)

// The loop of the escrow writes a table, and so does whoever is about to destroy keys.
func TestKeyTablesAreWrittenOneAfterTheOther(t *testing.T) {
	k := openKeeper(t)
	pair, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}
	var both errgroup.Group
	for range 2 {
		both.Go(func() (err error) {
			for range 10 {
				err = errors.Join(err, k.writeEscrow(t.Context(), []string{pair.Recipient().String()}))
			}
			return err
		})
	}
	if err := both.Wait(); err != nil {
		t.Error(err)
	}
}

// Certificates of erasures name every export of the keys, also those that were made at the same time.
func TestExportsOfKeysAreAllNoted(t *testing.T) {
	k := openKeeper(t)
	const exports = 8
	var all sync.WaitGroup
	for range exports {
		all.Go(func() { k.NoteExport(t.Context(), k.m.System()) })
	}
	all.Wait()
	if noted, err := k.cat.Setting("ring/key-exports"); err != nil || len(strings.Fields(string(noted))) != exports {
		t.Errorf("%d of %d exports are noted: %v", len(strings.Fields(string(noted))), exports, err)
	}
}

// openKeeper creates a ring of one node, and returns the keeper of that node.
func openKeeper(t *testing.T) *Keeper {
	t.Helper()
	cfg, env := config.Config{Dir: t.TempDir()}, config.Env{}.Filled()
	cfg.Link.Listen = "127.0.0.1:0"
	cfg.Fill()
	if _, err := member.Create(t.Context(), cfg, env, member.CreateRequest{RingName: "r", NodeName: "a1", Site: "a", Seed: NewSeed(SeedConfig{})}); err != nil {
		t.Fatal(err)
	}
	m, err := member.Open(cfg, env)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := m.Close(); err != nil {
			t.Error(err)
		}
	})
	return New(m, Config{})
}
