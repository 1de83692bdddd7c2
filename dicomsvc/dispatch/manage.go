package dispatch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/cluster"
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
}

func (f Filter) matches(e *Entry) bool {
	return cmp.Or(f.To, e.To) == e.To && cmp.Or(f.Route, e.Route) == e.Route && cmp.Or(f.Study, e.Study) == e.Study && cmp.Or(f.State, e.State) == e.State
}

func (f Filter) check() error {
	if len(f.IDs) > ItemsMax {
		return invalid{fmt.Errorf("name at most %d entries in one request", ItemsMax)}
	}
	if !slices.Contains([]State{"", Waiting, Sending, Sent, Failed, Cancelled}, f.State) {
		return invalid{fmt.Errorf("there is no state %.20q; use waiting, sending, sent, failed or cancelled", f.State)}
	}
	return nil
}

// candidates yields the records that a filter names, or else those of the shelves.
func (q *Queue) candidates(ctx context.Context, f Filter, shelves []string) iter.Seq2[record, error] {
	return func(yield func(record, error) bool) {
		for _, id := range slices.Compact(slices.Sorted(slices.Values(f.IDs))) {
			r, err := q.get(ctx, fmt.Sprintf("%.64s", id))
			if err == nil && r.State == "" {
				err = errNoEntry(id)
			}
			if !yield(r, err) {
				return
			}
		}
		if len(f.IDs) > 0 {
			return
		}
		for _, shelf := range shelves {
			for r, err := range q.each(ctx, shelf, shelf) {
				if !yield(r, err) {
					return
				}
			}
		}
	}
}

func errNoEntry(id string) error {
	return fmt.Errorf("%w: the send queue has no entry %.64q; osteon route queue lists the entries", status.ErrNotFound, id)
}

