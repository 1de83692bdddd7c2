package node

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"osteon/erasure/place"
	"osteon/raft/catalog"
	"osteon/raft/ring"
)

// Recovery is what the ring has left when only some nodes do, and what became of it.
type Recovery struct {
	Node string `json:"node"`
	// Term and Applied are of the last entry that this node has: of the nodes that are left the one with the highest term, and of several the highest entry,
	// is to be recovered.
	Term    uint64 `json:"term"`
	Applied uint64 `json:"applied"`
	// Epoch is what the others that are left are to follow. It is 0 while nothing was done.
	Epoch uint64 `json:"epoch,omitempty"`
	// Studies and Instances count what is readable from the nodes that are left.
	Studies int `json:"studies"`
	// Lost are the Study Instance UIDs of which something is not, in order.
	Lost []string `json:"lost"`
}

// ExamineRecovery says what would be left of the ring if only this node and those named were, as far as this node's log knows. The
// node must not run. Nothing is changed. Errors: ErrUsage for an unknown name, ErrNoNode.
func ExamineRecovery(ctx context.Context, cfg Config, env Env, survivors []string) (Recovery, error) {
	return recovery(ctx, cfg, env, survivors, func(*core) error { return nil })
}

// Recover makes this node the ring's only voter with all that it knows, after the majority was lost for good; it must not run. What only
// the lost nodes had decided is forgotten. Others that are left Follow; nobody else is let in again. Errors: those of ExamineRecovery.
func Recover(ctx context.Context, cfg Config, env Env, survivors []string) (Recovery, error) {
	return recovery(ctx, cfg, env, survivors, func(c *core) error {
		return ring.Recover(c.ringConfig(), c.cat, func() error { // a lone voter at the epoch of before would be heard by the others
			return c.changeIdentity(func(id *identity) { id.Epoch++ })
		})
	})
}

func recovery(ctx context.Context, cfg Config, env Env, survivors []string, act func(*core) error) (r Recovery, err error) {
	cfg.Fill()
	if err := cfg.Validate(); err != nil {
		return r, fmt.Errorf("configuration: %w", err)
	}
	c, err := openCoreWith(cfg, env.Filled(), nil, func(c *core) error {
		if r, err = c.examine(ctx, survivors); err != nil {
			return err
		}
		before := c.id.Epoch
		if err := act(c); err != nil {
			return err
		}
		if c.id.Epoch != before {
			r.Epoch = c.id.Epoch
		}
		return nil
	})
	if err != nil {
		return r, err
	}
	return r, c.close(ctx)
}

// examine finds what is left by all that this node's log has.
func (c *core) examine(ctx context.Context, survivors []string) (r Recovery, err error) {
	all, last, err := c.replayed()
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, all.cat.Close(), c.dropReplayed()) }()
	r, err = all.remains(ctx, survivors)
	r.Term = last.Term
	return r, err
}

// replayedPart has the catalog of replayed.
const replayedPart = "replayed"

// replayed returns this node with all that its log has, and the last entry: after a power cut its catalog lies behind. That is in another catalog, since
// the ring may never have decided the end of the log. The caller closes it, then calls dropReplayed.
func (c *core) replayed() (all *core, last ring.End, err error) {
	if err := c.dropReplayed(); err != nil {
		return nil, last, err
	}
	all = &core{cfg: c.cfg, env: c.env, id: c.id, vault: c.vault}
	cfg := all.catalogConfig()
	cfg.Dir = c.path(replayedPart)
	if all.cat, err = catalog.Open(cfg); err != nil {
		return nil, last, err
	}
	all.topo = newTopology(all.cat, c.id, c.env)
	if last, err = ring.Examine(all.ringConfig(), all.cat); err != nil {
		return nil, last, errors.Join(err, all.cat.Close(), c.dropReplayed())
	}
	all.topo.refresh(context.Background())
	return all, last, nil
}

func (c *core) dropReplayed() error { return c.env.FS.RemoveAll(c.path(replayedPart)) }

// remains finds what cannot be read any more when only the survivors are left.
func (c *core) remains(ctx context.Context, survivors []string) (r Recovery, err error) {
	left := map[place.NodeID]bool{c.id.Node: true}
	for _, name := range survivors {
		at := slices.IndexFunc(c.topo.nodes(), func(m catalog.Node) bool {
			return m.State != catalog.NodeRemoved && (m.Name == name || m.ID.String() == name)
		})
		if at < 0 {
			return r, fmt.Errorf("%w: no node %.80q is in the ring", ErrUsage, name)
		}
		left[c.topo.nodes()[at].ID] = true
	}
	r = Recovery{Node: c.id.Name, Applied: c.cat.Applied(), Lost: []string{}}
	whole, lost := map[string]bool{}, map[string]bool{}
	note := func(study string, have, need int) {
		if have < need {
			lost[study] = true
		}
		whole[study] = true
	}
	for p, err := range c.cat.AllPacks(ctx) {
		if err != nil {
			return r, err
		}
		have := 0
		for _, slot := range p.Placement {
			if left[slot.Node] {
				have++
			}
		}
		note(p.Study, have, p.Geometry.K)
	}
	due, err := c.cat.Unsealed(ctx)
	if err != nil {
		return r, err
	}
	for _, d := range due {
		for v, err := range c.cat.Versions(ctx, d.Study, "") {
			if err != nil {
				return r, err
			}
			if v.State == catalog.VersionJournalled {
				have := 0
				for _, h := range v.Holders {
					if left[h] {
						have++
					}
				}
				note(d.Study, have, 1)
			}
		}
	}
	r.Studies = len(whole) - len(lost)
	r.Lost = append(r.Lost, slices.Sorted(maps.Keys(lost))...)
	return r, nil
}

// Follow makes a node that is left take part in the ring that another one was made to go on with: it gives its log and catalog up for
// that ring's, and keeps its journal and shards. The node must not run. epoch is what Recover returned there. Errors: ErrNoNode, ErrUsage.
func Follow(ctx context.Context, cfg Config, env Env, epoch uint64) error {
	cfg.Fill()
	if err := cfg.Validate(); err != nil {
		return fmt.Errorf("configuration: %w", err)
	}
	c, err := openCoreWith(cfg, env.Filled(), nil, func(c *core) error {
		if epoch <= c.id.Epoch {
			return fmt.Errorf("%w: this node is at ring epoch %d already; name the one that osteon recover printed", ErrUsage, c.id.Epoch)
		}
		if err := c.keepPeers(); err != nil {
			return err
		}
		if err := c.distrust(errors.New("it follows a ring that was recovered without a majority")); err != nil {
			return err
		}
		return c.changeIdentity(func(id *identity) { id.Epoch = epoch })
	})
	if err != nil {
		return err
	}
	return c.close(ctx)
}
