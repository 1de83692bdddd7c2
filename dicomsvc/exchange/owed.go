package exchange

import (
	"context"
	"errors"
	"slices"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/internal/queue"
	"osteon/dicomsvc/internal/record"
	"osteon/dicomsvc/remote"
	"osteon/dicomsvc/retrieve"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// This file decides whether a correction sends a study that is older than the subscription.

// startErrand names the record whose time is the start of an AE's subscription. Its Done is 1 if the
// subscription is older than the record, as after an upgrade or a restore.
func startErrand(ae string) string { return "start of studies " + ae }

// noteStart implements notify.Subscription.Begin.
func (s *Deliverer) noteStart(ctx context.Context, ae string, isNew bool) error {
	start, err := s.cfg.Catalog.Errand(ctx, startErrand(ae))
	if err != nil || start.Turn > 0 || !s.queue.FollowsChanges() {
		return err
	}
	start = catalog.Errand{Name: startErrand(ae), Turn: 1, Node: s.cfg.Ring.Self()}
	pause, err := s.queue.Pause(ctx, queue.Lane{Kind: queue.Forward, To: ae})
	if err != nil {
		return err
	}
	// A restore puts the subscriptions of its backup on hold, and no later one.
	if held, err := setting.Restored.Get(s.cfg.Catalog); !isNew || pause.Restored || err == nil && !slices.Contains(held, queue.Forward) {
		start.Done = 1
	}
	return s.cfg.Ring.Records().Apply(ctx, record.Command(catalog.PutErrand{Errand: start}))
}

var errNeverSent = queue.Fail(queue.Skipped, errors.New("the study is older than the subscription, and the AE is not known to have it"))

// checkOwed returns a failure unless the AE has a corrected study, or has subscribed to it. isHeld
// is set if the AE is known to have it.
func (s *Deliverer) checkOwed(ctx context.Context, d *Delivery, shown []*retrieve.Instance) (isHeld bool, _ error) {
	start, err := s.cfg.Catalog.Errand(ctx, startErrand(d.AE))
	if err != nil {
		return false, refusedBy(err)
	}
	if s.cfg.Now().Sub(start.At) > deliveredKept { // no note tells any more
		start.At = start.At.Add(-startSlack)
	}
	if slices.ContainsFunc(shown, func(in *retrieve.Instance) bool { return in.Located().Instance.ReceivedAt.After(start.At) }) {
		return false, nil
	}
	studies := []string{d.Study}
	for _, in := range shown {
		if stored := in.Located().Instance; stored.CallingAE == d.AE {
			return true, nil
		} else if !slices.Contains(studies, stored.StudyInstanceUID) { // the AE may have a moved series there
			studies = append(studies, stored.StudyInstanceUID)
		}
	}
	conn := s.findConn(d.AE)
	defer conn.Close(ctx)
	for _, uid := range studies {
		for e, err := range s.queue.Narrowed(ctx, queue.Lane{}, queue.ShelfDone, queue.Clues{Study: uid}) {
			if err != nil || e.Study == uid && e.Kind == queue.Send && e.To == d.AE && e.Profile == "" && e.Sent > 0 {
				return true, refusedBy(err)
			}
		}
		if _, err := conn.Client(ctx); err != nil && !remote.IsRefusal(err) {
			return false, err
		}
		for match, err := range conn.Find(ctx, dicom.ItemWith(dicom.QueryRetrieveLevel, "STUDY", dicom.StudyInstanceUID, uid)) {
			switch {
			case err == nil:
				isHeld = isHeld || match.String(dicom.StudyInstanceUID) == uid
			case !remote.IsRefusal(err):
				return false, queue.Unchecked(d.attempt.Entry.Error)
			case start.Done > 0:
				return false, queue.OldCopy(d.attempt.Entry.Error, "the ring does not know whether it has the study, so it is not sent again")
			}
		}
	}
	if !isHeld {
		return false, errNeverSent
	}
	return true, nil
}
