package dispatch

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/internal/queue"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// A Filter selects the entries that meet all of its fields. The zero value selects every entry.
type Filter struct {
	IDs   []string `json:"ids,omitempty"`
	To    string   `json:"to,omitempty"`
	Route string   `json:"route,omitempty"`
	Study string   `json:"study,omitempty"`
	State State    `json:"state,omitempty"`
	// Kind is one of Kinds.
	Kind string `json:"kind,omitempty"`
}

func (f Filter) matches(e *queue.Entry) bool {
	return f.reaches(e.Lane) && cmp.Or(f.Route, e.Route) == e.Route && cmp.Or(f.Study, e.Study) == e.Study && cmp.Or(string(f.State), e.State) == e.State
}

func (f Filter) reaches(l queue.Lane) bool {
	return (f.To == "" || l.Is(f.To) || f.To == publicName(l.To)) && (f.Kind == "" || f.Kind == cmp.Or(l.Kind, KindSend))
}

func (f Filter) check() error {
	if len(f.IDs) > ItemsMax {
		return invalid{fmt.Errorf("name at most %d entries in one request", ItemsMax)}
	}
	if !slices.Contains([]State{"", Waiting, Sending, Committing, Sent, Failed, Cancelled}, f.State) {
		return invalid{fmt.Errorf("there is no state %.20q; use waiting, sending, committing, sent, failed or cancelled", f.State)}
	}
	if f.Kind != "" && !slices.Contains(Kinds(), f.Kind) {
		return invalid{fmt.Errorf("there is no kind %.20q; use one of %s", f.Kind, strings.Join(Kinds(), ", "))}
	}
	return nil
}

// cluesOf returns what all the entries have in common that a filter selects for p.
func (q *Queue) cluesOf(p catalog.Principal, f Filter) queue.Clues {
	c := queue.Clues{Study: f.Study, Route: f.Route, State: string(f.State), To: f.To}
	if !q.cfg.Guard.Permits(p, access.Curate) {
		c.By = nameOf(p)
	}
	switch {
	case f.Kind == KindSend:
		c.Kinds = []string{queue.Send}
	case f.Kind != "":
		c.Kinds = []string{f.Kind}
	case !q.all:
		c.Kinds = []string{queue.Send, queue.Webhook}
	}
	return c
}

// shelfOf returns the shelf of the entries in a state.
func shelfOf(state State) queue.Shelf {
	switch state {
	case Failed:
		return queue.ShelfFailed
	case Sent, Cancelled:
		return queue.ShelfDone
	}
	return queue.ShelfQueued
}

// candidates yields the records that a filter names, or else those of the shelves.
func (q *Queue) candidates(ctx context.Context, f Filter, clues queue.Clues, shelves []queue.Shelf) iter.Seq2[queue.Entry, error] {
	return func(yield func(queue.Entry, error) bool) {
		for _, id := range slices.Compact(slices.Sorted(slices.Values(f.IDs))) {
			r, err := q.queue.Get(ctx, fmt.Sprintf("%.64s", id))
			if err == nil && (r.State == "" || !q.covers(r.Lane)) {
				err = errNoEntry(id)
			}
			if !yield(r, err) {
				return
			}
		}
		if len(f.IDs) > 0 {
			return
		}
		lanes, err := q.lanes(ctx, f)
		if err != nil {
			yield(queue.Entry{}, err)
			return
		}
		var parts []iter.Seq2[queue.Entry, error]
		for _, shelf := range shelves {
			if f.State != "" && shelfOf(f.State) != shelf {
				continue
			}
			for i := 0; i < len(lanes) && shelf != queue.ShelfDone; i++ {
				parts = append(parts, q.queue.Narrowed(ctx, lanes[i], shelf, clues))
			}
			if shelf == queue.ShelfDone {
				parts = append(parts, q.queue.Narrowed(ctx, queue.Lane{}, shelf, clues))
			}
		}
		for _, part := range parts {
			for r, err := range part {
				if !yield(r, err) {
					return
				}
			}
		}
	}
}

func errNoEntry(id string) error {
	return fmt.Errorf("%w: the send queue has no entry %.64q; osteon queue list shows the entries", status.ErrNotFound, id)
}

