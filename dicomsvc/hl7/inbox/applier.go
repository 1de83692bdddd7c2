package inbox

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"sync"
	"time"

	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/hl7"
	"osteon/dicomsvc/identity"
	rec "osteon/dicomsvc/internal/record"
	"osteon/dicomsvc/load"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// An applier works through the waiting tickets in rounds. It belongs to one goroutine.
type applier struct {
	*Inbox
	retries map[string]retry // by entry ID
}

// A retry is a message whose handler failed. It holds up the later messages about its patients.
type retry struct {
	attempts int
	faults   int // the attempts that failed for another reason than the state of the ring
	due      time.Time
}

// A job is one message in a round.
type job struct {
	work   catalog.WorkRecord // the ticket
	ticket ticket
	after  []*job // the jobs that must succeed first
	done   chan struct{}

	// These are set before done is closed.
	tried  bool
	record *record // nil if it cannot be read
	err    error
	final  bool
}

func (a *applier) run(ctx context.Context) {
	const applying = "apply HL7 messages"
	var idleAt uint64 // the number of the catalog's work at which nothing waited
	for ctx.Err() == nil {
		applied := a.cfg.Catalog.Applied()
		number, err := a.cfg.Catalog.WorkNumber()
		if err == nil && (number != idleAt || len(a.retries) > 0) && a.owns() {
			var worked bool
			if worked, err = a.round(ctx); worked && err == nil {
				a.cfg.Ring.Jobs().Report(ctx, applying, nil)
				continue
			}
			if err == nil {
				idleAt = number
			}
		}
		a.cfg.Ring.Jobs().Report(ctx, applying, err)
		if err != nil && ctx.Err() == nil {
			_ = load.Pause(ctx, idleCheck) // the loop looks at ctx
			continue
		}
		wait, cancel := context.WithTimeout(ctx, idleCheck)
		if a.cfg.Catalog.WaitApplied(wait, applied+1) != nil {
			<-wait.Done()
		}
		cancel()
		_ = load.Pause(ctx, wakePause) // the loop looks at ctx
	}
}

// round applies the messages that are due and records the outcomes. It reports whether there were any.
func (a *applier) round(ctx context.Context) (worked bool, err error) {
	jobs, err := a.plan(ctx, roundMax)
	if len(jobs) == 0 || err != nil {
		return false, err
	}
	// An earlier message that another node received can still be on its way to the catalog. So the
	// round waits for it, and leaves the messages that are newer than these to the next round.
	newest := jobs[len(jobs)-1].work.Index
	if err := load.Pause(ctx, roundGather); err != nil {
		return false, err
	}
	// A node that is cut off or behind would apply what another node has applied already.
	if err := a.cfg.Ring.CatchUp(ctx, cluster.CatchUpTimeout); err != nil {
		return false, err
	}
	jobs, err = a.plan(ctx, roundMax)
	jobs = slices.DeleteFunc(jobs, func(j *job) bool { return j.work.Index > newest })
	if len(jobs) == 0 || err != nil {
		return false, err
	}
	places := make(chan struct{}, applyAtOnce)
	var running sync.WaitGroup
	for _, j := range jobs {
		running.Go(func() {
			defer close(j.done)
			for _, before := range j.after {
				if <-before.done; !before.final {
					return
				}
			}
			places <- struct{}{}
			defer func() { <-places }()
			a.try(ctx, j)
		})
	}
	running.Wait()
	if ctx.Err() != nil {
		return false, ctx.Err()
	}
	return true, a.finish(ctx, jobs)
}

// plan returns up to limit jobs, oldest first. It leaves out messages that wait for a retry, and
// those that must follow them.
func (a *applier) plan(ctx context.Context, limit int) (jobs []*job, err error) {
	now := a.cfg.Now()
	held, last := map[string]bool{}, map[string]*job{}
	retries := map[string]retry{}
	for w, err := range a.cfg.Catalog.WorkBetween(ctx, catalog.WorkHL7Seen, indexWaiting, indexWaiting) {
		if err != nil {
			return nil, err
		}
		t, err := decodeTicket(w)
		if err != nil {
			return nil, err
		}
		r, failed := a.retries[w.Key]
		if failed {
			retries[w.Key] = r
		}
		pausing := now.Before(r.due) && r.due.Sub(now) <= retryMax // a longer pause means that the clock went back
		if pausing || slices.ContainsFunc(t.About, func(s string) bool { return held[s] }) {
			for _, s := range t.About {
				held[s] = true
			}
			continue
		}
		j := &job{work: w, ticket: t, done: make(chan struct{})}
		for _, s := range t.About {
			if before := last[s]; before != nil && before != j {
				j.after = append(j.after, before)
			}
			last[s] = j
		}
		if jobs = append(jobs, j); len(jobs) == limit {
			return jobs, nil
		}
	}
	a.retries = retries // forgets those that another node has finished
	return jobs, nil
}

// try applies one message.
func (a *applier) try(ctx context.Context, j *job) {
	ctx, cancel := context.WithTimeout(ctx, applyTimeout)
	defer cancel()
	j.tried = true
	r, err := lookup(a.cfg.Catalog.Work).record(ctx, j.work.Key)
	if err != nil {
		j.err, j.final = err, status.IsNotFound(err)
		return
	}
	effect, err := a.apply(ctx, j.ticket.Code, r)
	var fault *hl7.Fault
	j.record, j.err = r, err
	j.final = err == nil || errors.As(err, &fault) || !passing(err) && a.retries[r.ID].faults+1 >= attemptsMax
	if err == nil {
		r.State, r.Error, r.Effect, r.Doubt = Applied, "", clip(effect.Summary, textBytesMax), effect.Doubt
		if effect.Ignored && a.cfg.Catalog.Reached(editionIgnored) {
			r.State = Ignored
		}
		r.Studies = effect.Studies[:min(len(effect.Studies), listedMax)]
		r.Corrections = effect.Corrections[:min(len(effect.Corrections), listedMax)]
		r.name(effect.Patients)
	}
}

