package queue

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/internal/job"
	"osteon/dicomsvc/internal/record"
	"osteon/erasure/place"
	"osteon/raft/catalog"
)

const (
	// tick is how often the lanes are checked, and how often an attempt records its progress.
	tick = time.Second
	// lineAgeMax bounds the use of one connection, so that a corrected address soon takes effect.
	lineAgeMax = 20 * time.Second
	// orderedTimeout bounds an attempt in an ordered lane. Another node takes the entry from a live
	// node only after takeOverAfter, so that a late copy does not follow the next entry.
	orderedTimeout = time.Minute
	takeOverAfter  = orderedTimeout + 15*time.Second
)

// A Sender delivers the entries of one kind. It must be safe for concurrent use.
type Sender struct {
	Kind string
	// Deliver returns nil once the destination has accepted the entry. See Failure for its errors.
	Deliver func(context.Context, *Attempt) error
	// Changed returns the IDs of those entries that await the rest of a study, and may have more to
	// send. It gets only their ID, Study, Error and Due. It is nil unless Deliver returns Rest.
	Changed func(context.Context, []Entry) ([]string, error)
	// Subscribers names the destinations of a subscribed kind. The entries of others are cancelled.
	Subscribers func() []string
	// Task names the task whose owner serves a destination. If it is nil, the queue chooses a name.
	Task func(to string) string
}

// A Line is a connection that the attempts of a lane share while entries are due.
type Line interface{ HangUp(context.Context) }

// An Attempt is one try to deliver an entry.
type Attempt struct {
	// Entry is the entry as the attempt found it.
	Entry Entry
	// Line is the connection that the previous attempt left, or nil. Deliver may replace it.
	Line Line
	// Deliver sets Reached if the destination answered. That ends the pause of the lane.
	Reached bool
	// Deliver may set Also to commit a change together with the result. If that change loses a race,
	// the queue calls Also again.
	Also func(context.Context) (record.Change, error)

	q        *Queue
	mu       sync.Mutex
	progress func(e *Entry, ended bool) (changed bool)
}

// errOvertaken means that an entry was cancelled or removed, or that another node took it over.
var errOvertaken = errors.New("another node has taken over this entry")

// Run delivers the senders' entries in the lanes that this node owns. name is the name of its job.
// Run returns when ctx has ended and all attempts have stopped.
func (q *Queue) Run(ctx context.Context, name string, senders ...Sender) {
	r := &runner{Queue: q, name: name}
	defer r.draining.Wait()
	// A node that restarts without a quorum does not settle, but it still sends from its spool.
	owner := func(in job.Ring) bool { return in.Settled() || q.Spool != nil && !q.Spool.isEmpty() }
	q.Ring.Run(ctx, job.Job{Name: name, Owner: owner, Every: tick, Step: func(ctx context.Context) error {
		heads, err := q.heads(ctx, ShelfQueued)
		r.owned = nil
		for _, s := range senders {
			if q.Ring.Settled() {
				err = errors.Join(err, r.serve(ctx, s, heads))
			}
		}
		err = errors.Join(err, r.serveSpool(ctx, senders))
		q.Ring.Jobs().KeepParts(name, r.owned)
		return err
	}})
}

type runner struct {
	*Queue
	name     string
	owned    []string // the parts of the job, as of this tick
	busy     sync.Map // the IDs of the lanes that are being drained
	draining sync.WaitGroup
}

func (q *Queue) owns(s Sender, l Lane) bool {
	if s.Task != nil {
		return q.Ring.Owns(s.Task(l.To), place.NodeID{})
	}
	return q.Ring.Owns("send "+l.id(), place.NodeID{})
}

// serve starts to drain each of a sender's lanes that this node owns.
func (r *runner) serve(ctx context.Context, s Sender, heads []Entry) error {
	if needed, err := r.needsHold(s.Kind); err != nil || needed {
		return r.holdOnce(ctx, s)
	}
	for _, head := range heads {
		if head.Kind != s.Kind || !r.owns(s, head.Lane) || r.Ring.Restoring() {
			continue
		}
		r.start(ctx, "lane ", head.Lane, func() error { return r.drain(ctx, s, head.Lane) })
		if s.Changed != nil {
			r.start(ctx, "rest ", head.Lane, func() error { return r.watchRest(ctx, s, head.Lane) })
		}
	}
	return nil
}

// start runs drain as a part of the job, unless that part still runs.
func (r *runner) start(ctx context.Context, prefix string, l Lane, drain func() error) {
	part := prefix + l.id()[:8] // a destination can be a URL with a secret
	r.owned = append(r.owned, part)
	if _, busy := r.busy.LoadOrStore(prefix+l.id(), true); !busy {
		r.draining.Go(func() { // ends when nothing is due, or with ctx
			defer r.busy.Delete(prefix + l.id())
			r.Ring.Jobs().Try(ctx, job.Part(r.name, part), drain)
		})
	}
}

