package catalog

import (
	"fmt"
	"sort"
)

// A further version that is served under a SOP Instance UID of its own has two rows in tableSplit.

func keySplitVersion(v VersionID) []byte { return append(append(keyOf(tableSplit), 1), v[:]...) }
func keySplitUID(uid string) []byte      { return appendKeyString(append(keyOf(tableSplit), 2), uid) }

// found is a version as the rows have it.
type found struct {
	in            *Instance
	served, limbo bool
}

// version returns a version wherever it is, nil when it is not in the catalog.
func (s *state) version(v VersionID) (*found, error) {
	key, err := s.get(keyUnsealedID(v))
	if err != nil {
		return nil, err
	}
	if key != nil {
		value, err := s.get(key)
		if err != nil {
			return nil, err
		}
		row, err := decodeVersionRow(value)
		if err != nil {
			return nil, s.fault(err)
		}
		return &found{in: &row.in, served: row.served, limbo: row.limbo}, nil
	}
	sealed, err := s.sealed.byVersion(v)
	if err != nil {
		return nil, s.fault(err)
	}
	if sealed == nil {
		return nil, nil
	}
	return &found{in: &sealed.in, served: sealed.served}, nil
}

// servedOf returns the version that is served for a SOP Instance UID, nil when none is.
func (s *state) servedOf(uid string) (*found, error) {
	known, err := s.versionsOf(uid)
	if err != nil {
		return nil, err
	}
	for i := range known.sealed {
		if known.sealed[i].served {
			return &found{in: &known.sealed[i].in, served: true}, nil
		}
	}
	for _, e := range known.row {
		if e.served {
			return s.version(e.version)
		}
	}
	return nil, nil
}

// further returns the version that r is about, or why nothing can be decided about it.
func (s *state) further(r *CorrectionRecord) (*found, Result, error) {
	v, err := s.version(r.Version)
	if err != nil {
		return nil, Result{}, err
	}
	split, err := s.get(keySplitVersion(r.Version))
	switch {
	case err != nil:
		return nil, Result{}, err
	case v == nil:
		return nil, refuse(CodeUnknown, "no such version"), nil
	case v.limbo:
		return nil, refuse(CodeInvalid, "its UID was erased, so it cannot be served"), nil
	case v.served || split != nil:
		return nil, refuse(CodeRaced, "this version is served already"), nil
	}
	return v, Result{}, nil
}

// serveVersion serves a further version in place of the one that is.
func (s *state) serveVersion(r *CorrectionRecord) (Result, error) {
	v, refusal, err := s.further(r)
	if v == nil || err != nil {
		return refusal, err
	}
	if split, err := s.get(keySplitUID(v.in.SOPInstanceUID)); err != nil || split != nil {
		return refuse(CodeRaced, "a decision serves another version under this UID; undo that one first"), err
	}
	served, err := s.servedOf(v.in.SOPInstanceUID)
	if err != nil {
		return Result{}, err
	}
	if served != nil {
		r.before = served.in.Version
		if err := s.setServed(served, false); err != nil {
			return Result{}, err
		}
	}
	return Result{}, firstError(s.setServed(v, true), s.announceServed(v.in))
}

// splitVersion serves a further version besides, under a UID of its own.
func (s *state) splitVersion(r *CorrectionRecord) (Result, error) {
	v, refusal, err := s.further(r)
	if v == nil || err != nil {
		return refusal, err
	}
	if refusal, err := s.refuseMoved(v.in); refusal.Code != CodeOK || err != nil {
		return refusal, err
	}
	known, err := s.versionsOf(r.ToUID)
	if err != nil {
		return Result{}, err
	}
	taken, err := s.get(keySplitUID(r.ToUID))
	switch {
	case err != nil:
		return Result{}, err
	case r.ToUID == "" || taken != nil || len(known.row)+len(known.sealed) > 0:
		return refuse(CodeRaced, "give a SOP Instance UID that is not in use"), nil
	}
	s.set(keySplitVersion(r.Version), appendString(appendTime(nil, r.At), r.ToUID))
	s.set(keySplitUID(r.ToUID), r.Version[:])
	return Result{}, firstError(s.countSplit(v.in, r.ToUID, 1), s.indexQuality())
}

// countSplit counts a version that is served under a UID of its own with those who see it, or out.
func (s *state) countSplit(in *Instance, uid string, n int) error {
	rejected, err := s.causes(in.StudyInstanceUID, uid)
	if err != nil {
		return err
	}
	return s.countSeen(in, rejected.sight(), n)
}

