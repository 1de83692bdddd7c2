package catalog

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"
)

// Quality returns the same reader for those who go on seeing what was rejected for quality: all its methods serve such
// instances, and count them. It shares r's state; r is what is closed.
func (r *Reader) Quality() *Reader {
	q := *r
	q.quality = true
	return &q
}

// judged tells why a version's instance is rejected, and withholds it from those who do not see it.
func (v *view) judged(l Located) (Located, error) {
	rejected, err := v.rejections(l.Instance.StudyInstanceUID)
	if err != nil || l.State == VersionLimbo {
		return l, err
	}
	c := rejected[l.Instance.SOPInstanceUID]
	l.Rejected, l.causes = c.reason(), c
	l.Served = l.Served && v.sees(c.sight())
	return l, nil
}

func (v *view) sees(s sight) bool { return s == seenByAll || s == seenByQuality && v.quality }

// rejections returns why instances of a study are rejected, by SOP Instance UID.
func (v *view) rejections(study string) (map[string]causes, error) {
	if v.rejected == nil {
		v.rejected = map[string]map[string]causes{}
		row, err := v.get(keyMeta(metaRejections))
		if err != nil {
			return nil, err
		}
		d := &decoder{b: row}
		v.noRejections = row == nil || d.uint() == 0
	}
	if v.noRejections {
		return nil, nil
	}
	if known, ok := v.rejected[study]; ok {
		return known, nil
	}
	found := map[string]causes{}
	c, err := v.scanPrefix(keyRejectionsOf(study))
	if err != nil {
		return nil, err
	}
	defer c.close()
	for c.next() {
		uid, ok := keyStringAt(c.key, 1)
		if !ok {
			return nil, fmt.Errorf("%w key of a rejection", ErrMalformed)
		}
		if found[uid], err = decodeCauses(c.value); err != nil {
			return nil, err
		}
	}
	if len(v.rejected) >= studiesJudged {
		clear(v.rejected)
	}
	v.rejected[study] = found
	return found, c.err
}

// Note is a rejection note that has an effect.
type Note struct {
	SOPInstanceUID string
	// Revokes: it rejects other notes, and nothing else.
	Revokes bool
}

// RejectionNotes returns the notes by which instances of a study are rejected, in the order of their UIDs.
func (r *Reader) RejectionNotes(ctx context.Context, study string) (notes []Note, err error) {
	revokes := map[string]bool{}
	err = r.read(ctx, func(v *view) error {
		rejected, err := v.rejections(study)
		for uid, causes := range rejected {
			isNote := slices.ContainsFunc(causes, func(c cause) bool { return c.note == uid })
			for _, c := range causes {
				if c.note == "" || c.note == uid {
					continue
				}
				only, seen := revokes[c.note]
				revokes[c.note] = isNote && (only || !seen)
			}
		}
		return err
	})
	for _, uid := range slices.Sorted(maps.Keys(revokes)) {
		notes = append(notes, Note{uid, revokes[uid]})
	}
	return notes, err
}

// EndsRejection reports whether an arrival of the instance at a moment ends its rejection.
func (l *Located) EndsRejection(arrival time.Time) bool { return l.causes.endsWith(arrival) }

// Resend returns what becomes of the instance when it is sent again; it means nothing unless Rejected is set.
func (l *Located) Resend() Resend { return l.causes.resend() }

// withQualitySeries adds to a row what only the quality view shows.
func (v *view) withQualitySeries(row *seriesRow) error {
	if !v.quality {
		return nil
	}
	value, err := v.get(keyQuality(row.study, row.uid))
	if value == nil || err != nil {
		return err
	}
	extra, err := decodeQuality(value)
	for _, e := range extra {
		row.classes.add(e.name, e.n)
		row.instances += e.n
	}
	return err
}

// withQualityStudy does the same for a study: its series are counted anew when one has something to add.
func (v *view) withQualityStudy(row *studyRow) error {
	if !v.quality {
		return nil
	}
	c, err := v.scanPrefix(appendKeyString(keyOf(tableQuality), row.uid))
	if err != nil {
		return err
	}
	any := c.next()
	c.close()
	if !any || c.err != nil {
		return c.err
	}
	row.series, row.instances, row.modalities, row.classes = 0, 0, nil, nil
	return v.eachSeries(row.uid, "", func(series *seriesRow) (bool, error) {
		if series.instances > 0 {
			row.addToTotals(series)
		}
		return true, nil
	})
}

// addToTotals counts a series that serves an instance.
func (r *studyRow) addToTotals(series *seriesRow) {
	r.series++
	r.instances += series.instances
	if series.modality != "" {
		r.modalities.add(series.modality, 1)
	}
	for _, e := range series.classes {
		r.classes.add(e.name, e.n)
	}
}

// withQualityPatient does the same for a patient, study by study.
func (v *view) withQualityPatient(row *patientRow) error {
	if !v.quality {
		return nil
	}
	c, err := v.scanPrefix(appendKeyString(keyOf(tableByPatientID), clip(row.key.ID, maxIndexBytes)))
	if err != nil {
		return err
	}
	defer c.close()
	row.studies, row.series, row.instances = 0, 0, 0
	for c.next() {
		uid, ok := keyStringAt(c.key, 1)
		if !ok {
			return fmt.Errorf("%w key of an index", ErrMalformed)
		}
		study, err := v.studyRow(uid)
		if err != nil {
			return err
		}
		if study != nil && study.patient == row.key && study.instances > 0 {
			row.studies++
			row.series += study.series
			row.instances += study.instances
		}
	}
	return c.err
}

// DeletedAt returns when a version was deleted, the zero time when it was not. What arrived later is another matter.
func (r *Reader) DeletedAt(ctx context.Context, version VersionID) (at time.Time, err error) {
	err = r.read(ctx, func(v *view) error {
		if n, err := v.get(keyMeta(metaDeleted)); n == nil || err != nil {
			return err // nothing ever was
		}
		row, err := v.get(keyDeleted(version))
		if row == nil || err != nil {
			return err
		}
		at, err = decodeDeleted(row)
		return err
	})
	return at, err
}

// Deletions returns how many versions were deleted so far: while it is the same, nothing more was.
func (r *Reader) Deletions(ctx context.Context) (n uint64, err error) {
	err = r.read(ctx, func(v *view) error {
		row, err := v.get(keyMeta(metaDeleted))
		if row == nil || err != nil {
			return err
		}
		d := &decoder{b: row}
		n = d.uint()
		return rowError("counter", d)
	})
	return n, err
}

// HoldsOf returns the holds on a study, in the order of their IDs.
func (r *Reader) HoldsOf(ctx context.Context, study string) (holds []Record, err error) {
	err = r.read(ctx, func(v *view) error {
		c, err := v.scanPrefix(appendKeyString(keyOf(tableHold), study))
		if err != nil {
			return err
		}
		defer c.close()
		for c.next() {
			record, err := decodeTargetRecord(c.key, c.value)
			if err != nil {
				return err
			}
			holds = append(holds, record)
		}
		return c.err
	})
	return holds, err
}