// holdOnce makes sure that a node which lags does not put a released lane on hold again.
func (q *Queue) holdOnce(ctx context.Context, s Sender) error {
	if !q.owns(s, Lane{Kind: s.Kind}) || !q.Ring.TryCatchUp(ctx, cluster.CatchUpTimeout) {
		return nil
	}
	if needed, err := q.needsHold(s.Kind); err != nil || !needed {
		return err
	}
	return q.hold(ctx, s)
}

// drain sends the entries that are due in a lane, one after the other.
func (q *Queue) drain(ctx context.Context, s Sender, l Lane) error {
	var line Line
	var opened time.Time
	defer func() {
		if line != nil {
			line.HangUp(ctx)
		}
	}()
	for caughtUp := false; q.owns(s, l); caughtUp = true {
		wanted := s.wants(l)
		head, due, err := q.next(ctx, l)
		switch {
		case err != nil || (wanted || head.Local) && !due:
			return err
		case !caughtUp:
			if !q.Ring.TryCatchUp(ctx, cluster.CatchUpTimeout) {
				return job.ErrNoQuorum
			}
		case !wanted && head.Local:
			return q.pause(ctx, l, errors.New("the sending node's configuration lacks this subscription; register the AE with osteon ae add, or cancel its entries"))
		case !wanted:
			return q.abandon(ctx, l)
		default:
			if line == nil {
				opened = q.now()
			} else if q.now().Sub(opened).Abs() > lineAgeMax {
				line.HangUp(ctx)
				line, opened = nil, q.now()
			}
			a := &Attempt{q: q, Line: line}
			err := a.run(ctx, s, head)
			if line = a.Line; errors.Is(err, errOvertaken) {
				return nil // the line may be in the middle of a message
			} else if err != nil {
				return err
			}
		}
	}
	return nil
}

func (s Sender) wants(l Lane) bool {
	return s.Subscribers == nil || slices.ContainsFunc(s.Subscribers(), l.Is)
}

// abandon cancels the entries of a destination that no longer subscribes. Local entries stay,
// because another node's file may have the subscription. While one waits, so does the lane's hold.
func (q *Queue) abandon(ctx context.Context, l Lane) error {
	waits := false
	ids, err := q.Select(ctx, l, func(e Entry) bool {
		waits = waits || e.Local && e.Waits()
		return !e.Local
	}, ShelfFailed, ShelfQueued)
	if err == nil {
		_, err = q.CancelFor(ctx, ids, "the destination no longer asks for it")
	}
	if err != nil || waits {
		return err
	}
	return q.Release(ctx, l)
}

// next returns the head of a lane, and whether this node may send it now.
func (q *Queue) next(ctx context.Context, l Lane) (head Entry, due bool, err error) {
	now := q.now()
	if head, err = q.head(ctx, l); err != nil || head.State == "" {
		return head, false, err
	}
	if pause, err := q.Pause(ctx, l); err != nil || pause.Restored || pause.rests(now) {
		return head, false, err
	}
	var node place.NodeID
	if copy(node[:], head.Node); head.State == Sending && node != q.Ring.Self() && q.Ring.IsLive(node) {
		return head, now.Sub(q.seenSince(head, now)).Abs() >= takeOverAfter, nil
	}
	if head.rests(now) && !policyOf(l.Kind).ordered {
		// An entry whose due time came from a wrong clock sorts behind those that rightly rest.
		beyond := Entry{Lane: l, State: Waiting, Due: now.Add(2 * day)}
		for e, err := range entries.Scan(ctx, q.Catalog.Reader, beyond.index(), l.on(ShelfQueued)) {
			return e, true, err
		}
	}
	return head, !head.rests(now), nil
}

// A sighting is when this node first saw a record as the head of its lane.
type sighting struct {
	number uint64
	at     time.Time
}

// seenSince measures an attempt of another node by this node's clock alone.
func (q *Queue) seenSince(head Entry, now time.Time) time.Time {
	if seen, ok := q.seen.Load(head.id()); ok && seen.(sighting).number == head.base {
		return seen.(sighting).at
	}
	q.seen.Store(head.id(), sighting{head.base, now})
	return now
}

// run claims an entry, sends it once, and records the result.
func (a *Attempt) run(ctx context.Context, s Sender, head Entry) (err error) {
	q := a.q
	if err := a.claim(ctx, head); err != nil {
		return err
	}
	failure := a.watch(ctx, s)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if err := a.conclude(ctx, failure); err != nil {
		return err
	}
	a.logFailure(failure)
	if failure != nil && (VerdictOf(failure) == Unreachable || retryAfter(failure, q.now()) > 0) {
		return q.pause(ctx, head.Lane, failure)
	}
	pause, err := q.Pause(ctx, head.Lane)
	if err != nil || pause.base == 0 || !a.Reached {
		return err
	}
	return q.Ring.Records().Apply(ctx, entries.Remove(pause.ID, pause.base))
}

