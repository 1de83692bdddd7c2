package member

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"osteon/erasure/place"
	"osteon/node/config"
	"osteon/node/internal/backup"
	"osteon/node/rootkey"
	"osteon/node/statefile"
	"osteon/raft/vault"
)

// This file gives a node its old directory back. Shards, journal and backup stay as they are. The mark is
// not DIR/unfinished, because init and join empty a directory that has that one.

const (
	reclaimingFile = "restoring"
	// ReplacedDir holds the files that a restore in place has replaced.
	ReplacedDir = "before-restore"
)

// replaced begins with the file without which the node does not start.
var replaced = []string{
	"node", "unfinished", "vault", "link.key", "catalog", "raft", "local", AuditDir, FormerDir,
	"catalog" + AsideSuffix, "raft" + AsideSuffix, "local" + AsideSuffix, "keys.age", "audit.age", "audit.more", "audit.sizes", "capacity.history",
}

// Claim keeps other processes from a node's directory until the result is closed.
func Claim(cfg config.Config, env config.Env) (io.Closer, error) {
	if err := vault.MakeDir(env.FS, cfg.Dir); err != nil {
		return nil, fmt.Errorf("make %s: %w", cfg.Dir, err)
	}
	lock, err := env.FS.Lock(env.FS.PathJoin(cfg.Dir, "lock"))
	if err != nil {
		return nil, fmt.Errorf("%w: another process uses %s; stop the node first: %w", config.ErrUsage, cfg.Dir, err)
	}
	return lock, nil
}

// Former returns who the node in a directory was, or nil if no file says so. It returns config.ErrUsage
// if that was not the named node of the ring.
func Former(cfg config.Config, env config.Env, ring place.RingID, name string, site place.SiteID) (*Identity, error) {
	for _, dir := range []string{cfg.Dir, env.FS.PathJoin(cfg.Dir, backup.Dir)} {
		switch id, err := LoadIdentity(env.FS, dir); {
		case err != nil:
		case id.Ring != ring:
			return nil, fmt.Errorf("%w: %s belongs to ring %s, and not to ring %s; check which disk is mounted there", config.ErrUsage, dir, id.Ring, ring)
		case id.Name != name || id.Site != site:
			return nil, fmt.Errorf("%w: %s belongs to another node; run the command with --name %s --site %s", config.ErrUsage, dir, id.Name, id.Site)
		default:
			return &id, nil
		}
	}
	return nil, nil
}

// succeed gives a new identity the IDs and the disks of the former one, which may be nil.
func (id *Identity) succeed(former *Identity) {
	if former == nil {
		return
	}
	id.Node, id.Disk, id.Boot, id.Disks = former.Node, former.Disk, former.Boot, slices.Clone(former.Disks)
	for i := range id.Disks {
		id.Disks[i].Unmarked = true
	}
}

// beginReclaim moves a former node's files to ReplacedDir, or removes those of an interrupted attempt.
func beginReclaim(ctx context.Context, cfg config.Config, env config.Env) (err error) {
	fs := env.FS
	mark, aside := fs.PathJoin(cfg.Dir, reclaimingFile), fs.PathJoin(cfg.Dir, ReplacedDir, env.Now().UTC().Format("20060102T150405.000Z"))
	moved := slices.Clone(replaced)
	if statefile.Exists(fs, mark) {
		for _, name := range replaced {
			err = errors.Join(err, fs.RemoveAll(fs.PathJoin(cfg.Dir, name)))
		}
	}
	if _, unread := rootkey.New(cfg.RootKey, env).Open(ctx, RootKeyPath(fs, cfg.Dir)); unread != nil {
		moved = append(moved, "root.key", "root.key.next")
	}
	for _, name := range moved {
		if from := fs.PathJoin(cfg.Dir, name); err == nil && statefile.Exists(fs, from) {
			err = errors.Join(vault.MakeDir(fs, aside), fs.Rename(from, fs.PathJoin(aside, name)), statefile.SyncDir(fs, aside))
		}
	}
	if err = errors.Join(err, statefile.SyncDir(fs, cfg.Dir)); err != nil {
		return fmt.Errorf("set the former node's files aside: %w", err)
	}
	return statefile.Write(fs, mark, nil)
}

func finishReclaim(cfg config.Config, env config.Env) error {
	return errors.Join(env.FS.Remove(env.FS.PathJoin(cfg.Dir, reclaimingFile)), statefile.SyncDir(env.FS, cfg.Dir))
}
