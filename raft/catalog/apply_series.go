package catalog

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"osteon/dicomsvc/dicom"
)

// A series is stored in the rows of the study that its objects name, and shown in that study or, once it was moved, in another one: its
// home, whose counts have it.

// series names the rows of the series that r corrects or moves.
func (r *CorrectionRecord) series() seriesName { return seriesName{r.stored, r.Series} }

// checkSeries looks whether a series can be corrected or moved, or a whole study moved into another.
func (s *state) checkSeries(r *CorrectionRecord) (Result, error) {
	if r.Series == "" && r.Kind == CorrectSeries {
		return refuse(CodeInvalid, "name a series"), nil
	}
	study, err := s.study(r.Study)
	if err != nil {
		return Result{}, err
	}
	if study != nil && study.instances > 0 {
		if r.stored, err = s.storedIn(r.Study, r.Series); err != nil {
			return Result{}, err
		}
		if r.Image && r.stored == "" { // the copy is hidden until it moves
			copies, err := s.members(&Removal{Study: r.Study, Series: r.Series})
			if err != nil {
				return Result{}, err
			}
			if len(copies) > 0 {
				r.stored = r.Study
			}
		}
	}
	if r.stored == "" {
		return refuse(CodeUnknown, "no such study or series, or it was moved into another study"), nil
	}
	if refusal, err := s.full(r.target(), r); err != nil || refusal.Code != CodeOK || r.Kind == CorrectSeries {
		return refusal, err
	}
	list, err := s.rulings().of(r.target())
	if err != nil {
		return Result{}, s.fault(err)
	}
	if moveOf(list) != nil {
		return refuse(CodeRaced, "it was moved into another study already; undo that first"), nil
	}
	if refusal, err := s.checkImage(r); err != nil || refusal.Code != CodeOK {
		return refusal, err
	}
	return s.checkDestination(r)
}

// target returns what the correction is listed under, nil for one about a version.
func (r *CorrectionRecord) target() []byte {
	switch r.Kind {
	case CorrectPatient, MergePatient:
		return appendPatientTarget(nil, r.Patient)
	case CorrectStudy, MoveStudy:
		return appendStudyTarget(nil, r.Study)
	case CorrectSeries, MoveSeries:
		if r.Series == "" {
			return appendStudyTarget(nil, r.stored)
		}
		return appendSeriesTarget(nil, r.series())
	}
	return nil
}

// storedIn returns the study in whose rows a series is that is shown in study; the study itself where no series is named; "" when it
// has no such series.
func (s *state) storedIn(study, series string) (string, error) {
	if series == "" {
		return study, nil
	}
	own, err := s.seriesOf(seriesName{study, series})
	if err != nil {
		return "", err
	}
	if own != nil && own.instances > 0 {
		home, err := s.rulings().home(seriesName{study, series})
		if err != nil || home == study {
			return study, err
		}
	}
	keys, err := s.keysWith(keyShown(study, series, ""))
	if len(keys) == 0 || err != nil {
		return "", err
	}
	stored, _ := keyStringAt([]byte(keys[0]), 2)
	return stored, nil
}

// checkDestination refuses a study that cannot take what r moves.
func (s *state) checkDestination(r *CorrectionRecord) (Result, error) {
	if r.ToUID == "" || r.ToUID == r.Study {
		return refuse(CodeInvalid, "name a different study as the target"), nil
	}
	list, err := s.rulings().of(appendStudyTarget(nil, r.ToUID))
	if err != nil {
		return Result{}, s.fault(err)
	}
	if moveOf(list) != nil {
		return refuse(CodeRaced, "the target study was itself moved; name the study that now holds its series"), nil
	}
	to, err := s.study(r.ToUID)
	if err != nil {
		return Result{}, err
	}
	if to == nil {
		if waiting, err := s.movesNaming(r.ToUID); len(waiting) > 0 || err != nil {
			return refuse(CodeUnknown, "the target study has no images, but earlier moves still apply to it; use another study UID"), err
		}
	}
	if to == nil && r.To.ID == "" {
		return refuse(CodeUnknown, "the target study does not exist; to create it, name a patient"), nil
	}
	if r.Series == "" {
		others, err := s.keysWith(appendKeyString(keyOf(tableShown), r.Study))
		if err != nil {
			return Result{}, err
		}
		if len(others) > 0 {
			return refuse(CodeRaced, "series of other studies were moved into this one; undo those first"), nil
		}
	}
	names, err := s.seriesToMove(r)
	if err != nil {
		return Result{}, err
	}
	able, err := s.reached(EditionIdentity)
	if err != nil {
		return Result{}, err
	}
	for _, name := range names {
		there, err := s.storedIn(r.ToUID, name.series)
		movedBefore := able && r.Series == "" && there == name.study
		if err != nil || there != "" && !movedBefore {
			return refuse(CodeRaced, "the other study has a series of the same UID"), err
		}
	}
	return Result{}, nil
}

