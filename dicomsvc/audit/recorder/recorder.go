// Package recorder turns the calls that pass the access.Guard into records of the audit log.
//
// The first request of a burst is written at once. Later requests of the same caller, operation,
// subjects and outcome only add counts to it, which [Recorder.Run] writes every few seconds. A
// change is never part of a burst. Refusals beyond a rate lose their details but are still counted,
// so a flood cannot fill the disk.
//
// While the store takes nothing, records go to another node. If none takes them, they wait in memory up to a limit. [Recorder.State] reports
// that, and the records that were lost beyond the limit. A marker outside the store outlives a
// restart, and then becomes a record of the gap.
package recorder

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/audit"
	"osteon/dicomsvc/internal/job"
	"osteon/raft/catalog"
)

const (
	// flushAfter is how long counts wait in memory, and the pause between attempts to write.
	flushAfter = 2 * time.Second
	// burstIdle ends a burst after a pause, and burstMax ends it in any case.
	burstIdle = 5 * time.Minute
	burstMax  = 55 * time.Minute
	// burstsMax bounds the open bursts, and heldMax the records and subjects that wait for the store.
	burstsMax = 4096
	heldMax   = 50_000
	// expireEvery is the interval at which the retention is applied.
	expireEvery = 6 * time.Hour
)

// A Store is the part of audit.Store that a Recorder writes to.
type Store interface {
	Append(audit.Record) (audit.Record, error)
	Err() error
	Damage() error
	Retain(ctx context.Context, now, cutoff time.Time) (int64, error)
}

// Config is the input of New. Every field but Refuse, IsLeaving, Marked, KeepQueries, Unwritten, HandOver and Jobs is required.
type Config struct {
	Store Store
	// Node and Site name this node in its records.
	Node, Site string
	// PatientOf returns the patient of a study, or the zero value.
	PatientOf func(ctx context.Context, study string) catalog.PatientKey
	// Cutoff returns the ring's time, and the time before which records have expired.
	Cutoff func(context.Context) (now, cutoff time.Time, err error)
	// Mark durably sets or clears the marker which says that records wait in memory. Marked is its
	// state at the start.
	Mark   func(set bool) error
	Marked bool
	// Unwritten returns the records that the Store has accepted and not written. HandOver has another node
	// write records.
	Unwritten func() []audit.Record
	HandOver  func(context.Context, []audit.Record) error
	// Refuse has the Guard refuse calls while records cannot be written.
	Refuse bool
	// IsLeaving has the Guard refuse calls while their records may be destroyed with the node's keys.
	IsLeaving func() bool
	// KeepQueries holds the terms of recent searches in memory, for Recorder.QueryOf.
	KeepQueries bool
	Now         func() time.Time
	Log         *slog.Logger
	// Jobs gets the status of the background work. It may be nil.
	Jobs *job.Runner
}

// A Recorder is the access.Trail of one node. It is safe for concurrent use.
type Recorder struct {
	cfg      Config
	patients patientCache
	wake     chan struct{} // there is something to flush
	// Only Run and then End use these.
	marked, markFailed bool
	handed             entryID // the last of Config.Unwritten that another node has

	mu      sync.Mutex
	bursts  map[burstKey]*burst
	due     []*burst // bursts with something that the store lacks, oldest first
	held    int      // weight of the bursts whose first record the store lacks
	floods  floodGate
	queries recentQueries
	fault   error // why the last write failed; nil once all is written
	lost    int64
	untold  int64 // lost records that the log does not mention yet
}

// A burst is a record that may still get counts.
type burst struct {
	// record has the counts that the store lacks. AddsTo is set once the store has the first entry.
	record audit.Record
	isDue  bool
}

func (b *burst) weight() int { return 1 + len(b.record.Subjects) }

// New returns a Recorder. The caller runs Run, calls Flush before it closes the store, and calls End
// afterwards.
func New(cfg Config) *Recorder {
	rec := &Recorder{cfg: cfg, wake: make(chan struct{}, 1), bursts: map[burstKey]*burst{}, marked: cfg.Marked}
	if cfg.Marked {
		r := rec.own("records lost", "the node stopped while the audit log could not be written; records since its previous one may be missing")
		r.User, r.Failed = audit.Watchdog, true
		rec.begin(r)
	}
	return rec
}

// End leaves the marker if records are unwritten. closeErr is the result of closing the store. Run
// must have returned.
func (rec *Recorder) End(closeErr error) {
	rec.mu.Lock()
	unwritten := closeErr != nil || rec.fault != nil
	rec.mu.Unlock()
	rec.mark(unwritten)
}

