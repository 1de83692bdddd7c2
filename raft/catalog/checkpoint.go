package catalog

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/raft/engine"
)

// Checkpoint writes the applied state into dir, which must not exist, as a database of its own:
// hard links where the file system has them. A stopped catalog makes none.
func (c *Catalog) Checkpoint(dir string) error {
	if err := c.Fault(); err != nil {
		return fmt.Errorf("checkpoint the catalog: %w", err)
	}
	db, err := c.use()
	if err != nil {
		return err
	}
	defer db.release()
	err = db.guarded(func() error { return db.Checkpoint(dir, pebble.WithFlushedWAL()) })
	if errors.Is(err, ErrDisk) {
		c.stop(err)
	}
	if err != nil {
		return fmt.Errorf("checkpoint the catalog: %w", err)
	}
	return nil
}

// Restore replaces the state by the checkpoint in dir, which stays as it is. Reads under way go on
// over the old state. On an error the old state stays.
func (c *Catalog) Restore(dir string) error {
	c.mu.Lock()
	generation, cache := c.generation+1, c.cache
	if c.db == nil {
		c.mu.Unlock()
		return ErrClosed
	}
	cache.Ref() // Close may come meanwhile
	c.mu.Unlock()
	defer cache.Unref()
	to := c.cfg.FS.PathJoin(c.cfg.Dir, databaseName(generation))
	db, applied, err := c.adopt(dir, to, cache)
	if err != nil {
		return fmt.Errorf("restore the catalog: %w", firstError(err, c.cfg.FS.RemoveAll(to)))
	}
	c.mu.Lock()
	defer c.mu.Unlock() // held over the marker's fsync: Close closes the marker
	if err = ErrClosed; c.db != nil {
		err = c.marker.Move(databaseName(generation))
	}
	if err != nil {
		return fmt.Errorf("restore the catalog: %w", firstError(err, db.retire()))
	}
	old, shared := c.db, c.shared
	c.writes.Add(1)
	c.db, c.shared, c.generation, c.applied, c.fault = db, nil, generation, applied, nil
	c.writes.Add(1)
	c.watcher.Load().note(nil)
	c.advance()
	return firstError(shared.close(), dropMark(c), old.retire())
}

// adopt copies a checkpoint to another directory and opens it there.
func (c *Catalog) adopt(from, to string, cache *pebble.Cache) (*database, uint64, error) {
	fs := c.cfg.FS
	if err := fs.RemoveAll(to); err != nil {
		return nil, 0, err
	}
	if err := copyDatabase(fs, from, to); err != nil {
		return nil, 0, err
	}
	db, err := openDatabase(c.cfg, to, cache)
	if err != nil {
		return nil, 0, err
	}
	applied, err := begin(db)
	if err != nil {
		return nil, 0, firstError(err, db.Close())
	}
	return db, applied, nil
}

// copyDatabase links tables, which never change, and copies all other files.
func copyDatabase(fs vfs.FS, from, to string) error {
	names, err := fs.List(from)
	if err != nil {
		return fmt.Errorf("list the checkpoint: %w", err)
	}
	if err := fs.MkdirAll(to, 0o700); err != nil {
		return err
	}
	for _, name := range names {
		source, target := fs.PathJoin(from, name), fs.PathJoin(to, name)
		if strings.HasSuffix(name, ".sst") {
			err = vfs.LinkOrCopy(fs, source, target)
		} else {
			err = vfs.Copy(fs, source, target)
		}
		if err != nil {
			return fmt.Errorf("copy the checkpoint: %w", err)
		}
	}
	for _, dir := range []string{to, fs.PathDir(to)} {
		if err := syncDir(fs, dir); err != nil {
			return fmt.Errorf("sync the checkpoint: %w", err)
		}
	}
	return nil
}

func syncDir(fs vfs.FS, dir string) error {
	d, err := fs.OpenDir(dir)
	if err != nil {
		return err
	}
	return firstError(d.Sync(), d.Close())
}

// Rewrite writes the database anew, without what was deleted or replaced before. It reads and writes everything once, beside other work.
func (c *Catalog) Rewrite(ctx context.Context) error {
	c.mu.Lock()
	err := dropMark(c) // its snapshot would keep the deleted rows
	c.mu.Unlock()
	if err := firstError(err, c.settleCounters(ctx)); err != nil {
		return err
	}
	db, err := c.use()
	if err != nil {
		return err
	}
	defer db.release()
	if err := db.guarded(func() error { return engine.Rewrite(ctx, db.DB) }); err != nil {
		return fmt.Errorf("rewrite the catalog: %w", err)
	}
	return nil
}

// StateHash returns a hash over all rows and the index it belongs to: see [Frozen.Hash].
func (c *Catalog) StateHash(ctx context.Context) (hash [32]byte, index uint64, err error) {
	f, err := c.Freeze()
	if err != nil {
		return hash, 0, err
	}
	defer f.Close()
	hash, err = f.Hash(ctx)
	return hash, f.Index, err
}

// Frozen is the catalog as it was when the entry at Index was the last applied one. Close it.
type Frozen struct {
	Index uint64

	catalog *Catalog
	db      *database
	rows    *pebble.Snapshot
}

// Freeze returns the catalog as it is now.
func (c *Catalog) Freeze() (*Frozen, error) {
	db, err := c.use()
	if err != nil {
		return nil, err
	}
	f := &Frozen{catalog: c, db: db, rows: db.NewSnapshot()}
	if f.Index, err = readApplied(f.rows); err != nil {
		return nil, firstError(err, f.Close())
	}
	return f, nil
}

// Close gives back what the catalog keeps for f.
func (f *Frozen) Close() error { return firstError(f.rows.Close(), f.db.release()) }

// Hash returns a hash over all rows: the same on every replica at the same index. Instance tables count with their content, so that
// replicas whose compressors differ agree. It reads the whole catalog.
func (f *Frozen) Hash(ctx context.Context) (hash [32]byte, err error) {
	hash, _, err = f.HashRange(ctx, nil, math.MaxInt64)
	return hash, err
}
