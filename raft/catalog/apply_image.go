package catalog

// An instance cannot leave its series, so one image moves as a copy in a series of its own. The move
// of that series hides the original, and undoing the move hides the copy. See Correction.Image.

// swapImage shows either the copy or the original of the image that r moves.
func (s *state) swapImage(r *CorrectionRecord) error {
	original, err := s.originalOf(r)
	if original == nil || err != nil { // without its original, the copy stays visible
		return err
	}
	if !r.Undone() {
		return s.hideDoubles(original.Study, original.Instances)
	}
	uid := original.Instances[0]
	known, err1 := s.causes(original.Study, uid)
	copies, err2 := s.named(&Removal{Study: r.stored, Series: r.Series})
	if err := firstError(err1, err2); err != nil {
		return err
	}
	return firstError(s.setCauses(original.Study, uid, known.unmarked()), s.hideDoubles(r.stored, copies))
}

// originalOf names the image that r moves. It returns nil for other corrections, and if the
// original was deleted.
func (s *state) originalOf(r *CorrectionRecord) (*Removal, error) {
	if r == nil || !r.Image {
		return nil, nil
	}
	v, err := s.version(r.Version)
	if v == nil || v.limbo || err != nil {
		return nil, err
	}
	return &Removal{Study: v.in.StudyInstanceUID, Instances: []string{v.in.SOPInstanceUID}}, nil
}

// originalBehind is originalOf for the move of a series that is in force.
func (s *state) originalBehind(name seriesName) (*Removal, error) {
	list, err := s.rulings().of(appendSeriesTarget(nil, name))
	if err != nil {
		return nil, s.fault(err)
	}
	return s.originalOf(moveOf(list))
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

// checkImage refuses to move an image that is no longer shown, as after somebody else's move.
func (s *state) checkImage(r *CorrectionRecord) (Result, error) {
	original, err := s.originalOf(r)
	if !r.Image || err != nil {
		return Result{}, err
	}
	if original != nil {
		if known, err := s.causes(original.Study, original.Instances[0]); len(known) == 0 || err != nil {
			return Result{}, err
		}
	}
	return refuse(CodeRaced, "the image was moved, rejected or deleted meanwhile"), nil
}
