package replica

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"time"

	"osteon/dicomsvc/audit"
	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/internal/job"
	"osteon/erasure/place"
	"osteon/raft/link"
)

// Mesh is the part of link.Link that a Keeper uses.
type Mesh interface {
	Call(ctx context.Context, node place.NodeID, kind link.Kind, request []byte) ([]byte, error)
	HandleCall(kind link.Kind, h func(ctx context.Context, from link.Peer, request []byte) ([]byte, error))
	State(label string, body []byte) (link.Statement, error)
}

// Config is what a Keeper needs. Every field but Jobs is required.
type Config struct {
	Store *audit.Store
	Mesh  Mesh

	// Self, Name and Site identify this node.
	Self place.NodeID
	Name string
	Site place.SiteID
	// Nodes returns the members of the ring.
	Nodes func() []place.Node
	// CAs returns the ring's CA, and the CAs of the rings that it was restored from.
	CAs func() []*x509.Certificate
	// Emptied is set in the first run after a restore, when the node rightly lacks its earlier logs.
	Emptied bool
	// ExpiredBefore returns the time before which records may rightly have expired.
	ExpiredBefore func() time.Time

	Now  func() time.Time
	Rand io.Reader
	Log  *slog.Logger
	// Jobs gets the status of the background work. It may be nil.
	Jobs *job.Runner
}

// A Keeper signs this node's logs and exchanges logs with the other nodes. It is safe for concurrent
// use.
type Keeper struct {
	cfg   Config
	store *audit.Store
	shelf *shelf

	starting gate // held over I/O by start and abandon
	started  bool

	givingWay gate             // held over I/O by giveWay
	moves     map[string]*move // by log

	mu    sync.Mutex
	peers map[place.NodeID]*peer
	lost  map[string]int64 // by log: the entry up to which a loss is on record
}

// New begins a new log in the store, and answers the other nodes from then on. If the store cannot
// be written, Run tries again.
func New(cfg Config) *Keeper {
	if cfg.Jobs == nil {
		cfg.Jobs = cluster.NewJobs(cfg.Name, cfg.Now, cfg.Log)
	}
	k := &Keeper{
		cfg: cfg, store: cfg.Store, shelf: newShelf(cfg.Store), starting: make(gate, 1), givingWay: make(gate, 1),
		peers: map[place.NodeID]*peer{}, lost: map[string]int64{}, moves: map[string]*move{},
	}
	if err := k.start(); err != nil {
		cfg.Log.Error("audit log could not be started; retrying", "err", err)
	}
	cfg.Mesh.HandleCall(link.KindAudit, k.answer)
	return k
}

// start prepares the store. It does nothing once it has succeeded.
func (k *Keeper) start() error {
	k.starting.Lock()
	defer k.starting.Unlock()
	if k.started {
		return nil
	}
	if err := errors.Join(k.shelf.loadForks(), k.shelf.load()); err != nil {
		return err
	}
	if err := k.begin(); err != nil {
		return err
	}
	if err := k.signAll(); err != nil { // a crash may have left entries without a checkpoint
		return err
	}
	if k.store.Damage() != nil {
		what := "the node found its audit database damaged at its start"
		if _, err := k.store.Append(k.lossRecord("", what)); err != nil {
			return err
		}
	}
	k.started = true
	return nil
}

func (k *Keeper) begin() error {
	var random [8]byte
	if _, err := io.ReadFull(k.cfg.Rand, random[:]); err != nil {
		return err
	}
	return k.store.Begin(fmt.Sprintf("%s.%x", k.cfg.Self, random))
}

// abandon begins a new log if another node holds a different version of the current one. That
// happens when a running virtual machine is rolled back. Later records then reach the others again.
func (k *Keeper) abandon(log string) {
	k.starting.Lock()
	defer k.starting.Unlock()
	if log != k.store.Own() {
		return
	}
	if err := errors.Join(k.begin(), k.sign(log)); err != nil {
		k.cfg.Log.Error("new audit log could not be started", "err", err)
	}
}

// signAll signs the new entries of every log that this node wrote.
func (k *Keeper) signAll() error {
	for _, head := range k.store.Heads() {
		if writes(k.cfg.Self, head.Log) {
			if err := k.sign(head.Log); err != nil {
				return err
			}
		}
	}
	return nil
}

// sign makes a checkpoint of one of this node's logs if it has grown. It never signs a log that
// contradicts the last checkpoint, because that checkpoint is the evidence for Verify.
func (k *Keeper) sign(log string) error {
	k.shelf.writing.Lock()
	defer k.shelf.writing.Unlock()
	head, _ := k.store.Head(log)
	if last := k.shelf.seal(log); head.Size <= last.Size || k.shelf.differs(log, last.tree) {
		return nil
	}
	now := tree{head.Size, head.Root}
	statement, err := k.cfg.Mesh.State(checkpointLabel, []byte(checkpointBody(log, now)))
	if err != nil {
		return err
	}
	return k.shelf.keep(log, seal{tree: now, Checkpoint: statement.Append(nil)})
}

// settle makes all records so far durable and signs them.
func (k *Keeper) settle(ctx context.Context) error {
	if err := k.start(); err != nil {
		return err
	}
	if err := k.store.Sync(ctx); err != nil {
		return err
	}
	return k.signAll()
}

// accept checks a piece from another node and stores it. It returns the name of the piece's log.
func (k *Keeper) accept(ctx context.Context, encoded []byte) (log string, err error) {
	p, err := decodePiece(encoded)
	if err != nil {
		return "", err
	}
	log = p.run.Log
	if err := p.seal.check(log, k.cfg.CAs()); err != nil {
		return log, err
	}
	expected := k.cfg.Emptied && log != k.store.Own()
	if head, _ := k.store.Head(log); writes(k.cfg.Self, log) && head.Size < p.seal.Size && !expected {
		k.abandon(log)
		if err := k.recordLoss(ctx, log, head.Size, p.seal.signed().Size); err != nil {
			return log, err
		}
	}
	return log, k.shelf.add(p, k.cfg.ExpiredBefore().Add(clockSlack))
}
