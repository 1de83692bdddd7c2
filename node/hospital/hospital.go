// Package hospital composes a node's HL7 services: the sender registry, the inbox with its
// handlers, and their background work.
package hospital

import (
	"context"
	"net"
	"sync"
	"time"

	"osteon/dicomsvc"
	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/display"
	"osteon/dicomsvc/hl7/adt"
	"osteon/dicomsvc/hl7/inbox"
	"osteon/dicomsvc/hl7/orders"
	"osteon/dicomsvc/hl7/outbox"
	"osteon/dicomsvc/hl7/reports"
	"osteon/dicomsvc/identity"
	"osteon/dicomsvc/prefetch"
	"osteon/node/config"
	"osteon/node/hl7sender"
	"osteon/raft/catalog"
)

// Config is what New needs.
type Config struct {
	Archive *dicomsvc.Archive
	Catalog *catalog.Catalog
	// Node and Site are the names of this node and its site.
	Node, Site string
	Settings   *config.Config
	// Holders keep records that an erasure must reach. Osteon's own services need not be listed.
	Holders []identity.Holder
	// Dial connects to a system that receives HL7 messages.
	Dial func(ctx context.Context, address string, overTLS bool) (net.Conn, error)
	// LocalTime returns the time zone of this node, or nil if it has none.
	LocalTime func() *time.Location
	Env       config.Env
}

// Services are the HL7 services of one node.
type Services struct {
	senders  *hl7sender.Registry
	inbox    *inbox.Inbox
	orders   *orders.Service
	calendar *orders.Calendar // only prefetch uses it
	outbox   *outbox.Outbox
	display  *display.Finder
	prefetch *prefetch.Service
	loops    []func(context.Context)
}

// New connects the services. Their background work begins with Run.
func New(cfg Config) *Services {
	a, env := cfg.Archive, cfg.Env
	s := &Services{}
	s.senders = hl7sender.NewRegistry(hl7sender.Config{Catalog: cfg.Catalog, AnySender: cfg.Settings.HL7.AnySender, Log: env.Log})
	s.inbox = inbox.New(inbox.Config{
		Catalog: cfg.Catalog, Ring: a.Ring(), Guard: a.Guard(), Backlog: a.Backlog(), Find: s.senders.Find,
		Node: cfg.Node, Site: cfg.Site, Issuer: cfg.Settings.Issuer, LocalTime: cfg.LocalTime,
		Now: env.Now, Rand: env.Rand, Log: env.Log,
	})
	s.loops = append(s.loops, s.inbox.Run)
	oru := reports.New(reports.Config{
		Ring: a.Ring(), Catalog: cfg.Catalog, Identity: a.Identities(), Put: a.Put, AwaitStudy: a.Backlog().AwaitStudy,
		Query: a.Queries(), Retrieve: a.Retrieval(), Workflow: a.Workflow(), Backlog: a.Backlog(), Now: env.Now, Log: env.Log,
		Referrers: curate.Referrers{Service: a.Curation()},
	})
	s.inbox.Handle(oru, "ORU", "MDM")
	s.loops = append(s.loops, oru.Run)
	s.openOutgoing(cfg)
	patients := adt.New(adt.Config{
		Ring: a.Ring(), Catalog: cfg.Catalog, Curate: a.Curation(), Identity: a.Identities(), Now: env.Now, Rand: env.Rand, Log: env.Log,
		Undone: func(patient catalog.PatientKey) { s.orders.PatientChanged(patient) },
	})
	s.orders = orders.New(orders.Config{
		Catalog: cfg.Catalog, Ring: a.Ring(), Workflow: a.Workflow(), Identities: a.Identities(), Waiting: s.inbox.Waiting,
		Now: env.Now, Rand: env.Rand, Log: env.Log, Undos: patients.FollowUndos,
	})
	a.Workflow().SetOverlay(s.orders)
	s.inbox.Handle(s.orders, orders.Codes()...)
	s.inbox.Handle(s.orders.Following(patients), "ADT")
	s.loops = append(s.loops, patients.Run, s.orders.Run)
	s.openPrefetch(cfg)
	s.loops = append(s.loops, func(ctx context.Context) { a.Identities().RunErasure(ctx, cfg.Holders...) })
	return s
}

// Run does the background work until ctx ends.
func (s *Services) Run(ctx context.Context) {
	var running sync.WaitGroup
	for _, loop := range s.loops {
		running.Go(func() { loop(ctx) })
	}
	running.Wait()
}

// Senders returns the registry of the systems that exchange HL7 messages with the ring.
func (s *Services) Senders() *hl7sender.Registry { return s.senders }

// Inbox returns the service that receives HL7 messages and keeps their log.
func (s *Services) Inbox() *inbox.Inbox { return s.inbox }
