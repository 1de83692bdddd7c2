package inbox

import (
	"context"
	"errors"
	"time"

	"osteon/dicomsvc/hl7"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// This file holds back the messages whose effects a restore to an earlier time has undone.

var errRewound = hl7.Faultf(hl7.CodeInternal, "", "the ring was restored to a time before this message; if it is right, apply it with osteon hl7 replay")

// Rewind gives an earlier catalog the log of the newest one. The messages that were accepted in between
// become Failed, and it returns their number. Those that only journals have fail when they are offered.
func Rewind(ctx context.Context, w *catalog.Rewind, now time.Time) (held int, err error) {
	for _, kind := range []catalog.WorkKind{catalog.WorkHL7Part, catalog.WorkHL7Seen} {
		err = errors.Join(err, w.Records(ctx, kind, func(old, last catalog.WorkRecord) error {
			if old.Number != 0 && last.Number != 0 {
				return nil
			}
			return w.Take(last)
		}))
	}
	err = errors.Join(err, w.Records(ctx, catalog.WorkHL7Message, func(old, last catalog.WorkRecord) error {
		t, err := w.Newest.Record(ctx, catalog.WorkHL7Seen, last.Key)
		if err != nil || old.Number != 0 && last.Number != 0 {
			return err
		}
		// A message that is gone leaves its ticket. One that cannot be read cannot be applied either.
		if r, err := decodeRecord(last); err == nil && r.State != Refused {
			held++
			r.State, r.Error, r.Effect, r.Corrections, r.Doubt = Failed, errRewound.Error(), "", nil, false
			last.Body, t = messages.Put(r).Record().Body, r.ticket(ticket{}, last.Number).Record()
		}
		return errors.Join(w.Take(last), w.Take(t))
	}))
	return held, errors.Join(err, w.Do(setting.Rewound.Put(setting.Period{Version: 1, From: w.Then, Until: now.UTC()})))
}

// checkRewound returns errRewound for a message from the undone period that nobody has replayed.
func checkRewound(c *catalog.Reader, r *record) error {
	switch p, err := setting.Rewound.Get(c); {
	case status.IsNotFound(err):
		return nil
	case err == nil && r.Replays == 0 && r.Received.After(p.From) && r.Received.Before(p.Until):
		return errRewound
	default:
		return err
	}
}
