package catalog

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/klauspost/compress/zstd"

	"osteon/erasure/place"
	"osteon/raft/engine"
	"osteon/raft/ring"
)

const (
	// partMemTableBytes is so large that a part of some thousand studies is never flushed.
	partMemTableBytes = 256 << 20
	// partWorkNumbers is how many changes of work records one part may make.
	partWorkNumbers = 1 << 20
	// derivedRows is about how many rows of indexes a study brings.
	derivedRows = 64
)

// ErrNotEmpty means that a catalog cannot take a bulk load, because it is in use.
var ErrNotEmpty = errors.New("the ring already holds data; fill only a new ring")

// A Bulk loads generated data into the catalogs of a new, stopped ring, for benchmarks. The data
// bypasses Raft's log and snapshots, so no node may join afterwards. The feeds do not list it.
//
// Each part of the data is applied to a small catalog in memory, whose rows go to sorted files.
// Install merges those into Pebble tables. All files are encrypted like the catalog.
type Bulk struct {
	first *Catalog
	dir   string
	seed  map[string][]byte // the rows with which each part begins
	work  uint64            // the ring's last work number
	sites map[place.NodeID]place.SiteID

	mu    sync.Mutex
	parts []int
}

// NewBulk begins a load with one of the ring's catalogs. The caller closes it. The error may be
// ErrNotEmpty.
func NewBulk(ctx context.Context, c *Catalog) (b *Bulk, err error) {
	b = &Bulk{first: c, dir: c.scratchDir(), seed: map[string][]byte{}, sites: map[place.NodeID]place.SiteID{}}
	if b.work, err = c.WorkNumber(); err != nil {
		return nil, err
	}
	nodes, err := c.Nodes(ctx)
	if err = firstError(err, b.Check(ctx, c)); err != nil {
		return nil, err
	}
	for _, n := range nodes {
		b.sites[n.ID] = n.Site
	}
	err = eachReplicated(ctx, c, func(key, value []byte) error {
		if !isHistory(key) {
			b.seed[string(key)] = bytes.Clone(value)
		}
		return nil
	})
	return b, firstError(err, c.cfg.FS.MkdirAll(b.dir, 0o700))
}

// Check returns nil if a catalog of the same ring can take the load. The error may be ErrNotEmpty.
func (b *Bulk) Check(ctx context.Context, c *Catalog) error {
	err := eachReplicated(ctx, c, func(key, _ []byte) error {
		switch table(key[1]) {
		case tableStudy, tableLimbo, tableEncode, tableTombstone, tableChange, tablePerformed, tableCorrection:
			return ErrNotEmpty
		}
		return nil
	})
	work, unread := c.WorkNumber()
	if err = firstError(err, unread); err == nil && (work != b.work || c.uids != b.first.uids) {
		return errors.New("the nodes' catalogs differ; run the ring until it is idle, and stop it again")
	}
	return err
}

// A Permit allows the Seed functions of the services, which bypass policy and audit. Only a Bulk
// issues one, because NewBulk refuses a ring that is in use. The zero Permit allows nothing.
type Permit struct{ isGranted bool }

// Permit returns the permit for filling the parts of this load.
func (b *Bulk) Permit() Permit { return Permit{isGranted: b.first != nil} }

// Check returns an error unless the Permit comes from a Bulk that NewBulk has made.
func (p Permit) Check() error {
	if !p.isGranted {
		return errors.New("only osteon bench may seed an archive; use the methods of the service")
	}
	return nil
}

// Close removes the files of the load.
func (b *Bulk) Close() error { return b.first.cfg.FS.RemoveAll(b.dir) }

func eachReplicated(ctx context.Context, c *Catalog, take RowFunc) error {
	f, err := c.Freeze()
	if err != nil {
		return err
	}
	return firstError(f.Rows(ctx, take), f.Close())
}

// isHistory reports whether a row describes the position in the log, or belongs to a feed.
func isHistory(key []byte) bool {
	switch table(key[1]) {
	case tableRestless, tableChange, tableChanged, tableWorkEvent:
		return key[0] == ringGroup
	case tableMeta:
		switch string(key[2:]) {
		case metaApplied, metaIndexed, metaTime, metaChanges, metaWorkEvents:
			return key[0] == ringGroup
		}
	}
	return false
}

// A BulkPart is a share of a load. No two parts may name the same patient, study or record.
type BulkPart struct {
	// Number counts the parts from 0. PacksBefore is how many packs the earlier parts have.
	Number, PacksBefore int
	// Studies is about how many studies the part has. It only sizes memory.
	Studies int
	// Now is the clock of the part's catalog.
	Now func() time.Time
	// Fill changes the part's catalog with Do and Apply, from one goroutine. Ring time starts at zero.
	Fill func(*Catalog) error
}

