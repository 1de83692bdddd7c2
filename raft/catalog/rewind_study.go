package catalog

import (
	"bytes"
	"context"
	"slices"
)

// This file holds the steps of a Rewind that compare studies.

// ofRewind is Doubt.Of in the doubts of a Rewind. It has no ID, so it names no patient.
var ofRewind = PatientKey{Issuer: "rewound"}

// Rewound reports whether a restore has undone a decision about the study's patient. The study may agree
// with all that is known of the wrong patient, so only a person can end such a doubt.
func (c Doubt) Rewound() bool { return c.Kind != 0 && c.Of == ofRewind }

func (w *Rewind) compareStudies(ctx context.Context) error {
	return w.diff(ctx, keyOf(tableStudy), func(key, _, _ []byte) error {
		uid, _ := keyStringAt(key, 0)
		old, err1 := w.s.study(uid)
		last, err2 := w.n.study(uid)
		erased, err3 := w.isErasedStudy(uid)
		err := firstError(err1, err2, err3)
		if old != nil && erased && err == nil {
			old, err = nil, w.erase(uid)
		}
		if old != nil && err == nil {
			err = firstError(w.checkRemains(old, last), w.checkMovedOut(uid))
		}
		if last != nil && last.versions > 0 && (old == nil || !old.last.Equal(last.last)) && err == nil {
			err = firstError(w.screen(last), w.noteNewCopies(uid))
		}
		return firstError(err, w.announce(old, last))
	})
}

// patientOf returns whom a study of either catalog names, and whose it is in the earlier one.
func (w *Rewind) patientOf(uid string) (named, patient PatientKey, err error) {
	for _, s := range []*state{w.s, w.n} {
		study, err := s.study(uid)
		if err != nil {
			return named, patient, err
		}
		if study == nil {
			continue
		}
		was, _, err := s.rulings().received(study, true)
		if err != nil {
			return named, patient, err
		}
		id, err := w.s.rulings().identity(uid, was.patient)
		return was.patient, id.patient, err
	}
	return named, patient, nil
}

// isErasedStudy reports whether a study was erased since, or is gone and belonged to an erased person.
func (w *Rewind) isErasedStudy(uid string) (bool, error) {
	if uid == "" || w.Erased(uid) {
		return uid != "", nil
	}
	old, err1 := w.s.study(uid)
	last, err2 := w.n.study(uid)
	if err := firstError(err1, err2); old == nil || last != nil || err != nil {
		return false, err
	}
	_, patient, err := w.patientOf(uid)
	_, person := w.erasedID(patient)
	return person, err
}

// screen doubts a study that got images since, if going back may give them to the wrong patient. An undone
// merge needs no question, because the study returns to the ID that it came with.
func (w *Rewind) screen(last *studyRow) error {
	named, patient, err1 := w.patientOf(last.uid)
	claim, err2 := w.n.rulings().claim(last)
	parted, err3 := w.parted(last)
	if err := firstError(err1, err2, err3); err != nil {
		return err
	}
	if parted || claim.Doubt.Kind != 0 || patient != claim.Patient && (patient != named || claim.Moved()) {
		return w.doubt(last.uid)
	}
	return nil
}

// screenDeleted doubts a study that was moved and then deleted, if it came since, went to an erased
// person, or had its move undone since.
func (w *Rewind) screenDeleted(r *CorrectionRecord) error {
	if r.Kind == MoveSeries {
		return w.screenSource(r)
	}
	if r.Kind != MoveStudy || w.Erased(r.Study) {
		return nil
	}
	old, err1 := w.s.study(r.Study)
	last, err2 := w.n.study(r.Study)
	isSettled := r.To.ID != "" && (old != nil && !w.mayBeSince(r.UndoneAt) || old == nil && r.Undone())
	if err := firstError(err1, err2); err != nil || last != nil && last.instances > 0 || isSettled {
		return err
	}
	return w.doubt(r.Study)
}

// screenSource doubts the study to which a part returns that was moved away and then deleted. The
// newest catalog no longer tells whose the part was, and that patient may have been erased.
func (w *Rewind) screenSource(r *CorrectionRecord) error {
	part := &Removal{Study: r.stored, Series: r.Series}
	old, err1 := w.s.members(part)
	last, err2 := w.n.members(part)
	left := map[VersionID]bool{}
	for _, m := range last {
		left[m.in.Version] = true
	}
	isWhole := len(last) > 0 && !slices.ContainsFunc(old, func(m member) bool { return !left[m.in.Version] })
	err := firstError(err1, err2)
	if isWhole || err != nil {
		return err
	}
	homes := []string{r.Study, r.stored, r.original.study}
	if then, err := w.s.rulings().record(r.ID); err != nil {
		return err
	} else if then != nil && !then.Undone() && r.Undone() { // the move is in force again
		homes = []string{r.ToUID}
	}
	for _, study := range homes {
		if study != "" && !w.Erased(study) && err == nil {
			err = w.doubt(study)
		}
	}
	return err
}

