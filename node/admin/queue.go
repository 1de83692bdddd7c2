package admin

import (
	"fmt"
	"slices"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/dispatch"
	"osteon/node/config"
	"osteon/node/health"
)

const notQueuedYet = "forwarded studies, HL7 messages and DICOM notifications join the queue when you run osteon upgrade finalize; " +
	"until then, see osteon ae owed, osteon hl7 queue and osteon job list"

// queueAPI is sendAPI for every kind of destination.
type queueAPI struct {
	all    sendAPI
	health *health.Reporter
	guard  *access.Guard
}

// A QueueSummary describes the whole outgoing queue. It holds no patient data.
type QueueSummary struct {
	Destinations []health.Destination `json:"destinations"`
	Others       []health.OtherQueue  `json:"others,omitempty"`
	// Notice says what the queue lacks before edition 6.
	Notice string `json:"notice,omitempty"`
}

// A QueueListing has the entries that a filter selects, and as much of the summary as the caller may
// see. It has no summary if the filter names entries.
type QueueListing struct {
	dispatch.Listing
	QueueSummary
}

// notice says what a filter misses before edition 6. It returns an error if that is everything.
func (h *queueAPI) notice(f dispatch.Filter) (string, error) {
	switch lacks := h.all.queue.Lacks(); {
	case slices.Contains(lacks, f.Kind):
		return "", fmt.Errorf("%w: %s", config.ErrUsage, notQueuedYet)
	case len(lacks) > 0 && f.Kind == "" && f.Route == "" && len(f.IDs) == 0:
		return notQueuedYet, nil
	}
	return "", nil
}

func (h *queueAPI) summary(c call) (s QueueSummary, err error) {
	if s.Notice, err = h.notice(dispatch.Filter{}); err == nil {
		err = h.summarize(c, &s)
	}
	return s, err
}

func (h *queueAPI) summarize(c call, s *QueueSummary) (err error) {
	observes := h.guard.PermitsAll(c.by, access.Observe)
	if observes {
		s.Others = h.health.OtherQueues(c.ctx)
	}
	if observes || h.guard.PermitsAll(c.by, access.Curate) {
		s.Destinations, err = h.health.Destinations(c.ctx)
	}
	return err
}

func (h *queueAPI) list(c call, f dispatch.Filter) (list QueueListing, err error) {
	if list.Notice, err = h.notice(f); err != nil {
		return list, err
	}
	if list.Listing, err = h.all.list(c, f); err == nil && len(f.IDs) == 0 {
		err = h.summarize(c, &list.QueueSummary)
	}
	return list, err
}

func (h *queueAPI) retry(c call, r SendChange) (SendsChanged, error) {
	return h.change(c, r, h.all.retry)
}

func (h *queueAPI) cancel(c call, r SendChange) (SendsChanged, error) {
	return h.change(c, r, h.all.cancel)
}

func (h *queueAPI) change(c call, r SendChange, apply func(call, SendChange) (SendsChanged, error)) (SendsChanged, error) {
	notice, err := h.notice(r.Filter)
	if err != nil {
		return SendsChanged{}, err
	}
	changed, err := apply(c, r)
	changed.Notice = notice
	return changed, err
}