// moveOf returns the move into another study among corrections; there is one at most.
func moveOf(list []*CorrectionRecord) *CorrectionRecord {
	for _, r := range list {
		if r.Kind == MoveSeries {
			return r
		}
	}
	return nil
}

// home returns the study in which a series is shown.
func (c rulings) home(name seriesName) (string, error) {
	v, err := c.get(keySeriesIn(tableMoved, name))
	if v == nil || err != nil {
		return name.study, err
	}
	return string(v), nil
}

func keySeriesIn(t table, name seriesName) []byte {
	return appendKeyString(appendKeyString(keyOf(t), name.study), name.series)
}

// keyShown is the key of a series that is shown in a study and stored in another; without stored, what the keys of all such begin with.
func keyShown(study, series, stored string) []byte {
	key := keySeriesIn(tableShown, seriesName{study, series})
	if stored != "" {
		key = appendKeyString(key, stored)
	}
	return key
}

// home returns the row of the study that counts a series.
func (s *state) home(series *seriesRow) (*studyRow, error) {
	uid := series.study
	if any, err := s.corrected(); err != nil {
		return nil, err
	} else if any {
		if uid, err = s.rulings().home(seriesName{series.study, series.uid}); err != nil {
			return nil, err
		}
	}
	study, err := s.study(uid)
	if study == nil && err == nil {
		err = s.fault(fmt.Errorf("%w catalog: a series without its study", ErrMalformed))
	}
	return study, err
}

// seriesToMove returns the series that r moves, or moved.
func (s *state) seriesToMove(r *CorrectionRecord) ([]seriesName, error) {
	if r.Series != "" {
		return []seriesName{r.series()}, nil
	}
	keys, err := s.keysWith(keySeriesOf(r.stored))
	if err != nil {
		return nil, err
	}
	found := map[seriesName]bool{}
	for _, key := range keys {
		uid, _ := keyStringAt([]byte(key), 1)
		found[seriesName{r.stored, uid}] = true
	}
	for name := range s.series { // not written yet
		if name.study == r.stored {
			found[name] = true
		}
	}
	names := slices.Collect(maps.Keys(found))
	slices.SortFunc(names, func(a, b seriesName) int { return strings.Compare(a.series, b.series) })
	return names, nil
}

// placeAgain shows the series that r moved, or that it no longer moves, where the corrections in force have them.
func (s *state) placeAgain(r *CorrectionRecord) error {
	names, err := s.seriesToMove(r)
	if err != nil {
		return err
	}
	for _, name := range names {
		series, err := s.seriesOf(name)
		if err != nil {
			return err
		}
		if series == nil {
			continue
		}
		if err := s.place(series); err != nil {
			return err
		}
	}
	return nil
}

// placeNew shows a new series of a study that was moved where the others are.
func (s *state) placeNew(series *seriesRow) error {
	if any, err := s.corrected(); !any || err != nil {
		return err
	}
	return s.place(series)
}

// seriesMove returns the move in force that shows a series in another study, or nil.
func (c rulings) seriesMove(name seriesName) (*CorrectionRecord, error) {
	own, err1 := c.of(appendSeriesTarget(nil, name))
	whole, err2 := c.of(appendStudyTarget(nil, name.study))
	return moveOf(append(own, whole...)), firstError(err1, err2)
}

