// Package outbox sends HL7 messages to the systems that asked for them: a study's images are
// available, or a procedure step has ended.
//
// Each receiver has one ordered queue in the catalog, so it survives the loss of any node. One node
// copies events from the catalog's feeds into the queue and sends them, each at least once. The
// queue holds only UIDs. A message is built when it is sent, so it names the patient as the ring
// knows them then, and a deleted study is never announced.
//
// All records are of the kind catalog.WorkOutbound. Their index starts with a shelf and the
// receiver's ID:
//
//	c RECEIVER       a cursor in the feed of one kind of event
//	h RECEIVER       a study with new images, held until it is stable
//	q RECEIVER TIME  a queued event
//	r RECEIVER TIME  an event that the receiver refused
package outbox

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/hl7/inbox"
	"osteon/dicomsvc/notify"
	"osteon/erasure/place"
	"osteon/raft/catalog"
)

// The kinds of events, as inbox.Sender.Notify names them.
const (
	Images = "images"
	Steps  = "steps"
)

// Config is what New needs. All fields but Issuer are required.
type Config struct {
	Catalog *catalog.Catalog
	Ring    *cluster.View
	Guard   *access.Guard
	// Senders returns the registered systems. Those with a Notify are receivers.
	Senders func() []inbox.Sender
	// Dial connects to a receiver's Address, over TLS if it asks for that.
	Dial func(context.Context, inbox.Sender) (net.Conn, error)
	// Issuer is the issuer of patient IDs that name none.
	Issuer string
	Now    func() time.Time
	Log    *slog.Logger
}

// An Outbox runs this node's share of the queues. It is safe for concurrent use.
type Outbox struct {
	cfg   Config
	tasks *notify.Runner
}

// New returns an Outbox that does nothing until Run is called.
func New(cfg Config) *Outbox {
	return &Outbox{cfg: cfg, tasks: notify.New(notify.Config{Catalog: cfg.Catalog, Ring: cfg.Ring, Now: cfg.Now, Log: cfg.Log})}
}

// A receiver is a sender that asked for events.
type receiver struct {
	inbox.Sender
	id string // has a fixed length, and is derived from the name
}

func (r receiver) wants(kind string) bool { return slices.Contains(r.Notify, kind) }

// task names the receiver's task in the catalog.
func (r receiver) task() string { return "hl7 out " + r.id }

func (o *Outbox) receivers() (list []receiver) {
	for _, s := range o.cfg.Senders() {
		if len(s.Notify) > 0 {
			sum := sha256.Sum256([]byte(strings.ToLower(s.Name)))
			list = append(list, receiver{s, hex.EncodeToString(sum[:8])})
		}
	}
	return list
}

// Run fills and sends the queues that this node owns, until ctx ends.
func (o *Outbox) Run(ctx context.Context) {
	var sending sync.WaitGroup
	defer sending.Wait()
	c := &collector{Outbox: o}
	settings := map[string]string{} // of each receiver, at the last tick
	changed := map[string]time.Time{}
	_, err := c.look(ctx)
	o.report(ctx, "", err)
	for range o.cfg.Ring.SettledTicks(ctx, tick) {
		receivers, err := c.look(ctx)
		o.report(ctx, "", err)
		for _, r := range receivers {
			if now := fmt.Sprint(r.Sender); settings[r.id] != now {
				settings[r.id], changed[r.id] = now, o.cfg.Now() // a corrected address skips the backoff
			}
			if !o.cfg.Ring.Owns(r.task(), place.NodeID{}) {
				continue
			}
			o.report(ctx, r.Name, c.collect(ctx, r))
			if since := changed[r.id]; o.tasks.Enter(r.task()) {
				sending.Go(func() { // ends with the queue, at the first failure, or with ctx
					defer o.tasks.Leave(r.task())
					o.report(ctx, r.Name, o.drain(ctx, r, since))
				})
			}
		}
		if err == nil && o.cfg.Ring.Leads() {
			o.report(ctx, "", o.sweep(ctx))
		}
	}
}

// report logs a failure. A missing quorum is not logged, because the ring reports that itself.
func (o *Outbox) report(ctx context.Context, receiver string, err error) {
	if err != nil && err != errNoQuorum && ctx.Err() == nil {
		o.cfg.Log.Warn("outgoing HL7 messages wait and will be retried", "receiver", receiver, "err", err)
	}
}
