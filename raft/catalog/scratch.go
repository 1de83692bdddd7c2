package catalog

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/cockroachdb/pebble/v2"

	"osteon/raft/engine"
)

// A scratch database lies in the catalog's directory, so it is encrypted like the catalog. It has
// no write-ahead log and no durable format: closing removes it, and so does Open after a crash.
const (
	scratchPrefix = "scratch-"
	// scratchCacheBytes is the memory of one scratch database, write buffers included.
	scratchCacheBytes    = 24 << 20
	scratchMemTableBytes = 4 << 20
	scratchMemTables     = 3
)

// scratchDir returns a path that no other scratch database has.
func (c *Catalog) scratchDir() string {
	return c.cfg.FS.PathJoin(c.cfg.Dir, scratchPrefix+strconv.FormatUint(c.scratches.Add(1), 10))
}

// openScratch opens or creates the database in dir. Its last user removes it.
func (c *Catalog) openScratch(dir string) (*database, error) {
	cfg := c.cfg
	cfg.Damaged, cfg.Failed = nil, nil // the caller gets the errors; the catalog itself is sound
	cache := pebble.NewCache(scratchCacheBytes)
	defer cache.Unref()
	o := pebbleOptions(cfg, cache)
	o.DisableWAL = true
	o.MemTableSize, o.MemTableStopWritesThreshold = scratchMemTableBytes, scratchMemTables
	db, guard, err := engine.OpenGuarded(dir, o)
	if err != nil {
		return nil, fmt.Errorf("open a scratch database: %w", firstError(err, cfg.FS.RemoveAll(dir)))
	}
	return &database{DB: db, guard: guard, fs: cfg.FS, dir: dir, log: cfg.Log, users: 1, obsolete: true}, nil
}

// removeScratch removes the scratch databases that a crash left behind.
func removeScratch(cfg Config) error {
	names, err := cfg.FS.List(cfg.Dir)
	for _, name := range names {
		if strings.HasPrefix(name, scratchPrefix) {
			err = firstError(err, cfg.FS.RemoveAll(cfg.FS.PathJoin(cfg.Dir, name)))
		}
	}
	if err != nil {
		return fmt.Errorf("remove old scratch databases: %w", err)
	}
	return nil
}
