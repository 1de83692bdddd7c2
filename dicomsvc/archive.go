package dicomsvc

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/commitment"
	"osteon/dicomsvc/compressor"
	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/exchange"
	"osteon/dicomsvc/identity"
	"osteon/dicomsvc/ingest"
	"osteon/dicomsvc/internal/missing"
	"osteon/dicomsvc/load"
	"osteon/dicomsvc/notify"
	"osteon/dicomsvc/offsite"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/repair"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/seal"
	"osteon/dicomsvc/workflow"
	"osteon/erasure"
	"osteon/erasure/flow"
	"osteon/erasure/place"
	"osteon/raft/catalog"
	"osteon/raft/local"
	"osteon/raft/setting"
	"osteon/raft/vault"
)

// Config is what an Archive is opened with.
type Config struct {
	Ring    place.RingID
	Self    place.NodeID
	Catalog *catalog.Catalog
	Vault   *vault.Vault
	// Store returns the blob store opened with the given callbacks; the archive closes it.
	Store func(Callbacks) (*erasure.Store, error)
	// Topology returns the ring's data nodes as seen from here, this one included.
	Topology func() []place.Node
	// Settled reports whether Topology has come up with the ring since this node started; before, nothing is
	// sealed by what it says. nil: always.
	Settled func() bool
	// Survive returns what new packs shall survive, and SurviveRules what those of some classes of studies shall instead. nil: no rules.
	Survive      func() place.Survive
	SurviveRules func() []setting.SurviveRule
	// Retention returns how long studies are kept. nil or none: for ever.
	Retention func() []curate.RetentionRule
	// RingTime returns the time by most nodes' clocks, by which retention ends, and an error when that cannot be had now. nil: Now.
	RingTime func(context.Context) (time.Time, error)
	// CommitFloor returns what a pack has to survive, on the nodes that are up, before instances in it are committed (design P3).
	// nil: that it can be read.
	CommitFloor func() place.Survive
	// Call opens an association to a registered AE; ErrNotFound when there is none with an address. nil: nobody is called.
	Call func(ctx context.Context, c notify.Call) (*dimse.Client, error)
	// Send sends instances to a registered AE (C-STORE). An error means that it has not taken all of them. nil: studies are sent to nobody.
	Send func(ctx context.Context, ae string, list []dimse.Reference) error
	// LocalTime tells the time zone of stored dates and times that tell no offset from UTC, for queries that name one; nil, also as what it
	// returns: not known.
	LocalTime func() *time.Location
	// AETitle is where instances can be retrieved, for those AEs.
	AETitle string
	// Tenure ends, with a cause, when the node learns that the ring went on without it. It may be nil.
	Tenure context.Context
	// Following reports whether the node still brings its data into a recovered ring. nil: never.
	Following func() bool
	// Leads reports whether this node leads the ring: the leader aborts encodes whose sealer went away.
	Leads func() bool
	// CatchUp returns nil once the catalog here has applied what the ring had committed at the call, and an error when that
	// cannot be had now. nil: the catalog is never behind.
	CatchUp func(context.Context) error
	// Gather returns once the catalog here has applied what other nodes had acknowledged of a study at the call, of any where study is empty, or when ctx
	// ends. nil: there are no others.
	// A hurried caller only reads: it may do without a node that has fallen silent. It reports whether all nodes were heard.
	Gather func(ctx context.Context, study string, hurried bool) (all bool)
	// Hear and Lag are as in cluster.Config. They may be nil.
	Hear func(ctx context.Context, study string, isRecent bool) cluster.Hearing
	Lag  func() time.Duration
	// OthersMayKnow reports whether another live node may know one of the SOP Instance UIDs. It may be nil.
	OthersMayKnow func(ctx context.Context, uids []string) bool
	// Policy decides who may do what. The zero value allows everything to everybody.
	Policy access.Policy
	// Recorder keeps the audit records. If it is nil, each record is a line in the log Audit.
	Recorder access.Recorder
	// Trail is the audit log. It may be nil.
	Trail access.Trail
	// Directory tells what is recorded of AEs.
	Directory access.Directory
	// Catalogued makes Put wait until the catalog applied the instance here (ack: catalogued).
	Catalogued bool
	// Uncompressed makes this node store and seal data sets without compressing them.
	Uncompressed bool
	// HashReads makes every whole read compute the SHA-256, also of a compressed copy.
	HashReads bool
	Seal      seal.Policy
	Scrub     repair.ScrubPolicy
	// Local keeps which shards this node has, and how far it has come with reading them again; nil: that is forgotten at its end.
	Local  *local.DB
	Repair repair.Policy
	Copy   offsite.Policy

	Now  func() time.Time
	Rand io.Reader
	Log  *slog.Logger
	// Audit takes one record a store, query and retrieve call, at level Info, or Warn when it was denied;
	// nil: Log. It names no patient and no UID.
	Audit *slog.Logger
	// Jobs is the node's registry of background jobs. nil: the archive has one of its own.
	Jobs *cluster.Jobs
	// Issuer is the issuer of the Patient IDs in worklists and procedure steps that name none.
	Issuer string
}

