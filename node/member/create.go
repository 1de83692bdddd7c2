package member

import (
	"context"
	"errors"
	"fmt"
	"time"

	"osteon/erasure/place"
	"osteon/node/config"
	"osteon/node/rootkey"
	"osteon/node/statefile"
	"osteon/raft/catalog"
	"osteon/raft/link"
	"osteon/raft/setting"
	"osteon/raft/vault"
)

const (
	// CertificateValidity is how long a node's certificate is valid.
	CertificateValidity = 90 * 24 * time.Hour
	// CreateTimeout bounds each proposal while a ring is created.
	CreateTimeout = 60 * time.Second
)

// RootKeyNote tells the admin of a new node what to do with its root key file.
const RootKeyNote = "Copy this file to a safe place: without it, the node's data cannot be read. " +
	"If the key stays on the same disk as the data, a thief can read the data."

// A Seed supplies the keys and first decisions of a new ring, for example from a backup. Create
// calls the methods in this order.
type Seed interface {
	// Open is called once the directory is known to be vacant.
	Open() error
	// CreateVault makes the ring's keys.
	CreateVault(vault.Config) (*vault.Vault, error)
	// Apply proposes further entries, after those that every ring begins with.
	Apply(context.Context, *Member) error
}

// CreateRequest names a new ring and its first node.
type CreateRequest struct {
	RingName, NodeName string
	Site               place.SiteID
	Seed               Seed
}

// Create creates a ring in cfg.Dir, with this node as its only voter. It leaves nothing running.
// Errors: config.ErrUsage for a bad name, ErrNodeExists, and those of the seed.
func Create(ctx context.Context, cfg config.Config, env config.Env, req CreateRequest) (Self, error) {
	if err := CheckName(req.NodeName, string(req.Site)); err != nil {
		return Self{}, err
	}
	if err := beginDir(cfg, env, "init"); err != nil {
		return Self{}, err
	}
	self, err := initRing(ctx, cfg, env, req)
	if err == nil {
		err = finishDir(cfg, env)
	}
	if err != nil { // without the first entries there is no ring: the directory is free for another attempt
		return Self{}, errors.Join(err, vacate(cfg, env))
	}
	return self, nil
}

func initRing(ctx context.Context, cfg config.Config, env config.Env, req CreateRequest) (Self, error) {
	ringID, err := place.NewRingID(env.Rand)
	if err != nil {
		return Self{}, err
	}
	id, err := newIdentity(env, ringID, req.NodeName, req.Site)
	if err != nil {
		return Self{}, err
	}
	if err := req.Seed.Open(); err != nil {
		return Self{}, err
	}
	v, err := createVault(ctx, cfg, env, ringID, req.Seed.CreateVault)
	if err != nil {
		return Self{}, err
	}
	ca, err := link.NewCA(ringID, env.Rand, env.Now)
	if err != nil {
		return Self{}, err
	}
	id.Address = cfg.Link.Advertise
	csr, err := newLinkKey(cfg, env, v)
	if err != nil {
		return Self{}, err
	}
	if id.Certificate, err = ca.Sign(csr, id.Node, id.Site, CertificateValidity); err != nil {
		return Self{}, err
	}
	id.CA = ca.Certificate().Raw
	sealedKey, err := seal(v, ca.PrivateDER())
	if err != nil {
		return Self{}, err
	}
	if err := id.Save(env.FS, cfg.Dir); err != nil {
		return Self{}, err
	}
	return id.Self(), found(ctx, cfg, env, req, sealedKey)
}

