package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"osteon/dicomsvc/exchange"
	"osteon/dicomsvc/migrate/ledger"
	"osteon/dicomsvc/notify"
	"osteon/dicomsvc/peer"
	"osteon/dicomsvc/remote"
	"osteon/erasure/flow"
	"osteon/erasure/place"
)

// errInterrupted means that a flight ended without a verdict on the study or the source.
var errInterrupted = errors.New("the fetch was interrupted")

// absentStudy is a UID that no archive has.
const absentStudy = "2.25.0.0.0.0.0.0"

type flightKey struct{ source, uid string }

// A flight is this node's fetch of one study from one source.
type flight struct {
	*Service
	flightKey
	// runner is the job that started the flight, or nil if a reader did.
	runner *runner
	// urgent is set once a reader waits. The job's limits and pauses then no longer apply.
	urgent atomic.Bool
	bytes  atomic.Int64

	// answered is closed when err is final. ended is closed when the study has left Service.flights.
	answered, ended chan struct{}
	answering       sync.Once
	err             error
	// free gives the flight's place among the parallel fetches back. It may be called twice.
	free func()
}

// launch returns the flight of a study, and starts one if there is none. r is nil for a reader.
func (s *Service) launch(key flightKey, r *runner) (f *flight, started bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if f = s.flights[key]; f == nil {
		f = &flight{Service: s, flightKey: key, runner: r, answered: make(chan struct{}), ended: make(chan struct{}), free: func() {}}
		started = s.life.Err() == nil
		if !started {
			f.answer(errInterrupted)
			return f, false
		}
	}
	if r == nil {
		f.urgent.Store(true)
	}
	if !started {
		return f, false
	}
	if r != nil {
		f.free = r.occupy()
	}
	s.flights[key] = f
	s.flying.Go(func() {
		f.answer(f.fly(s.life))
		s.mu.Lock()
		delete(s.flights, key)
		s.mu.Unlock()
		close(f.ended)
		f.free()
	})
	return f, true
}

func (s *Service) inFlight(key flightKey) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.flights[key] != nil
}

// localRunner returns the runner of a source if this node runs its job, and nil otherwise.
func (s *Service) localRunner(source string) *runner {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.runners[source]
}

func (f *flight) answer(err error) {
	f.answering.Do(func() {
		f.err = err
		close(f.answered)
	})
}

// fly claims the study, fetches it and records the result.
func (f *flight) fly(ctx context.Context) error {
	if f.runner == nil {
		select {
		case f.demands <- struct{}{}:
			f.free = sync.OnceFunc(func() { <-f.demands })
		case <-ctx.Done():
			return errInterrupted
		}
	}
	job, err := f.job(ctx, f.source)
	if err != nil {
		return err
	}
	if needed, err := f.claim(ctx, job); !needed {
		return err
	}
	source, err := f.cfg.Open(ctx, f.source)
	var fetched exchange.Fetched
	trouble := err
	if err == nil {
		defer source.Close(ctx)
		if fetched, err = f.fetch(ctx, source, job); err != nil && !errors.Is(err, errInterrupted) {
			f.answer(err) // a reader need not wait for the diagnosis
			trouble = f.diagnose(ctx, source)
		}
	}
	if f.runner != nil && !errors.Is(err, errInterrupted) {
		f.runner.tried(trouble)
	}
	if f.free(); err == nil && !f.isListed(ctx) {
		f.record(ctx, fetched, errInterrupted, false)
		return nil
	}
	f.record(ctx, fetched, err, trouble == nil && !errors.Is(err, errInterrupted))
	return err
}

// isListed waits until the catalog has the fetched instances. Until then, other nodes find the study
// only in the ledger.
func (f *flight) isListed(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, f.patience())
	defer cancel()
	return f.cfg.Applied == nil || f.cfg.Applied(ctx, f.uid) == nil
}

// patience is how long the flight waits for the ring.
func (f *flight) patience() time.Duration {
	if f.urgent.Load() {
		return claimPatience
	}
	return claimLease
}

// claim marks the study as this node's. For a reader, it waits while another node has the study.
// needed is false if the study must not be fetched here. The error is then nil if it is copied
// or erased.
func (f *flight) claim(ctx context.Context, job ledger.Job) (needed bool, err error) {
	for {
		study, ok, err := f.ledger.Study(ctx, f.source, f.uid)
		if err != nil || !ok || study.State == ledger.Copied {
			return false, err
		}
		if erased, err := f.dropErased(ctx, study); erased || err != nil {
			if err != nil && f.runner != nil {
				f.runner.tried(fmt.Errorf("the ring records nothing: %w", err))
			}
			return false, err
		}
		urgent, patience := f.urgent.Load(), f.patience()
		switch {
		case f.claimedElsewhere(study):
			if !urgent {
				return false, errInterrupted
			}
			if study.Urgent = !study.Urgent; study.Urgent {
				f.write(ctx, study, patience) // a lost write is repeated in the next round
			}
			if !pause(ctx, look, nil) {
				return false, errInterrupted
			}
			continue
		case urgent && study.Fetcher.IsZero() && !f.due(study, job, demandRetryMax):
			return false, errors.New(study.Why)
		}
		study.Fetcher, study.Urgent = f.cfg.Ring.Self(), urgent
		made, err := f.write(ctx, study, patience)
		switch {
		case made || err != nil && f.urgent.Load(): // a ring without a quorum still serves its readers
			return true, nil
		case err != nil:
			f.runner.tried(fmt.Errorf("the ring records nothing: %w", err))
			return false, errInterrupted
		}
	}
}

