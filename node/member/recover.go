package member

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/erasure/place"
	"osteon/node/config"
	"osteon/raft/catalog"
	"osteon/raft/link"
	"osteon/raft/ring"
	"osteon/raft/vault"
)

// A Recovery describes the ring that remains on the surviving nodes.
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

// ExamineRecovery reports which studies would be lost if only this node and the named survivors
// remained, according to this node's log. It changes nothing. The node must not be running. Errors:
// config.ErrUsage for an unknown name, ErrNoNode.
func ExamineRecovery(ctx context.Context, cfg config.Config, env config.Env, survivors []string) (Recovery, error) {
	return recovery(ctx, cfg, env, survivors, func(*Member) error { return nil })
}

// Recover makes this node the ring's only voter, after the majority was lost for good. The node
// must not be running. Entries that only the lost nodes had are forgotten. Other survivors call
// Follow; all other nodes are refused from then on. Errors: those of ExamineRecovery.
func Recover(ctx context.Context, cfg config.Config, env config.Env, survivors []string) (Recovery, error) {
	return recovery(ctx, cfg, env, survivors, func(m *Member) error {
		return ring.Recover(m.ringConfig(), m.cat, func() error { // a lone voter at the epoch of before would be heard by the others
			var branch uint32
			if err := errors.Join(binary.Read(m.env.Rand, binary.LittleEndian, &branch), m.hangUp()); err != nil {
				return err
			}
			return m.ChangeIdentity(func(id *Identity) {
				id.Epoch, id.Branch, id.Succeeded = max(id.Epoch, id.Succeeded.Epoch)+1, branch%link.BranchMax+1, succession{}
			})
		})
	})
}

// hangUp closes the link, so that no handshake of the old epoch is judged by the new one.
func (m *Member) hangUp() error { return m.link.Close() }

func recovery(ctx context.Context, cfg config.Config, env config.Env, survivors []string, act func(*Member) error) (r Recovery, err error) {
	cfg.Fill()
	if err := cfg.Validate(); err != nil {
		return r, fmt.Errorf("configuration: %w", err)
	}
	m := newMember(cfg, env.Filled())
	err = m.open(nil, func() error {
		if r, err = m.examine(ctx, survivors); err != nil {
			return err
		}
		before := m.id.Epoch
		if err := act(m); err != nil {
			return err
		}
		if m.id.Epoch != before {
			r.Epoch = m.id.Epoch
		}
		return nil
	})
	if err != nil {
		return r, err
	}
	return r, m.close(ctx)
}

// examine finds what is left by all that this node's log has.
func (m *Member) examine(ctx context.Context, survivors []string) (r Recovery, err error) {
	all, last, err := m.replayed()
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, all.cat.Close(), m.dropReplayed()) }()
	r, err = all.remains(ctx, survivors)
	r.Term = last.Term
	return r, err
}

// replayedPart has the catalog of replayed.
const replayedPart = "replayed"

// replayed returns this node with all that its log has, and the last entry: after a power cut its catalog lies behind. That is in another catalog, since
// the ring may never have decided the end of the log. The caller closes it, then calls dropReplayed.
func (m *Member) replayed() (all *Member, last ring.End, err error) {
	if err := m.dropReplayed(); err != nil {
		return nil, last, err
	}
	all = newMember(config.Config{Dir: m.cfg.Dir, Link: m.cfg.Link, Catalog: m.cfg.Catalog}, m.env)
	all.id, all.vault = m.id, m.vault
	cfg := all.catalogConfig()
	cfg.Dir = m.Path(replayedPart)
	if all.cat, err = catalog.Open(cfg); err != nil {
		return nil, last, err
	}
	all.topo = newTopology(all.cat, m.id, m.env)
	if last, err = ring.Examine(all.ringConfig(), all.cat); err != nil {
		return nil, last, errors.Join(err, all.cat.Close(), m.dropReplayed())
	}
	all.topo.Refresh(context.Background())
	return all, last, nil
}

// ReplayCopy returns a catalog with all that the log in a node's directory has. v has the keys of its ring.
// It writes only to scratch, because opening a log changes its files. The caller closes the catalog.
func ReplayCopy(dir, scratch string, id Identity, v *vault.Vault, env config.Env) (*catalog.Catalog, error) {
	m := newMember(config.Config{Dir: scratch}, env)
	m.id, m.vault = id, v
	err := copyTree(env.FS, env.FS.PathJoin(dir, "raft"), m.Path("raft"))
	if err == nil {
		m, _, err = m.replayed()
	}
	if err != nil {
		return nil, fmt.Errorf("read the Raft log in %s: %w", dir, err)
	}
	_ = env.FS.RemoveAll(m.Path("raft")) // only to free the space early
	return m.cat, nil
}

