// Package inbox receives HL7 v2 messages over MLLP, keeps a log of them, and has them applied.
//
// A message takes this path:
//
//  1. [Inbox.Serve] reads it, finds its sender, and asks its [Handler] to check it.
//  2. The backlog writes it to two journals. Only then does the sender get AA. These two steps
//     need no quorum.
//  3. The backlog brings it to the catalog, as the records that record.go describes.
//  4. [Inbox.Run] on one node of the ring has the handler apply it, and records the effect.
//
// While there is no quorum, an [EarlyHandler] gets the message after step 2 as well.
//
// Messages about one patient or one order are applied in the order of their receipt. A message
// from an island can still come late, so handlers compare [Received.At] before they overwrite.
package inbox

import (
	"context"
	"io"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/cluster"
	"osteon/erasure/place"
	"osteon/raft/catalog"
)

// Config is what an Inbox needs. Issuer and LocalTime are optional.
type Config struct {
	Catalog *catalog.Catalog
	Ring    *cluster.View
	Guard   *access.Guard
	Backlog *backlog.Queue

	// Find returns the sender with an MSH-3 and an MSH-4 that may connect from an address. The text
	// of its error goes to the caller.
	Find func(application, facility string, from netip.Addr) (Sender, error)

	// Node and Site are the names of this node and its site.
	Node, Site string
	// Issuer and LocalTime apply to senders that have no issuer or time zone. LocalTime may return nil.
	Issuer    string
	LocalTime func() *time.Location

	Now  func() time.Time
	Rand io.Reader
	Log  *slog.Logger
}

// Stats are the live counters of one node.
type Stats struct {
	// Accepted, Repeated and Refused count answers. A repeat is counted only once the catalog has the original.
	Accepted, Repeated, Refused atomic.Int64
	// Applied and Failed count the outcomes that this node recorded. Applied includes ignored messages.
	Applied, Failed atomic.Int64
	Connections     atomic.Int64
}

// An Inbox is the HL7 service of one node. It is safe for concurrent use.
type Inbox struct {
	cfg   Config
	stats Stats
	large chan struct{} // holds a token for each large message in memory
	cache waitingCache
	early earlyApplier
	held  heldIDs

	mu sync.Mutex

	handlers    map[string]Handler
	lastReceipt time.Time
	strangers   time.Time // when the allowance for unknown callers is full again
}

// New returns an Inbox without handlers.
func New(cfg Config) *Inbox {
	return &Inbox{cfg: cfg, handlers: map[string]Handler{}, large: make(chan struct{}, largeAtOnce)}
}

// Handle sets the handler of some message codes (MSH-9.1).
func (in *Inbox) Handle(h Handler, codes ...string) {
	in.mu.Lock()
	defer in.mu.Unlock()
	for _, code := range codes {
		in.handlers[code] = h
	}
}

func (in *Inbox) handler(code string) Handler {
	in.mu.Lock()
	defer in.mu.Unlock()
	return in.handlers[code]
}

// codes returns the message codes that have a handler, sorted.
func (in *Inbox) codes() []string {
	in.mu.Lock()
	defer in.mu.Unlock()
	return slices.Sorted(maps.Keys(in.handlers))
}

// Stats returns the live counters.
func (in *Inbox) Stats() *Stats { return &in.stats }

// Run applies messages and prunes the log whenever this node owns that task. It returns when ctx ends.
func (in *Inbox) Run(ctx context.Context) {
	var loops sync.WaitGroup
	loops.Go(func() { (&applier{Inbox: in, retries: map[string]retry{}}).run(ctx) })
	loops.Go(func() { in.cfg.Ring.Run(ctx, in.cfg.Ring.Records().Upkeep()...) })
	loops.Go(func() {
		in.cfg.Ring.Run(ctx, cluster.Job{Name: "file reports without a quorum", Every: idleCheck, Step: in.applyEarly},
			cluster.Job{Name: "ask about failed HL7 messages", Every: time.Minute, Step: in.askAboutFailed})
	})
	loops.Wait()
}

// owns reports whether this node applies messages for the ring.
func (in *Inbox) owns() bool {
	return in.cfg.Ring.Settled() && in.cfg.Ring.Owns("hl7 inbox", place.NodeID{})
}
