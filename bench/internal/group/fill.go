package group

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync"

	"golang.org/x/sync/errgroup"

	"osteon/erasure/place"
	"osteon/node/config"
	"osteon/node/member"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

const (
	// partStudies is the size of a part. Larger parts need more memory, and smaller ones more files.
	partStudies = 100 * blockStudies
	// workersMax bounds the parts in memory.
	workersMax = 8
)

// A Node is a stopped node. A zero Env means the real disk.
type Node struct {
	Dir string
	Env config.Env
}

// Config is what Fill needs.
type Config struct {
	Archive Archive
	// Nodes are all nodes of the ring.
	Nodes []Node
	// Progress is told how many studies are generated. Sorting follows the last call. It may be nil.
	Progress func(done, total int)
}

// Fill loads an archive into a new ring that has run once and was stopped in order. It registers
// Source and pauses repair. No node may join afterwards, and backups must not be set up before.
// The error wraps catalog.ErrNotEmpty if the ring holds studies or records about patients.
func Fill(ctx context.Context, cfg Config) (err error) {
	if len(cfg.Nodes) == 0 || cfg.Archive.Studies <= 0 {
		return errors.New("fill a ring: want at least one node and one study")
	}
	var members []*member.Member
	var catalogs []*catalog.Catalog
	for _, n := range cfg.Nodes {
		m, c, unopened := open(n)
		if unopened != nil {
			return unopened
		}
		defer func() { err = errors.Join(err, c.Close(), m.Close()) }()
		members, catalogs = append(members, m), append(catalogs, c)
	}
	bulk, err := catalog.NewBulk(ctx, catalogs[0])
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, bulk.Close()) }()
	for i, m := range members {
		err := errors.Join(bulk.Check(ctx, catalogs[i]), bulk.Check(ctx, m.Catalog()), checkUnused(ctx, m.Catalog()))
		if err != nil {
			return fmt.Errorf("fill %s: %w", m.Dir(), err)
		}
	}
	g := &generator{Archive: cfg.Archive, member: members[0]}
	if err := g.readRing(ctx); err != nil {
		return err
	}
	if len(g.nodes) != len(members) {
		return fmt.Errorf("the ring has %d nodes, but %d were given; fill all at once", len(g.nodes), len(members))
	}
	if err := g.run(ctx, bulk, cfg.Progress); err != nil {
		return fmt.Errorf("generate the archive: %w", err)
	}
	return bulk.Install(ctx, catalogs[1:]...)
}

// open locks a node and opens its catalog. The member's catalog is only a replay of the whole log.
func open(n Node) (*member.Member, *catalog.Catalog, error) {
	m, err := member.OpenOffline(n.Dir, config.RootKeyConfig{}, n.Env.Filled())
	if err != nil {
		return nil, nil, err
	}
	c, err := catalog.Open(catalog.Config{FS: m.Vault().FS(), Dir: m.Path("catalog"), MAC: m.Vault().MAC})
	if err != nil {
		return nil, nil, errors.Join(err, m.Close())
	}
	return m, c, nil
}

// checkUnused looks for the records and backups that only a ring in use has.
func checkUnused(ctx context.Context, c *catalog.Catalog) error {
	for _, kind := range []catalog.WorkKind{
		catalog.WorkScheduled, catalog.WorkItem, catalog.WorkHL7Message, catalog.WorkHL7Seen,
		catalog.WorkLink, catalog.WorkMigration, catalog.WorkRemoteStudy, catalog.WorkUpload,
	} {
		if n, err := c.CountWork(ctx, kind, "", 1); err != nil {
			return err
		} else if n > 0 {
			return catalog.ErrNotEmpty
		}
	}
	if _, err := setting.Escrow.Get(c); errors.Is(err, catalog.ErrNotFound) {
		return nil
	} else if err != nil {
		return err
	}
	return errors.New("the ring has backups, which would miss the generated rows; fill a new ring of osteon dev")
}

// A generator holds what all parts share.
type generator struct {
	Archive
	member  *member.Member
	nodes   []place.Node
	survive place.Survive
}

// readRing reads where packs may lie. It gives each node a disk that the node does not have. The
// scrubber skips the shards of such a disk, and repair does not count it as lost.
func (g *generator) readRing(ctx context.Context) error {
	nodes, err := g.member.Catalog().Nodes(ctx)
	if err != nil {
		return err
	}
	for _, n := range nodes {
		n.Disk[0] ^= 0xff
		g.nodes = append(g.nodes, place.Node{
			ID: n.ID, Name: n.Name, Site: n.Site, Disk: n.Disk, Live: true, Data: n.Role == catalog.RoleData,
		})
	}
	g.survive, err = setting.Survive.Get(g.member.Catalog())
	if errors.Is(err, catalog.ErrNotFound) {
		return nil
	}
	return err
}

func (g *generator) run(ctx context.Context, bulk *catalog.Bulk, progress func(done, total int)) error {
	workers, running := errgroup.WithContext(ctx)
	workers.SetLimit(min(runtime.GOMAXPROCS(0), workersMax))
	size := min(partStudies, SizesOf(g.Studies/2).Studies) // a small archive is merged too
	var mu sync.Mutex
	done := 0
	for first := 0; first < g.Studies && running.Err() == nil; first += size {
		workers.Go(func() error {
			p := newPart(g, bulk.Permit(), first, min(first+size, g.Studies))
			err := bulk.Add(running, catalog.BulkPart{
				Number: first / size, PacksBefore: first, Studies: size, Now: p.now,
				Fill: func(c *catalog.Catalog) error { return p.fill(running, c) },
			})
			mu.Lock()
			defer mu.Unlock()
			if done += p.to.Studies - first; progress != nil && err == nil {
				progress(done, g.Studies)
			}
			return err
		})
	}
	return errors.Join(workers.Wait(), ctx.Err())
}
