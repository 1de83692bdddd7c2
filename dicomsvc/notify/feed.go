package notify

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"time"

	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/dul"
	"osteon/dicomsvc/internal/job"
	"osteon/erasure/place"
	"osteon/raft/catalog"
)

// A Feed is an ordered stream of events. Each subscribed AE has a cursor in the catalog, so another
// node can resume after a crash.
type Feed struct {
	// Notices selects the AEs that are subscribed.
	Notices catalog.Notices
	// Task is the prefix of the names of the feed's tasks, which end in the AE's title. The catalog
	// stores the cursors under these names, so Task must never change.
	Task string
	// Contexts are proposed to the AE, and are all of one SOP class. With none, no association is
	// opened and Send gets a nil client.
	Contexts []dul.ProposedContext
	Page     Page
}

// A Page returns some entries after the number since, or none at the end of the feed. last is the
// number of the feed's newest entry.
type Page func(ctx context.Context, since uint64) (entries []Entry, last uint64, err error)

// An Entry is one event of a Feed.
type Entry struct {
	Number uint64
	// Send notifies an AE; nil skips the entry. After an error the entry is sent again, so a
	// permanent refusal must not be an error.
	Send func(ctx context.Context, client *dimse.Client, ae string) error
}

// news returns what there is to tell behind a number, up to a page of it, and the number up to which it looked.
func (f *Feed) news(ctx context.Context, since uint64) (news []Entry, upTo uint64, err error) {
	for upTo = since; len(news) == 0; {
		entries, last, err := f.Page(ctx, upTo)
		if err != nil || len(entries) == 0 {
			return nil, max(upTo, last), err
		}
		for _, e := range entries {
			if upTo = e.Number; e.Send != nil {
				news = append(news, e)
			}
		}
	}
	return news, upTo, nil
}

// Follow sends a feed to the subscribed AEs whose tasks this node owns, until ctx ends.
func (r *Runner) Follow(ctx context.Context, f *Feed) {
	r.follow(ctx, f, func(ctx context.Context, ae string) error { return r.tell(ctx, f, f.taskOf(ae), ae) })
}

func (f *Feed) taskOf(ae string) string { return f.Task + " " + ae }
func (f *Feed) jobName() string         { return "follow " + f.Task + " for AEs" }

// follow runs step at each tick for each subscribed AE whose task this node owns.
func (r *Runner) follow(ctx context.Context, f *Feed, step func(ctx context.Context, ae string) error) {
	if r.cfg.Call == nil {
		return
	}
	var telling sync.WaitGroup
	defer telling.Wait()
	jobs := r.cfg.Ring.Jobs()
	r.cfg.Ring.Run(ctx, job.Job{Name: f.jobName(), Owner: job.EachNode, Every: feedTick, Step: func(ctx context.Context) error {
		var parts []string
		for _, ae := range r.Subscribers(f.Notices) {
			if !r.cfg.Ring.Owns(f.taskOf(ae), place.NodeID{}) {
				continue
			}
			if parts = append(parts, ae); !r.queue.TakesAll() {
				parts = append(parts, skippedBy(ae))
			}
			if r.Enter(f.taskOf(ae)) {
				telling.Go(func() { // ends with its step, which has a time limit
					defer r.Leave(f.taskOf(ae))
					jobs.Report(ctx, job.Part(f.jobName(), ae), cmp.Or(step(ctx, ae), r.Failure(ctx, f.taskOf(ae))))
				})
			}
		}
		jobs.KeepParts(f.jobName(), parts)
		return nil
	}})
}

// call opens an association for a feed.
func (r *Runner) call(ctx context.Context, f *Feed, ae string) (*dimse.Client, error) {
	client, err := r.cfg.Call(ctx, Call{Title: ae, Contexts: f.Contexts})
	if class := f.Contexts[0].AbstractSyntax; err == nil && !client.Accepts(class, "") {
		client.Close()
		return nil, fmt.Errorf("the AE does not accept these notifications: it refused the presentation context of %s", class)
	}
	return client, err
}

