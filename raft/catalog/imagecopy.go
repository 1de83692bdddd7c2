package catalog

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
)

// The copy of an image is spare before its move and after an undo. A spare copy stays hidden,
// because its study would otherwise show the image twice.

// ImageCopyUID returns the SOP Instance UID for the copy of an image that is to leave a study. The
// series holds only the copy, and its UID has at most 46 characters. The catalog recognizes the
// result even before the copy arrives: a Reject hides the copy, and its move shows it again.
func ImageCopyUID(study, series string) string {
	sum := sha256.Sum256([]byte("moved image " + study + " " + series))
	return fmt.Sprintf("%s.%d", series, binary.BigEndian.Uint64(sum[:])>>8)
}

// seriesOfCopy reverses ImageCopyUID.
func seriesOfCopy(study, uid string) (name seriesName, isCopy bool) {
	series := uid[:max(0, strings.LastIndexByte(uid, '.'))]
	return seriesName{study, series}, uid == ImageCopyUID(study, series)
}

// awaitsCopy reports whether r names only a copy that has not arrived yet.
func (s *state) awaitsCopy(r *Removal) (bool, error) {
	if len(r.Instances) != 1 || r.Instances[0] != ImageCopyUID(r.Study, r.Series) {
		return false, nil
	}
	able, err1 := s.reached(EditionIdentity)
	arrived, err2 := s.members(r)
	return able && len(arrived) == 0, firstError(err1, err2)
}

// showCopy ends the rejection of the copy that r moves.
func (s *state) showCopy(r *CorrectionRecord) error {
	if !r.Image || r.Undone() {
		return nil
	}
	return s.setCauses(r.stored, ImageCopyUID(r.stored, r.Series), nil)
}

// dropSpareCopies takes the spare copies out of the instances of a study. whole is set if
// the Restore names no series or instance.
func (s *state) dropSpareCopies(study string, uids []string, whole bool) (left []string, _ error) {
	if able, err := s.reached(EditionIdentity); !able || err != nil {
		return uids, err
	}
	var needed map[seriesName]bool
	for _, uid := range uids {
		name, isCopy := seriesOfCopy(study, uid)
		if isCopy && needed == nil {
			var err error
			if needed, err = s.neededCopies(study, whole); err != nil {
				return nil, err
			}
		}
		if !isCopy || needed[name] {
			left = append(left, uid)
		}
	}
	return left, nil
}

// neededCopies returns the copies stored in a study whose move is in force, or whose original was
// deleted. If whole is set, it omits those that an undo hid, because their originals may have moved
// to another patient before the deletion.
func (s *state) neededCopies(study string, whole bool) (map[seriesName]bool, error) {
	made, err := s.correctionsIn(keyCorrectionsOf(correctionsOfStudy, study))
	if err != nil {
		return nil, err
	}
	needed := map[seriesName]bool{}
	for _, r := range made { // the last move of a copy decides
		if !r.Image || r.stored != study {
			continue
		}
		original, err1 := s.originalOf(r)
		known, err2 := s.causes(study, ImageCopyUID(study, r.Series))
		if err := firstError(err1, err2); err != nil {
			return nil, err
		}
		staysHidden := whole && slices.ContainsFunc(known, func(c cause) bool {
			return c.reason == RejectedForWorklist && !c.at.After(r.UndoneAt)
		})
		needed[r.series()] = !r.Undone() || original == nil && !staysHidden
	}
	return needed, nil
}