// Callbacks are what the blob store tells the archive.
type Callbacks struct {
	Held     func(key [32]byte, note []byte, from place.NodeID)
	BadShard func(pack place.PackID, index int, err error)
	// Damaged is told of shards of this node that have to be mended.
	Damaged func(pack place.PackID, index int)
	// Arrived is told how many more bytes another node has sent for this node's journal.
	Arrived func(n int)
	// Scheduler orders the work of the node.
	Scheduler *flow.Scheduler
}

type (
	retrieveService = retrieve.Service
	ingestService   = ingest.Service
	curateService   = curate.Service
	queryService    = query.Service
	fetchService    = exchange.Fetcher
)

// Archive stores, finds and reads instances. It is safe for concurrent use.
type Archive struct {
	*workflowService
	*ingestService
	*curateService
	*retrieveService
	*queryService
	*fetchService

	cfg     Config
	catalog *catalog.Catalog
	store   *erasure.Store
	backlog *backlog.Queue
	curator *curate.Worker
	source  *retrieve.Source
	finder  *query.Finder
	meter   load.Meter
	guard   *access.Guard
	ring    *cluster.View

	identities  *identity.Service
	missing     *missing.Notes
	tasks       *notify.Runner
	commitments *commitment.Service
	deliverer   *exchange.Deliverer
	repairer    *repair.Repairer
	scrubber    *repair.Scrubber
	copier      *offsite.Copier
	compressor  *compressor.Compressor
	sealer      *seal.Sealer
	warmer      *seal.Warmer

	stop context.CancelFunc
	wait sync.WaitGroup
}

type workflowService = workflow.Service

