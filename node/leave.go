package node

import (
	"context"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/node/config"
	"osteon/node/internal/backup"
	"osteon/node/keys"
	"osteon/node/member"
	"osteon/node/statefile"
)

// These are empty files in the node's directory. drainedMarker lasts from the stop of a drained and empty node
// to its next start. removedMarker says that the node has begun to destroy its keys.
const drainedMarker, removedMarker = "drained", "removed"

// leftBehind lists what a removed node would keep of the ring besides root.key. Its shards stay, because their
// keys were in these.
var leftBehind = []string{
	"vault", "link.key", "catalog", "raft", "local", "journal", "cache", "uploads", "former", member.AuditDir, member.ReplacedDir, backup.Dir,
	"keys.age", "audit.age", "audit.more", "audit.kept", "root.key.next",
}

// markDrained notes at a stop that the node holds nothing which the ring needs.
func (n *Node) markDrained(ctx context.Context) {
	if !n.duties.HoldsNothing(ctx) {
		return
	}
	if err := statefile.Write(n.env.FS, n.member.Path(drainedMarker), nil); err != nil {
		n.env.Log.Warn("the node cannot note that it is drained; wipe its disks after its removal", "err", err)
	}
}

// leave destroys the keys of a drained node if why says that the ring has removed it. It returns why the node ends.
// A node that was not drained keeps its keys, because its shards may be the last.
func leave(cfg config.Config, env config.Env, why error) error {
	fs := env.Filled().FS
	drained, removed := fs.PathJoin(cfg.Dir, drainedMarker), fs.PathJoin(cfg.Dir, removedMarker)
	if errors.Is(why, member.ErrExpelled) && statefile.Exists(fs, drained) {
		if err := fs.Rename(drained, removed); err != nil {
			return errors.Join(why, err)
		}
	}
	if !statefile.Exists(fs, removed) {
		return why
	}
	err := errors.Join(statefile.SyncDir(fs, cfg.Dir), destroy(fs, member.RootKeyPath(fs, cfg.Dir)))
	for _, name := range leftBehind {
		err = errors.Join(err, fs.RemoveAll(fs.PathJoin(cfg.Dir, name)))
	}
	if err = errors.Join(err, statefile.SyncDir(fs, cfg.Dir)); err != nil {
		return fmt.Errorf("%w, but its keys were not all destroyed; wipe %s yourself: %w", member.ErrRemoved, cfg.Dir, err)
	}
	next := "disable the service, and delete " + cfg.Dir
	if key := fs.PathJoin(cfg.Dir, keys.RecoveryKeyFile); statefile.Exists(fs, key) {
		next = "move " + key + " into a safe, because it may be the ring's only recovery key; then " + next
	}
	return fmt.Errorf("%w; it was drained, so it has destroyed its keys; %s", member.ErrRemoved, next)
}

// destroy overwrites and removes a small file, if there is one.
func destroy(fs vfs.FS, path string) error {
	info, err := fs.Stat(path)
	if err != nil {
		return nil // it is gone
	}
	f, err := fs.OpenReadWrite(path, vfs.WriteCategoryUnspecified)
	if err == nil {
		_, err = f.WriteAt(make([]byte, info.Size()), 0)
		err = errors.Join(err, f.Sync(), f.Close())
	}
	return errors.Join(err, fs.Remove(path))
}