// place shows a series where the corrections in force have it.
func (s *state) place(series *seriesRow) error {
	name := seriesName{series.study, series.uid}
	r, err := s.rulings().seriesMove(name)
	if err != nil {
		return s.fault(err)
	}
	to := name.study
	if r != nil {
		to = r.ToUID
	}
	from, err := s.home(series)
	if err != nil || from.uid == to {
		return err
	}
	study, err := s.destination(to, r)
	if err != nil {
		return err
	}
	if from.uid != name.study {
		s.delete(keyShown(from.uid, name.series, name.study))
	}
	s.shrunk[from.uid] = true
	s.reshown[from.uid], s.reshown[to] = true, true
	s.delete(keySeriesIn(tableMoved, name))
	if to != name.study {
		s.set(keySeriesIn(tableMoved, name), []byte(to))
		s.mark(keyShown(to, name.series, name.study))
	}
	if series.instances == 0 {
		return nil
	}
	return s.recount(series, from, study)
}

// unplace forgets where a series was shown of which nothing is left. What comes for it later is placed anew.
func (s *state) unplace(name seriesName) error {
	if any, err := s.corrected(); !any || err != nil {
		return err
	}
	home, err := s.rulings().home(name)
	if err != nil {
		return s.fault(err)
	}
	if home != name.study {
		s.delete(keySeriesIn(tableMoved, name))
		s.delete(keyShown(home, name.series, name.study))
		s.shrunk[home] = true
	}
	return nil
}

// destination returns the study that r moves to, made from what r says when there is none.
func (s *state) destination(uid string, r *CorrectionRecord) (*studyRow, error) {
	study, err := s.study(uid)
	if err != nil || study != nil {
		return study, err
	}
	if r == nil {
		return nil, s.fault(fmt.Errorf("%w catalog: a series without its study", ErrMalformed))
	}
	if study, _, err = s.newStudy(uid, r.destined()); err != nil {
		return nil, err
	}
	study.first = r.At
	return study, s.identify(study)
}

// asShown returns what somebody means by r who sees the study, in the words of the rows: a series that was moved there is in the rows of another study,
// one that was moved away is not meant. Refused while nodes of a release may be in the ring that cannot do that.
func (s *state) asShown(r Removal) (parts []Removal, refusal Result, err error) {
	if any, err := s.corrected(); !any || err != nil {
		return []Removal{r}, Result{}, err
	}
	away, err := s.keysWith(appendKeyString(keyOf(tableMoved), r.Study))
	if err != nil {
		return nil, Result{}, err
	}
	here, err := s.keysWith(appendKeyString(keyOf(tableShown), r.Study))
	if err != nil || len(away)+len(here) == 0 {
		return []Removal{r}, Result{}, err
	}
	if able, err := s.reached(2); !able || err != nil {
		return nil, refuse(CodeRaced, "series were moved into or out of the study; undo that first, or finish the upgrade of the ring"), err
	}
	if len(away) == 0 && r.Series == "" && len(r.Instances) == 0 {
		parts = append(parts, Removal{Study: r.Study})
	} else if parts, err = s.ownShown(&r); err != nil {
		return nil, Result{}, err
	}
	for _, key := range here {
		series, _ := keyStringAt([]byte(key), 1)
		stored, _ := keyStringAt([]byte(key), 2)
		if r.Series == "" || r.Series == series {
			parts = append(parts, Removal{Study: stored, Series: series})
		}
	}
	if len(r.Instances) == 0 {
		return parts, Result{}, nil
	}
	parts, err = s.narrowed(parts, r.Instances)
	return parts, Result{}, err
}

// ownShown returns the series of a study, or the one that r names, that are stored and shown there.
func (s *state) ownShown(r *Removal) (parts []Removal, err error) {
	own, err := s.seriesIn(r.Study, r.Series)
	if err != nil {
		return nil, err
	}
	for _, row := range own {
		home, err := s.rulings().home(seriesName{row.study, row.uid})
		if err != nil {
			return nil, s.fault(err)
		}
		if home == r.Study {
			parts = append(parts, Removal{Study: row.study, Series: row.uid})
		}
	}
	return parts, nil
}

