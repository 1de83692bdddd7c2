package catalog

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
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

// isImageCopy reports whether uid comes from ImageCopyUID.
func isImageCopy(study, uid string) bool {
	return uid == ImageCopyUID(study, uid[:max(0, strings.LastIndexByte(uid, '.'))])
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
