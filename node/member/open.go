package member

import (
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/erasure/place"
	"osteon/node/config"
	"osteon/node/statefile"
	"osteon/raft/catalog"
	"osteon/raft/link"
	"osteon/raft/local"
	"osteon/raft/ring"
	"osteon/raft/vault"
)

// caKeyLabel is the associated data of the sealed CA key.
const caKeyLabel = "osteon ca key"

func vaultConfig(dir string, env config.Env, ringID place.RingID, root vault.RootKey) vault.Config {
	return vault.Config{FS: env.FS, Dir: env.FS.PathJoin(dir, "vault"), Ring: ringID, Root: root, Rand: env.Rand}
}

// RootKeyPath returns the path of the root key of the node in dir. It follows a symbolic link, so
// that a new key can replace the old one at the link's target.
func RootKeyPath(fs vfs.FS, dir string) string {
	path := fs.PathJoin(dir, "root.key")
	if fs != vfs.Default {
		return path
	}
	if target, err := filepath.EvalSymlinks(path); err == nil {
		return target
	}
	return path
}

// Open opens the member that cfg.Dir holds and answers other nodes from then on. cfg is valid and
// env is filled. The caller calls Run, then Close.
//
// Errors: a *rootkey.SealedError if the root key is away (see AwaitRootKey);
// ErrNoNode; ErrRolledBack, ErrSecondProcess and ErrRemoved if the other nodes refuse this
// directory; ErrReopen if a damaged part was found, which the next Open sets aside.
func Open(cfg config.Config, env config.Env) (*Member, error) {
	m := newMember(cfg, env)
	if err := m.open(m.admission.admitNode, m.openRing); err != nil {
		return nil, m.Mend(err)
	}
	return m, nil
}

// open opens the directory up to the link, then calls last, which usually opens Raft. join answers
// requests to join, and may be nil. After an error everything is closed again.
func (m *Member) open(join func(context.Context, []byte) ([]byte, error), last func() error) (err error) {
	env, cfg := m.env, m.cfg
	defer func() {
		if err != nil {
			err = errors.Join(err, m.Close())
		}
	}()
	if m.id, err = LoadIdentity(env.FS, cfg.Dir); err != nil {
		return err
	}
	if m.lock, err = env.FS.Lock(m.Path("lock")); err != nil {
		return fmt.Errorf("lock %s: another process serves this directory: %w", cfg.Dir, err)
	}
	m.self = m.id.Self()
	if err = m.findFormer(); err != nil {
		return err
	}
	if err = m.move(); err != nil {
		return err
	}
	if err = m.id.begin(env.Rand); err != nil {
		return err
	}
	if err = m.id.Save(env.FS, cfg.Dir); err != nil {
		return err
	}
	if err = m.openVault(context.Background()); err != nil {
		return err
	}
	if err = m.giveUpDamaged(); err != nil {
		return err
	}
	if err = m.openCatalog(); err != nil {
		return err
	}
	if err = m.openLocal(); err != nil {
		return err
	}
	m.clocks.resume()
	m.topo = newTopology(m.cat, m.id, env)
	if err = m.openLink(join); err != nil {
		return err
	}
	m.clocks.compareAtStart(context.Background())
	if err = last(); err != nil {
		return err
	}
	m.started = env.Now()
	return nil
}

// move takes note that the ring is to find this node at another address than before. One that others do not reach, or another node's, is a mistake.
func (m *Member) move() error {
	before, now := m.id.Address, m.cfg.Link.Advertise
	if before == "" || before == now {
		return nil
	}
	host, _, _ := net.SplitHostPort(now) // Validate has seen to it that it is one
	taken := slices.ContainsFunc(m.id.Peers, func(p peerAddress) bool { return p.Address == now })
	if ip := net.ParseIP(host); taken || host == "localhost" || ip.IsLoopback() {
		return fmt.Errorf("%w: link.advertise is %s, but the ring was told to find this node at %s: set --link or --advertise (link.listen, link.advertise) as they were at init or join, or to this machine's new address",
			config.ErrUsage, now, before)
	}
	m.env.Log.Warn("this node's address has changed; notifying the ring", "address", now, "before", before)
	m.id.Address = now
	return nil
}

