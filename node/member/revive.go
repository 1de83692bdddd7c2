package member

import (
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"

	"osteon/erasure/place"
	"osteon/node/config"
	"osteon/raft/catalog"
	"osteon/raft/link"
	"osteon/raft/ring"
	"osteon/raft/setting"
	"osteon/raft/vault"
)

// A Revival is a ring's state from a backup, and the node that brings it back.
type Revival struct {
	NodeName string
	Site     place.SiteID
	// Former is the result of the function Former.
	Former *Identity
	// Claim is the result of the function Claim. Revive closes it.
	Claim io.Closer

	Vault     *vault.Vault
	KeyEpoch  uint32 // in use
	RingEpoch uint64 // of the newest backup
	Catalog   *catalog.Catalog
	// Scratch is a directory in the node's. It holds the audit store, under the name AuditDir.
	Scratch     string
	Restoration setting.Restoration
}

// Revive makes the node in cfg.Dir the only voter of a ring that was lost. The ring keeps its ID and its
// members, which come back by Join with Adopt. Revive leaves nothing running, and can be repeated.
func Revive(ctx context.Context, cfg config.Config, env config.Env, r Revival) (Self, error) {
	id, err := r.identity(ctx, cfg, env)
	if err == nil {
		err = r.fill(ctx, cfg, env, id)
	}
	if err = errors.Join(err, r.Claim.Close()); err != nil {
		return Self{}, err
	}
	r.Restoration.First = cmp.Or(r.Restoration.First, id.Epoch)
	m := newMember(cfg, env)
	if _, err := readSavedTime(m); err != nil { // the clock of a new machine may be wrong
		if err := (savedTime{Trusted: r.Restoration.Newest}).write(m); err != nil {
			return Self{}, err
		}
	}
	err = m.open(nil, func() error {
		err := ring.Seed(m.ringConfig(), m.cat, func() error {
			state := env.FS.PathJoin(r.Scratch, "state")
			if err := r.Catalog.Checkpoint(state); err != nil {
				return err
			}
			if err := m.cat.Restore(state); err != nil {
				return err
			}
			listed, err := RecordNode(m.record(), m.Identity().Certificate, catalog.EditionBackup)
			nodes, unread := m.cat.Nodes(ctx)
			if err := errors.Join(err, unread); err != nil {
				return err
			}
			for _, n := range nodes {
				if n.ID != id.Node { // an attacker may have its key, so no rotation may trust that
					listed = append(listed, setting.NodeKey.Key(n.ID.String()).Put(make([]byte, sha256.Size)))
				}
			}
			// The first snapshot has these, so the node never runs without them.
			return m.applyAlone(append(listed, setting.Restoring.Put(r.Restoration), setting.LastRestore.Put(r.Restoration))...)
		})
		return errors.Join(err, m.ChangeIdentity(func(id *Identity) { id.Enrolled = true }))
	})
	if err == nil {
		err = m.Close()
	}
	if err != nil {
		return Self{}, err
	}
	return id.Self(), finishReclaim(cfg, env)
}

// identity returns who the node will be, but for its certificate.
func (r Revival) identity(ctx context.Context, cfg config.Config, env config.Env) (Identity, error) {
	id, err := newIdentity(env, r.Vault.Ring(), r.NodeName, r.Site)
	if err != nil {
		return id, err
	}
	id.succeed(r.Former)
	was, err := listedAs(ctx, r.Catalog, catalog.Node{ID: id.Node, Name: id.Name, Site: id.Site}, r.Former != nil)
	if err != nil {
		return id, err
	}
	if was != nil {
		id.Node, id.Disk, id.Incarnation = was.ID, was.Disk, was.Incarnation+1
	}
	// The backup may not know the highest epoch, and two restores must never get the same.
	id.Epoch = max(r.RingEpoch+1, uint64(max(0, env.Now().Unix())))
	if r.Former != nil {
		id.Epoch = max(id.Epoch, r.Former.Epoch+1)
	}
	id.Address, id.KeyEpoch, id.FirstKeyEpoch = cfg.Link.Advertise, r.KeyEpoch, r.Vault.Epochs().Oldest
	if id.CA, err = setting.CA.Get(r.Catalog); err != nil {
		return id, err
	}
	if id.Trust, err = (&trust{m: &Member{cat: r.Catalog}}).read(ctx, id.Epoch); err != nil {
		return id, err
	}
	return id, r.checkLost(ctx, env, id)
}

