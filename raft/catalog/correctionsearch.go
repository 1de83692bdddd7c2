package catalog

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"math"
	"slices"
	"time"
)

// This file reads tableCorrectionBy. Before EditionIdentity each call reads all corrections.

// A CorrectionRange selects corrections. The zero value selects all, oldest first.
type CorrectionRange struct {
	// First and Last bound the numbers, and are included. Zero is no bound.
	First, Last uint64
	// Source is the name of a user, an HL7 sender or the archive of an ID table. Since and Until
	// bound the time. These three only narrow the search, so the caller must test the results.
	Source       string
	Since, Until time.Time
	NewestFirst  bool
}

// CorrectionsIn yields the corrections of a range by number, undone ones included.
func CorrectionsIn(ctx context.Context, r *Reader, in CorrectionRange) iter.Seq2[*CorrectionRecord, error] {
	return func(yield func(*CorrectionRecord, error) bool) {
		list := keyCorrections(correctionsAll)
		if word := sourceWord(in.Source); word != "" {
			list = keyCorrectionsOf(correctionsOfSource, word)
		}
		err := r.read(ctx, func(v *view) error {
			first, err1 := v.firstCorrectionAt(in.Since)
			last, err2 := v.firstCorrectionAt(in.Until)
			if err := firstError(err1, err2); err != nil {
				return err
			}
			in := in
			in.First, in.Last = max(in.First, first), min(cmp.Or(in.Last, last), cmp.Or(last, in.Last))
			return v.eachCorrection(in, func(c *CorrectionRecord) bool { return yield(c, nil) }, list)
		})
		if err != nil {
			yield(nil, err)
		}
	}
}

// CorrectionsNaming returns the corrections that name a patient or one of some studies, by number.
func CorrectionsNaming(ctx context.Context, r *Reader, patient PatientKey, studies ...string) ([]*CorrectionRecord, error) {
	lists := [][]byte{keyPatientCorrections(patient)}
	for _, uid := range studies {
		lists = append(lists, keyCorrectionsOf(correctionsOfStudy, uid))
	}
	return listedCorrections(ctx, r, lists)
}

// CorrectionsOfID returns the corrections that name a Patient ID of any issuer, by number.
func CorrectionsOfID(ctx context.Context, r *Reader, id string) ([]*CorrectionRecord, error) {
	var isIndexed bool
	err := r.read(ctx, func(v *view) (err error) {
		isIndexed, err = getter(v.get).reached(EditionIdentity)
		return err
	})
	list := keyOf(tableCorrection)
	if isIndexed {
		list = keyCorrectionsOf(correctionsOfPatient, id)
	}
	found, failed := collect(eachRowOf(ctx, r, list, after(list), func(v *view, key, _ []byte) (*CorrectionRecord, error) {
		return v.rulings().indexed(key, nil)
	}))
	found = slices.DeleteFunc(found, func(c *CorrectionRecord) bool { return c.Patient.ID != id && c.To.ID != id })
	return inOrder(found), firstError(err, failed)
}

// UndoneAnswers returns the undone answers to the questions about the versions of some items.
func UndoneAnswers(ctx context.Context, r *Reader, items []QCItem) ([]*CorrectionRecord, error) {
	var lists [][]byte
	for _, item := range items {
		lists = append(lists, keyCorrectionsOf(correctionsOfVersion, string(item.Version[:])))
	}
	return listedCorrections(ctx, r, lists)
}

func listedCorrections(ctx context.Context, r *Reader, lists [][]byte) (found []*CorrectionRecord, err error) {
	err = r.read(ctx, func(v *view) error {
		found, err = v.correctionsIn(lists...)
		return err
	})
	return found, err
}

func (v *view) correctionsIn(lists ...[]byte) (found []*CorrectionRecord, err error) {
	err = v.eachCorrection(CorrectionRange{}, func(r *CorrectionRecord) bool {
		found = append(found, r)
		return true
	}, lists...)
	return inOrder(found), err
}

// eachCorrection visits the corrections of each list within the numbers of a range.
func (v *view) eachCorrection(in CorrectionRange, visit func(*CorrectionRecord) bool, lists ...[]byte) error {
	in.Last = cmp.Or(in.Last, math.MaxUint64)
	if able, err := getter(v.get).reached(EditionIdentity); err != nil || in.First > in.Last {
		return err
	} else if !able {
		return v.eachUnindexedCorrection(in, visit, lists)
	}
	for _, list := range lists {
		c, err := v.scan(keyNumbered(list, in.First), after(keyNumbered(list, in.Last)), in.NewestFirst)
		if err != nil {
			return err
		}
		more := true
		for more && c.next() {
			var r *CorrectionRecord
			r, err = v.rulings().indexed(c.key, nil)
			more = err == nil && visit(r)
		}
		if c.close(); !more || c.err != nil {
			return firstError(err, c.err)
		}
	}
	return nil
}

func (v *view) eachUnindexedCorrection(in CorrectionRange, visit func(*CorrectionRecord) bool, lists [][]byte) error {
	var found []*CorrectionRecord
	all := keyOf(tableCorrection)
	err := v.walk(all, after(all), func(_, row []byte) (bool, error) {
		r, err := decodeCorrectionRow(row)
		if r.Number >= in.First && r.Number <= in.Last && slices.ContainsFunc(lists, r.isIn) {
			found = append(found, r)
		}
		return true, err
	})
	if found = inOrder(found); in.NewestFirst {
		slices.Reverse(found)
	}
	if err == nil {
		slices.Values(found)(visit)
	}
	return err
}

// firstCorrectionAt returns the number from which corrections are not older than a time, or zero if
// that is unknown. Times rise with the numbers, unless corrections were carried from another ring.
func (v *view) firstCorrectionAt(at time.Time) (uint64, error) {
	if at.IsZero() {
		return 0, nil
	}
	able, err1 := getter(v.get).reached(EditionIdentity)
	carried, err2 := v.get(keyMeta(metaCarried))
	made, err3 := v.counter(metaCorrections)
	err := firstError(err1, err2, err3)
	if !able || carried != nil {
		return 0, err
	}
	low, high := uint64(1), made+1
	for low < high && err == nil {
		middle, isOlder := low+(high-low)/2, false
		err = v.eachCorrection(CorrectionRange{First: middle}, func(r *CorrectionRecord) bool {
			isOlder = r.At.Before(at)
			return false
		}, keyCorrections(correctionsAll))
		if isOlder {
			low = middle + 1
		} else {
			high = middle
		}
	}
	return low, err
}

// indexed returns the correction whose ID ends a key.
func (c rulings) indexed(key, _ []byte) (r *CorrectionRecord, err error) {
	if len(key) > 16 {
		r, err = c.record([16]byte(key[len(key)-16:]))
	}
	if r == nil && err == nil {
		err = fmt.Errorf("%w catalog: an indexed correction has no record", ErrMalformed)
	}
	return r, err
}

// inOrder sorts corrections by number, and drops repeats.
func inOrder(list []*CorrectionRecord) []*CorrectionRecord {
	slices.SortStableFunc(list, func(a, b *CorrectionRecord) int { return cmp.Compare(a.Number, b.Number) })
	return slices.CompactFunc(list, func(a, b *CorrectionRecord) bool { return a.ID == b.ID })
}

// MovesFrom returns the moves of studies and series that came under a patient's ID, by number.
func MovesFrom(ctx context.Context, r *Reader, patient PatientKey) (found []*CorrectionRecord, err error) {
	err = r.read(ctx, func(v *view) error {
		found, err = v.correctionsIn(v.sealed.keyMovesFrom(patient))
		return err
	})
	return found, err
}