// found starts Raft once, with this node as the only voter, and writes the ring's first entries.
func found(ctx context.Context, cfg config.Config, env config.Env, req CreateRequest, sealedKey []byte) error {
	m := newMember(cfg, env)
	if err := m.open(nil, m.openRing); err != nil {
		return err
	}
	// An attempt that is given up still waits for what it asked of Raft, which answers within this time.
	closing, cancel := context.WithTimeout(context.WithoutCancel(ctx), closeTimeout)
	defer cancel()
	if err := m.ring.Bootstrap(); err != nil {
		return errors.Join(fmt.Errorf("create the ring: %w", err), m.close(closing))
	}
	beginning, cancelBeginning := context.WithTimeout(ctx, CreateTimeout)
	defer cancelBeginning()
	first := []catalog.Command{
		setting.RingName.Put(req.RingName),
		setting.CA.Put(m.id.CA),
		setting.CAKey.Put(sealedKey),
		setting.Survive.Put(cfg.Survive),
		setting.Edition.Put(catalog.Edition),
		setting.IdentityRule.Put(setting.IdentityRuleVersion),
		setting.AllWrapped(),
		setting.Dense.Put(setting.NewDenseJob(setting.DenseAfter, time.Time{})),
	}
	self, err := RecordNode(m.record(), m.id.Certificate, catalog.Edition)
	if err == nil {
		err = m.Do(beginning, m.System(), append(first, self...)...)
	}
	if err == nil {
		err = req.Seed.Apply(ctx, m)
	}
	if err == nil {
		err = m.ChangeIdentity(func(id *Identity) { id.Enrolled = true })
	}
	return errors.Join(err, m.close(closing))
}

// record is this node as the catalog lists it.
func (m *Member) record() catalog.Node {
	n := catalog.Node{
		ID: m.id.Node, Name: m.id.Name, Site: m.id.Site, Disk: m.id.Disk,
		Address: m.cfg.Link.Advertise, Incarnation: m.id.Incarnation,
		CertFingerprint: fingerprint(m.Identity().Certificate),
	}
	if m.id.Witness {
		n.Role = catalog.RoleWitness
	}
	return n
}

func newIdentity(env config.Env, ringID place.RingID, name string, site place.SiteID) (Identity, error) {
	node, err := place.NewNodeID(env.Rand)
	if err != nil {
		return Identity{}, err
	}
	disk, err := place.NewDiskID(env.Rand)
	if err != nil {
		return Identity{}, err
	}
	return Identity{Ring: ringID, Node: node, Name: name, Site: site, Disk: disk, Incarnation: 1}, nil
}

// createVault makes the root key and, with install, the keys.
func createVault(ctx context.Context, cfg config.Config, env config.Env, ringID place.RingID, install func(vault.Config) (*vault.Vault, error)) (*vault.Vault, error) {
	keeper := rootkey.New(cfg.RootKey, env)
	root, err := keeper.Create(ctx, RootKeyPath(env.FS, cfg.Dir))
	if err != nil {
		return nil, fmt.Errorf("root key: %w", err)
	}
	v, err := install(vaultConfig(cfg.Dir, env, ringID, root))
	if err != nil {
		return nil, fmt.Errorf("keys: %w", err)
	}
	if err := keeper.Move(ctx, v); err != nil { // the file was there before, from the admin or a failed attempt
		return nil, fmt.Errorf("root key: %w", err)
	}
	return v, nil
}

// newLinkKey draws the node's key pair, keeps the private key encrypted and returns a signing request.
func newLinkKey(cfg config.Config, env config.Env, v *vault.Vault) (csr []byte, err error) {
	key, err := link.NewNodeKey(env.Rand)
	if err != nil {
		return nil, err
	}
	if csr, err = link.NewCSR(env.Rand, key); err != nil {
		return nil, err
	}
	der, err := link.MarshalKey(key)
	if err != nil {
		return nil, err
	}
	return csr, statefile.Write(v.FS(), env.FS.PathJoin(cfg.Dir, "link.key"), der)
}

const nameBytesMax = 64

// CheckName returns config.ErrUsage unless each name is safe to print, to log and to use in a file
// name.
func CheckName(names ...string) error {
	for _, name := range names {
		if name == "" || len(name) > nameBytesMax {
			return fmt.Errorf("%w: name %.80q: want 1 to %d characters", config.ErrUsage, name, nameBytesMax)
		}
		for _, r := range name {
			switch {
			case r >= 'a' && r <= 'z', r >= 'A' && r <= 'Z', r >= '0' && r <= '9', r == '-', r == '_', r == '.':
			default:
				return fmt.Errorf("%w: name %.80q: want letters, digits, '-', '_' and '.' only", config.ErrUsage, name)
			}
		}
	}
	return nil
}
