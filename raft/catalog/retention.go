package catalog

import (
	"context"
	"fmt"
	"slices"
	"time"
)

// ExpiredBefore returns up to max studies, in order of their UIDs and beginning with from, of which something is hidden, all of that by a
// decision that its retention is over, made before a time. What else there is of a study may still be shown. Series that were moved count where they
// are stored and where they are shown.
func (r *Reader) ExpiredBefore(ctx context.Context, before time.Time, from string, max int) (studies []string, err error) {
	err = r.read(ctx, func(v *view) error {
		for next := from; len(studies) < max; {
			study, err := v.firstStudyIn(next, tableRejection)
			if err != nil {
				return err
			} else if study == "" {
				break
			}
			if due, err := v.expiredAlone(study, before); err != nil {
				return err
			} else if due {
				studies = append(studies, study)
			}
			next = study + "\x00"
		}
		others, err := v.expiredByMoved(before, from, max)
		studies = append(studies, others...)
		slices.Sort(studies)
		studies = slices.Compact(studies)
		studies = studies[:min(len(studies), max)]
		return err
	})
	return studies, err
}

// expiredAlone is ExpiredBefore for one study that shows no series of others. It stops at the first
// rejection that is not due.
func (v *view) expiredAlone(study string, before time.Time) (due bool, err error) {
	err = v.walk(keyRejectionsOf(study), after(keyRejectionsOf(study)), func(key, row []byte) (bool, error) {
		why, err := decodeCauses(row)
		if uid, _ := keyStringAt(key, 1); why.isDouble() && err == nil {
			there, err := v.locate(uid)
			isHere := func(l Located) bool { return l.Instance.StudyInstanceUID == study && l.State != VersionLimbo }
			if !slices.ContainsFunc(there, isHere) { // the mark alone keeps no study
				return true, err
			}
		}
		due = why.expired(before)
		return due, err
	})
	if !due || err != nil {
		return false, err
	}
	others, err := v.movedInto(study, "")
	return len(others) == 0, err
}

// expired reports whether all causes are decisions that a retention is over, made before a time.
func (c causes) expired(before time.Time) bool {
	return !slices.ContainsFunc(c, func(c cause) bool { return c.note != "" || c.reason != RejectedAsExpired || !c.at.Before(before) })
}

// expiredByMoved is ExpiredBefore for studies that show series of others.
func (v *view) expiredByMoved(before time.Time, from string, max int) (studies []string, err error) {
	c, err := v.scan(appendKeyString(keyOf(tableShown), from), after(keyOf(tableShown)), false)
	if err != nil {
		return nil, err
	}
	defer c.close()
	study := ""
	for len(studies) < max && c.next() {
		uid, ok := keyStringAt(c.key, 0)
		if !ok {
			return nil, fmt.Errorf("%w key of a moved series", ErrMalformed)
		}
		if uid == study {
			continue
		}
		study = uid
		if due, err := v.expired(study, before); err != nil {
			return nil, err
		} else if due {
			studies = append(studies, study)
		}
	}
	return studies, c.err
}

// expired reports whether something that a study shows is hidden, all of that by decisions before a time that its retention is over.
func (v *view) expired(study string, before time.Time) (bool, error) {
	hidden, due := false, true
	err := v.eachShown(study, "", func(row *seriesRow) (bool, error) {
		if rejected, err := v.rejections(row.study); len(rejected) == 0 || err != nil {
			return true, err
		}
		var inner error
		err := v.eachVersion(row, func(l Located, _ int32) bool {
			if !l.Served {
				inner = v.split(&l)
			}
			hidden, due = hidden || len(l.causes) > 0, due && l.causes.expired(before)
			return due && inner == nil
		})
		return due, firstError(err, inner)
	})
	return hidden && due, err
}

// Restored returns a reader over the state as it is now, and as if nothing of a study were rejected. The caller closes it, soon: it holds
// a snapshot.
func (c *Catalog) Restored(study string) (*Reader, error) {
	r, err := c.With(nil)
	if err != nil {
		return nil, err
	}
	if err := r.fixed.restore(c, study); err != nil {
		return nil, firstError(err, r.Close())
	}
	return r, nil
}

func (f *fixedState) restore(c *Catalog, study string) (err error) {
	s := newState(f.snapshot, c.uids, c.tables)
	defer s.close()
	if s.now, err = readTime(f.snapshot); err != nil {
		return err
	}
	s.by.Kind = PrincipalPerson // who ends all rejections
	if _, err := s.restoreRejected(Restore{Removal: Removal{Study: study}}); err != nil {
		return err
	}
	s.finish()
	f.over.writes, f.over.sorted = merged(&overlay{}, s.writes)
	return s.err
}