// selected yields the records of a filter that p may see and change. Those are p's own, or all with
// access.Curate, and always within the limits of p.
func (q *Queue) selected(ctx context.Context, p catalog.Principal, f Filter, shelves ...queue.Shelf) iter.Seq2[queue.Entry, error] {
	return func(yield func(queue.Entry, error) bool) {
		if err := f.check(); err != nil {
			yield(queue.Entry{}, err)
			return
		}
		reach, curated := q.cfg.Queries.Reach(p, access.Send), q.cfg.Queries.Reach(p, access.Curate)
		sender, curator := q.cfg.Guard.Permits(p, access.Send), q.cfg.Guard.Permits(p, access.Curate)
		for r, err := range q.candidates(ctx, f, q.cluesOf(p, f), shelves) {
			if err == nil && !(f.matches(&r) && q.covers(r.Lane)) {
				continue
			}
			visible := false
			if err == nil && sender && r.By == nameOf(p) && q.cfg.Ring.Records().Source(ctx).Is(p, r.OwnedBy) {
				visible, err = reach.Covers(ctx, r.Study)
			} else if err == nil && r.Study == "" { // no limit can be checked
				visible = q.cfg.Guard.PermitsAll(p, access.Curate)
			} else if err == nil && curator {
				visible, err = curated.Covers(ctx, r.Study)
			}
			if err == nil && !visible && len(f.IDs) > 0 {
				err = errNoEntry(r.ID)
			}
			if (visible || err != nil) && !yield(r, err) || err != nil {
				return
			}
		}
	}
}

// A Listed entry also names its patient, as the archive knows them now.
type Listed struct {
	Entry
	PatientID string `json:"patient_id,omitempty"`
	// Reason is the destination's own text for a refusal. It may name any patient, so only a curator
	// without limits gets it.
	Reason string `json:"reason,omitempty"`
	// OnHold is set if the entry waits for the release of its destination after a restore.
	OnHold bool `json:"on_hold,omitempty"`
	// Gap is set if the entry stands for events that were never queued. It can only be cancelled.
	Gap bool `json:"gap,omitempty"`
}

// A Listing shows a part of the queue.
type Listing struct {
	// Entries holds the failed entries, then those that wait, then the finished ones, newest first.
	Entries []Listed `json:"entries"`
	// More is set if the filter selects more than ListedMax entries.
	More bool `json:"more"`
}

// List returns the entries that a filter selects and p may see. p needs access.Query.
func (q *Queue) List(ctx context.Context, p catalog.Principal, f Filter) (list Listing, err error) {
	c, err := q.cfg.Guard.Begin(p, access.Query)
	c.Operation = "list sends"
	defer func() { c.End(ctx, err) }()
	if err != nil {
		return list, err
	}
	q.cfg.Ring.TryCatchUp(ctx, cluster.CatchUpTimeout) // without a quorum, the last known state must do
	list.Entries = []Listed{}
	for r, err := range q.selected(ctx, c.Who, f, queue.ShelfFailed, queue.ShelfQueued, queue.ShelfDone) {
		if list.More = err == nil && len(list.Entries) == ListedMax; list.More || err != nil {
			return list, err
		}
		patient, err := q.show(ctx, &c, r.Study)
		if err == nil {
			err = q.queue.Explain(ctx, &r)
		}
		if err != nil {
			return list, err
		}
		c.Instances++
		if r.Reason != "" && !q.cfg.Guard.PermitsAll(c.Who, access.Curate) {
			r.Reason = ""
		}
		list.Entries = append(list.Entries, Listed{shown(r), patient.ID, r.Reason, r.Error == queue.OnHold, r.Gap})
	}
	return list, nil
}

// show names a study and its patient in the audit record of a call.
func (q *Queue) show(ctx context.Context, c *access.Call, uid string) (catalog.PatientKey, error) {
	study, err := q.withBacklog().study(ctx, uid)
	c.Show(ctx, uid, study.PatientKey)
	return study.PatientKey, err
}

// Retry sends the selected entries that failed or wait, without further delay. A finished entry is
// retried only if the filter names its ID; it then sends what its destination still lacks. Retry
// returns the number of entries.
func (q *Queue) Retry(ctx context.Context, p catalog.Principal, f Filter) (int, error) {
	r, err := q.RetryAndRelease(ctx, p, f)
	return r.Entries, err
}

// Cancel ends the selected entries that wait, are being sent or failed, and returns their number.
// Objects that have left stay at the destination.
func (q *Queue) Cancel(ctx context.Context, p catalog.Principal, f Filter) (n int, err error) {
	incomplete := q.checkAdopted(ctx, f)
	err = q.change(ctx, p, "cancel a send", f, func(ids []string, _ []queue.Lane) (err error) {
		n, err = q.queue.Cancel(ctx, ids)
		return err
	})
	return n, cmp.Or(err, incomplete)
}

// CancelRoute cancels the entries of a route that is off or was removed, but no question for a curator.
func (q *Queue) CancelRoute(ctx context.Context, route string) error {
	if route == "" {
		return nil
	}
	return q.change(ctx, q.cfg.Ring.AsSystem(), "cancel a send", Filter{Route: route}, func(ids []string, _ []queue.Lane) error {
		var dropped []string
		for _, id := range ids {
			e, err := q.queue.Get(ctx, id)
			if err != nil {
				return err
			}
			if !e.Rejected && !(e.Corrected && (e.OnlyCorrected || e.Held || e.Sent > 0)) { // a curator must learn of an old copy
				dropped = append(dropped, id)
			}
		}
		_, err := q.queue.CancelFor(ctx, dropped, queue.RouteIsOff+" or was removed")
		return err
	})
}