// ownUID returns the UID under which a decision serves a version besides, "" when none does.
func (s *state) ownUID(v VersionID) (string, error) {
	row, err := s.get(keySplitVersion(v))
	if row == nil || err != nil {
		return "", err
	}
	d := &decoder{b: row}
	d.time()
	uid := d.string(maxUIDBytes)
	if err := rowError("split version", d); err != nil {
		return "", s.fault(err)
	}
	return uid, nil
}

// restore undoes a decision about versions.
func (s *state) restore(r *CorrectionRecord) (Result, error) {
	if r.Kind != ServeVersion && r.Kind != SplitVersion {
		return Result{}, nil
	}
	v, err := s.version(r.Version)
	if err != nil || v == nil || v.limbo {
		return Result{}, err // deleted since, which ended what the decision did
	}
	s.reshown[v.in.StudyInstanceUID] = true
	if r.Kind == SplitVersion {
		return Result{}, firstError(s.forgetSplit(v.in), s.indexQuality())
	}
	if !v.served {
		return refuse(CodeRaced, "another version has been served since; undo that decision first"), nil
	}
	if r.before == (VersionID{}) {
		return Result{}, s.setServed(v, false)
	}
	before, err := s.version(r.before)
	if err != nil || before == nil || before.limbo {
		return Result{}, err // that one was deleted since: v stays, or nothing would be served
	}
	if split, err := s.get(keySplitVersion(r.before)); err != nil || split != nil {
		return refuse(CodeRaced, "the previous version is now served under another UID; undo that decision first"), err
	}
	return Result{}, firstError(s.setServed(v, false), s.setServed(before, true), s.announceServed(before.in))
}

// countShown counts a version in where it is shown, or out.
func (s *state) countShown(in *Instance, served bool) error {
	series, err := s.seriesOf(seriesName{in.StudyInstanceUID, in.SeriesInstanceUID})
	if err != nil {
		return err
	}
	if series == nil {
		return s.fault(fmt.Errorf("%w catalog: a version without its series", ErrMalformed))
	}
	home, err := s.home(series)
	if err != nil {
		return err
	}
	if served {
		return s.countServed(home, series, in.SOPClassUID)
	}
	return s.uncountServed(home, series, in.SOPClassUID)
}

// setServed marks a version as the one that is served for its UID, or not.
func (s *state) setServed(v *found, served bool) error {
	key, err := s.get(keyUnsealedID(v.in.Version))
	if err != nil {
		return err
	}
	if key == nil {
		err = s.markSealed(v.in.Version, served)
	} else {
		err = s.markUnsealed(key, served)
	}
	if err != nil {
		return err
	}
	return s.countDecided(v.in, served)
}

func (s *state) markUnsealed(key []byte, served bool) error {
	value, err := s.get(key)
	if err != nil {
		return err
	}
	row, err := decodeVersionRow(value)
	if err != nil {
		return s.fault(err)
	}
	row.served = served
	s.set(key, row.encode())
	uids, err := s.get(keyUID(row.in.SOPInstanceUID))
	if err != nil {
		return err
	}
	entries, err := decodeUIDRow(uids)
	if err != nil {
		return s.fault(err)
	}
	for i := range entries {
		if entries[i].version == row.in.Version {
			entries[i].served = served
		}
	}
	s.set(keyUID(row.in.SOPInstanceUID), encodeUIDRow(entries))
	return nil
}

// markSealed writes the instance table of a sealed version anew.
func (s *state) markSealed(v VersionID, served bool) error {
	value, err := s.get(keyHashVersion(v))
	if err != nil {
		return err
	}
	places, err := decodeHashRow(value)
	if err != nil {
		return s.fault(err)
	}
	for _, p := range places {
		pack, err := s.sealed.pack(p.seq)
		if err != nil {
			return s.fault(err)
		}
		i := sort.Search(len(pack.firsts), func(i int) bool { return pack.firsts[i] > p.ordinal }) - 1
		if i < 0 {
			continue
		}
		t, err := s.sealed.table(p.seq, pack.firsts[i])
		if err != nil {
			return s.fault(err)
		}
		if at := int(p.ordinal - pack.firsts[i]); at < len(t.versions) && t.versions[at].in.Version == v {
			t.versions[at].served = served
			return s.setTable(p.seq, pack.firsts[i], t)
		}
	}
	return s.fault(fmt.Errorf("%w catalog: a sealed version without its place", ErrMalformed))
}

// splitOf returns the version that a decision serves under a UID that is not its own, nil when there is none.
func (s *state) splitOf(uid string) (*found, error) {
	if any, err := s.corrected(); !any || err != nil {
		return nil, err
	}
	v, err := s.get(keySplitUID(uid))
	if len(v) != len(VersionID{}) || err != nil {
		return nil, err
	}
	return s.version(VersionID(v))
}