// narrowed returns what the parts have of some instances.
func (s *state) narrowed(parts []Removal, instances []string) (left []Removal, err error) {
	for _, part := range parts {
		part.Instances = instances
		members, err := s.members(&part)
		if err != nil {
			return nil, err
		}
		part.Instances = nil
		for i := range members {
			part.Instances = append(part.Instances, members[i].in.SOPInstanceUID)
		}
		slices.Sort(part.Instances) // several versions of one
		if part.Instances = slices.Compact(part.Instances); len(members) > 0 {
			left = append(left, part)
		}
	}
	return left, nil
}

// recount moves what a series counts from one study to another.
func (s *state) recount(series *seriesRow, from, to *studyRow) error {
	for _, study := range []*studyRow{from, to} {
		s.searched[study.uid] = true
		if err := s.leave(study); err != nil {
			return err
		}
	}
	for _, side := range []struct {
		study *studyRow
		sign  int
	}{{from, -1}, {to, 1}} {
		side.study.series += side.sign
		side.study.instances += side.sign * series.instances
		if series.modality != "" {
			side.study.modalities.add(series.modality, side.sign)
		}
		for _, class := range series.classes {
			side.study.classes.add(class.name, side.sign*class.n)
		}
	}
	s.delete(keyIndex(tableBySeries, series.uid, from.uid))
	s.mark(keyIndex(tableBySeries, series.uid, to.uid))
	for _, study := range []*studyRow{from, to} {
		if err := s.identify(study); err != nil { // corrections do not find a study that is not served
			return err
		}
		if err := s.join(study); err != nil {
			return err
		}
	}
	return nil
}

// describeSeries gives a series the attributes that the corrections in force give it.
func (s *state) describeSeries(name seriesName) error {
	series, err := s.seriesOf(name)
	if series == nil || err != nil {
		return err
	}
	target := appendSeriesTarget(nil, name)
	was, err := s.rulings().original(target)
	if err != nil {
		return s.fault(err)
	}
	if was == nil {
		was = &original{set: series.set, modality: series.modality}
	}
	edits, err := s.rulings().seriesEdits(name)
	if err != nil {
		return s.fault(err)
	}
	modality := was.modality
	if a, ok := findAttribute(edits, dicom.Modality); ok {
		modality = clip(firstOf(trimmed(a.value)), maxIndexBytes)
	}
	if series.instances > 0 && modality != series.modality {
		home, err := s.home(series)
		if err != nil {
			return err
		}
		s.countModality(home, series.modality, -1)
		s.countModality(home, modality, 1)
	}
	if modality != series.modality { // the quality view may show more of the series
		study, err := s.study(name.study)
		if err != nil {
			return err
		}
		if study != nil && !slices.Contains(study.modalities.names(), series.modality) {
			s.delete(keyByModality(series.modality, study.date(), study.uid))
		}
		s.searched[name.study] = true
	}
	series.set, series.modality = overlaid(was.set, edits), modality
	key := append(keyOf(tableOriginal), target...)
	if edits == nil {
		s.delete(key)
		return nil
	}
	s.set(key, was.encode())
	return nil
}

// countModality counts a series of a modality in, or out, and keeps the index in step.
func (s *state) countModality(study *studyRow, modality string, n int) {
	if modality == "" {
		return
	}
	key := keyByModality(modality, study.date(), study.uid)
	if study.modalities.add(modality, n) <= 0 {
		s.delete(key)
		return
	}
	s.mark(key)
}

// seriesEdits returns what was corrected of a series.
func (c rulings) seriesEdits(name seriesName) (edits []byte, err error) {
	list, err := c.of(appendSeriesTarget(nil, name))
	for _, r := range underPeople(list) {
		if r.Kind == CorrectSeries {
			edits = withEdits(edits, r.Attributes)
		}
	}
	return edits, err
}