// change applies edit to the IDs and the lanes of the selected entries.
func (q *Queue) change(ctx context.Context, p catalog.Principal, operation string, f Filter, edit func([]string, []queue.Lane) error) (err error) {
	c, err := q.cfg.Guard.Begin(p, access.Send)
	c.Operation, c.Object = operation, fmt.Sprintf("%.64s", cmp.Or(f.To, f.Route, f.Kind))
	defer func() { c.End(ctx, err) }()
	var noQuorum error
	if err == nil {
		noQuorum, err = q.catchUp(ctx)
	}
	if err != nil {
		return err
	}
	var ids []string
	var lanes []queue.Lane
	for r, err := range q.selected(ctx, c.Who, f, queue.ShelfFailed, queue.ShelfQueued) {
		if err == nil {
			_, err = q.show(ctx, &c, r.Study)
		}
		if err != nil {
			return err
		}
		if noQuorum != nil && !q.queue.Spool.Has(r.ID) {
			return needsRing{"entry " + r.ID + " cannot be changed without a quorum; " +
				"name only entries that were queued at this node during the outage", noQuorum}
		}
		if ids = append(ids, r.ID); !slices.Contains(lanes, r.Lane) {
			lanes = append(lanes, r.Lane)
		}
	}
	if noQuorum != nil && len(ids) == 0 { // the ring may have entries that this node does not know
		return noQuorum
	}
	return edit(ids, lanes)
}

// A Backlog describes the queue of one destination. It holds no patient data.
type Backlog struct {
	Kind string `json:"kind,omitempty"`
	To   string `json:"to"`
	// Waiting and Failed count studies, up to CountMax.
	Waiting int `json:"waiting"`
	Failed  int `json:"failed"`
	// Unreachable is the time since which the destination could not be reached, and Error the reason.
	Unreachable time.Time `json:"unreachable_since,omitzero"`
	Error       string    `json:"error,omitempty"`
	// Oldest is since when an entry has waited. Refusal says why the destination has refused an
	// entry since the time Refused.
	Oldest  time.Time `json:"oldest,omitzero"`
	Refusal string    `json:"refusal,omitempty"`
	Refused time.Time `json:"refused_since,omitzero"`
	// OnHold is set from a restore until an admin releases the destination.
	OnHold bool `json:"on_hold,omitempty"`
}

// Backlogs describes the queues that have waiting or failed studies. It asks no policy.
func (q *Queue) Backlogs(ctx context.Context) ([]Backlog, error) {
	lanes, err := q.lanes(ctx, Filter{})
	list := []Backlog{}
	for _, lane := range lanes {
		s, err := q.queue.Summarize(ctx, lane, CountMax)
		if err != nil {
			return nil, err
		}
		b := Backlog{Kind: s.Kind, To: s.To, Waiting: s.Waiting, Failed: s.Failed, Oldest: s.Oldest.Queued, OnHold: s.Pause.Restored}
		if s.Waiting > 0 {
			b.Unreachable, b.Error = s.Pause.Queued, s.Pause.Error
		}
		if s.Refused.IsRefused() {
			b.Refusal, b.Refused = s.Refused.Error, s.Refused.Refused
		}
		list = append(list, b)
	}
	return list, err
}

// A Destination is a registered AE that studies can be sent to.
type Destination struct {
	Title string `json:"title"`
	// Protocol is "dimse" or "dicomweb".
	Protocol string `json:"protocol"`
}

// Choices are what a user can choose from to send a study.
type Choices struct {
	Destinations []Destination `json:"destinations"`
	Profiles     []string      `json:"profiles"`
}

// Choices returns the destinations and the profiles. p needs access.Send.
func (q *Queue) Choices(ctx context.Context, p catalog.Principal) (Choices, error) {
	choices := Choices{Destinations: []Destination{}, Profiles: []string{}}
	if err := q.cfg.Guard.Authorize(ctx, p, access.Send); err != nil {
		return choices, err
	}
	if all := q.cfg.Guard.Directory().All; all != nil {
		for _, ae := range all() {
			if protocol, err := q.protocolOf(ae); err != nil {
				return choices, err
			} else if protocol != "" {
				choices.Destinations = append(choices.Destinations, Destination{ae.Title, protocol})
			}
		}
	}
	profiles, err := q.cfg.Projects.Profiles(ctx)
	for _, profile := range profiles {
		choices.Profiles = append(choices.Profiles, profile.Name)
	}
	return choices, err
}
