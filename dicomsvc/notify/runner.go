package notify

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/internal/job"
	"osteon/dicomsvc/internal/queue"
	"osteon/raft/catalog"
)

// Config is what a Runner needs.
type Config struct {
	Catalog   *catalog.Catalog
	Ring      *cluster.View
	Directory access.Directory
	// Call opens associations. nil: feeds are not followed.
	Call Dialer
	// AETitle is the title at which notified AEs can retrieve instances.
	AETitle string
	Now     func() time.Time
	Log     *slog.Logger
}

// A Runner runs this node's share of the ring's tasks. It is safe for concurrent use.
type Runner struct {
	cfg   Config
	queue *queue.Queue

	mu sync.Mutex

	seen    map[string]errandSeen
	running map[string]bool   // here
	upTo    map[string]uint64 // see looked
}

// errandSeen is since when, by this node's clock, an errand's record has been as it is.
type errandSeen struct {
	turn  uint64
	since time.Time
}

// New returns a Runner.
func New(cfg Config) *Runner {
	q := &queue.Queue{Catalog: cfg.Catalog, Ring: cfg.Ring, Now: cfg.Now, Log: cfg.Log}
	return &Runner{cfg: cfg, queue: q, seen: map[string]errandSeen{}, running: map[string]bool{}, upTo: map[string]uint64{}}
}

// looked remembers up to where an errand was found to have nothing to do, so that it is not looked for there again, and returns
// the farthest.
func (r *Runner) looked(name string, upTo uint64) uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.upTo[name] = max(r.upTo[name], upTo)
	return r.upTo[name]
}

// Enter marks a task as running on this node, until Leave. It returns false if the task already is.
func (r *Runner) Enter(name string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.running[name] {
		return false
	}
	r.running[name] = true
	return true
}

// IsRunning reports whether a task is running on this node.
func (r *Runner) IsRunning(name string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.running[name]
}

// Leave marks a task as no longer running on this node.
func (r *Runner) Leave(name string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.running, name)
}

// rests returns since when the record has been as it is.
func (r *Runner) rests(record catalog.Errand, now time.Time) time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	seen, known := r.seen[record.Name]
	if !known || seen.turn != record.Turn {
		seen = errandSeen{record.Turn, now}
		r.seen[record.Name] = seen
	}
	return seen.since
}

// Backoff returns how long to wait after a number of failures in a row.
func Backoff(failures int) time.Duration {
	pause := errandPauseMin
	for ; failures > 1 && pause < errandPauseMax; failures-- {
		pause *= 2
	}
	return min(pause, errandPauseMax)
}

// may reports whether this node may run an errand now. news is when something came up that makes it worth another try before
// its time: the AE has called, for instance.
func (r *Runner) may(record catalog.Errand, news time.Time) bool {
	now := r.cfg.Now()
	rests := r.rests(record, now)
	switch {
	case record.Busy && record.Node != r.cfg.Ring.Self():
		if !r.cfg.Ring.IsLive(record.Node) {
			return now.Sub(rests) >= errandMargin
		}
		return now.Sub(rests) >= Timeout+errandMargin
	case record.Failures > 0 && !news.After(rests):
		return now.Sub(rests) >= Backoff(record.Failures)
	}
	return true
}

// Work advances a task from the position done. It returns the new position, and commands to commit
// together with it. Both are recorded even if err is not nil.
type Work func(ctx context.Context, done uint64) (now uint64, record []catalog.Command, err error)

// Do runs a task once, and returns when the ring has recorded the result. It does nothing if
// another node is running the task or its backoff has not elapsed. A time in news that is later
// than the last attempt skips the backoff. The caller must have entered the task.
func (r *Runner) Do(ctx context.Context, name string, news time.Time, work Work) error {
	record, err := r.cfg.Catalog.Errand(ctx, name)
	if err != nil || !r.may(record, news) {
		return err
	}
	record.Turn, record.Node, record.Busy = record.Turn+1, r.cfg.Ring.Self(), true
	begin, cancel := context.WithTimeout(ctx, proposeTimeout)
	err = r.cfg.Ring.Propose(begin, catalog.PutErrand{Errand: record})
	cancel()
	if errors.Is(err, catalog.ErrRaced) {
		return nil
	}
	if err != nil {
		return err
	}
	working, cancel := context.WithTimeout(ctx, Timeout)
	done, commands, failure := work(working, record.Done)
	cancel()
	record.Turn, record.Busy, record.Done = record.Turn+1, false, done
	if failure == nil {
		record.Failures, record.Why, record.Failing = 0, "", time.Time{}
	} else {
		if record.Failures++; record.Failures == 1 {
			record.Failing = r.cfg.Now()
		}
		record.Why = Reason(failure)
	}
	return errors.Join(failure, r.endErrand(ctx, append(commands, catalog.PutErrand{Errand: record})))
}

// Failure returns the error of a task's last run, at any node. Do returns nil during a backoff.
func (r *Runner) Failure(ctx context.Context, name string) error {
	last, err := r.cfg.Catalog.Errand(ctx, name)
	if err == nil && last.Failures > 0 {
		return errors.New(last.Why)
	}
	return err
}

// endErrand records the end of an errand, however long the ring takes to hear of it: until then it is not begun again here.
func (r *Runner) endErrand(ctx context.Context, commands []catalog.Command) error {
	for {
		proposing, cancel := context.WithTimeout(ctx, proposeTimeout)
		_, index, err := r.cfg.Catalog.Do(proposing, r.cfg.Ring.AsNode(), commands...)
		if err == nil {
			err = r.cfg.Catalog.WaitApplied(proposing, index)
		}
		cancel()
		if err == nil || errors.Is(err, catalog.ErrInvalid) {
			return err
		}
		select {
		case <-ctx.Done():
			return err
		case <-time.After(proposeRetry):
		}
	}
}

// Reason returns the text of err, shortened to fit in a record of the catalog.
func Reason(err error) string {
	return job.Cause(err)
}