func (a *applier) apply(ctx context.Context, code string, r *record) (_ Effect, err error) {
	if err := checkRewound(a.cfg.Catalog.Reader, r); err != nil {
		return Effect{}, err
	}
	got, err := lookup(a.cfg.Catalog.Work).received(ctx, r)
	if err != nil {
		return Effect{}, err
	}
	h := a.handler(code)
	if h == nil {
		return Effect{}, fmt.Errorf("%w: this node has no handler for %s messages", status.ErrUnsupported, code)
	}
	got.Who.Node = a.cfg.Ring.Self()
	defer a.survive(&err)
	return h.Apply(ctx, got)
}

// survive turns a handler's panic into a fault. Otherwise one message would stop each node in turn.
func (in *Inbox) survive(err *error) {
	if recover() != nil {
		in.cfg.Log.Error("HL7 handler panicked", "stack", string(debug.Stack()))
		*err = hl7.Faultf(207, "", "a bug in Osteon stopped this message; report it with the log of node %s", in.cfg.Node)
	}
}

// passing reports whether an error comes from the state of the ring, and not from the message.
func passing(err error) bool {
	return slices.ContainsFunc([]error{
		status.ErrUnavailable, status.ErrResources, status.ErrFull, status.ErrDraining, context.DeadlineExceeded, context.Canceled,
	}, func(kind error) bool { return errors.Is(err, kind) })
}

// finish records the outcomes of a round. A record and its ticket always change together, so a
// replay that came meanwhile makes both changes fail.
func (a *applier) finish(ctx context.Context, jobs []*job) error {
	var commands []rec.Change
	for _, j := range jobs {
		if !j.tried {
			continue
		}
		if !j.final {
			a.postpone(j)
		}
		r := j.record
		if r == nil {
			if j.final {
				a.cfg.Log.Error("waiting HL7 message has no record", "message", j.work.Key)
				commands = append(commands, rec.Removal(j.work))
			}
			continue
		}
		if j.err != nil {
			reason := clip(j.err.Error(), textBytesMax)
			if !j.final && reason == r.Error {
				continue
			}
			if r.Error = reason; j.final {
				r.State = Failed
			}
		}
		question, err := a.questionAbout(ctx, r)
		if err != nil {
			return err
		}
		commands = append(append(commands, question...), messages.Put(r), r.ticket(j.ticket, j.work.Number))
	}
	if len(commands) == 0 {
		return nil
	}
	if _, err := a.cfg.Ring.Records().Try(ctx, a.cfg.Ring.AsNode(), commands...); err != nil {
		return err
	}
	for _, j := range jobs {
		switch {
		case !j.final:
			continue
		case j.err == nil:
			a.stats.Applied.Add(1)
		default:
			a.stats.Failed.Add(1)
			a.cfg.Log.Warn("HL7 message failed; see osteon hl7 log", "message", j.work.Key)
		}
		delete(a.retries, j.work.Key)
	}
	return nil
}

// questionAbout returns the changes that ask about a failed message, or end the question after a replay.
func (in *Inbox) questionAbout(ctx context.Context, r *record) ([]rec.Change, error) {
	question := questionOf(in.cfg.Catalog.Reader, r.ID)
	if r.State == Failed {
		ask, err := question.Ask(ctx, identity.Doubt{Message: r.ID, Patients: r.patientKeys(), At: in.cfg.Now().UTC(), Why: fmt.Sprintf(
			"The message %s from %s was acknowledged, but it was not applied: %s. Correct the cause and apply it again, or drop it.", r.Type, r.Sender, r.Error)})
		return []rec.Change{ask}, err
	} else if r.State == Waiting || r.Replays == 0 {
		return nil, nil
	}
	return question.End(ctx)
}

// askAboutFailed asks about the messages that an earlier release, or a restore to an earlier time, has
// left as failed.
func (in *Inbox) askAboutFailed(ctx context.Context) error {
	if !in.owns() || !in.cfg.Catalog.Reached(catalog.EditionClosed) {
		return nil
	}
	var asks []rec.Change
	for r, err := range in.candidates(ctx, &Filter{State: Failed}, "", "") {
		if err != nil {
			return err
		} else if r.State != Failed {
			continue
		}
		isAsked, _, err := questionOf(in.cfg.Catalog.Reader, r.ID).State(ctx)
		if err == nil && !isAsked {
			var ask []rec.Change
			ask, err = in.questionAbout(ctx, r)
			asks = append(asks, ask...)
		}
		if err != nil {
			return err
		} else if len(asks) == PageMax {
			break
		}
	}
	return in.cfg.Ring.Records().Apply(ctx, asks...)
}

func (a *applier) postpone(j *job) {
	r := a.retries[j.work.Key]
	r.due = a.cfg.Now().Add(min(retryFirst<<min(r.attempts, attemptsMax), retryMax))
	r.attempts++
	if !passing(j.err) {
		r.faults++
	}
	a.retries[j.work.Key] = r
	a.cfg.Log.Warn("HL7 message not applied; retrying", "message", j.work.Key, "attempts", r.attempts, "kind", status.Kind(j.err))
}
