package browse

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"osteon/dicomsvc/internal/job"
	"osteon/raft/catalog"
)

// errTooMany says that the archive has more studies than the index may hold.
var errTooMany = errors.New("too many studies to keep in memory")

// An index keeps a row for each study that has something to show. It is safe for concurrent use.
type index struct {
	source
	rowsMax int
	lock    chan struct{} // a mutex for the fields below, which a cancelled request stops waiting for

	tooMany bool
	begun   bool              // change and mark are set
	loaded  bool              // every study was read once
	cursor  string            // the UID after which the next studies are read
	change  uint64            // the last entry of the change feed that the rows include
	mark    uint64            // the same for the backlog
	rows    []*row            // by UID
	sorted  map[string][]*row // by the name of an order; a slice is replaced, never changed
	hidden  []string          // studies with nothing to show, in the order of their next recheck
}

// inOrder returns all rows in an ascending order. It first brings the rows up to date, and reads
// the stale studies again. The caller must not change the result. Errors: errTooMany.
func (x *index) inOrder(ctx context.Context, order string, stale []string) ([]*row, error) {
	select {
	case x.lock <- struct{}{}:
		defer func() { <-x.lock }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if x.tooMany {
		return nil, errTooMany
	}
	err := x.refresh(ctx, stale)
	if errors.Is(err, catalog.ErrTooOld) {
		x.forget()
		err = x.refresh(ctx, nil)
	}
	if x.tooMany = errors.Is(err, errTooMany) || len(x.rows) > x.rowsMax; x.tooMany {
		x.forget()
		return nil, errTooMany
	}
	if err != nil {
		return nil, err
	}
	return x.sortedBy(order), nil
}

// sortedBy returns the rows in an order, which it keeps up to date from then on.
func (x *index) sortedBy(order string) []*row {
	if _, ok := x.sorted[order]; !ok {
		from := x.rows
		if order != dateOrder {
			from = x.sortedBy(dateOrder)
		}
		x.sorted[order] = sortedBy(order, from)
	}
	return x.sorted[order]
}

// find returns the row of a study, or nil.
func (x *index) find(uid string) *row {
	at, found := slices.BinarySearchFunc(x.rows, uid, func(r *row, uid string) int { return strings.Compare(r.uid(), uid) })
	if !found {
		return nil
	}
	return x.rows[at]
}

func (x *index) forget() {
	x.begun, x.loaded, x.cursor, x.mark = false, false, "", 0
	x.rows, x.sorted, x.hidden = nil, nil, nil
}

// refresh keeps its progress if ctx ends, because a search box cancels a request at each key.
func (x *index) refresh(ctx context.Context, stale []string) error {
	if !x.begun {
		if err := x.begin(ctx); err != nil {
			return err
		}
	}
	for !x.loaded {
		if err := x.readNext(ctx, readBatch); err != nil {
			return err
		}
	}
	// The backlog comes before the feed, so an instance that is applied meanwhile is in one of them.
	waiting, mark, err := x.backlog.StudiesSince(x.mark)
	if err != nil {
		return err
	}
	if err := x.update(ctx, slices.AppendSeq(stale, maps.Keys(waiting))); err != nil {
		return err
	}
	x.mark = mark
	if err := x.followFeed(ctx); err != nil {
		return err
	}
	return x.recheck(ctx)
}

func (x *index) begin(ctx context.Context) (err error) {
	if x.change, err = x.catalog.LastChange(ctx); err != nil {
		return err
	}
	studies, err := x.catalog.CountStudies(ctx)
	if err != nil {
		return err
	}
	if studies > x.rowsMax {
		return errTooMany
	}
	x.begun, x.rows, x.sorted = true, make([]*row, 0, studies), map[string][]*row{}
	return nil
}

// readNext reads the studies after the cursor. After the last study, the cursor starts over.
func (x *index) readNext(ctx context.Context, most int) error {
	uids, err := x.catalog.StudiesAfter(ctx, x.cursor, most)
	if err != nil {
		return err
	}
	next := ""
	if len(uids) == most {
		next = uids[most-1]
	}
	if err := x.update(ctx, uids); err != nil {
		return err
	}
	x.cursor, x.loaded = next, x.loaded || next == ""
	return nil
}

func (x *index) followFeed(ctx context.Context) (err error) {
	x.change, _, err = job.Follow(ctx, x.catalog.Reader, x.change, job.Follower{
		Gap: func(uint64) error { return catalog.ErrTooOld }, // the caller then builds the index anew
		Page: func(changes []catalog.ChangeEntry) error {
			var uids []string
			for _, c := range changes {
				if c.Kind != catalog.ChangeStable && c.Kind != catalog.ChangeSealed {
					uids = append(uids, c.StudyInstanceUID)
				}
			}
			return x.update(ctx, uids)
		},
	})
	return err
}

// recheck reads a few studies in turn, to find the changes that the feed leaves out. For example,
// a rejected instance that is sent again can bring a hidden study back.
func (x *index) recheck(ctx context.Context) error {
	for range min(len(x.hidden), recheckBatch) {
		uid := x.hidden[0]
		study, stored, err := x.read(ctx, uid)
		if err == nil && study != nil {
			err = x.update(ctx, []string{uid})
		}
		if err != nil {
			return err
		}
		if x.hidden = x.hidden[1:]; stored && study == nil {
			x.hidden = append(x.hidden, uid)
		}
	}
	return x.readNext(ctx, recheckBatch)
}

// update reads studies again. It changes nothing if it fails.
func (x *index) update(ctx context.Context, uids []string) error {
	readings, err := x.readAll(ctx, uids)
	if err != nil {
		return err
	}
	var removed, added []*row
	for _, r := range readings {
		was, now := x.find(r.uid), r.row
		if now == nil && r.stored && (was != nil || !x.loaded) {
			x.hidden = append(x.hidden, r.uid)
		}
		if sameRow(was, now) {
			continue
		}
		if was != nil {
			removed = append(removed, was)
		}
		if now != nil {
			added = append(added, now)
		}
	}
	if len(removed)+len(added) == 0 {
		return nil
	}
	if len(removed) == 0 && (len(x.rows) == 0 || byUID(x.rows[len(x.rows)-1], added[0]) < 0) {
		x.rows = append(x.rows, added...) // the first reading goes by UID, and needs no copies
	} else {
		x.rows = splice(x.rows, removed, added, byUID)
	}
	for order, list := range x.sorted {
		x.sorted[order] = splice(list, removed, added, comparison(order))
	}
	return nil
}

// splice returns a copy of a sorted list without the removed rows and with the added ones.
func splice(list, removed, added []*row, compare func(a, b *row) int) []*row {
	changed := slices.Concat(removed, added)
	slices.SortStableFunc(changed, compare) // a removed row stays before its equal replacement
	out := make([]*row, 0, len(list)+len(added))
	for _, r := range changed {
		at, found := slices.BinarySearchFunc(list, r, compare)
		out, list = append(out, list[:at]...), list[at:]
		if found && list[0] == r {
			list = list[1:]
		} else {
			out = append(out, r)
		}
	}
	return append(out, list...)
}