// checkLost returns an error if a member still answers. A restore would stop that node's ring.
func (r Revival) checkLost(ctx context.Context, env config.Env, id Identity) error {
	ca, err1 := x509.ParseCertificate(id.CA)
	nodes, err2 := r.Catalog.Nodes(ctx)
	duties, err3 := r.Catalog.Duties(ctx)
	if err := errors.Join(err1, err2, err3); err != nil {
		return err
	}
	soon, cancel := context.WithTimeout(ctx, stillRunsWait)
	defer cancel()
	running := make([]string, len(nodes))
	var asking sync.WaitGroup
	for i, n := range nodes {
		if n.State != catalog.NodeRemoved && duties[n.ID].Duty != catalog.DutyRevoked {
			asking.Go(func() {
				if _, err := joinAt(soon, env, n.Address, link.Fingerprint(ca), []byte("{}")); errors.Is(err, link.ErrJoinRefused) || errors.Is(err, link.ErrIdentity) {
					running[i] = n.Name
				}
			})
		}
	}
	asking.Wait()
	if running = slices.DeleteFunc(running, func(name string) bool { return name == "" }); len(running) > 0 {
		return fmt.Errorf("%w: a node still runs at the address of %s, so nothing was changed; to bring back only this node, use osteon join --adopt; to replace the whole ring, stop all nodes first",
			config.ErrUsage, strings.Join(slices.Sorted(slices.Values(running)), ", "))
	}
	return ctx.Err()
}

// fill writes the node's keys, identity and audit store.
func (r Revival) fill(ctx context.Context, cfg config.Config, env config.Env, id Identity) error {
	if err := beginReclaim(ctx, cfg, env); err != nil {
		return err
	}
	v, err := createVault(ctx, cfg, env, id.Ring, func(c vault.Config) (*vault.Vault, error) {
		c.Epoch = r.KeyEpoch
		return vault.Install(c, r.Vault.EpochBundle())
	})
	if err != nil {
		return err
	}
	csr, err1 := newLinkKey(cfg, env, v)
	signer := newMember(cfg, env)
	signer.cat, signer.vault = r.Catalog, v
	ca, err2 := signer.ca(ctx)
	if err := errors.Join(err1, err2); err != nil {
		return err
	}
	if id.Certificate, err = ca.Sign(csr, id.Node, id.Site, CertificateValidity); err != nil {
		return err
	}
	if id.Trust != nil {
		own, err := recordKey(id.Node, id.Certificate)
		if err != nil {
			return err
		}
		id.Trust.Keys = map[place.NodeID][]byte{id.Node: own.Value}
	}
	if err := env.FS.Rename(env.FS.PathJoin(r.Scratch, AuditDir), env.FS.PathJoin(cfg.Dir, AuditDir)); err != nil {
		return err
	}
	return id.Save(env.FS, cfg.Dir)
}

// applyAlone applies commands to a catalog that Raft does not run yet.
func (m *Member) applyAlone(commands ...catalog.Command) error {
	entry, err := catalog.Encode(catalog.Batch{By: m.System(), Time: m.env.Now(), Commands: commands})
	if err != nil {
		return err
	}
	results, err := catalog.DecodeResults(m.cat.Apply([]ring.Entry{{Index: m.cat.Applied() + 1, Term: 1, Data: entry}})[0])
	for _, r := range results {
		err = errors.Join(err, r.Err())
	}
	return errors.Join(err, m.cat.Fault())
}