// mark sets or clears the marker. It logs only the first of a series of failures.
func (rec *Recorder) mark(set bool) {
	if set == rec.marked && !rec.markFailed {
		return
	}
	var err error
	if set != rec.marked {
		err = rec.cfg.Mark(set)
	}
	if rec.cfg.Jobs != nil {
		rec.cfg.Jobs.Report(context.Background(), "mark unwritten audit records", err)
	}
	if err == nil {
		rec.marked = set
	} else if !rec.markFailed {
		rec.cfg.Log.Error("marker of unwritten audit records not updated; check the disk", "set", set, "err", err)
	}
	rec.markFailed = err != nil
}

// Record implements access.Trail. It does not wait for the disk.
func (rec *Recorder) Record(ctx context.Context, call access.Record) {
	now := rec.cfg.Now()
	r := rec.describe(ctx, &call, now)
	key, query := keyOf(&r), rec.queryIn(ctx, call.Action)
	if query.Terms != "" {
		key.query = sha256.Sum256([]byte(query.Terms))
	}
	rec.mu.Lock()
	defer rec.mu.Unlock()
	b := rec.open(key, now)
	// The caller was allowed a read that was not sent, so it is no part of a flood.
	if b == nil && r.Failed && r.Outcome != access.OutcomeNotSent && !rec.floods.admit(&r, now) {
		key, query = keyOf(&r), audit.Query{}
		b = rec.open(key, now)
	}
	if b != nil {
		if !call.Continues {
			b.record.Requests++
		}
		b.record.Instances += r.Instances
		b.record.Bytes += r.Bytes
		b.record.Last = now
		rec.markDue(b)
		return
	}
	if b = rec.begin(r); b != nil && folds(&r) {
		rec.remember(key, b, now)
	}
	if b != nil && b.record.AddsTo != nil {
		rec.queries.add(entryID{b.record.Log, *b.record.AddsTo}, query)
	}
}

// Activity records audit.NodeStarted or audit.NodeStopped.
func (rec *Recorder) Activity(operation string) {
	r := rec.own(operation, "success")
	r.Action = string(access.Operate)
	rec.mu.Lock()
	defer rec.mu.Unlock()
	rec.begin(r)
}

// open returns the burst that a request at now belongs to, or nil.
func (rec *Recorder) open(key burstKey, now time.Time) *burst {
	if b := rec.bursts[key]; b != nil && b.isOpen(now) {
		return b
	}
	return nil
}

func (b *burst) isOpen(now time.Time) bool {
	return now.Sub(b.record.Last).Abs() <= burstIdle && now.Sub(b.record.Time) <= burstMax
}

// remember keeps a burst open. In a full table it first ends the idlest half.
func (rec *Recorder) remember(key burstKey, b *burst, now time.Time) {
	if len(rec.bursts) >= burstsMax {
		idle := make([]time.Duration, 0, len(rec.bursts))
		for _, b := range rec.bursts {
			idle = append(idle, now.Sub(b.record.Last))
		}
		slices.Sort(idle)
		for key, b := range rec.bursts {
			if now.Sub(b.record.Last) >= idle[len(idle)/2] {
				delete(rec.bursts, key) // rec.due still has its counts
			}
		}
	}
	rec.bursts[key] = b
}

// begin writes a new record, or holds it until the store works. It returns nil if the record is lost.
func (rec *Recorder) begin(r audit.Record) *burst {
	b := &burst{record: r}
	rec.held += b.weight()
	rec.signal() // the store may accept a record and then fail to write it
	if rec.fault == nil && (rec.cfg.HandOver == nil || rec.cfg.Store.Err() == nil) && rec.write(b) {
		return b
	}
	if rec.held > heldMax {
		rec.held -= b.weight()
		rec.lost++
		rec.untold++
		return nil
	}
	rec.markDue(b)
	return b
}

func (rec *Recorder) markDue(b *burst) {
	if !b.isDue {
		b.isDue = true
		rec.due = append(rec.due, b)
		rec.signal()
	}
}

func (rec *Recorder) signal() {
	select {
	case rec.wake <- struct{}{}:
	default:
	}
}

