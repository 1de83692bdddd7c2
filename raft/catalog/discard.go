package catalog

import "slices"

// Discard deletes a version that is kept beside the one that is served, or in limbo, for good, with the question that it raised. Refused with
// CodeUnknown when there is no such version, with CodeHeld while the study is held for which it came or in which its series is shown, with CodeRaced
// when it is served, and as a Delete is while the ring is frozen, has approvers, or has deleted as much as it may in a day.
type Discard struct{ Version VersionID }

const numberDiscard commandNumber = 52

func (Discard) number() commandNumber { return numberDiscard }

func (c Discard) check() error { return nil }

func (c Discard) append(b []byte, _ *blobWriter) []byte { return append(b, c.Version[:]...) }

func decodeDiscard(d *decoder) Discard {
	var c Discard
	d.fixed(c.Version[:])
	return c
}

// discard applies a Discard.
func (s *state) discard(c Discard) (Result, error) {
	if refusal, err := s.guard(); err != nil || refusal.Code != CodeOK {
		return refusal, err
	}
	v, err := s.version(c.Version)
	if err != nil {
		return Result{}, err
	}
	if v == nil {
		if row, err := s.get(keyDeleted(c.Version)); row != nil || err != nil {
			return Result{}, err
		}
		return refuse(CodeUnknown, "no such version"), nil
	}
	study := v.in.StudyInstanceUID
	home, err := s.rulings().home(seriesName{study, v.in.SeriesInstanceUID})
	if err != nil {
		return Result{}, err
	}
	held, err := s.held(study, home)
	if err != nil {
		return Result{}, err
	}
	split, err := s.get(keySplitVersion(c.Version))
	switch {
	case err != nil:
		return Result{}, err
	case held:
		return refuse(CodeHeld, "the study is held"), nil
	case v.served || split != nil:
		return refuse(CodeRaced, "this version is being served, so it cannot be discarded"), nil
	}
	// A resend has a version for each image. Deleting them takes nothing from the study as it first came.
	served, err := s.servedOf(v.in.SOPInstanceUID)
	if err != nil {
		return Result{}, err
	}
	if served == nil || v.limbo || !v.in.ReceivedAt.After(served.in.ReceivedAt) || !s.hasVerdicts() {
		if refusal, err := s.spend(); err != nil || refusal.Code != CodeOK {
			return refusal, err
		}
	}
	if v.limbo {
		key, err := s.get(keyUnsealedID(c.Version))
		return Result{}, firstError(err, s.removeLimbos([]string{string(key)}))
	}
	all, err := s.membersOf(v.in.SOPInstanceUID)
	if err != nil {
		return Result{}, err
	}
	all = slices.DeleteFunc(all, func(m member) bool { return m.in.Version != c.Version })
	return Result{}, firstError(s.dropMembers(study, all), s.indexQuality(), s.removeEmptyRows(study))
}
