package catalog

import (
	"context"
	"iter"
	"maps"
	"slices"
)

// A study's founder is the patient with whom it came. A move renames the founder's instances, and
// passes other patients' by. So if a move is in force before its study exists, the first instance
// must not decide who the founder is. That happens in a restored ring, and after a deletion.
//
// A backup therefore carries the founders of moved studies. If a founder is unknown, the first
// instance does decide, and the study's moves are unconfirmed. Quality control asks about such a
// move when it first gives an instance to another person.
//
//	tableFounder  study      -> the founder of an absent study, as in tableOriginal; empty if unknown
//	tableFounder  study | 01 -> the unconfirmed moves of the study's instances, as in tableCorrected
const (
	tableFounder table = 0x8f

	numberCarryFounder commandNumber = 70
)

func keyUnconfirmed(study string) []byte { return append(keyText(tableFounder, study), 1) }

// carryFounder names the founder of a study that has not arrived. It follows the carried moves.
type carryFounder struct {
	study   string
	founder original
}

func (carryFounder) number() commandNumber { return numberCarryFounder }
func (carryFounder) edition() int          { return EditionIdentity }
func (c carryFounder) check() error        { return checkUID("the study of a founder", c.study) }

// append writes: version u8 | study | row
func (c carryFounder) append(b []byte, _ *blobWriter) []byte {
	return append(appendString(append(b, doubtVersion), c.study), c.founder.encode()...)
}

func (c carryFounder) applyTo(s *state) (Result, error) {
	key := keyText(tableFounder, c.study)
	if awaited, err := s.get(key); awaited == nil || err != nil {
		return Result{}, err
	}
	s.set(key, c.founder.encode())
	return Result{}, s.indexMoves(c.study, c.founder.patient)
}

// movedStudies returns the studies that r moves, or between which it moves series.
func (r *CorrectionRecord) movedStudies() []string {
	switch r.Kind {
	case MoveStudy:
		return []string{r.Study}
	case MoveSeries:
		return []string{r.stored, r.ToUID}
	}
	return nil
}

// founder returns the founder of a study, or nil if that is unknown. study is nil if it has no row.
func (c rulings) founder(uid string, study *studyRow) (*original, error) {
	if study != nil {
		was, _, err := c.received(study, true)
		return was, err
	}
	row, err := c.get(keyText(tableFounder, uid))
	if len(row) == 0 || err != nil {
		return nil, err
	}
	return decodeOriginal(row)
}

// foundersToCarry yields the founders of the studies that a move in force names. It leaves out
// those that were guessed, and those that may be an erased person.
func (r *Reader) foundersToCarry(ctx context.Context) iter.Seq2[Command, error] {
	return func(yield func(Command, error) bool) {
		if !r.catalog.Reached(EditionIdentity) {
			return
		}
		erased := map[string]bool{} // by moved study
		for c, err := range CorrectionsIn(ctx, r, CorrectionRange{}) {
			if err != nil {
				yield(nil, err)
				return
			}
			for _, uid := range c.movedStudies() {
				if !c.Undone() {
					erased[uid] = erased[uid] || c.Why == erasedWhy
				}
			}
		}
		for _, uid := range slices.Sorted(maps.Keys(erased)) {
			was, err := r.certainFounder(ctx, uid)
			if err != nil {
				yield(nil, err)
				return
			}
			if was != nil && !erased[uid] && !yield(carryFounder{uid, *was}, nil) {
				return
			}
		}
	}
}

// certainFounder returns the founder of a study, or nil if that is unknown or only guessed.
func (r *Reader) certainFounder(ctx context.Context, uid string) (was *original, err error) {
	err = r.read(ctx, func(v *view) (err error) {
		study, err1 := v.studyRow(uid)
		guessed, err2 := v.get(keyUnconfirmed(uid))
		if guessed == nil {
			was, err = v.rulings().founder(uid, study)
		}
		return firstError(err, err1, err2)
	})
	return was, err
}

// awaitStudies gives a row to each absent study that a move in force names.
func (s *state) awaitStudies(corrections ...*CorrectionRecord) error {
	for _, r := range corrections {
		for _, uid := range r.movedStudies() {
			study, err1 := s.study(uid)
			row, err2 := s.get(keyText(tableFounder, uid))
			if err := firstError(err1, err2); err != nil {
				return err
			}
			if study == nil && row == nil && !r.Undone() {
				s.mark(keyText(tableFounder, uid))
			}
		}
	}
	return nil
}

// forgetFounders makes the awaited founders of a move unknown. An erasure finds them only through
// a move in force, so call it for an undone move too.
func (s *state) forgetFounders(r *CorrectionRecord) error {
	for _, uid := range r.movedStudies() {
		if row, err := s.get(keyText(tableFounder, uid)); err != nil {
			return err
		} else if len(row) > 0 {
			s.mark(keyText(tableFounder, uid))
		}
	}
	return nil
}