// due reports whether a study may be tried now. A change of the job makes every study due.
func (s *Service) due(study ledger.Study, job ledger.Job, most time.Duration) bool {
	return study.State == ledger.Waiting || study.Number < job.Number || s.passed(study.Changed, backoff(study.Tries, most))
}

func (f *flight) write(ctx context.Context, study ledger.Study, patience time.Duration) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	made, err := f.ledger.PutStudies(ctx, study)
	return len(made) == 1 && made[0], err
}

// fetch copies the missing instances. The error is nil only if the study is whole.
func (f *flight) fetch(ctx context.Context, source peer.Archive, job ledger.Job) (exchange.Fetched, error) {
	fetching, cancel := context.WithCancel(flow.With(ctx, f.rank))
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel()
	watching.Go(func() {
		f.watch(fetching)
		cancel()
	})
	fetched, err := source.Fetch(fetching, peer.FetchRequest{Study: f.uid, Issuer: job.Issuer, Pace: func(bytes int64) {
		f.bytes.Add(bytes)
		if f.runner != nil {
			f.pace(fetching, bytes)
		}
	}}, nil)
	switch n := len(fetched.Failed); {
	case err == nil && n == 0 && fetched.Unproven == "":
	case fetching.Err() != nil:
		err = errInterrupted
	case err != nil:
	case n > 0:
		err = fmt.Errorf("%d of %d instances are missing, such as %s: %s", n, fetched.Listed, fetched.Failed[0].SOPInstanceUID, fetched.Failed[0].Why)
	default:
		err = fmt.Errorf("the source may have more instances: %s", fetched.Unproven)
	}
	return fetched, err
}

// rank makes the copy background work, unless a reader waits for the study.
func (f *flight) rank() flow.Class {
	if f.urgent.Load() {
		return flow.Person
	}
	return flow.Background
}

// pace counts bytes that have arrived, and blocks until the job's rate permits them or a reader waits.
func (f *flight) pace(ctx context.Context, bytes int64) {
	pace := f.runner.pace
	if pace.Count(bytes); f.urgent.Load() { // the others make up for these bytes
		return
	}
	_ = pace.Wait(ctx, 0, func() flow.Rates { // the fetch ends with ctx too
		if job, _ := f.runner.snapshot(); !f.urgent.Load() {
			return flow.Steady(job.Rate)
		}
		return flow.Rates{}
	})
}

// watch renews the claim, and notices readers at other nodes. It returns when the fetch must end.
func (f *flight) watch(ctx context.Context) {
	for renewed := f.cfg.Now(); pause(ctx, 2*look, nil); {
		study, ok, err := f.ledger.Study(ctx, f.source, f.uid)
		if study.Urgent {
			f.urgent.Store(true)
		}
		if err == nil && !ok || !f.urgent.Load() && !f.runner.mayCopy() {
			return
		}
		if ok && study.Fetcher == f.cfg.Ring.Self() && f.passed(renewed, claimRenewal) {
			study.Beat, renewed = study.Beat+1, f.cfg.Now()
			f.write(ctx, study, claimPatience) // a lost claim only lets another node fetch as well
		}
	}
}

// diagnose returns an error if the ring or the source is to blame for a failure, and not the study.
func (f *flight) diagnose(ctx context.Context, source peer.Archive) error {
	if err := f.cfg.Ready(); err != nil {
		return fmt.Errorf("the ring cannot store: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, probePatience)
	defer cancel()
	if _, err := source.Contents(ctx, absentStudy); err != nil && !errors.Is(err, remote.ErrNoStudy) {
		return fmt.Errorf("the source does not answer: %w", err)
	}
	return nil
}

// record gives up the claim, and stores the result if it is a verdict on the study. If the ring
// cannot record it, the study stays pending. The next try then finds its instances here.
func (f *flight) record(ctx context.Context, fetched exchange.Fetched, failure error, verdict bool) {
	for {
		before, ok, err := f.ledger.Study(ctx, f.source, f.uid)
		if err != nil || !ok || before.State == ledger.Copied || failure != nil && before.Fetcher != f.cfg.Ring.Self() {
			return
		}
		study := before
		study.Fetcher, study.Beat, study.Urgent = place.NodeID{}, 0, false
		switch {
		case failure == nil:
			study.State, study.Why, study.Tries, study.Gone = ledger.Copied, "", 0, false
			study.Instances = max(study.Instances, fetched.Listed)
		case verdict:
			study.State, study.Why, study.Tries = ledger.Failed, notify.Reason(failure), study.Tries+1
			study.Gone = errors.Is(failure, remote.ErrNoStudy)
		}
		made, err := f.write(ctx, study, f.patience())
		if r := cmp.Or(f.runner, f.localRunner(f.source)); made && r != nil {
			r.recorded(before, study, f.bytes.Load())
		}
		if made && study.State == ledger.Failed && study.Tries == 1 && verdict {
			f.cfg.Log.Warn("a study was not copied completely and will be tried again; osteon migrate status names it", "source", f.source)
		}
		if made || err != nil {
			return
		}
	}
}
