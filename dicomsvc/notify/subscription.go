package notify

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"sync"
	"time"

	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/internal/job"
	"osteon/dicomsvc/internal/queue"
	"osteon/dicomsvc/internal/record"
	"osteon/raft/catalog"
)

// An Event is an entry of one of the catalog's feeds.
type Event struct {
	Number uint64    `json:"-"`
	At     time.Time `json:"-"`
	Study  string    `json:"-"`
	// Kind is set for an entry of the change feed, until it is queued.
	Kind catalog.ChangeKind `json:"-"`
	// Step and Message name a message of a performed procedure step.
	Step    string `json:"step,omitempty"`
	Message []byte `json:"message,omitempty"`
	// Error is that of the last attempt to send the event.
	Error string `json:"-"`
	// Gap marks an event that stands for those which the feed has dropped.
	Gap bool `json:"-"`
}

// Events returns the events on one page of a feed after since. upTo is the number of the last entry
// that it read, and last that of the feed's newest entry.
type Events func(ctx context.Context, since uint64) (events []Event, upTo, last uint64, err error)

// A Subscription is a Feed whose events pass through the outgoing queue. Before edition 6, they are
// sent straight from the feed.
type Subscription struct {
	// Feed needs no Page.
	Feed
	// Kind is the kind of the entries in the queue.
	Kind   string
	Events Events
	// Wanted reports whether an AE gets an event. nil: it gets all.
	Wanted func(ctx context.Context, ae string, e Event) (bool, error)
	// Begin, if not nil, runs before each look at the feed. isNew is set until the AE has a cursor.
	Begin func(ctx context.Context, ae string, isNew bool) error
	// Send notifies an AE. It passes the AE's response to Judge.
	Send func(ctx context.Context, client *dimse.Client, ae string, e Event) error
}

// StudyEvents returns the changes of some kinds.
func (r *Runner) StudyEvents(kinds ...catalog.ChangeKind) Events {
	return func(ctx context.Context, since uint64) (events []Event, upTo, last uint64, err error) {
		if last, err = r.cfg.Catalog.LastChange(ctx); err != nil || since >= last {
			return nil, since, last, err
		}
		upTo, _, err = job.Follow(ctx, r.cfg.Catalog.Reader, since, job.Follower{
			Pages: 1,
			Gap: func(last uint64) error {
				events = []Event{{Number: last, Gap: true}}
				return nil
			},
			Page: func(changes []catalog.ChangeEntry) error {
				for _, c := range changes {
					if slices.Contains(kinds, c.Kind) {
						events = append(events, Event{Number: c.Number, At: c.At, Study: c.StudyInstanceUID, Kind: c.Kind})
					}
				}
				return nil
			},
		})
		return events, upTo, max(upTo, last), err
	}
}

// Serve queues the events of a subscription and delivers them, until ctx ends.
func (r *Runner) Serve(ctx context.Context, s *Subscription) {
	if r.cfg.Call == nil {
		return
	}
	var collecting sync.WaitGroup
	defer collecting.Wait()
	collecting.Go(func() { r.Collect(ctx, s) })
	r.queue.Run(ctx, "send "+s.Task+" to AEs", queue.Sender{
		Kind: s.Kind, Task: s.taskOf, Subscribers: func() []string { return r.Subscribers(s.Notices) },
		Deliver: func(ctx context.Context, a *queue.Attempt) error { return r.deliver(ctx, s, a) },
	})
}

// Subscribers returns the titles of the AEs that have asked for some notices.
func (r *Runner) Subscribers(notices catalog.Notices) (titles []string) {
	for _, ae := range r.cfg.Directory.Notified(notices) {
		titles = append(titles, ae.Title)
	}
	return titles
}

// Collect queues the events of a subscription, until ctx ends.
func (r *Runner) Collect(ctx context.Context, s *Subscription) {
	direct := s.Feed
	direct.Page = r.directPage(s)
	r.follow(ctx, &direct, func(ctx context.Context, ae string) error {
		if !r.queue.TakesAll() {
			return r.tell(ctx, &direct, s.taskOf(ae), ae)
		}
		return r.collect(ctx, s, &direct, ae)
	})
}

