package exchange

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/internal/queue"
	"osteon/dicomsvc/notify"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// This file connects deliveries to the outgoing queue.

// collect queues the studies that have become stable, or were corrected or restored.
func (s *Deliverer) collect(ctx context.Context) {
	s.cfg.Tasks.Collect(ctx, &notify.Subscription{
		Feed: notify.Feed{Notices: catalog.NoticeStudies, Task: "studies"},
		Kind: queue.Forward, Events: s.cfg.Tasks.StudyEvents(catalog.ChangeStable, catalog.ChangeCorrected, catalog.ChangeRejected),
		Send: s.owe, Wanted: s.wants, Begin: s.noteStart,
	})
}

// wants reports whether an AE's view covers a study, or whether the AE is known to have a copy.
func (s *Deliverer) wants(ctx context.Context, ae string, e notify.Event) (bool, error) {
	d := &Delivery{AE: ae, Study: e.Study}
	has, _ := s.delivered(d, false) // forward reports a damaged note
	switch e.Kind {
	case catalog.ChangeRejected:
		return s.isRestored(ctx, d, has)
	case catalog.ChangeCorrected:
		if isEarly, err := s.isStillArriving(ctx, d); isEarly || err != nil {
			return false, err // it is queued when it is stable
		}
		if isSame, err := s.IsOnlyRedescribed(ctx, e.Study); isSame && has.At.IsZero() || err != nil {
			return false, err
		}
	}
	if !has.At.IsZero() {
		return true, nil
	}
	covered, err := s.cfg.Finder.Covers(ctx, catalog.Principal{Kind: catalog.PrincipalAE, Name: ae}, e.Study)
	if !covered && err == nil && e.Kind == catalog.ChangeStable { // the view may cover only rejected images
		err = s.noteHidden(ctx, d)
	}
	return covered, err
}

// isStillArriving reports whether a new study has not been stable yet, and so has not left for an AE.
func (s *Deliverer) isStillArriving(ctx context.Context, d *Delivery) (bool, error) {
	if is, err := catalog.IsRestless(ctx, s.cfg.Catalog.Reader, d.Study); !is || err != nil || !s.queue.FollowsChanges() {
		return is, err
	}
	e, err := s.queue.Like(ctx, queue.Entry{Lane: queue.Lane{Kind: queue.Forward, To: d.AE}, Study: d.Study})
	return e.State == "" && s.isRecent(ctx, d.Study), err
}

// isRecent reports whether the note of a study's delivery would still be there. deliver reports a
// study that cannot be read.
func (s *Deliverer) isRecent(ctx context.Context, uid string) bool {
	study, err := s.cfg.Catalog.Study(ctx, uid)
	return err != nil || s.cfg.Now().Sub(study.First) < deliveredKept
}

// IsOnlyRedescribed reports whether the feed calls a study corrected only because it has lost the
// values of a rejected object. That changes no instance, and an upgrade does it to old studies.
func (s *Deliverer) IsOnlyRedescribed(ctx context.Context, uid string) (bool, error) {
	study, err := s.cfg.Catalog.Study(ctx, uid)
	if status.IsNotFound(err) {
		return false, nil
	} else if err != nil || study.Versions == study.Instances {
		return false, err
	}
	made, err1 := catalog.CorrectionsNaming(ctx, s.cfg.Catalog.Reader, study.PatientKey, uid)
	_, isReplaced, err2 := s.revisions(ctx, uid, nil)
	shown, err3 := s.shown(ctx, uid)
	isAnswered := slices.ContainsFunc(shown, func(in *retrieve.Instance) bool { // an answer about one image names no study
		return in.Revision() != in.Digest || in.Whose().Stray
	})
	return len(made) == 0 && !isReplaced && !isAnswered, cmp.Or(err1, err2, err3)
}

// request is the Data of an entry. Its fields are those of Delivery.
type request struct {
	At    time.Time         `json:"at,omitzero"`
	Named map[string][]byte `json:"named,omitempty"`
	Sent  []byte            `json:"sent,omitempty"`
}

// store writes what a Storage Commitment report needs into an entry.
func (d *Delivery) store(e *queue.Entry) (changed bool) {
	r := request{At: d.At}
	if e.Awaits = slices.Clone(d.Asked); len(d.Asked) > 0 {
		r.Named, r.Sent = d.Named, d.Sent
	}
	if d.rest != nil { // an early report must not end the entry
		e.Error = notify.Reason(d.rest)
	}
	e.Data, _ = json.Marshal(r) // bytes and a time of this era cannot fail
	return true
}

func deliveryOf(e queue.Entry) (*Delivery, error) {
	var r request
	if err := json.Unmarshal(e.Data, &r); err != nil {
		return nil, fmt.Errorf("%w: the queue entry %s: %w", status.ErrCorrupt, e.ID, err)
	}
	d := &Delivery{
		AE: e.To, Number: e.Change, Study: e.Study, Since: e.Queued, Tries: e.Tries, At: r.At, Why: e.Error,
		Asked: e.Awaits, Named: r.Named, Sent: r.Sent, entry: e.ID,
	}
	if e.State == queue.Sending {
		d.Tries, d.Why = d.Tries+1, e.Denied
	}
	return d, nil
}

// forward implements queue.Sender.Deliver.
func (s *Deliverer) forward(ctx context.Context, a *queue.Attempt) error {
	d, err := deliveryOf(a.Entry)
	if err != nil {
		return queue.Fail(queue.Final, err)
	}
	v, err := s.cfg.Queries.Judge(ctx, d.Study)
	if err != nil {
		return refusedBy(err)
	}
	tries := d.Tries
	d.attempt, d.rest = a, queue.Rest(v)
	err = s.deliver(ctx, d)
	if a.Reached = d.Tries > tries && (err == nil || isRefusal(err)); isRefusal(err) {
		return queue.Fail(queue.Refused, err)
	}
	return cmp.Or(err, d.rest)
}

func isRefusal(err error) bool {
	return errors.Is(err, ErrNotTaken) || errors.As(err, new(*dimse.StatusError))
}

// answer records the report of a transaction. why is empty unless the study must be sent again.
func (s *Deliverer) answer(ctx context.Context, d *Delivery, transaction, why string) error {
	if d.entry == "" {
		return s.noteReport(ctx, d, transaction, why)
	}
	return s.queue.Answer(ctx, d.entry, transaction, why)
}

func (s *Deliverer) lanes(ctx context.Context) ([]queue.Lane, error) {
	lanes, err := s.queue.Lanes(ctx)
	return slices.DeleteFunc(lanes, func(l queue.Lane) bool { return l.Kind != queue.Forward }), err
}

// queued returns the deliveries that wait in the queue.
func (s *Deliverer) queued(ctx context.Context) (list []Delivery, err error) {
	lanes, err := s.lanes(ctx)
	for _, lane := range lanes {
		pause, err := s.queue.Pause(ctx, lane)
		if err != nil {
			return nil, err
		}
		for e, err := range s.queue.EachOf(ctx, lane, queue.ShelfQueued) {
			if err != nil {
				return nil, err
			}
			d, err := deliveryOf(e)
			if err != nil {
				return nil, err
			}
			if pause.Restored {
				d.Why = queue.OnHold
			}
			list = append(list, *d)
		}
	}
	return list, err
}
