package catalog

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"time"

	"osteon/erasure/place"
)

// Safeguard is what bounds deletions now.
type Safeguard struct {
	// Frozen is since when nothing is deleted, by ring time; zero: it is not so.
	Frozen    time.Time
	FrozenBy  string
	FrozenWhy string
	Limits    Limits
	// Spent is how many studies, or parts of them, were deleted since the day began that ends at DayEnds; that is zero while no clock counts it.
	Spent   int
	DayEnds time.Time

	day stopwatch
}

// ringTag names the ring in what approvers sign.
func ringTag(keys uidKeys) string {
	tag := keys.hash("osteon ring tag")
	return hex.EncodeToString(tag[:16])
}

// RingTag names the ring in the Text of requests. It tells nothing else.
func (c *Catalog) RingTag() string { return ringTag(c.uids) }

// Safeguard returns what bounds deletions now.
func (r *Reader) Safeguard(ctx context.Context) (g Safeguard, err error) {
	g.Limits = standardLimits
	err = r.read(ctx, func(v *view) error {
		row, err := v.get(keyText(tableSafeguard, safeguardFrozen))
		if err != nil {
			return err
		}
		if row != nil {
			d := &decoder{b: row}
			d.version(requestVersion)
			g.Frozen, g.FrozenBy, g.FrozenWhy = d.time(), d.string(maxStringBytes), d.string(maxStringBytes)
			if err := rowError("freeze", d); err != nil {
				return err
			}
		}
		if row, err = v.get(keyText(tableSafeguard, safeguardLimits)); row != nil && err == nil {
			g.Limits, err = decodeLimits(row)
		}
		if err != nil {
			return err
		}
		if row, err = v.get(keyText(tableSafeguard, safeguardDay)); row == nil || err != nil {
			return err
		}
		day, err := decodeDay(row)
		g.Spent, g.DayEnds, g.day = day.spent, day.watch.ends(), day.watch
		return err
	})
	return g, err
}

// Approvers returns the approvers in the order of their names.
func (r *Reader) Approvers(ctx context.Context) ([]Approver, error) {
	return collect(eachRow(ctx, r, tableApprover, decodeApproverRow))
}

// Requests returns all requests, what became of them included, the oldest first.
func (r *Reader) Requests(ctx context.Context) ([]*RequestRecord, error) {
	list, err := collect(eachRow(ctx, r, tableRequest, func(_, value []byte) (*RequestRecord, error) { return decodeRequestRow(value) }))
	slices.SortStableFunc(list, func(a, b *RequestRecord) int { return a.At.Compare(b.At) })
	return list, err
}

// Request returns one request. ErrNotFound.
func (r *Reader) Request(ctx context.Context, id [16]byte) (record *RequestRecord, err error) {
	err = r.read(ctx, func(v *view) error {
		row, err := v.get(keyID(tableRequest, id))
		if row == nil && err == nil {
			err = fmt.Errorf("request %x: %w", id, ErrNotFound)
		}
		if err == nil {
			record, err = decodeRequestRow(row)
		}
		return err
	})
	return record, err
}

// OpenRequests returns how many requests there are of which something may still become.
func (r *Reader) OpenRequests(ctx context.Context) (int, error) {
	open, err := r.openRequests(ctx)
	return len(open), err
}

// AwaitsErasure reports whether an approved request has yet to erase a study.
func (r *Reader) AwaitsErasure(ctx context.Context, study string) (bool, error) {
	open, err := r.openRequests(ctx)
	for _, id := range open {
		q, err := r.Request(ctx, id)
		if err != nil {
			return false, err
		}
		if q.Kind == EraseStudies && q.State == RequestApproved && slices.Contains(q.Studies, study) {
			return true, nil
		}
	}
	return false, err
}

func (r *Reader) openRequests(ctx context.Context) ([][16]byte, error) {
	return collect(eachRow(ctx, r, tableRequestOpen, func(key, _ []byte) ([16]byte, error) {
		if len(key) != 18 {
			return [16]byte{}, fmt.Errorf("%w key of a request", ErrMalformed)
		}
		return [16]byte(key[2:]), nil
	}))
}

// StudiesOfPatient returns the studies of a patient in the order of their UIDs, hidden ones included.
// If there are more than max, it returns max+1.
func (r *Reader) StudiesOfPatient(ctx context.Context, patient PatientKey, max int) (uids []string, err error) {
	visit := func(study *studyRow) (bool, error) {
		if study.patient == patient {
			uids = append(uids, study.uid)
		}
		return true, nil
	}
	err = r.read(ctx, func(v *view) error {
		_, err := v.eachStudyOf(patient, visit)
		return firstError(err, v.eachHiddenStudy([]PatientKey{patient}, visit))
	})
	slices.Sort(uids)
	if uids = slices.Compact(uids); len(uids) > max {
		uids = uids[:max+1]
	}
	return uids, err
}

// ClockWanted reports whether a ReportNode of a node with that time would change anything: some delay waits for its clock, or something whose
// delay is over for the next report.
func (r *Reader) ClockWanted(ctx context.Context, node place.NodeID, at time.Time) (bool, error) {
	g, err := r.Safeguard(ctx)
	if err != nil || g.Spent > 0 && g.day.wants(node, at) {
		return err == nil, err
	}
	open, err := r.openRequests(ctx)
	if len(open) == 0 || err != nil {
		return false, err
	}
	members, err := r.Nodes(ctx)
	if err != nil {
		return false, err
	}
	var nodes []place.NodeID
	for _, n := range members {
		if n.State != NodeRemoved {
			nodes = append(nodes, n.ID)
		}
	}
	for _, id := range open {
		q, err := r.Request(ctx, id)
		if errors.Is(err, ErrNotFound) {
			continue
		}
		if err != nil {
			return false, err
		}
		due := q.State == RequestApproved && (!q.watch.running() || q.watch.over(nodes)) && g.Spent < g.Limits.PerDay
		if (g.Frozen.IsZero() || q.Kind != EraseStudies) && (due || q.watch.wants(node, at)) {
			return true, nil
		}
	}
	return false, nil
}
