package dispatch

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/deid/project"
	"osteon/dicomsvc/identity"
	"osteon/dicomsvc/internal/queue"
	"osteon/dicomsvc/internal/record"
	"osteon/dicomsvc/retrieve"
)

var (
	errOtherPatient = errors.New("the study's patient has changed since it was queued; if it should still go, send it again")
	errNoRight      = errors.New("the user or token that asked for it may no longer send this study")
)

// granted returns a failure unless the study may still go as it was asked for. Call it after the
// instances are listed, so that no correction can come between the two unnoticed.
func (t *transfer) granted(ctx context.Context) error {
	e, source := &t.began, t.cfg.Ring.Records().Source(ctx)
	if e.Profile != "" {
		if whole, part, err := t.cfg.Queries.Questioned(ctx, e.Study); whole || part && e.By == "" || err != nil {
			return queue.Fail(queue.Postponed, cmp.Or(err, identity.ErrQuestioned))
		}
	}
	r, done, err := t.reader(ctx, e.Study)
	if err != nil {
		return stop(err, nil)
	}
	defer done()
	source.Catalog = r
	if holds, err := source.StillHolds(e.Study, e.Holder, e.Queued); !holds {
		return stop(err, errOtherPatient)
	}
	if e.By == "" {
		return nil
	}
	if gone, err := source.Lost(e.OwnedBy); gone || err != nil {
		return stop(err, errNoRight)
	}
	if may, err := t.cfg.Queries.MayStill(ctx, access.Delegate(record.Caller(e.By), access.DoorSender, e.Mandate, e.Queued), access.Send, e.Study); !may {
		return stop(err, errNoRight)
	}
	return nil
}

// stop fails an entry for a reason, unless an error has left the reason open.
func stop(err, reason error) error {
	if err != nil {
		return queue.Fail(queue.Refused, err)
	}
	return queue.Fail(queue.Final, reason)
}

// withoutStrays holds back another patient's instances, which a user did not ask to send.
func (t *transfer) withoutStrays(list []*retrieve.Instance) []*retrieve.Instance {
	return slices.DeleteFunc(list, func(in *retrieve.Instance) bool {
		held := in.Whose().Stray && t.began.By != ""
		if held {
			t.done(in.SOPInstanceUID, project.Stray())
		}
		return held
	})
}
