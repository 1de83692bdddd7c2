package catalog

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"iter"
	"maps"
	"slices"
)

// The values of a study and of its series come from the objects that the study shows. The catalog
// does not keep these values for each object, so Apply only marks a study whose shown objects have
// changed. A node then reads their headers, and proposes the commands of Redescribe.
//
//	tableOutdated  study -> a number that grows with each such change
const (
	// EditionRedescribe is the edition from which a study's values follow the objects that it shows.
	EditionRedescribe = 8
	// EditionClosed is the edition from which every node keeps the rules of P17.
	EditionClosed = 8

	numberRedescribe  = commandNumber(91)
	redescribeVersion = 1

	tableOutdated table = 0x19
)

// redescribe replaces the received values of a series. Without a series it replaces those of the
// study, and ends the study's mark. It is refused with CodeRaced if the stamp no longer fits.
type redescribe struct {
	study, series string
	stamp         stamp
	values        original
}

// A stamp changes when a study gains, loses or hides an object.
type stamp [8]byte

func (redescribe) number() commandNumber { return numberRedescribe }
func (redescribe) edition() int          { return EditionRedescribe }
func (c redescribe) check() error        { return checkUID("the study to describe", c.study) }

// append writes: version u8 | study | series | stamp [8] | values as in tableOriginal
func (c redescribe) append(b []byte, _ *blobWriter) []byte {
	b = appendString(appendString(append(b, redescribeVersion), c.study), c.series)
	return append(append(b, c.stamp[:]...), c.values.encode()...)
}

func decodeRedescribe(d *decoder) (Command, error) {
	if v := d.byte(); v != redescribeVersion && !d.bad {
		return nil, fmt.Errorf("%w: new values of a study, version %d", ErrUnknownCommand, v)
	}
	c := redescribe{study: d.string(maxUIDBytes), series: d.string(maxUIDBytes)}
	d.fixed(c.stamp[:])
	c.values = *d.original()
	return c, nil
}

// stamped returns the received values of a study with its stamp.
func (c rulings) stamped(study *studyRow) (*original, stamp, error) {
	was, _, err1 := c.received(study, true)
	mark, err2 := c.get(keyText(tableOutdated, study.uid))
	if err := firstError(err1, err2); err != nil {
		return nil, stamp{}, err
	}
	sum := sha256.Sum256(appendInt(appendInt(appendBytes(was.encode(), mark), int64(study.versions)), int64(study.instances)))
	return was, stamp(sum[:]), nil
}

func (c redescribe) applyTo(s *state) (Result, error) {
	study, err := s.study(c.study)
	if study == nil || err != nil {
		return Result{}, err
	}
	was, now, err := s.rulings().stamped(study)
	if err != nil {
		return Result{}, s.fault(err)
	}
	if now != c.stamp {
		return refuse(CodeRaced, "the study has changed meanwhile"), nil
	}
	if c.series != "" {
		return Result{}, c.applyToSeries(s)
	}
	s.delete(keyText(tableOutdated, c.study))
	if bytes.Equal(was.encode(), c.values.encode()) {
		return Result{}, nil
	}
	before := study.encode()
	if err := firstError(s.receive(study, &c.values), s.indexQuality()); err != nil || bytes.Equal(before, study.encode()) {
		return Result{}, err
	}
	return Result{}, s.change(ChangeCorrected, c.study, "")
}

func (c redescribe) applyToSeries(s *state) error {
	name := seriesName{c.study, c.series}
	series, err := s.seriesOf(name)
	if series == nil || err != nil {
		return err
	}
	before := series.set
	s.set(append(keyOf(tableOriginal), appendSeriesTarget(nil, name)...), c.values.encode())
	if err := firstError(s.describeSeries(name), s.indexQuality()); err != nil || bytes.Equal(before, series.set) {
		return err
	}
	home, err := s.home(series)
	if err != nil {
		return err
	}
	return s.change(ChangeCorrected, home.uid, c.series)
}

// markOutdated marks the studies whose shown objects a command has changed. A study that shows
// nothing keeps its values, because a curator must still find it.
func (s *state) markOutdated() error {
	if len(s.reshown) == 0 {
		return nil
	}
	defer clear(s.reshown)
	able, err := s.reached(EditionRedescribe)
	if !able || err != nil {
		return err
	}
	for _, uid := range slices.Sorted(maps.Keys(s.reshown)) {
		key := keyText(tableOutdated, uid)
		series, err1 := s.seriesIn(uid, "")
		mark, err2 := s.numberAt(key)
		changes, err3 := s.count(metaChanges)
		if err := firstError(err1, err2, err3); err != nil {
			return err
		}
		if s.delete(key); slices.ContainsFunc(series, func(row *seriesRow) bool { return row.instances > 0 }) {
			s.set(key, appendUint(nil, max(mark+1, changes)))
		}
	}
	return nil
}

// OutdatedStudies yields the marked studies, in the order of their UIDs.
func OutdatedStudies(ctx context.Context, r *Reader) iter.Seq2[string, error] {
	return eachRow(ctx, r, tableOutdated, func(key, _ []byte) (string, error) {
		uid, ok := keyStringAt(key, 0)
		if !ok {
			return "", fmt.Errorf("%w key of an outdated study", ErrMalformed)
		}
		return uid, nil
	})
}

// IsOutdated reports whether OutdatedStudies has a study.
func IsOutdated(ctx context.Context, r *Reader, study string) (is bool, err error) {
	err = r.read(ctx, func(v *view) error {
		row, err := v.get(keyText(tableOutdated, study))
		is = row != nil
		return err
	})
	return is, err
}