// Add builds one part. It is safe for concurrent use.
func (b *Bulk) Add(ctx context.Context, p BulkPart) (err error) {
	c, err := b.openPart(p)
	if err != nil {
		return err
	}
	defer func() { err = firstError(err, c.Close()) }()
	step := CountStep{
		Rows:  math.MaxInt32,
		Sites: func(context.Context) (map[place.NodeID]place.SiteID, error) { return b.sites, nil },
	}
	count := func(run func(context.Context, CountStep) (bool, error)) (err error) {
		for more := true; more && err == nil; {
			more, err = run(ctx, step)
		}
		return err
	}
	if err := count(c.CountOldStudies); err != nil {
		return err
	}
	if err := firstError(p.Fill(c), c.Fault()); err != nil {
		return err
	}
	if work, err := c.WorkNumber(); err != nil || work > b.workBefore(p.Number+1) {
		return firstError(err, invalid("BulkPart", "too many work records"))
	}
	err = count(func(ctx context.Context, step CountStep) (bool, error) {
		return c.runCount(ctx, step, func(r *countRun) error {
			r.out.writes = make(map[string][]byte, p.Studies*derivedRows)
			return r.changes()
		})
	})
	for lane := 0; lane < bulkLanes && err == nil; lane++ {
		err = b.writeRun(c.db, p.Number, lane)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.parts = append(b.parts, p.Number)
	return err
}

func (b *Bulk) workBefore(part int) uint64 { return b.work + uint64(part)*partWorkNumbers }

func (b *Bulk) openPart(p BulkPart) (*Catalog, error) {
	tables, err := newTableCodec()
	if err != nil {
		return nil, err
	}
	tables.dense.level = zstd.SpeedFastest // resetting a larger encoder costs more than a small table
	cfg := Config{FS: vfs.NewMem(), MAC: b.first.cfg.MAC, Now: p.Now, Log: b.first.cfg.Log}
	o := pebbleOptions(cfg, nil)
	o.DisableWAL, o.DisableTableStats, o.MemTableSize = true, true, partMemTableBytes
	db, guard, err := engine.OpenGuarded("part", o)
	if err != nil {
		return nil, fmt.Errorf("open a catalog in memory: %w", err)
	}
	c := &Catalog{
		cfg: cfg, tables: tables, uids: b.first.uids, advanced: make(chan struct{}), counting: make(chan struct{}, 1),
		db: &database{DB: db, guard: guard, fs: cfg.FS, dir: "part", log: cfg.Log, users: 1, obsolete: true},
	}
	c.Reader, c.proposer = &Reader{catalog: c}, applyAtOnce{c}
	for key, value := range b.seed {
		err = firstError(err, db.Set([]byte(key), value, pebble.NoSync))
	}
	err = firstError(err,
		db.Set(keyMeta(metaPacks), appendUint(nil, uint64(p.PacksBefore)), pebble.NoSync),
		db.Set(keyMeta(metaWork), appendUint(nil, b.workBefore(p.Number)), pebble.NoSync))
	if err != nil {
		return nil, firstError(err, c.Close())
	}
	return c, nil
}

// applyAtOnce is the Proposer of a part.
type applyAtOnce struct{ c *Catalog }

func (a applyAtOnce) Propose(_ context.Context, data []byte) (uint64, []byte, error) {
	index := a.c.Applied() + 1
	result := a.c.Apply([]ring.Entry{{Index: index, Data: data}})[0]
	return index, result, a.c.Fault()
}

// Install loads all parts into the catalog of NewBulk and the others of the ring. Each catalog
// changes at once or not at all. After an error, discard the ring.
func (b *Bulk) Install(ctx context.Context, others ...*Catalog) error {
	tables, err := b.mergeRuns(ctx)
	if err != nil {
		return fmt.Errorf("merge the parts of a bulk load: %w", err)
	}
	for _, c := range others {
		if err := b.installCopy(ctx, c, tables); err != nil {
			return err
		}
	}
	return installTables(ctx, b.first, tables)
}

func (b *Bulk) installCopy(ctx context.Context, c *Catalog, tables []string) error {
	fs, dir := c.cfg.FS, c.scratchDir()
	err := firstError(b.Check(ctx, c), fs.MkdirAll(dir, 0o700))
	copies := make([]string, len(tables))
	for i := 0; i < len(tables) && err == nil; i++ {
		copies[i] = fs.PathJoin(dir, fs.PathBase(tables[i]))
		err = firstError(ctx.Err(), vfs.CopyAcrossFS(b.first.cfg.FS, tables[i], fs, copies[i]))
	}
	if err == nil {
		err = installTables(ctx, c, copies)
	}
	return firstError(err, fs.RemoveAll(dir))
}

// installTables consumes the tables. It ingests them into an empty database, because only there
// they reach the last level without a compaction. The catalog's own few rows follow.
func installTables(ctx context.Context, c *Catalog, tables []string) (err error) {
	db, err := c.openScratch(c.scratchDir())
	if err != nil {
		return err
	}
	defer func() { err = firstError(err, db.release()) }()
	checkpoint := c.scratchDir()
	err = db.guarded(func() error {
		if err := db.Ingest(ctx, tables); err != nil {
			return fmt.Errorf("ingest a bulk load: %w", err)
		}
		err := eachReplicated(ctx, c, func(key, value []byte) error {
			if loaded, err := readKey(db, key); loaded != nil || err != nil {
				return err
			}
			return db.Set(key, value, pebble.NoSync)
		})
		return firstError(err, db.Flush(), db.Checkpoint(checkpoint))
	})
	if err == nil {
		err = c.Restore(checkpoint)
	}
	return firstError(err, c.cfg.FS.RemoveAll(checkpoint))
}