// movesNaming returns the moves in force that name a study. Before EditionIdentity it returns none.
func (s *state) movesNaming(uid string) ([]*CorrectionRecord, error) {
	corrected, err1 := s.corrected()
	able, err2 := s.reached(EditionIdentity)
	if err := firstError(err1, err2); !corrected || !able || err != nil {
		return nil, err
	}
	list, err := s.correctionsIn(keyCorrectionsOf(correctionsOfStudy, uid))
	return keepMovesOf(uid, list), err
}

// newStudy creates the row of a study. first describes the instance or the move that begins it.
// awaited reports that moves were waiting for the study.
func (s *state) newStudy(uid string, first *original) (study *studyRow, awaited bool, err error) {
	var row []byte
	corrected, err := s.corrected()
	if corrected {
		row, err = s.get(keyText(tableFounder, uid))
	}
	if awaited = row != nil; awaited {
		s.delete(keyText(tableFounder, uid))
		if len(row) > 0 {
			first, err = decodeOriginal(row)
		} else {
			first, err = s.guessFounder(uid, first)
		}
	}
	if err != nil {
		return nil, false, s.fault(err)
	}
	study = &studyRow{uid: uid, patient: first.patient, patientSet: first.patientSet, names: first.names, first: s.now}
	s.studies[uid] = study
	study.studySet, err = s.tidyNew(first.set)
	return study, awaited, err
}

// destined returns the patient and the study to which r moves something, as far as r names them.
func (r *CorrectionRecord) destined() *original {
	return &original{patient: r.To, patientSet: r.PatientAttributes, set: r.Attributes, names: r.names}
}

// guessFounder makes the moves of a study unconfirmed. It returns the founder that the latest move
// into the study describes, or else first.
func (s *state) guessFounder(uid string, first *original) (*original, error) {
	moves, err := s.movesNaming(uid)
	for _, r := range moves {
		if r.Kind == MoveSeries && r.ToUID == uid && r.To.ID != "" && len(r.PatientAttributes) > 0 {
			first = r.destined()
		}
		source := r.movedStudies()[0]
		ids, failed := s.unconfirmed(source)
		if err = firstError(err, failed); !slices.Contains(ids, r.ID) {
			s.set(keyUnconfirmed(source), encodeIDs(append(ids, r.ID)))
		}
	}
	return first, err
}

func (s *state) unconfirmed(study string) ([][16]byte, error) {
	if any, err := s.corrected(); !any || err != nil {
		return nil, err
	}
	row, err := s.get(keyUnconfirmed(study))
	if row == nil || err != nil {
		return nil, err
	}
	return decodeIDs(row)
}

// screenMoves questions the unconfirmed moves that give a new instance to another person.
func (s *state) screenMoves(study *studyRow, series *seriesRow, it *AddItem) error {
	ids, err := s.unconfirmed(study.uid)
	if len(ids) == 0 || err != nil {
		return err
	}
	w, err1 := s.whose(&it.Instance)
	home, err2 := s.home(series)
	away, err3 := s.rulings().seriesMove(seriesName{study.uid, series.uid})
	moves, err4 := s.rulings().moves(study.uid)
	founder, err5 := s.rulings().founder(study.uid, study)
	if err := firstError(err1, err2, err3, err4, err5); err != nil {
		return s.fault(err)
	}
	if w.Stray { // it keeps its own patient
		return nil
	}
	named, unnamed := likenessOf(it.names, it.PatientAttributes), it.PatientKey.ID == ""
	isOther := func(in *studyRow) bool {
		r := s.relate(named, likenessOf(in.names, in.patientSet))
		return r == inConflict || r != onePerson && (unnamed || it.PatientKey != in.patient)
	}
	isUnconfirmed := func(r *CorrectionRecord) bool { return slices.Contains(ids, r.ID) }

	var asked []*CorrectionRecord
	if i := slices.IndexFunc(moves, isUnconfirmed); i >= 0 && isOther(study) && (unnamed || SameID(it.PatientKey, founder.patient)) {
		// An instance in another study returns if that move is undone. Until then nobody can judge it
		// here, so the study's moves stay unconfirmed.
		if err = s.questionMoves(study.uid, moves[i:]); away == nil {
			asked = moves
		}
	}
	if away != nil && isUnconfirmed(away) && isOther(home) && (unnamed || w.Refiled) {
		own, failed := s.rulings().moves(home.uid)
		asked = append(asked, away)
		err = firstError(err, failed, s.questionMoves(home.uid, own), s.questionMove(home.uid, noMove))
	}
	for _, r := range asked {
		ids = slices.DeleteFunc(ids, func(id [16]byte) bool { return id == r.ID })
		s.set(keyUnconfirmed(study.uid), encodeIDs(ids))
	}
	return err
}

// questionMoves doubts a study for as long as one of these moves is its last.
func (s *state) questionMoves(study string, moves []*CorrectionRecord) error {
	for _, r := range moves {
		if err := s.questionMove(study, r.ID); err != nil {
			return err
		}
	}
	return nil
}

func (s *state) questionMove(study string, move [16]byte) error {
	_, err := Doubt{Study: study, Move: move, Kind: QCMove}.applyTo(s)
	return err
}
