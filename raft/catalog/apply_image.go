package catalog

// An instance cannot leave its series, so one image moves as a copy in a series of its own. The move
// of that series hides the original, and undoing the move hides the copy. See Correction.Image.

// swapImage shows either the copy or the original of the image that r moves.
func (s *state) swapImage(r *CorrectionRecord) error {
	if !r.Image {
		return nil
	}
	study, uid := r.original.study, r.original.uid
	if !r.Undone() {
		return s.hideDoubles(study, []string{uid})
	}
	known, err1 := s.causes(study, uid)
	original, err2 := s.originalOf(r)
	copies, err3 := s.named(&Removal{Study: r.stored, Series: r.Series})
	if err := firstError(err1, err2, err3); err != nil {
		return err
	}
	if original == nil { // without its original, the copy stays visible
		copies = nil
	}
	return firstError(s.setCauses(study, uid, known.unmarked()), s.hideDoubles(r.stored, copies))
}

// originalOf returns the image that r moves, or nil if it was deleted.
func (s *state) originalOf(r *CorrectionRecord) (*Instance, error) {
	v, err := s.version(r.Version)
	if v == nil || v.limbo || err != nil {
		return nil, err
	}
	return v.in, nil
}

// originalBehind names what is stored under the UID of the original, if a series is a moved copy.
func (s *state) originalBehind(name seriesName) (*Removal, error) {
	list, err := s.rulings().of(appendSeriesTarget(nil, name))
	if err != nil {
		return nil, s.fault(err)
	}
	r := moveOf(list)
	if r == nil || !r.Image {
		return nil, nil
	}
	original := &Removal{Study: r.original.study, Instances: []string{r.original.uid}}
	if members, err := s.members(original); len(members) == 0 || err != nil {
		return nil, err
	}
	return original, nil
}

// withDoubles adds the hidden originals and the spare copies of the images among parts. Otherwise a
// patient's erasure would leave their image in another patient's study.
func (s *state) withDoubles(parts []Removal) ([]Removal, error) {
	for _, part := range parts {
		original, err := s.originalBehind(seriesName{part.Study, part.Series})
		if err != nil {
			return nil, err
		}
		if original != nil {
			parts = append(parts, *original)
		}
	}
	copies, err := s.spareCopiesOf(parts)
	return append(parts, copies...), err
}

// checkImage notes the original in r. It refuses to move an image that is no longer shown, as after
// somebody else's move.
func (s *state) checkImage(r *CorrectionRecord) (Result, error) {
	if !r.Image {
		return Result{}, nil
	}
	original, err := s.originalOf(r)
	if original != nil {
		r.original.study, r.original.uid = original.StudyInstanceUID, original.SOPInstanceUID
		if known, err := s.causes(r.original.study, r.original.uid); len(known) == 0 || err != nil {
			return Result{}, err
		}
	}
	return refuse(CodeRaced, "the image was moved, rejected or deleted meanwhile"), err
}
