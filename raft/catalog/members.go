package catalog

import (
	"cmp"
	"fmt"
	"slices"
)

// seriesIn returns the rows of a study's series, or of the one named, in the order of UIDs.
func (s *state) seriesIn(study, series string) (rows []*seriesRow, err error) {
	uids := []string{series}
	if series == "" {
		keys, err := s.keysWith(keySeriesOf(study))
		if err != nil {
			return nil, err
		}
		uids = nil
		for _, key := range keys {
			uid, ok := keyStringAt([]byte(key), 1)
			if !ok {
				return nil, s.fault(fmt.Errorf("%w key of a series", ErrMalformed))
			}
			uids = append(uids, uid)
		}
		for name := range s.series { // not written yet
			if name.study == study {
				uids = append(uids, name.series)
			}
		}
		slices.Sort(uids)
		uids = slices.Compact(uids)
	}
	for _, uid := range uids {
		row, err := s.seriesOf(seriesName{study, uid})
		if err != nil {
			return nil, err
		}
		if row != nil {
			rows = append(rows, row)
		}
	}
	return rows, nil
}

// member is a version in the reach of a command: its row while it is not sealed, else its place.
type member struct {
	in     Instance
	served bool
	number int32       // of a sealed one, see sealedVersion
	row    *versionRow // nil: sealed
	key    []byte      // of row
	at     hashPlace
}

// members returns the versions of a study that r names, limbo apart.
func (s *state) members(r *Removal) ([]member, error) {
	var all []member
	if len(r.Instances) > 0 {
		for _, uid := range r.Instances {
			some, err := s.membersOf(uid)
			if err != nil {
				return nil, err
			}
			all = append(all, some...)
		}
		return slices.DeleteFunc(all, func(m member) bool {
			return m.in.StudyInstanceUID != r.Study || r.Series != "" && m.in.SeriesInstanceUID != r.Series
		}), nil
	}
	series, err := s.seriesIn(r.Study, r.Series)
	if err != nil {
		return nil, err
	}
	for _, row := range series {
		some, err := s.membersIn(row)
		if err != nil {
			return nil, err
		}
		all = append(all, some...)
	}
	return all, nil
}

// membersOf returns the versions of an instance, the sealed ones first.
func (s *state) membersOf(uid string) (all []member, err error) {
	places, err := s.places(keyHashUID(s.sealed.keys.hash(uid)))
	if err != nil {
		return nil, err
	}
	for _, p := range places {
		v, err := s.sealed.version(p)
		if err != nil {
			return nil, s.fault(err)
		}
		if v.in.SOPInstanceUID == uid {
			all = append(all, member{in: v.in, served: v.served, at: p})
		}
	}
	row, err := s.get(keyUID(uid))
	if err != nil {
		return nil, err
	}
	entries, err := decodeUIDRow(row)
	if err != nil {
		return nil, s.fault(err)
	}
	for _, e := range entries {
		m, err := s.unsealedMember(e.key)
		if err != nil {
			return nil, err
		}
		if !m.row.limbo {
			all = append(all, m)
		}
	}
	return all, nil
}

// servedUnder returns the version that is served under a UID, also one that a decision serves there.
func (s *state) servedUnder(uid string) ([]member, error) {
	all, err := s.membersOf(uid)
	if err != nil {
		return nil, err
	}
	all = slices.DeleteFunc(all, func(m member) bool { return !m.served })
	split, err := s.splitOf(uid)
	if split != nil {
		all = append(all, member{in: *split.in, served: true})
	}
	return all, err
}

func (s *state) places(key []byte) ([]hashPlace, error) {
	row, err := s.get(key)
	if row == nil || err != nil {
		return nil, err
	}
	places, err := decodeHashRow(row)
	if err != nil {
		return nil, s.fault(err)
	}
	return places, nil
}

func (s *state) unsealedMember(key []byte) (member, error) {
	value, err := s.get(key)
	if err != nil {
		return member{}, err
	}
	row, err := decodeVersionRow(value)
	if err != nil {
		return member{}, s.fault(err)
	}
	return member{in: row.in, served: row.served, row: row, key: key}, nil
}

// membersIn returns the versions of a series, the sealed ones first.
func (s *state) membersIn(series *seriesRow) (all []member, err error) {
	for _, part := range series.parts {
		t, err := s.sealed.table(part.seq, part.first)
		if err != nil {
			return nil, s.fault(err)
		}
		for i := range t.versions {
			if v := &t.versions[i]; !v.gone() {
				all = append(all, member{in: v.in, served: v.served, at: hashPlace{part.seq, part.first + uint32(i)}})
			}
		}
	}
	keys, err := s.keysWith(keyUnsealedOf(series.study, series.uid))
	if err != nil {
		return nil, err
	}
	for _, key := range keys {
		m, err := s.unsealedMember([]byte(key))
		if err != nil {
			return nil, err
		}
		all = append(all, m)
	}
	return all, nil
}

// changeSealed calls change with the sealed versions at places and writes their tables again, each once.
func (s *state) changeSealed(places []hashPlace, change func(*sealedVersion)) error {
	places = slices.Clone(places)
	slices.SortFunc(places, func(a, b hashPlace) int {
		return cmp.Or(cmp.Compare(a.seq, b.seq), cmp.Compare(a.ordinal, b.ordinal))
	})
	for len(places) > 0 {
		pack, err := s.sealed.pack(places[0].seq)
		if err != nil {
			return s.fault(err)
		}
		first, ok := pack.tableOf(places[0].ordinal)
		if !ok {
			return s.fault(fmt.Errorf("%w hash row: no table for its ordinal", ErrMalformed))
		}
		at := hashPlace{places[0].seq, first}
		old, err := s.sealed.table(at.seq, first)
		if err != nil {
			return s.fault(err)
		}
		t := &instanceTable{study: old.study, series: old.series, versions: slices.Clone(old.versions)}
		if int(places[0].ordinal-first) >= len(t.versions) {
			return s.fault(fmt.Errorf("%w hash row: ordinal beyond its table", ErrMalformed))
		}
		for len(places) > 0 && places[0].seq == at.seq && int(places[0].ordinal-first) < len(t.versions) {
			change(&t.versions[places[0].ordinal-first])
			places = places[1:]
		}
		if err := s.setTable(at.seq, first, t); err != nil {
			return err
		}
		s.sealed.loaded[at] = t
	}
	return nil
}