// Open replays what this node holds, so that everything it acknowledged is found again, and opens the
// blob store. Call Run to begin the background work and Close to end it.
func Open(cfg Config) (*Archive, error) {
	if cfg.Catalog == nil || cfg.Store == nil || cfg.Topology == nil || cfg.Now == nil || cfg.Rand == nil {
		return nil, errors.New("open archive: Catalog, Store, Topology, Now and Rand are required")
	}
	cfg.Seal = cfg.Seal.WithDefaults()
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	if cfg.Audit == nil {
		cfg.Audit = cfg.Log
	}
	if cfg.Recorder == nil {
		cfg.Recorder = access.LogRecorder{Log: cfg.Audit, Hash: cfg.Catalog.UIDHash}
	}
	if cfg.Jobs == nil {
		cfg.Jobs = cluster.NewJobs(cfg.Self.String(), cfg.Now, cfg.Log)
	}
	a := &Archive{cfg: cfg, catalog: cfg.Catalog}
	a.guard = access.New(access.Config{
		Self: cfg.Self, Policy: keepAdminAction(cfg.Policy), Directory: cfg.Directory, Recorder: cfg.Recorder, Trail: cfg.Trail, Now: cfg.Now,
	})
	a.ring = cluster.New(cluster.Config{
		Self: cfg.Self, Catalog: cfg.Catalog, Topology: cfg.Topology, Settled: cfg.Settled, Leads: cfg.Leads,
		Barrier: cfg.CatchUp, Gather: cfg.Gather, Hear: cfg.Hear, Lag: cfg.Lag,
		Tenure: cfg.Tenure, Following: cfg.Following,
		Survive: cfg.Survive, SurviveRules: cfg.SurviveRules, RingTime: cfg.RingTime, Now: cfg.Now, Jobs: cfg.Jobs, Issuer: cfg.Issuer,
	})
	a.backlog = backlog.New(backlog.Config{
		Ring: a.ring, Catalog: cfg.Catalog, Directory: cfg.Directory, Stats: a.meter.Stats(), Now: cfg.Now, Log: cfg.Log,
	})
	a.tasks = notify.New(notify.Config{
		Catalog: cfg.Catalog, Ring: a.ring, Directory: cfg.Directory, Call: cfg.Call, AETitle: cfg.AETitle, Now: cfg.Now, Log: cfg.Log,
	})
	a.scrubber = repair.NewScrubber(a.scrubberConfig())
	store, err := cfg.Store(Callbacks{
		Held: a.backlog.HeldForPeer, BadShard: a.badShard, Damaged: a.scrubber.NoteDamage, Arrived: a.meter.Arrive,
		Scheduler: a.meter.Scheduler(),
	})
	if err != nil {
		a.backlog.Close()
		return nil, err
	}
	a.store = store
	a.source = retrieve.NewSource(retrieve.SourceConfig{
		RingID: cfg.Ring, Ring: a.ring, Catalog: cfg.Catalog, Store: store, Vault: cfg.Vault, Directory: cfg.Directory, Log: cfg.Log,
		HashReads: cfg.HashReads, Copy: lateCopier{a}, Scheduler: a.meter.Scheduler(), Now: cfg.Now,
	})
	a.workflowService = workflow.New(workflow.Config{
		Catalog: cfg.Catalog, Ring: a.ring, Guard: a.guard, Backlog: a.backlog, Tasks: a.tasks,
		Issuer: cfg.Issuer, Call: cfg.Call, LocalTime: cfg.LocalTime, Now: cfg.Now, Rand: cfg.Rand, Log: cfg.Log,
	})
	a.missing = &missing.Notes{Catalog: cfg.Catalog, Ring: a.ring, Steps: a.workflowService.Uncounted}
	a.commitments = commitment.New(commitment.Config{
		Catalog: cfg.Catalog, Ring: a.ring, Guard: a.guard, Meter: &a.meter, Backlog: a.backlog, Source: a.source, Tasks: a.tasks,
		Call: cfg.Call, Floor: cfg.CommitFloor, Missing: a.missing, OthersMayKnow: cfg.OthersMayKnow,
		Now: cfg.Now, Rand: cfg.Rand, Log: cfg.Log,
	})
	a.compressor = &compressor.Compressor{Off: cfg.Uncompressed, Reached: cfg.Catalog.Reached, Stats: a.meter.Stats(), Log: cfg.Log}
	a.warmer = seal.NewWarmer(a.warmerConfig())
	a.retrieveService = retrieve.New(retrieve.Config{Source: a.source, Guard: a.guard, Meter: &a.meter, Now: cfg.Now, OnColdRead: a.warmer.NoteRead})
	a.repairer = repair.New(a.repairConfig())
	a.finder = query.NewFinder(a.guard, a.backlog, a.source)
	a.identities = identity.New(a.identityConfig())
	a.queryService = query.New(query.Config{
		Finder: a.finder, Catalog: cfg.Catalog, Ring: a.ring, Meter: &a.meter, LocalTime: cfg.LocalTime, Now: cfg.Now, Log: cfg.Log,
		Identities: a.identities, Missing: a.missing,
	})
	if a.sealer, err = seal.New(context.Background(), a.sealConfig()); err != nil {
		a.backlog.Close()
		return nil, errors.Join(fmt.Errorf("open archive: %w", err), store.Close())
	}
	a.scrubber.Attach(store, a.source, a.sealer, a.repairer)
	a.copier = offsite.New(a.offsiteConfig())
	store.SetFallback(a.copier.Fallback)
	a.backlog.Replay(store, a.source, a.sealer.ReleaseFound)
	a.ingestService = ingest.New(ingest.Config{
		Ring: a.ring, Guard: a.guard, Meter: &a.meter, Catalog: cfg.Catalog, Store: store, Backlog: a.backlog, Source: a.source,
		Compressor: a.compressor, Finder: a.finder, Vault: cfg.Vault, Catalogued: cfg.Catalogued, Missing: a.missing, Now: cfg.Now, Log: cfg.Log,
		SentAgain: func(ctx context.Context, l *catalog.Located, arrival time.Time) error {
			return a.curator.SentAgain(ctx, l, arrival)
		},
	})
	a.curateService = curate.New(curate.Config{
		Ring: a.ring, Guard: a.guard, Catalog: cfg.Catalog, Backlog: a.backlog, Source: a.source, Ingest: a.ingestService,
		Retrieval: a.retrieveService, Finder: a.finder, Identities: a.identities, Judge: a.queryService.Judge,
		Retention: cfg.Retention, Now: cfg.Now, Rand: cfg.Rand, Log: cfg.Log,
	})
	a.curator = curate.NewWorker(curate.WorkerConfig{Service: a.curateService, Finder: a.finder, Tasks: a.tasks})
	a.fetchService = exchange.NewFetcher(a.fetcherConfig())
	a.deliverer = exchange.NewDeliverer(a.delivererConfig())
	return a, nil
}

