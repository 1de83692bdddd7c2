package catalog

import (
	"context"
	"slices"
	"sync"
)

// SourcesOf returns the UIDs under which the instances of some studies can arrive. These are the
// studies themselves, and those from which a move brings series.
func SourcesOf(ctx context.Context, r *Reader, studies ...string) ([]string, error) {
	sources := slices.Clone(studies)
	err := r.read(ctx, func(v *view) error {
		if corrected, err := v.corrected(); !corrected || err != nil {
			return err
		}
		for _, uid := range studies {
			moves, err := v.movesNaming(uid)
			if err != nil {
				return err
			}
			for _, move := range moves {
				sources = append(sources, move.movedStudies()[0])
			}
		}
		return nil
	})
	slices.Sort(sources)
	return slices.Compact(sources), err
}

// HomesOf returns the study that shows each moved series of a study, by Series Instance UID. The
// empty UID stands for all other series, including those that are still to come.
func HomesOf(ctx context.Context, r *Reader, study string) (map[string]string, error) {
	homes := map[string]string{"": study}
	return homes, r.read(ctx, func(v *view) error {
		moves, err := v.movesNaming(study)
		for _, move := range moves {
			if move.Kind == MoveSeries && move.stored == study && !move.Image {
				homes[move.Series] = move.ToUID
			}
		}
		return err
	})
}

// UnsettledAround returns the studies whose new instances can decide the patient of some studies
// and served instances, or open a question QCMove about them. These are all studies that moves
// connect with them. It returns none unless one of those is absent or has unconfirmed moves.
func UnsettledAround(ctx context.Context, r *Reader, studies, instances []string) (found []string, err error) {
	err = r.read(ctx, func(v *view) error {
		if corrected, err := v.corrected(); !corrected || err != nil {
			return err
		}
		more, err := v.questionableStudies(instances)
		if err != nil {
			return err
		}
		connected, err := v.connectedByMoves(append(more, studies...))
		for _, uid := range connected {
			row, err1 := v.studyRow(uid)
			unconfirmed, err2 := v.get(keyUnconfirmed(uid))
			if err := firstError(err1, err2); row == nil || unconfirmed != nil || err != nil {
				found = connected
				return err
			}
		}
		return err
	})
	return found, err
}

// questionableStudies returns the studies that some served instances name. It returns none if
// tableFounder is empty, because no question QCMove can open then.
func (v *view) questionableStudies(instances []string) (studies []string, _ error) {
	c, err := v.scanPrefix(keyOf(tableFounder))
	if err != nil {
		return nil, err
	}
	defer c.close()
	if !c.next() {
		return nil, c.err
	}
	for _, uid := range instances {
		if l, err := v.served(uid); err != nil {
			return nil, err
		} else if l != nil {
			studies = append(studies, l.Instance.StudyInstanceUID)
		}
	}
	return studies, nil
}

// connectedByMoves returns the studies that chains of moves in force reach from some studies. It
// leaves out a study that no move names.
func (v *view) connectedByMoves(studies []string) (connected []string, _ error) {
	seen := map[string]bool{}
	for left := slices.Clone(studies); len(left) > 0; left = left[1:] {
		uid := left[0]
		if seen[uid] {
			continue
		}
		seen[uid] = true
		moves, err := v.movesNaming(uid)
		if err != nil {
			return nil, err
		}
		for _, move := range moves {
			left = append(left, move.movedStudies()...)
		}
		if len(moves) > 0 {
			connected = append(connected, uid)
		}
	}
	return connected, nil
}

// movesNaming returns the moves in force that name a study.
func (v *view) movesNaming(uid string) (list []*CorrectionRecord, _ error) {
	indexed, err := getter(v.get).reached(EditionIdentity)
	if err != nil {
		return nil, err
	}
	if indexed {
		list, err = v.correctionsIn(keyCorrectionsOf(correctionsOfStudy, uid))
		return keepMovesOf(uid, list), err
	}
	ids, err := v.shared.db.moves.naming(v, uid)
	for _, id := range ids {
		if r, err := v.rulings().record(id); err != nil {
			return nil, err
		} else if r != nil { // nil if the move is newer than v
			list = append(list, r)
		}
	}
	return keepMovesOf(uid, list), err
}

// A moveIndex finds moves before EditionIdentity, when the catalog has no index of corrections. It
// reads all corrections again after a new one was made.
type moveIndex struct {
	mu      sync.Mutex
	last    uint64 // metaCorrections when byStudy was built
	byStudy map[string][][16]byte
}

// naming returns the IDs of the moves that name a study. Some may be undone, or newer than v.
func (x *moveIndex) naming(v *view, study string) ([][16]byte, error) {
	last, err := v.counter(metaCorrections)
	if err != nil {
		return nil, err
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if last > x.last {
		byStudy, all := map[string][][16]byte{}, keyOf(tableCorrection)
		err := v.walk(all, after(all), func(_, row []byte) (bool, error) {
			r, err := decodeCorrectionRow(row)
			for _, uid := range r.movedStudies() {
				byStudy[uid] = append(byStudy[uid], r.ID)
			}
			return true, err
		})
		if err != nil {
			return nil, err
		}
		x.last, x.byStudy = last, byStudy
	}
	return x.byStudy[study], nil
}

// keepMovesOf removes from list all but the moves in force that name a study.
func keepMovesOf(uid string, list []*CorrectionRecord) []*CorrectionRecord {
	return slices.DeleteFunc(list, func(r *CorrectionRecord) bool { return r.Undone() || !slices.Contains(r.movedStudies(), uid) })
}
