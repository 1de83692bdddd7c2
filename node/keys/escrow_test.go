package keys

import (
	"errors"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"filippo.io/age"
	"golang.org/x/sync/errgroup"

	"osteon/node/config"
	"osteon/node/member"
	"osteon/raft/setting"
)

// The loop of the escrow writes a table, and so does whoever is about to destroy keys.
func TestKeyTablesAreWrittenOneAfterTheOther(t *testing.T) {
	k := openKeeper(t)
	//lint:ignore SA1019 The recovery keys of all releases are X25519 keys.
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

func TestEachDecisionMakesTheTableDue(t *testing.T) {
	k := openKeeper(t)
	k.NoteExport(t.Context(), k.m.System())
	last, err1 := k.escrowDue(escrowed{})
	last.at, last.rest = k.env.Now().Add(-escrowEvery), escrowEvery
	k.NoteExport(t.Context(), k.m.System())
	now, err2 := k.escrowDue(last)
	if err := errors.Join(err1, err2); err != nil || now == last {
		t.Errorf("no table is due after a change of a setting: %v", err)
	}
}

func TestLargeBackupsAreRewrittenRarely(t *testing.T) {
	k := openKeeper(t)
	for _, tt := range []struct {
		edition      int
		size         int64
		byTime, want time.Duration
	}{
		{5, 1 << 28, time.Minute, time.Minute},
		{6, 1 << 10, 0, escrowEvery},
		{6, 1 << 28, time.Minute, 6 * time.Hour},
		{6, 1 << 31, 100 * time.Hour, restMax},
	} {
		path := k.m.Path(AuditFile)
		err := errors.Join(k.m.Do(t.Context(), k.m.System(), setting.Edition.Put(tt.edition)), os.WriteFile(path, nil, 0o600), os.Truncate(path, tt.size))
		if got := k.restAfter(AuditFile, tt.byTime); err != nil || got != tt.want {
			t.Errorf("%+v: got %s, %v", tt, got, err)
		}
	}
}