// claim records the beginning of the attempt.
func (a *Attempt) claim(ctx context.Context, head Entry) (err error) {
	q := a.q
	a.Entry, err = q.update(ctx, head.ID, func(e *Entry) error {
		if !e.Waits() || e.Turn != head.Turn {
			return errOvertaken
		}
		e.State, e.Turn, e.Awaits, e.Denied, e.Again = Sending, e.Turn+1, nil, "", false
		if self := q.Ring.Self(); policyOf(e.Kind).ordered {
			e.Node = self[:]
		}
		return nil
	})
	return err
}

func (a *Attempt) logFailure(failure error) {
	if failure != nil && !slices.Contains([]Verdict{Gone, Skipped, Partial}, VerdictOf(failure)) {
		a.q.Log.Warn("not delivered; see osteon queue list", "kind", a.Entry.Kind, "entry", a.Entry.ID, "err", failure)
	}
}

// watch runs Deliver and records its progress. It stops Deliver if the entry is overtaken.
func (a *Attempt) watch(ctx context.Context, s Sender) error {
	work, stop := context.WithCancel(ctx)
	defer stop()
	if policyOf(s.Kind).ordered {
		var cancel context.CancelFunc
		work, cancel = context.WithTimeout(work, orderedTimeout)
		defer cancel()
	}
	result := make(chan error, 1)
	go func() { result <- s.Deliver(work, a) }() // ends with work at the latest; the loop waits for it
	ticker := time.NewTicker(tick)
	defer ticker.Stop()
	for {
		select {
		case err := <-result:
			return err
		case <-ticker.C:
			if errors.Is(a.Save(ctx, func(e *Entry) bool { return a.report(e, false) }), errOvertaken) {
				stop()
			} // after another error, the next save carries this progress too
		}
	}
}

// OnProgress sets the function that copies the attempt's progress into the entry. The queue calls it
// from another goroutine at each tick, and once more when the attempt has ended.
func (a *Attempt) OnProgress(progress func(e *Entry, ended bool) (changed bool)) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.progress = progress
}

func (a *Attempt) report(e *Entry, ended bool) (changed bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.progress != nil && a.progress(e, ended)
}

// Save changes the entry during the attempt. It fails if the entry is no longer this attempt's.
func (a *Attempt) Save(ctx context.Context, edit func(*Entry) (changed bool)) error {
	_, err := a.q.update(ctx, a.Entry.ID, func(e *Entry) error {
		if open, err := a.holds(e); !open {
			return cmp.Or(err, record.ErrUnchanged)
		}
		return unchangedUnless(edit(e))
	})
	return err
}

// holds reports whether the attempt may still change its entry. It is no error if an answer has ended
// the entry, because the attempt should still hang up in good order.
func (a *Attempt) holds(e *Entry) (bool, error) {
	if e.Turn != a.Entry.Turn || e.State != Sending && e.State != Sent {
		return false, errOvertaken
	}
	return e.State == Sending, nil
}

// conclude records the result of the attempt. Each of its changes can lose a race on its own.
func (a *Attempt) conclude(ctx context.Context, failure error) error {
	concluded := false
	return record.Retry(func() error {
		var changes []record.Change
		if a.Also != nil {
			change, err := a.Also(ctx)
			if err != nil {
				return fmt.Errorf("record an attempt: %w", err)
			}
			changes = append(changes, change)
		}
		if !concluded {
			e, err := a.q.Get(ctx, a.Entry.ID)
			if err != nil {
				return fmt.Errorf("record an attempt: %w", err)
			}
			if open, err := a.holds(&e); !open {
				return err
			}
			a.finish(&e, failure)
			changes = append(changes, entries.Put(e))
		}
		won, err := a.q.Ring.Records().Try(ctx, a.q.Ring.AsNode(), changes...)
		if err != nil || !slices.Contains(won, false) {
			return err
		}
		if won[0] {
			a.Also = nil
		}
		concluded = concluded || won[len(won)-1]
		return fmt.Errorf("record an attempt: %w", catalog.ErrRaced)
	})
}

// finish gives an entry the result of the attempt.
func (a *Attempt) finish(e *Entry, failure error) {
	a.report(e, true)
	e.Tries++
	if e.settle(failure, a.q.now()); e.Round != a.Entry.Round { // it was queued again meanwhile
		e.renewFollowWait()
		e.requeue(a.q.now())
	}
}