func (m *Member) catalogConfig() catalog.Config {
	return catalog.Config{
		FS: m.vault.FS(), Dir: m.Path("catalog"), MAC: m.vault.MAC, Log: m.env.Log, Now: m.clocks.logTime, Edition: m.edition, CacheBytes: m.cfg.Catalog.CacheBytes,
		Damaged: func(err error) { m.fence.foundBroken("catalog", err) },
		Failed:  m.fence.diskFailed,
	}
}

// openCatalog opens the catalog. One that cannot be opened is set aside: Raft's snapshot and log give it back, or show that
// they cannot, and then the ring does.
func (m *Member) openCatalog() (err error) {
	if m.cat, err = catalog.Open(m.catalogConfig()); err == nil {
		return nil
	}
	if errors.Is(err, catalog.ErrUnknownCommand) {
		return tooOld(err)
	}
	if vault.Exhausted(err) {
		return fmt.Errorf("open catalog: %w", err)
	}
	m.env.Log.Error("catalog cannot be opened; rebuilding it from Raft's snapshot and log", "err", err)
	if err := m.setAside("catalog"); err != nil {
		return err
	}
	if m.cat, err = catalog.Open(m.catalogConfig()); err != nil {
		return fmt.Errorf("open catalog: %w", err)
	}
	return nil
}

// openLocal opens the local index. One that cannot be opened is set aside: nothing in it is needed to find an instance.
func (m *Member) openLocal() (err error) {
	lcfg := local.Config{
		FS: m.vault.FS(), Dir: m.Path("local"), Log: m.env.Log,
		Damaged: func(err error) { m.fence.foundBroken("local", err) }, Failed: m.fence.diskFailed,
	}
	if m.local, err = local.Open(lcfg); err == nil || errors.Is(err, local.ErrNewer) || vault.Exhausted(err) {
		return err
	}
	m.env.Log.Error("local index cannot be opened; creating a new one", "err", err)
	if err := m.setAside("local"); err != nil {
		return err
	}
	if m.local, err = local.Open(lcfg); err != nil {
		return fmt.Errorf("open local index: %w", err)
	}
	return nil
}

// restoreKey says what to do about a private key that does not fit the node's certificate.
const restoreKey = "restore link.key and node from the same backup of this node; without one, remove the node from the ring and join again in an empty directory"

func (m *Member) openLink(join func(context.Context, []byte) ([]byte, error)) error {
	key, err := statefile.Read(m.vault.FS(), m.Path("link.key"), 1<<16)
	if err != nil {
		return fmt.Errorf("read the node's private key: %w: %s", err, restoreKey)
	}
	private, err := link.ParseKey(key)
	if err != nil {
		return fmt.Errorf("read the node's private key: %w: %s", err, restoreKey)
	}
	m.trust.key = private
	shown, err := m.id.forLink(private)
	if err != nil {
		return fmt.Errorf("node certificate: %w: %s", err, restoreKey)
	}
	if shown.Expiry().Sub(m.clocks.signingTime()) <= renewBefore { // nobody would talk to a node that was away for longer than that
		if renewed, err := m.renewer.certify(context.Background(), private); err == nil {
			shown = renewed
		} else {
			m.env.Log.Error("node certificate not renewed", "until", shown.Expiry().UTC().Format(time.RFC3339), "err", err)
		}
	}
	conn, err := m.env.ListenPacket(m.cfg.Link.Listen)
	if err != nil {
		return fmt.Errorf("link.listen: %w", err)
	}
	lcfg := link.Config{
		Conn: conn, Identity: shown, Boot: m.id.Boot, RingEpoch: m.id.Epoch, Rand: m.env.Rand,
		ResetKey: m.vault.MAC("osteon link reset key", m.id.Node[:]),
		Resolve:  m.topo.resolve, Allowed: m.topo.allowed,
		Now: m.clocks.linkTime(shown.CA.NotBefore), Log: m.env.Log,
	}
	m.tenure.load(&m.id)
	lcfg.Era, lcfg.Met = m.tenure.own, m.tenure.met
	if err := m.addBulk(&lcfg); err != nil {
		return errors.Join(err, conn.Close())
	}
	lcfg.Join = join
	if m.link, err = link.Open(lcfg); err != nil {
		err = errors.Join(fmt.Errorf("open link: %w", err), conn.Close())
		if lcfg.Listener != nil {
			err = errors.Join(err, lcfg.Listener.Close())
		}
		return err
	}
	m.link.HandleCall(link.KindAdmin, m.answerPeer) // also while this node starts: others that start ask what it knows of them
	return nil
}

