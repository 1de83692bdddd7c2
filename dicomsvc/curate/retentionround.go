package curate

import (
	"context"
	"iter"
	"slices"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/raft/catalog"
)

// A retentionRound goes through the old studies in steps, from the newest Study Date to the oldest.
type retentionRound struct {
	service *Service
	// most is how many studies a step judges before it stops at the next date.
	most int
	// day is the date at which the next step starts. It is zero between two rounds.
	day time.Time

	// The last urgent round began on this date and under these rules.
	date     string
	rules    []RetentionRule
	isUrgent bool // that round has not ended
}

// due yields the expired studies of one tick. Studies expire at midnight UTC or by a new rule, so
// the first tick after either makes a whole round. The other ticks take one step, which finds the
// effects of corrections and of released holds.
func (r *retentionRound) due(ctx context.Context, rules []RetentionRule, at time.Time) iter.Seq2[Expired, error] {
	return func(yield func(Expired, error) bool) {
		if date := at.UTC().Format(dicomDate); date != r.date || !slices.Equal(rules, r.rules) {
			r.date, r.rules, r.day, r.isUrgent = date, rules, time.Time{}, true
		}
		for more := true; more; more = r.isUrgent {
			for e, err := range r.expired(ctx, rules, at) {
				if !yield(e, err) || err != nil {
					return
				}
			}
			r.isUrgent = r.isUrgent && !r.day.IsZero()
		}
	}
}

// expired yields the expired studies of one step. If the caller stops early, the step is repeated.
func (r *retentionRound) expired(ctx context.Context, rules []RetentionRule, at time.Time) iter.Seq2[Expired, error] {
	return func(yield func(Expired, error) bool) {
		var day time.Time
		for _, rule := range rules {
			day = laterDay(day, at.AddDate(-rule.Years, 0, 0))
		}
		if !r.day.IsZero() && r.day.Before(day) {
			day = r.day
		}
		if len(rules) == 0 {
			return
		}
		s, judged, last := r.service, 0, day.Format(dicomDate)
		judge := newRetentionJudge(s, rules)
		q := &catalog.Query{Level: catalog.LevelStudy, Keys: []catalog.Key{{Tag: dicom.StudyDate, VR: dicom.DA, Values: []string{"-" + last}}}}
		for m, err := range s.catalog.Search(ctx, s.cfg.Ring.AsSystem(), q) {
			if err != nil {
				yield(Expired{}, err)
				return
			}
			if date, dated := storedDate(m, dicom.StudyDate); dated && date.Format(dicomDate) < last {
				if last = date.Format(dicomDate); judged >= r.most {
					r.day = date
					return
				}
			}
			judged++
			e, err := judge.expiry(ctx, m)
			if (err != nil || e.Rule != "" && !e.Until.After(at)) && (!yield(e, err) || err != nil) {
				return
			}
		}
		r.day = time.Time{}
	}
}

// anyHidden reports whether a study is marked as hidden because its retention was over.
func anyHidden(ctx context.Context, c *catalog.Reader) (bool, error) {
	for _, err := range c.Records(ctx, catalog.WorkHidden, "", "") {
		return true, err
	}
	return false, nil
}