// collect queues an AE's new events. It stores the cursor after them, so a crash loses none.
func (r *Runner) collect(ctx context.Context, s *Subscription, f *Feed, ae string) error {
	for caughtUp := false; ; {
		cursor, err := r.cfg.Catalog.Errand(ctx, s.taskOf(ae))
		if err == nil && s.Begin != nil {
			if err := s.Begin(ctx, ae, cursor.Turn == 0); err != nil {
				return err
			}
		}
		if err != nil || cursor.Turn == 0 {
			return r.tell(ctx, f, s.taskOf(ae), ae) // which starts the cursor at the end of the feed
		}
		if cursor.Busy && !r.may(cursor, time.Time{}) {
			return nil // another node still sends straight from the feed
		}
		events, upTo, last, err := s.Events(ctx, max(cursor.Done, r.looked(cursor.Name, 0)))
		if err != nil {
			return err
		}
		if len(events) > 0 || cursor.Failures > 0 || upTo-cursor.Done >= feedLag {
			if !caughtUp {
				if caughtUp = r.cfg.Ring.TryCatchUp(ctx, cluster.CatchUpTimeout); caughtUp {
					continue
				}
				return job.ErrNoQuorum
			}
			if err := r.enqueue(ctx, s, ae, events); err != nil {
				return err
			}
			next := catalog.Errand{Name: cursor.Name, Turn: cursor.Turn + 1, Node: r.cfg.Ring.Self(), Done: upTo}
			if err := r.cfg.Ring.Records().Apply(ctx, record.Command(catalog.PutErrand{Errand: next})); err != nil {
				return err
			}
		}
		if r.looked(cursor.Name, upTo) >= last {
			return nil
		}
	}
}

func (r *Runner) enqueue(ctx context.Context, s *Subscription, ae string, events []Event) error {
	registered, err := r.cfg.Catalog.AEs(ctx)
	if err != nil {
		return err
	}
	local := !slices.ContainsFunc(registered, func(known catalog.AE) bool { return known.Title == ae })
	var entries []queue.Entry
	for _, e := range events {
		entry := queue.Entry{Lane: queue.Lane{Kind: s.Kind, To: ae}, Study: e.Study, Change: e.Number, Queued: e.At, Local: local}
		if e.Gap {
			entry = queue.Gap(entry.Lane, e.Number, r.cfg.Now())
			entry.Local = local
		} else if wanted, err := s.wants(ctx, ae, e); err != nil {
			return err
		} else if !wanted {
			continue
		}
		entry.Corrected = e.Kind == catalog.ChangeCorrected && r.queue.FollowsChanges()
		entry.Data, _ = json.Marshal(e) // text and bytes cannot fail
		entries = append(entries, entry)
	}
	_, err = r.queue.Add(ctx, entries...)
	return err
}

func (s *Subscription) wants(ctx context.Context, ae string, e Event) (bool, error) {
	if s.Wanted == nil {
		return true, nil
	}
	return s.Wanted(ctx, ae, e)
}

// An association is the line of an AE's lane.
type association struct {
	*dimse.Client
	end context.CancelFunc
}

func (a association) HangUp(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, releaseTimeout)
	defer cancel()
	a.Release(ctx) // every answer has been recorded, however this ends
	a.Close()
	a.end()
}

func (r *Runner) deliver(ctx context.Context, s *Subscription, a *queue.Attempt) error {
	e := Event{Number: a.Entry.Change, At: a.Entry.Queued, Study: a.Entry.Study, Error: a.Entry.Error}
	if err := json.Unmarshal(a.Entry.Data, &e); err != nil {
		return queue.Fail(queue.Final, err)
	}
	reused := a.Line != nil
	err := r.send(ctx, s, a, e)
	if reused && err != nil && queue.VerdictOf(err) == queue.Unreachable && ctx.Err() == nil {
		a.Line.HangUp(ctx) // some AEs end the association after each answer
		a.Line = nil
		err = r.send(ctx, s, a, e)
	}
	a.Reached = err == nil || queue.VerdictOf(err) != queue.Unreachable
	return err
}

// send opens an association if need be. An association ends with its context, so it gets its own,
// which ends with ctx only during this call.
func (r *Runner) send(ctx context.Context, s *Subscription, a *queue.Attempt, e Event) (err error) {
	line, open := a.Line.(association)
	var life context.Context
	if !open {
		life, line.end = context.WithCancel(context.WithoutCancel(ctx))
	}
	defer context.AfterFunc(ctx, line.end)()
	if !open {
		if line.Client, err = r.call(life, &s.Feed, a.Entry.To); err != nil {
			line.end()
			return err
		}
		a.Line = line
	}
	return s.Send(ctx, line.Client, a.Entry.To, e)
}

// Judge returns the error of an AE's response for the outgoing queue, or nil if the AE accepted.
func Judge(rsp dimse.NResponse) error {
	if dimse.IsSuccess(rsp.Status) || rsp.Status == dimse.StatusDuplicateInstance { // its first answer was lost
		return nil
	}
	f := &queue.Failure{Verdict: queue.Final, Err: &dimse.StatusError{Status: rsp.Status}, Reason: job.Cause(errors.New(rsp.ErrorComment))}
	if retriable(rsp.Status) {
		f.Verdict = queue.Refused
	}
	return f
}