// addBulk gives the link TCP for bulk, at the number of its UDP port. Where that is taken, auto goes on without: peers reach
// this node over QUIC.
func (m *Member) addBulk(lcfg *link.Config) (err error) {
	if lcfg.Bulk, err = link.ParseBulk(m.cfg.Link.Bulk); err != nil || lcfg.Bulk == link.BulkQUIC {
		return err
	}
	lcfg.Dial = func(ctx context.Context, address string) (net.Conn, error) { return m.env.Dial(ctx, "tcp", address) }
	lcfg.Listener, err = m.env.Listen("tcp", lcfg.Conn.LocalAddr().String())
	if err != nil && lcfg.Bulk == link.BulkTCP {
		return fmt.Errorf("link.listen over TCP: %w: free the port, or set link.bulk to auto", err)
	}
	if err != nil {
		lcfg.Listener = nil
		m.env.Log.Warn("link cannot listen on TCP; bulk data will use QUIC, which takes three times the CPU", "err", err)
	}
	return nil
}

func (m *Member) ringConfig() ring.Config {
	cfg := ring.Config{
		FS: m.vault.FS(), PlainFS: m.env.FS, Dir: m.Path("raft"),
		Self: m.id.Node, Incarnation: m.id.Incarnation, Existing: m.id.Enrolled, Link: m.link,
		MAC:   func(parts ...[]byte) [32]byte { return m.vault.MAC("osteon raft", parts...) },
		Gated: len(m.Others()) > 0, Vouch: m.standing.vouch,
		Now: m.env.Now, Log: m.env.Log,
	}
	if m.env.Raft != nil {
		m.env.Raft(&cfg)
	}
	return cfg
}

// openRing opens Raft; a log that may have forgotten what it acknowledged is given up for a new
// incarnation, which the ring takes in as a non-voter.
func (m *Member) openRing() (err error) {
	for range startOversMax {
		m.ring, err = ring.Open(m.ringConfig(), m.cat)
		if !errors.Is(err, ring.ErrShortLog) && !errors.Is(err, ring.ErrDamaged) && !errors.Is(err, errStartOver) {
			break
		}
		if err = m.startOver(err); err != nil {
			return err
		}
	}
	if errors.Is(err, ring.ErrWrongServer) {
		return fmt.Errorf("open ring: %w: mount this node's own volume; if only files were mixed up, delete %s, and the ring rebuilds it", err, m.Path("raft"))
	}
	if err != nil {
		return fmt.Errorf("open ring: %w", err)
	}
	m.standing.ring.Store(m.ring)
	m.cat.SetProposer(&m.tenure)
	m.standing.mayVote()
	return nil
}

// Close closes everything that is open. It gives up after a while, so that a database whose disk
// hangs cannot keep the process from ending.
func (m *Member) Close() error {
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	return m.close(ctx)
}

// close closes what was opened, from the top down. Parts that were not opened are skipped.
func (m *Member) close(ctx context.Context) error {
	var errs []error
	if m.ring != nil {
		errs = append(errs, m.ring.Close(ctx))
	}
	if m.link != nil {
		errs = append(errs, m.link.Close())
	}
	if m.local != nil {
		errs = append(errs, closeWithin(ctx, "local database", m.local.Close))
	}
	if m.cat != nil {
		errs = append(errs, closeWithin(ctx, "catalog", m.cat.Close))
	}
	if m.onReplayed {
		errs = append(errs, m.dropReplayed())
	}
	if m.lock != nil {
		errs = append(errs, m.lock.Close())
	}
	return errors.Join(errs...)
}

// closeWithin gives up waiting when ctx ends: a database whose disk hangs, or that gave up in the middle of a write, may never
// close, and the process must end all the same.
func closeWithin(ctx context.Context, what string, shut func() error) error {
	done := make(chan error, 1)
	go func() { done <- shut() }() // ends with the close, at the latest with the process
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return fmt.Errorf("close %s: %w", what, ctx.Err())
	}
}
