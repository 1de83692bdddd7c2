package member

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/node/config"
	"osteon/node/rootkey"
	"osteon/raft/vault"
)

// A sealed node asks for its key again after unsealPauseMin, and then ever more rarely.
const (
	unsealPauseMin = 500 * time.Millisecond
	unsealPauseMax = 15 * time.Second
)

// NoteOnRootKey tells the admin of a new node what to do with its root key file.
func NoteOnRootKey(cfg config.Config) string { return cmp.Or(rootkey.Note(cfg.RootKey), RootKeyNote) }

// RootKeyState says what locks the root key.
func (m *Member) RootKeyState() rootkey.State { return m.root.State(m.vault) }

// moveRootKey follows a change of the setting root_key. It waits until the upgrade is finalized,
// because the release before cannot read a locked file.
func (m *Member) moveRootKey(ctx context.Context) {
	m.root.Run(ctx, m.vault, func() bool { return m.cat.Reached(rootkey.Edition) })
}

// openVault returns a *rootkey.SealedError if the root key may yet arrive.
func (m *Member) openVault(ctx context.Context) error {
	root, err := m.root.Open(ctx, RootKeyPath(m.env.FS, m.cfg.Dir))
	if err != nil {
		err = fmt.Errorf("open root key: %w: restore this one file from where its copy is kept; without it nothing in %s can be read, and the node must be replaced: remove it from the ring and join again in an empty directory", err, m.cfg.Dir)
		if errors.Is(err, vault.ErrNotFound) { // its medium may not be attached yet
			err = &rootkey.SealedError{Brief: "root.key is missing", Err: err}
		}
		return cmp.Or(m.root.Sealed(), err)
	}
	vcfg := vaultConfig(m.cfg.Dir, m.env, m.id.Ring, root)
	vcfg.Damaged, vcfg.Epoch = m.fence.fileDamaged, m.id.KeyEpoch
	m.vault, err = vault.Open(vcfg)
	if sealed := m.root.Sealed(); sealed != nil && errors.Is(err, vault.ErrWrongRoot) { // a move was interrupted
		return sealed
	}
	if err != nil {
		return fmt.Errorf("open vault: %w: restore root.key and vault from the same backup of this node; without one, remove the node from the ring and join again in an empty directory", err)
	}
	return nil
}

// AwaitRootKey holds the directory of a sealed node, and asks for its root key until the key arrives
// or ctx ends. It then returns nil. It tells sealed the cause of each failed attempt. An error
// means that waiting cannot help. env must be filled.
func AwaitRootKey(ctx context.Context, cfg config.Config, env config.Env, sealed func(*rootkey.SealedError)) (err error) {
	m := newMember(cfg, env)
	defer func() { err = errors.Join(err, m.Close()) }()
	if m.id, err = LoadIdentity(env.FS, cfg.Dir); err != nil {
		return err
	}
	if m.lock, err = env.FS.Lock(m.Path("lock")); err != nil {
		return fmt.Errorf("lock %s: another process serves this directory: %w", cfg.Dir, err)
	}
	for pause := unsealPauseMin; ; pause = min(2*pause, unsealPauseMax) {
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(pause):
		}
		err := m.openVault(ctx)
		if ctx.Err() != nil {
			return nil
		}
		var why *rootkey.SealedError
		if !errors.As(err, &why) {
			return err
		}
		sealed(why)
	}
}

// RootKeyIsElsewhere reports whether root.key in dir is a symbolic link. Its target may be on a
// medium that is not attached now.
func RootKeyIsElsewhere(fs vfs.FS, dir string) bool {
	if fs != vfs.Default {
		return false
	}
	_, err := os.Readlink(fs.PathJoin(dir, "root.key"))
	return err == nil
}
