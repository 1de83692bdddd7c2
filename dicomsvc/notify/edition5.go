package notify

import (
	"context"
	"errors"

	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/internal/job"
	"osteon/dicomsvc/internal/queue"
)

// directPage returns the pages of a subscription for a ring whose queue cannot take its events yet.
func (r *Runner) directPage(s *Subscription) Page {
	return func(ctx context.Context, since uint64) (entries []Entry, _ uint64, _ error) {
		events, upTo, last, err := s.Events(ctx, since)
		for _, e := range events {
			entries = append(entries, Entry{e.Number, func(ctx context.Context, client *dimse.Client, ae string) error {
				return r.sendDirectly(ctx, s, client, ae, e)
			}})
		}
		if upTo > since {
			entries = append(entries, Entry{Number: upTo})
		}
		return entries, last, err
	}
}

// sendDirectly skips an event that cannot be delivered, because a feed cannot set one aside. The
// loss then shows as a failing job, until the AE takes another event.
func (r *Runner) sendDirectly(ctx context.Context, s *Subscription, client *dimse.Client, ae string, e Event) error {
	err := queue.Fail(queue.Final, errors.New("the AE fell behind the feed of events, and has missed some"))
	if !e.Gap {
		var wanted bool
		if wanted, err = s.wants(ctx, ae, e); wanted && err == nil {
			err = s.Send(ctx, client, ae, e)
		}
	}
	switch verdict := queue.VerdictOf(err); {
	case verdict == queue.Gone:
	case err == nil, verdict == queue.Final, verdict == queue.Refused && r.cfg.Now().Sub(e.At) >= forwardedFor:
		r.cfg.Ring.Jobs().Report(ctx, job.Part(s.jobName(), skippedBy(ae)), err)
	default:
		return err
	}
	return nil
}

// skippedBy names the part of a feed's job that reports an AE's skipped events.
func skippedBy(ae string) string { return ae + ", last event" }