// tell runs the errand of telling an AE what came since it was told last. One that is new to this hears of what comes from now on.
func (r *Runner) tell(ctx context.Context, f *Feed, errand, ae string) error {
	record, err := r.cfg.Catalog.Errand(ctx, errand)
	if err != nil {
		return err
	}
	if record.Turn == 0 {
		_, last, err := f.Page(ctx, math.MaxUint64)
		if err != nil {
			return err
		}
		record.Turn, record.Node, record.Done = 1, r.cfg.Ring.Self(), last
		err = r.cfg.Ring.Propose(ctx, catalog.PutErrand{Errand: record})
		if errors.Is(err, catalog.ErrRaced) {
			return nil
		}
		return err
	}
	news, upTo, err := f.news(ctx, max(record.Done, r.looked(errand, 0)))
	if err != nil {
		return err
	}
	if len(news) == 0 && r.looked(errand, upTo)-record.Done < feedLag {
		return nil
	}
	return r.Do(ctx, errand, time.Time{}, func(ctx context.Context, done uint64) (uint64, []catalog.Command, error) {
		now, err := r.tellAll(ctx, f, ae, done)
		return now, nil, err
	})
}

// tellAll tells an AE on one association and returns up to which number of the feed it has been told.
func (r *Runner) tellAll(ctx context.Context, f *Feed, ae string, done uint64) (uint64, error) {
	news, upTo, err := f.news(ctx, done)
	if err != nil {
		return done, err
	}
	if len(news) == 0 {
		return upTo, nil
	}
	var client *dimse.Client
	if len(f.Contexts) > 0 {
		if client, err = r.call(ctx, f, ae); err != nil {
			return done, err
		}
		defer client.Close()
	}
	for len(news) > 0 {
		for _, n := range news {
			if err := n.Send(ctx, client, ae); err != nil {
				return done, err
			}
			done = n.Number
		}
		if news, upTo, err = f.news(ctx, upTo); err != nil {
			return done, err
		}
	}
	if client != nil {
		client.Release(ctx) // what was answered is answered, however this ends
	}
	return upTo, nil
}

// CheckResponse returns an error if a notification should be sent again. what names it for the log,
// and at is the time of its event. A permanent refusal is only logged, so that it blocks nothing.
func (r *Runner) CheckResponse(ae, what string, at time.Time, rsp dimse.NResponse) error {
	switch {
	case dimse.IsSuccess(rsp.Status), rsp.Status == dimse.StatusDuplicateInstance: // told before, its answer was lost
		return nil
	case retriable(rsp.Status) && r.cfg.Now().Sub(at) < forwardedFor:
		return &dimse.StatusError{Status: rsp.Status, ErrorComment: rsp.ErrorComment}
	}
	r.cfg.Log.Warn("AE refused "+what, "ae", ae, "status", fmt.Sprintf("%04X", rsp.Status), "error_id", fmt.Sprintf("%04X", rsp.ErrorID))
	return nil
}

// retriable reports whether a status may be another one later.
func retriable(status uint16) bool {
	return status == dimse.StatusResourceLimitation || status>>8 == 0xA7 || status == dimse.StatusNotAuthorized
}

// Studies returns the pages of the change feed, with tell as the sender of changes of one kind.
func (r *Runner) Studies(kind catalog.ChangeKind, tell func(ctx context.Context, client *dimse.Client, ae string, c catalog.ChangeEntry) error) Page {
	return func(ctx context.Context, since uint64) (entries []Entry, last uint64, err error) {
		changes, last, err := r.cfg.Catalog.Changes(ctx, since, changesPage)
		if errors.Is(err, catalog.ErrTooOld) {
			r.cfg.Log.Error("an AE was unreachable for longer than the change feed goes back; it missed the notifications of some studies", "err", err)
			return nil, last, nil
		}
		for _, c := range changes {
			e := Entry{Number: c.Number}
			if c.Kind == kind {
				e.Send = func(ctx context.Context, client *dimse.Client, ae string) error { return tell(ctx, client, ae, c) }
			}
			entries = append(entries, e)
		}
		return entries, last, err
	}
}
