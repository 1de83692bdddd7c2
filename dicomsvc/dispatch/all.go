package dispatch

import (
	"cmp"
	"context"
	"slices"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/internal/queue"
	"osteon/raft/catalog"
)

// KindSend selects sends and routes to AEs and DICOMweb servers in a Filter. The Kind of their
// entries is empty.
const KindSend = "send"

// Kinds returns the kinds of destinations that a Filter can select.
func Kinds() []string {
	return []string{KindSend, queue.Webhook, queue.Forward, queue.HL7, queue.IAN, queue.MPPS, queue.Rejection}
}

// All returns a view of the whole outgoing queue. Its List, Retry, Cancel and Backlogs also cover
// forwarded studies, HL7 messages and DICOM notifications.
func (q *Queue) All() *Queue {
	all := *q
	all.all = true
	return &all
}

func (q *Queue) covers(l queue.Lane) bool { return q.all || !queue.Subscribed(l.Kind) }

// lanes returns the lanes of this view that a filter reaches.
func (q *Queue) lanes(ctx context.Context, f Filter) ([]queue.Lane, error) {
	lanes, err := q.queue.Lanes(ctx)
	return slices.DeleteFunc(lanes, func(l queue.Lane) bool { return !q.covers(l) || !f.reaches(l) }), err
}

// release ends the hold of the destinations that a retry selects whole, if p may see all entries.
func (q *Queue) release(ctx context.Context, p catalog.Principal, f Filter) error {
	if len(f.IDs) > 0 || f.Route != "" || f.Study != "" || f.State != "" || !q.cfg.Guard.PermitsAll(p, access.Curate) {
		return nil
	}
	lanes, err := q.lanes(ctx, f)
	for _, l := range lanes {
		err = cmp.Or(err, q.queue.Release(ctx, l))
	}
	return err
}
