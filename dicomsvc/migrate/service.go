// Package migrate copies other archives into the ring.
//
// Each source has one job. One live node runs it, and another takes over if that node is lost:
//
//   - The lister (list.go) writes the source's studies into the ledger, and repeats the listing.
//   - The copier (copy.go) fetches the studies of worklist patients first, then the newest.
//   - The runner (runner.go) reports their progress to the ledger.
//
// Any node fetches a study at once for a reader (demand.go). A claim in the study's record keeps two
// nodes from fetching it together (flight.go). If they do, ingest stores each instance only once.
package migrate

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/curate"
	"osteon/dicomsvc/identity"
	"osteon/dicomsvc/migrate/ledger"
	"osteon/dicomsvc/peer"
	"osteon/erasure/place"
	"osteon/raft/catalog"
)

// Config is what a Service needs.
type Config struct {
	Catalog *catalog.Catalog
	Ring    *cluster.View
	Guard   *access.Guard
	// Curate records the ID mappings.
	Curate *curate.Service
	// Open opens a source on behalf of the ring.
	Open func(ctx context.Context, title string) (peer.Archive, error)
	// AskDistance calls Distance at a node, which may be this one. If it is nil, a job runs at the site
	// that starts it.
	AskDistance func(ctx context.Context, at place.NodeID, title string) (time.Duration, error)
	// Ready returns an error while this node cannot store.
	Ready func() error
	// Applied waits until the catalog has the instances of a study that this node has stored. It may be nil.
	Applied func(ctx context.Context, study string) error
	// Expected returns the Patient IDs on the worklist, with their linked IDs, the earliest first.
	Expected func(context.Context) ([]string, error)
	// SetIssuer writes an issuer into the record of an AE, which decides for C-MOVE.
	SetIssuer func(ctx context.Context, by catalog.Principal, title, issuer string) error
	// Issuer is the ring's own issuer of Patient IDs.
	Issuer string
	// Zone returns the time zone of this node's site, or nil if it has none.
	Zone func() *time.Location
	Now  func() time.Time
	Log  *slog.Logger
}

// A Service runs this node's share of the migrations. It is safe for concurrent use.
type Service struct {
	cfg    Config
	ledger *ledger.Ledger
	// life ends when Run does. Fetches use it, because they outlive the reader who asked.
	life    context.Context
	end     context.CancelFunc
	flying  sync.WaitGroup
	demands chan struct{} // a semaphore
	changed chan struct{} // wakes Run
	tables  sync.Map      // the idmap.Progress of each source

	mu      sync.Mutex
	flights map[flightKey]*flight
	runners map[string]*runner // by source
}

// New returns a Service. Its jobs run while Run does.
func New(cfg Config) *Service {
	s := &Service{
		cfg: cfg, ledger: ledger.New(cfg.Catalog, cfg.Ring), demands: make(chan struct{}, demandsMax), changed: make(chan struct{}, 1),
		flights: map[flightKey]*flight{}, runners: map[string]*runner{},
	}
	s.life, s.end = context.WithCancel(context.Background())
	return s
}

// Ledger returns the records of the migrations.
func (s *Service) Ledger() *ledger.Ledger { return s.ledger }

// Erasable implements identity.Holder.
func (s *Service) Erasable(ctx context.Context, erased identity.Erased) ([]catalog.PutWork, error) {
	return s.ledger.Erasable(ctx, erased.Studies)
}

// Run runs the jobs that fall to this node, until ctx ends.
func (s *Service) Run(ctx context.Context) {
	var running sync.WaitGroup
	running.Go(func() { s.index(ctx) })
	for pause(ctx, tick, s.changed) {
		if !s.cfg.Ring.Settled() {
			continue
		}
		s.cfg.Ring.Jobs().Report(ctx, "assign migrations", s.assign(ctx, &running))
	}
	s.mu.Lock()
	s.end()
	s.mu.Unlock()
	running.Wait()
	s.flying.Wait()
}

// index keeps the catalog's index close behind the ledger while a job exists. A listing writes so
// fast that searches would otherwise read thousands of records one by one.
func (s *Service) index(ctx context.Context) {
	var indexed uint64
	for rest := tick; pause(ctx, rest, nil); {
		applied := s.cfg.Catalog.Applied()
		if rest = tick; applied == indexed {
			continue
		}
		if jobs, _ := s.ledger.AllJobs(ctx); len(jobs) > 0 { // assign reports an error
			// The job that counts studies does the same work, and reports its errors.
			more, err := catalog.IndexAbsent(ctx, s.cfg.Catalog)
			if err == nil {
				rest = look
			}
			if more {
				continue
			}
		}
		indexed = applied
	}
}

// assign starts a runner for each job that this node owns, and stops the other runners.
func (s *Service) assign(ctx context.Context, running *sync.WaitGroup) error {
	jobs, err := s.ledger.AllJobs(ctx)
	if err != nil {
		return err
	}
	owned := map[string]ledger.Job{}
	for _, job := range jobs {
		progress, err := s.ledger.Progress(ctx, job.Source)
		if err != nil {
			return err
		}
		if s.owns(job, progress) {
			owned[job.Source] = job
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for source, r := range s.runners {
		if job, ok := owned[source]; !ok || !r.follow(job) {
			r.stop()
		}
	}
	s.cfg.Ring.Jobs().KeepParts(copyJob, slices.Collect(maps.Keys(owned)))
	for source, job := range owned {
		if s.runners[source] != nil {
			continue
		}
		r := newRunner(ctx, s, job)
		s.runners[source] = r
		running.Go(func() {
			r.run()
			s.mu.Lock()
			defer s.mu.Unlock()
			delete(s.runners, source)
		})
	}
	return nil
}

// pause waits for a duration or a signal. It returns false if ctx has ended.
func pause(ctx context.Context, d time.Duration, signal <-chan struct{}) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-ctx.Done():
	case <-timer.C:
	case <-signal:
	}
	return ctx.Err() == nil
}

// wake signals a channel that has a buffer of one.
func wake(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// passed reports whether d has passed since a time. It also has if the clock was set back as far.
func (s *Service) passed(since time.Time, d time.Duration) bool {
	return s.cfg.Now().Sub(since).Abs() >= d
}