// Run starts the loops that offer, seal, release and collect; they end with ctx or Close.
func (a *Archive) Run(ctx context.Context) {
	open, stop := context.WithCancel(ctx)
	a.wait.Go(func() { a.backlog.Run(open) }) // reads need it, also after the node's tenure
	ctx, a.stop = cluster.Until(open, a.cfg.Tenure), stop
	go a.copier.Run(ctx) // ends with ctx; Close waits for it, though not for a share that hangs
	for _, loop := range []func(context.Context){
		a.sealer.Run, a.curator.Run, a.workflowService.Run, a.commitments.Run, a.tasks.AnnounceStudies, a.deliverer.Run, a.scrubber.Run,
		a.repairer.Run, a.warmer.Run, a.identities.RunCheck, a.missing.Run,
		workflow.Arrivals{Service: a.workflowService, Identities: a.identities, Curate: a.curateService}.Run,
		func(ctx context.Context) { a.identities.RunErasure(ctx) },
		func(ctx context.Context) { a.ring.Run(ctx, a.ring.Records().Upkeep()...) },
	} {
		a.wait.Add(1)
		go func() { // ends with ctx; Close waits for it
			defer a.wait.Done()
			loop(ctx)
		}()
	}
}

// Close ends the loops and closes the blob store. The catalog stays open: its owner closes it.
func (a *Archive) Close() error {
	a.backlog.Drain()
	if a.stop != nil {
		a.stop()
	}
	a.wait.Wait()
	if a.stop != nil {
		a.copier.Wait()
	}
	defer a.backlog.Close()
	return a.store.Close()
}

// Stats returns the live counters.
func (a *Archive) Stats() *load.Stats { return a.meter.Stats() }

// Guard returns the door through which every operation asks for permission and is recorded.
func (a *Archive) Guard() *access.Guard { return a.guard }

// Ring returns the ring as this node sees it.
func (a *Archive) Ring() *cluster.View { return a.ring }

// Backlog returns the queue of what this node has acknowledged and the catalog has not applied.
func (a *Archive) Backlog() *backlog.Queue { return a.backlog }

// Sealer returns the service that turns journalled instances into packs.
func (a *Archive) Sealer() *seal.Sealer { return a.sealer }

// Warmer returns the service that keeps hot copies of sealed studies.
func (a *Archive) Warmer() *seal.Warmer { return a.warmer }

// Repairer returns the service that rebuilds and moves shards.
func (a *Archive) Repairer() *repair.Repairer { return a.repairer }

// Scrubber returns the service that verifies this node's shards.
func (a *Archive) Scrubber() *repair.Scrubber { return a.scrubber }

// Offsite returns the service that keeps the off-ring copy.
func (a *Archive) Offsite() *offsite.Copier { return a.copier }

// Commitment returns the service that answers Storage Commitment requests.
func (a *Archive) Commitment() *commitment.Service { return a.commitments }

// Source returns the reader of stored instances that checks no principal.
func (a *Archive) Source() *retrieve.Source { return a.source }

// Fetcher returns the service that searches other archives and copies studies from them.
func (a *Archive) Fetcher() *exchange.Fetcher { return a.fetchService }

// Deliverer returns the sender of studies to subscribed AEs.
func (a *Archive) Deliverer() *exchange.Deliverer { return a.deliverer }

// Store returns the blob store, for the node's own status.
func (a *Archive) Store() *erasure.Store { return a.store }

func (a *Archive) badShard(pack place.PackID, index int, err error) {
	a.meter.Stats().BadShards.Add(1)
	a.cfg.Log.Error("shard unreadable; reading from the other shards", "pack", pack, "shard", index, "err", err)
}