// write passes the store what it lacks of a burst, and reports whether the store took it.
func (rec *Recorder) write(b *burst) bool {
	r := &b.record
	written, err := rec.cfg.Store.Append(*r)
	if errors.Is(err, audit.ErrOtherLog) { // the counts become a record of the new log
		r.AddsTo, r.Time, r.Requests = nil, r.Last, max(r.Requests, 1)
		rec.held += b.weight()
		written, err = rec.cfg.Store.Append(*r)
	}
	if errors.Is(err, audit.ErrInvalid) { // no retry can help, and it must not hold up the others
		rec.cfg.Log.Error("audit record lost", "err", err)
		rec.lost++
		if r.AddsTo == nil {
			rec.held -= b.weight()
		}
		r.Time = time.Time{} // ends the burst
		return true
	}
	if err != nil {
		if rec.fault == nil {
			rec.cfg.Log.Error("audit records cannot be written; run osteon doctor", "err", err, "refusing", rec.cfg.Refuse)
		}
		rec.fault = err
		return false
	}
	if r.AddsTo == nil {
		rec.held -= b.weight()
		index := written.Index
		r.Log, r.AddsTo = written.Log, &index
	}
	r.Requests, r.Instances, r.Bytes = 0, 0, 0
	if len(r.Subjects) > 1 { // an open burst must stay small
		r.Subjects = nil
	}
	return true
}

// Flush passes the store all counts and held records. It does not wait for the disk.
func (rec *Recorder) Flush() {
	rec.mu.Lock()
	defer rec.mu.Unlock()
	for len(rec.due) > 0 {
		b := rec.due[0]
		if !rec.write(b) {
			rec.signal()
			return
		}
		b.isDue, rec.due[0], rec.due = false, nil, rec.due[1:]
	}
	if rec.fault != nil {
		rec.fault = nil
		rec.cfg.Log.Info("audit records are written again", "lost", rec.untold)
	}
	if n := rec.untold; n > 0 {
		rec.untold = 0
		r := rec.own("records lost", fmt.Sprintf("%d records were lost while the audit log could not be written", n))
		r.User, r.Failed = audit.Watchdog, true
		rec.begin(r)
	}
}

// own returns a record about the audit log itself.
func (rec *Recorder) own(operation, outcome string) audit.Record {
	now := rec.cfg.Now()
	return audit.Record{
		Time: now, Last: now, Node: rec.cfg.Node, Site: rec.cfg.Site, Kind: access.KindWord(catalog.PrincipalSystem),
		Action: string(access.Audit), Operation: operation, Outcome: outcome, Requests: 1,
	}
}

// Run writes counts, retries held records and applies the retention, until ctx ends.
func (rec *Recorder) Run(ctx context.Context) {
	expiry := time.NewTimer(expireEvery / 12) // a node that restarts daily must get to it too
	defer expiry.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-expiry.C:
			rec.expire(ctx)
			expiry.Reset(expireEvery)
		case <-rec.wake:
			select {
			case <-ctx.Done():
			case <-time.After(flushAfter):
				rec.handOver(ctx)
				rec.Flush()
				failing := rec.State().Err != nil
				if rec.mark(failing); failing {
					rec.signal()
				}
			}
		}
	}
}

func (rec *Recorder) expire(ctx context.Context) {
	now, cutoff, err := rec.cfg.Cutoff(ctx)
	var removed int64
	if err == nil {
		removed, err = rec.cfg.Store.Retain(ctx, now, cutoff)
		if rec.cfg.Jobs != nil { // Cutoff fails while other nodes are down, which is no failure here
			rec.cfg.Jobs.Report(ctx, "remove expired audit records", err)
		}
	}
	if err != nil && ctx.Err() == nil {
		rec.cfg.Log.Warn("expired audit records were not removed", "err", err, "retry_in", expireEvery)
	}
	if removed > 0 {
		rec.mu.Lock()
		defer rec.mu.Unlock()
		rec.begin(rec.own("retention", fmt.Sprintf("removed %d entries from before %s", removed, cutoff.UTC().Format(time.DateOnly))))
	}
}

// State is the health of a Recorder.
type State struct {
	// Err says why records cannot be written, or is nil.
	Err error
	// Refusing is set if calls are refused for that reason.
	Refusing bool
	// Lost counts the records that found no room in memory since the node started.
	Lost int64
	// Damage is the damage that the store has found, or nil.
	Damage error
}

// State returns the Recorder's health.
func (rec *Recorder) State() State {
	err := rec.cfg.Store.Err()
	rec.mu.Lock()
	defer rec.mu.Unlock()
	if err == nil {
		err = rec.fault
	}
	return State{Err: err, Refusing: err != nil && rec.cfg.Refuse, Lost: rec.lost, Damage: rec.cfg.Store.Damage()}
}

// Refusal implements access.Trail.
func (rec *Recorder) Refusal() error {
	switch {
	case rec.cfg.IsLeaving != nil && rec.cfg.IsLeaving():
		return errors.New("this node is leaving the ring, which would not get its audit records; use another node")
	case rec.cfg.Refuse && rec.State().Err != nil:
		return errors.New("this node cannot write audit records and audit.on_failure is refuse; use another node, and run osteon doctor at this one")
	}
	return nil
}