// selected yields the records of a filter that p may see and change. Those are p's own, or all with
// access.Curate, and always within the limits of p.
func (q *Queue) selected(ctx context.Context, p catalog.Principal, f Filter, shelves ...string) iter.Seq2[record, error] {
	return func(yield func(record, error) bool) {
		if err := f.check(); err != nil {
			yield(record{}, err)
			return
		}
		reach, curated := q.cfg.Queries.Reach(p, access.Send), q.cfg.Queries.Reach(p, access.Curate)
		sender, curator := q.cfg.Guard.Permits(p, access.Send), q.cfg.Guard.Permits(p, access.Curate)
		for r, err := range q.candidates(ctx, f, shelves) {
			if err == nil && !f.matches(&r.Entry) {
				continue
			}
			visible := false
			if err == nil && sender && r.By == nameOf(p) {
				visible, err = reach.Covers(ctx, r.Study)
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
	for r, err := range q.selected(ctx, c.Who, f, shelfFailed, shelfQueued, shelfDone) {
		if list.More = err == nil && len(list.Entries) == ListedMax; list.More || err != nil {
			return list, err
		}
		patient, err := q.show(ctx, &c, r.Study)
		if err == nil && r.State == Waiting {
			err = q.explainWait(ctx, &r.Entry)
		}
		if err != nil {
			return list, err
		}
		c.Instances++
		list.Entries = append(list.Entries, Listed{r.Entry, patient.ID})
	}
	return list, nil
}

// show names a study and its patient in the audit record of a call.
func (q *Queue) show(ctx context.Context, c *access.Call, uid string) (catalog.PatientKey, error) {
	study, err := q.study(ctx, uid)
	c.Show(ctx, uid, study.PatientKey)
	return study.PatientKey, err
}

// explainWait adds the pause of its destination to a waiting entry.
func (q *Queue) explainWait(ctx context.Context, e *Entry) error {
	pause, err := q.get(ctx, pauseKey(e.destination()))
	if pause.Due.After(e.Due) {
		e.Due, e.Error = pause.Due, pause.Error
	}
	return err
}

// Retry sends the selected entries that failed or wait, without further delay. A finished entry is
// retried only if the filter names its ID; it then sends what its destination still lacks. Retry
// returns the number of entries.
func (q *Queue) Retry(ctx context.Context, p catalog.Principal, f Filter) (int, error) {
	woken := map[string]bool{}
	n, err := q.change(ctx, p, "retry a send", f, func(r *record) bool {
		if r.State == Sending {
			return false
		}
		if woken[r.destination()] = true; !r.waits() {
			r.Queued = q.now()
		}
		r.requeue(r.Queued)
		return true
	})
	for destination := range woken {
		err = cmp.Or(err, q.wake(ctx, destination))
	}
	return n, err
}

// Cancel ends the selected entries that wait, are being sent or failed, and returns their number.
// Objects that have left stay at the destination.
func (q *Queue) Cancel(ctx context.Context, p catalog.Principal, f Filter) (int, error) {
	return q.change(ctx, p, "cancel a send", f, func(r *record) bool {
		if r.State == Sent || r.State == Cancelled {
			return false
		}
		r.end(Cancelled, q.now())
		return true
	})
}

// CancelRoute cancels the entries of a route that was removed.
func (q *Queue) CancelRoute(ctx context.Context, route string) error {
	if route == "" {
		return nil
	}
	_, err := q.Cancel(ctx, q.cfg.Ring.AsSystem(), Filter{Route: route})
	return err
}

// change applies edit to the selected entries. edit reports whether it changed the record.
func (q *Queue) change(ctx context.Context, p catalog.Principal, operation string, f Filter, edit func(*record) bool) (n int, err error) {
	c, err := q.cfg.Guard.Begin(p, access.Send)
	c.Operation, c.Object = operation, fmt.Sprintf("%.64s", cmp.Or(f.To, f.Route))
	defer func() { c.End(ctx, err) }()
	if err == nil {
		err = q.cfg.Ring.CatchUp(ctx, cluster.CatchUpTimeout)
	}
	if err != nil {
		return 0, err
	}
	var ids []string
	for r, err := range q.selected(ctx, c.Who, f, shelfFailed, shelfQueued) {
		if err == nil {
			_, err = q.show(ctx, &c, r.Study)
		}
		if err != nil {
			return 0, err
		}
		ids = append(ids, r.ID)
	}
	for part := range slices.Chunk(ids, editsAtOnce) {
		changed, err := q.editAll(ctx, part, edit)
		if n += changed; err != nil {
			return n, err
		}
	}
	return n, nil
}

// editAll updates records side by side, so that they share the catalog's round trips.
func (q *Queue) editAll(ctx context.Context, ids []string, edit func(*record) bool) (n int, err error) {
	results, turn := make(chan error), make(chan struct{}, 1)
	for _, id := range ids {
		go func() { // ends within commitTimeout; the loop below waits for it
			_, err := q.update(ctx, id, func(r *record) error {
				turn <- struct{}{} // edit is not safe for concurrent use
				defer func() { <-turn }()
				if r.base == 0 || !edit(r) {
					return errUnchanged
				}
				return nil
			})
			results <- err
		}()
	}
	for range ids {
		if result := <-results; result == nil {
			n++
		} else if !errors.Is(result, errUnchanged) {
			err = result
		}
	}
	return n, err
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
}

// Backlogs describes the queues that have waiting or failed studies. It asks no policy.
func (q *Queue) Backlogs(ctx context.Context) ([]Backlog, error) {
	items := map[string]Item{}
	for _, shelf := range []string{shelfQueued, shelfFailed} {
		heads, err := q.heads(ctx, shelf)
		if err != nil {
			return nil, err
		}
		for _, head := range heads {
			items[head.destination()] = head.Item
		}
	}
	list := []Backlog{}
	for destination, item := range items {
		waiting, err1 := q.count(ctx, shelfQueued+destination)
		failed, err2 := q.count(ctx, shelfFailed+destination)
		pause, err3 := q.get(ctx, pauseKey(destination))
		if err := errors.Join(err1, err2, err3); err != nil {
			return nil, err
		}
		b := Backlog{Kind: item.Kind, To: item.To, Waiting: waiting, Failed: failed}
		if waiting > 0 {
			b.Unreachable, b.Error = pause.Queued, pause.Error
		}
		list = append(list, b)
	}
	slices.SortFunc(list, func(x, y Backlog) int { return cmp.Or(strings.Compare(x.To, y.To), strings.Compare(x.Kind, y.Kind)) })
	return list, nil
}

func (q *Queue) count(ctx context.Context, prefix string) (n int, err error) {
	for _, err := range q.cfg.Catalog.WorkBetween(ctx, catalog.WorkSend, prefix, prefix) {
		if n++; err != nil || n == CountMax {
			return n, err
		}
	}
	return n, nil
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
