package queue

import (
	"context"
	"errors"
	"strings"
	"time"

	"osteon/dicomsvc/internal/job"
	"osteon/dicomsvc/load"
	"osteon/dicomsvc/verdict"
)

// An entry whose study is a part delivers what is here, and then waits for the rest (design P16).
// The wait is no fault of the destination, so it raises no alarm. The lane's node watches such
// entries without writing, and makes one due when its study has changed.

const (
	// restPrefix begins the Error of such an entry. Entries store it, so it must never change.
	restPrefix = "waits for the rest of the study: "
	// restWait is when such an entry is tried again although nothing seems to have changed.
	restWait = time.Hour
	// restLook is the least pause between two looks at a lane. The looks take at most one part in
	// restLookShare of the time.
	restLook      = 3 * time.Second
	restLookShare = 20
)

// Rest returns the result of an attempt that has delivered all that is here: nil if that is the
// whole study, and otherwise a Failure that keeps the entry open.
func Rest(v verdict.Verdict) error {
	if !v.IsPart() {
		return nil
	}
	var reasons []string
	v.Behind = 0 // it changes with every second
	for _, r := range v.Reasons() {
		reasons = append(reasons, strings.TrimPrefix(r.Brief, "incomplete: "))
	}
	return Fail(Partial, errors.New(restPrefix+strings.Join(reasons, "; ")))
}

// IsRest reports whether a text is the Error of an entry that waits for the rest of its study.
func IsRest(text string) bool { return strings.HasPrefix(text, restPrefix) }

// AwaitsRest reports whether an entry has delivered a part, and has not been queued again since.
func (e *Entry) AwaitsRest() bool { return e.State == Waiting && e.Tries > 0 && IsRest(e.Error) }

// IsAsJudged reports whether an entry that awaits the rest has v, the verdict on a part, and was last tried
// after the time changed. A time that lies ahead does not count, because no attempt could pass it.
func (e *Entry) IsAsJudged(v verdict.Verdict, changed, now time.Time) bool {
	return e.Error == job.Cause(Rest(v)) && (!changed.After(e.Due.Add(-restWait)) || changed.After(now))
}

// watchRest makes those entries of a lane due whose rest has come.
func (q *Queue) watchRest(ctx context.Context, s Sender, l Lane) error {
	began := q.now()
	from, to := Entry{Lane: l, State: Waiting, Due: began}, Entry{Lane: l, State: Waiting, Due: began.Add(2 * restWait)}
	var resting []Entry
	for e, err := range entries.Scan(ctx, q.Catalog.Reader, from.index(), to.index()) {
		if err != nil {
			return err
		} else if e.AwaitsRest() {
			resting = append(resting, Entry{ID: e.ID, Study: e.Study, Error: e.Error, Due: e.Due})
		}
	}
	ids, err := s.Changed(ctx, resting)
	_, failed := q.edit(ctx, ids, func(_ int, e *Entry) bool {
		awaits := e.AwaitsRest()
		e.requeue(q.now())
		return awaits
	})
	pause := min(max(restLook, restLookShare*q.now().Sub(began)), time.Minute)
	return errors.Join(err, failed, load.Pause(ctx, pause))
}
