package catalog

import (
	"fmt"
	"slices"
	"sort"
)

// eachVersion calls f with the versions of a series and their instance numbers, in the order of
// instance number, UID and version, until f returns false. It merges the unsealed rows with the
// instance tables and holds one decoded table of each pack at a time.
func (v *view) eachVersion(row *seriesRow, f func(l Located, number int32) bool) error {
	return v.eachVersionFrom(row, nil, f)
}

// eachSeriesFrom is eachSeries that starts at the series with the UID first, unless one is named.
func (v *view) eachSeriesFrom(study, series, first string, f func(*seriesRow) (more bool, err error)) error {
	if series != "" || first == "" {
		return v.eachSeries(study, series, f)
	}
	c, err := v.scan(keySeries(study, first), after(keySeriesOf(study)), false)
	if err != nil {
		return err
	}
	defer c.close()
	more := true
	for more && c.next() {
		uid, ok := keyStringAt(c.key, 1)
		if !ok {
			return fmt.Errorf("%w key of a series", ErrMalformed)
		}
		row, err := decodeSeriesRow(study, uid, c.value)
		if err == nil {
			err = v.withQualitySeries(row)
		}
		if err == nil {
			more, err = f(row)
		}
		if err != nil {
			return err
		}
	}
	return c.err
}

// eachVersionFrom is eachVersion that starts at a bookmark, unless that is nil.
func (v *view) eachVersionFrom(row *seriesRow, from *bookmark, f func(l Located, number int32) bool) error {
	if v.kept != nil && from == nil {
		return v.kept.each(v, row, f)
	}
	return v.readVersions(row, from, f)
}

// readVersions is eachVersionFrom without the kept versions.
func (v *view) readVersions(row *seriesRow, from *bookmark, f func(l Located, number int32) bool) error {
	within := prefixRange(keyUnsealedOf(row.study, row.uid))
	if from != nil {
		within.lower = keyUnsealed(row.study, row.uid, from.number, from.uid, from.version)
	}
	c, err := v.scan(within.lower, within.upper, false)
	if err != nil {
		return err
	}
	defer c.close()
	sources := []source{&unsealedSource{v: v, c: c}}
	for _, parts := range byPack(row.parts) {
		source := &tableSource{v: v, parts: parts}
		if err := source.seek(from); err != nil {
			return err
		}
		sources = append(sources, source)
	}
	heads := make([]*seriesVersion, len(sources))
	for i, s := range sources {
		if heads[i], err = s.next(); err != nil {
			return err
		}
	}
	for {
		first := -1
		for i, h := range heads {
			if h != nil && (first < 0 || h.before(heads[first])) {
				first = i
			}
		}
		if first < 0 {
			return nil
		}
		if !f(heads[first].Located, heads[first].number) {
			return nil
		}
		if heads[first], err = sources[first].next(); err != nil {
			return err
		}
	}
}

// byPack groups parts by pack; within a pack they are in order already.
func byPack(parts []tablePart) [][]tablePart {
	var groups [][]tablePart
	for i, p := range parts {
		if i == 0 || p.seq != parts[i-1].seq {
			groups = append(groups, nil)
		}
		groups[len(groups)-1] = append(groups[len(groups)-1], p)
	}
	return groups
}

type seriesVersion struct {
	Located
	number int32
}

func (a *seriesVersion) before(b *seriesVersion) bool {
	return compareVersions(a.number, &a.Instance, b.number, &b.Instance) < 0
}

// source yields versions of one series in order, nil at the end.
type source interface {
	next() (*seriesVersion, error)
}

type unsealedSource struct {
	v *view
	c *cursor
}

func (s *unsealedSource) next() (*seriesVersion, error) {
	if !s.c.next() {
		return nil, s.c.err
	}
	row, err := decodeVersionRow(s.c.value)
	if err != nil {
		return nil, err
	}
	l, err := s.v.judged(s.v.marked(row.located()))
	return &seriesVersion{Located: l, number: row.number}, err
}

// tableSource yields the versions of a series in one pack.
type tableSource struct {
	v     *view
	parts []tablePart
	rows  []sealedVersion
}

func (s *tableSource) next() (*seriesVersion, error) {
	for len(s.rows) == 0 {
		if len(s.parts) == 0 {
			return nil, nil
		}
		if err := s.load(s.parts[0]); err != nil {
			return nil, err
		}
		s.parts = s.parts[1:]
	}
	row := &s.rows[0]
	s.rows = s.rows[1:]
	if err := s.v.examine(); err != nil {
		return nil, err
	}
	l, err := s.v.judged(row.located())
	return &seriesVersion{Located: l, number: row.number}, err
}

// seek passes over the versions before a bookmark. It finds their last table by bisection.
func (s *tableSource) seek(to *bookmark) (err error) {
	if to == nil {
		return nil
	}
	passed := sort.Search(len(s.parts), func(i int) bool {
		t, failed := s.v.sealed.table(s.parts[i].seq, s.parts[i].first)
		if err = firstError(err, failed, s.v.examine()); err != nil {
			return true
		}
		for _, last := range slices.Backward(t.versions) {
			if !last.gone() {
				return !to.follows(last.number, &last.in)
			}
		}
		return true // a table of deleted versions tells nothing, so the loop below starts early
	})
	for s.parts = s.parts[passed:]; err == nil && len(s.rows) == 0 && len(s.parts) > 0; s.parts = s.parts[1:] {
		err = s.load(s.parts[0])
		s.rows = s.rows[sort.Search(len(s.rows), func(i int) bool { return !to.follows(s.rows[i].number, &s.rows[i].in) }):]
	}
	return err
}

func (s *tableSource) load(p tablePart) error {
	pack, err := s.v.sealed.pack(p.seq)
	if err != nil {
		return err
	}
	t, err := s.v.sealed.table(p.seq, p.first)
	if err != nil {
		return err
	}
	s.rows = make([]sealedVersion, 0, len(t.versions))
	for i := range t.versions {
		if !t.versions[i].gone() {
			s.rows = append(s.rows, t.versions[i])
			s.rows[len(s.rows)-1].pack = pack.ID
		}
	}
	return nil
}