func copyTree(fs vfs.FS, from, to string) error {
	if info, err := fs.Stat(from); err != nil {
		return err
	} else if !info.IsDir() {
		return vfs.Copy(fs, from, to)
	}
	names, err := fs.List(from)
	err = errors.Join(err, fs.MkdirAll(to, 0o700))
	for i := 0; i < len(names) && err == nil; i++ {
		err = copyTree(fs, fs.PathJoin(from, names[i]), fs.PathJoin(to, names[i]))
	}
	return err
}

func (m *Member) dropReplayed() error { return m.env.FS.RemoveAll(m.Path(replayedPart)) }

// remains finds what cannot be read any more when only the survivors are left.
func (m *Member) remains(ctx context.Context, survivors []string) (r Recovery, err error) {
	left := map[place.NodeID]bool{m.id.Node: true}
	for _, name := range survivors {
		at := slices.IndexFunc(m.topo.Nodes(), func(n catalog.Node) bool {
			return n.State != catalog.NodeRemoved && (n.Name == name || n.ID.String() == name)
		})
		if at < 0 {
			return r, fmt.Errorf("%w: no node %.80q is in the ring", config.ErrUsage, name)
		}
		left[m.topo.Nodes()[at].ID] = true
	}
	r = Recovery{Node: m.id.Name, Applied: m.cat.Applied(), Lost: []string{}}
	whole, lost := map[string]bool{}, map[string]bool{}
	note := func(study string, have, need int) {
		if have < need {
			lost[study] = true
		}
		whole[study] = true
	}
	for p, err := range m.cat.AllPacks(ctx) {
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
	due, err := m.cat.Unsealed(ctx)
	if err != nil {
		return r, err
	}
	for _, d := range due {
		for v, err := range m.cat.Versions(ctx, d.Study, "") {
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

// Follow prepares a surviving node to join a ring that Recover revived on another node. The node
// gives up its log, keeps its journal and shards, and moves its catalog to FormerDir. It must not be
// running. epoch is the value that Recover returned. Errors: ErrNoNode, config.ErrUsage.
func Follow(ctx context.Context, cfg config.Config, env config.Env, epoch uint64) error {
	cfg.Fill()
	if err := cfg.Validate(); err != nil {
		return fmt.Errorf("configuration: %w", err)
	}
	m := newMember(cfg, env.Filled())
	err := m.open(nil, func() error {
		id := m.Identity()
		mistyped := id.unconfirmed() && epoch < id.Epoch && epoch > slices.Max(append(m.former, 0))
		switch {
		case epoch <= id.Epoch && !mistyped:
			return errors.Join(fmt.Errorf("%w: this node is at ring epoch %d already; name the one that osteon recover printed", config.ErrUsage, id.Epoch), m.LeftBehind())
		case epoch < id.Succeeded.Epoch:
			return fmt.Errorf("%w: the ring has reached epoch %d; run osteon recover --follow %[2]d", config.ErrUsage, id.Succeeded.Epoch)
		}
		if err := errors.Join(m.keepPeers(), m.keepFormer()); err != nil {
			return err
		}
		if len(m.rememberedPeers()) == 0 {
			return errors.New("this is the ring's only node, so there is nobody to follow")
		}
		if err := m.hangUp(); err != nil {
			return err
		}
		return m.ChangeIdentity(func(id *Identity) {
			id.Epoch, id.Awaits, id.Branch, id.Succeeded, id.Shunned = epoch, epoch, 0, succession{}, nil
			id.Distrust = "it follows a ring that was recovered without a majority"
		})
	})
	if err != nil {
		return err
	}
	return m.close(ctx)
}

// OpenOffline opens the vault and the catalog of a node that no process serves. The catalog has
// everything in the node's log, if that can be read. Link, Ring, Local and Topology return nil.
// env is filled. The caller calls Close. Errors: ErrNoNode, and others that name the failed part.
func OpenOffline(dir string, key config.RootKeyConfig, env config.Env) (_ *Member, err error) {
	m := newMember(config.Config{Dir: dir, RootKey: key}, env)
	defer func() {
		if err != nil {
			err = errors.Join(err, m.Close())
		}
	}()
	if m.id, err = LoadIdentity(env.FS, dir); err != nil {
		return nil, err
	}
	m.self = m.id.Self()
	if m.lock, err = env.FS.Lock(m.Path("lock")); err != nil {
		return nil, fmt.Errorf("lock %s: another process serves this directory; stop that node first: %w", dir, err)
	}
	if err = m.openVault(context.Background()); err != nil {
		return nil, err
	}
	if err = m.findFormer(); err != nil {
		return nil, err
	}
	if m.Following() { // only that catalog has the keys of this side's packs
		m.cat, err = m.openFormer(m.former[0])
		return m, err
	}
	all, _, err := m.replayed()
	if err == nil {
		m.cat, m.onReplayed = all.cat, true
		return m, nil
	}
	env.Log.Warn("Raft log unreadable; changes that had not reached this node's catalog are missing", "dir", dir, "err", err)
	if m.cat, err = catalog.Open(m.catalogConfig()); err != nil {
		return nil, fmt.Errorf("open the catalog of %s: %w", dir, err)
	}
	return m, nil
}