// parted reports whether a part of a study was taken from its patient in only one of the catalogs.
func (w *Rewind) parted(last *studyRow) (bool, error) {
	series, err := w.n.seriesIn(last.uid, "")
	for _, row := range series {
		before, err1 := w.s.rulings().home(seriesName{row.study, row.uid})
		home, err2 := w.n.home(row)
		if err := firstError(err1, err2); err != nil || home.uid != before && home.patient != last.patient {
			return true, err
		}
	}
	wrong, failed := rowsWith(w.n, keyText(tableRejection, last.uid), func(key, row []byte) (bool, error) {
		why, err1 := decodeCauses(row)
		known, err2 := w.s.get(key)
		var wrong bool
		for _, c := range why { // a note is an object, so it is kept and rejects again
			wrong = wrong || c.note == "" && (c.reason == RejectedForSafety || c.reason == RejectedForWorklist)
		}
		return wrong && known == nil, firstError(err1, err2)
	})
	return slices.Contains(wrong, true), firstError(err, failed)
}

// noteNewCopies notes the copies of images that a study has got since the earlier catalog.
func (w *Rewind) noteNewCopies(study string) error {
	series, err := w.n.seriesIn(study, "")
	for _, row := range series {
		copied := Removal{Study: study, Series: row.uid, Instances: []string{ImageCopyUID(study, row.uid)}}
		last, err := w.n.members(&copied)
		if err != nil {
			return err
		}
		if len(last) == 0 {
			continue
		}
		old, err1 := w.s.members(&copied)
		made, err2 := w.s.rulings().of(appendSeriesTarget(nil, seriesName{study, row.uid}))
		if err := firstError(err1, err2); err != nil {
			return err
		}
		if len(old) == 0 && moveOf(made) == nil {
			w.copies = append(w.copies, copied)
		}
	}
	return err
}

// hideNewCopies makes those copies spare, because their moves are undone but their bytes are
// adopted. A shown copy stays visible if its original is gone. Call it after the erasures.
func (w *Rewind) hideNewCopies(ctx context.Context) error {
	for _, c := range w.copies {
		hidden, err1 := w.n.causes(c.Study, c.Instances[0])
		isSpare, err2 := w.hasOriginal(c)
		err := firstError(err1, err2, ctx.Err())
		if err == nil && (isSpare || hidden.isDouble()) {
			err = w.s.hideDoubles(c.Study, c.Instances)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// hasOriginal reports whether either catalog has the original of a copy. It lies in the copy's
// study, or in one whose series that study has shown.
func (w *Rewind) hasOriginal(copied Removal) (bool, error) {
	tag, ok := originTagIn(copied.Series)
	made, err := w.n.correctionsIn(keyCorrectionsOf(correctionsOfStudy, copied.Study))
	if !ok || err != nil {
		return false, err
	}
	parts := []Removal{{Study: copied.Study}}
	for _, r := range made {
		if r.Kind == MoveSeries && r.ToUID == copied.Study {
			parts = append(parts, Removal{Study: r.stored, Series: r.Series})
		}
	}
	isOriginal := func(m member) bool { return originTagOf(m.in.Version) == tag }
	for i := range parts {
		for _, s := range []*state{w.s, w.n} {
			if members, err := s.members(&parts[i]); err != nil || slices.ContainsFunc(members, isOriginal) {
				return err == nil, err
			}
		}
	}
	return false, nil
}

func (w *Rewind) doubt(uid string) error {
	moves, err1 := w.s.rulings().moves(uid)
	d, err2 := w.s.rulings().doubt(uid, moves)
	study, err3 := w.s.study(uid)
	if err := firstError(err1, err2, err3); d.Rewound() || err != nil {
		return err
	}
	w.counts.Doubted++
	if d = (Doubt{Study: uid, Move: d.Move, Kind: QCIdentity, Of: ofRewind}); study == nil {
		w.s.putDoubt(d)
		return nil
	}
	return w.Do(d)
}

// announce tells the readers of the change feed, who know a study as last, that it is old again.
func (w *Rewind) announce(old, last *studyRow) error {
	switch {
	case old == nil:
		return nil
	case last == nil || last.instances != old.instances || !last.last.Equal(old.last):
		series, err := w.s.seriesIn(old.uid, "")
		for _, row := range series {
			err = firstError(err, w.s.change(ChangeStored, old.uid, row.uid))
		}
		if last == nil || err != nil {
			return err
		}
	}
	if old.patient == last.patient && bytes.Equal(old.patientSet, last.patientSet) && bytes.Equal(old.studySet, last.studySet) {
		return nil
	}
	return w.s.change(ChangeCorrected, old.uid, "")
}

// announceCorrection tells of an undone correction that the rows of studies may not show.
func (w *Rewind) announceCorrection(r *CorrectionRecord) error {
	switch {
	case w.Erased(r.Study):
	case r.Kind == CorrectSeries:
		return w.s.change(ChangeCorrected, r.Study, r.Series)
	case r.Kind == MoveSeries:
		return firstError(w.s.change(ChangeCorrected, r.Study, r.Series), w.s.change(ChangeCorrected, r.ToUID, ""))
	case r.Kind == ServeVersion || r.Kind == SplitVersion:
		v, err := w.s.version(r.Version)
		if v == nil || err != nil {
			return err
		}
		return w.s.change(ChangeCorrected, v.in.StudyInstanceUID, v.in.SeriesInstanceUID)
	}
	return nil
}
