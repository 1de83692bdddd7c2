package catalog

import (
	"cmp"
	"crypto/sha256"
	"math/big"
	"slices"
	"strings"
)

// Deleting an image also deletes its spare copies. They could otherwise stay in another patient's
// study. An interrupted move leaves no correction, so the UID of a copy's series names the original.

// An originTag is the first half of the UUID in that UID.
type originTag [8]byte

func originTagOf(original VersionID) originTag {
	sum := sha256.Sum256(original[:])
	sum[6] = sum[6]&0x0F | 0x80 // version 8, RFC 9562 §5.8
	return originTag(sum[:])
}

// ImageCopySeries returns the Series Instance UID for a copy of an image. Each seed gives another.
func ImageCopySeries(original VersionID, seed string) string {
	tag, sum := originTagOf(original), sha256.Sum256([]byte(seed))
	sum[0] = sum[0]&0x3F | 0x80 // the variant of the UUID
	return "2.25." + new(big.Int).SetBytes(append(tag[:], sum[:8]...)).String()
}

// originTagIn reverses ImageCopySeries.
func originTagIn(series string) (originTag, bool) {
	uuid, ok := new(big.Int).SetString(strings.TrimPrefix(series, "2.25."), 10)
	if !ok || uuid.BitLen() > 128 {
		return originTag{}, false
	}
	return originTag(uuid.FillBytes(make([]byte, 16))), true
}

// spareCopiesOf returns the spare copies of the images in parts, unless parts has them already.
func (s *state) spareCopiesOf(parts []Removal) (copies []Removal, _ error) {
	if able, err := s.reached(EditionIdentity); !able || err != nil {
		return nil, err
	}
	studies, err := s.studiesThatShowed(parts)
	for i := 0; i < len(studies) && err == nil; i++ {
		copies, err = s.appendSpareCopies(copies, studies[i])
	}
	if len(copies) == 0 || err != nil {
		return nil, err
	}
	originals, named := map[originTag]bool{}, map[string]bool{}
	for i := range parts {
		members, err := s.members(&parts[i])
		if err != nil {
			return nil, err
		}
		for _, m := range members {
			originals[originTagOf(m.in.Version)], named[m.in.SOPInstanceUID] = true, true
		}
	}
	return slices.DeleteFunc(copies, func(c Removal) bool {
		tag, ok := originTagIn(c.Series)
		return !ok || !originals[tag] || named[c.Instances[0]]
	}), nil
}

// studiesThatShowed returns the studies that may ever have shown an image of parts.
func (s *state) studiesThatShowed(parts []Removal) (studies []string, _ error) {
	read := map[string]bool{}
	for _, part := range parts {
		if read[part.Study] {
			continue
		}
		read[part.Study], studies = true, append(studies, part.Study)
		made, err := s.correctionsIn(keyCorrectionsOf(correctionsOfStudy, part.Study))
		if err != nil {
			return nil, err
		}
		for _, r := range made {
			if r.Kind == MoveSeries {
				studies = append(studies, r.ToUID)
			}
		}
	}
	slices.Sort(studies)
	return slices.Compact(studies), nil
}

// appendSpareCopies appends the spare copies that a study stores.
func (s *state) appendSpareCopies(copies []Removal, study string) ([]Removal, error) {
	series, err := s.seriesIn(study, "")
	if err != nil {
		return nil, err
	}
	for _, row := range series {
		uid := ImageCopyUID(study, row.uid)
		hidden, err := s.causes(study, uid)
		if err != nil {
			return nil, err
		}
		if hidden.isDouble() {
			copies = append(copies, Removal{Study: study, Series: row.uid, Instances: []string{uid}})
		}
	}
	return copies, nil
}

// eraseWithCopies deletes a study for r. It notes if a spare copy goes from another study, whose
// packs keep their keys.
func (s *state) eraseWithCopies(r *RequestRecord, uid string) (Result, error) {
	elsewhere, err := s.spareCopiesOf([]Removal{{Study: uid}})
	if err != nil {
		return Result{}, err
	}
	result, err := s.removeNow(Delete{Removal: Removal{Study: uid}, Why: erasedWhy, Shown: true})
	if len(elsewhere) > 0 && result.Code == CodeOK {
		r.except(leftInPacks)
	}
	return result, err
}

// checkDoubles refuses a deletion of the named parts that cannot take their doubles along. The study
// to which a double has moved may be held, or another image may have come under the same UID.
func (s *state) checkDoubles(named, doubles []Removal, byRules bool) (Result, error) {
	for i := range doubles {
		members, err := s.members(&doubles[i])
		if err != nil {
			return Result{}, err
		}
		for _, m := range members {
			if slices.ContainsFunc(named, m.isIn) {
				continue
			}
			if refusal, err := s.checkDouble(&m, byRules); err != nil || refusal.Code != CodeOK {
				return refusal, err
			}
		}
	}
	return Result{}, nil
}

func (m *member) isIn(r Removal) bool {
	return m.in.StudyInstanceUID == r.Study && (r.Series == "" || m.in.SeriesInstanceUID == r.Series) &&
		(len(r.Instances) == 0 || slices.Contains(r.Instances, m.in.SOPInstanceUID))
}

func (s *state) checkDouble(m *member, byRules bool) (Result, error) {
	in := &m.in
	home, err1 := s.rulings().home(seriesName{in.StudyInstanceUID, in.SeriesInstanceUID})
	held, err2 := s.held(in.StudyInstanceUID, home)
	own, err3 := s.ownUID(in.Version)
	hidden, err4 := s.causes(in.StudyInstanceUID, cmp.Or(own, in.SOPInstanceUID))
	isOriginal, err5 := s.isMovedOriginal(in)
	isCopy := isImageCopy(in.StudyInstanceUID, in.SOPInstanceUID)
	switch err := firstError(err1, err2, err3, err4, err5); {
	case err != nil:
		return Result{}, err
	case held:
		return refuse(CodeHeld, "a held study has the original or a copy of a moved image; "+
			"lift that hold first"), nil
	case !hidden.isDouble(), m.served && !isCopy && !isOriginal:
		return refuse(CodeRaced, "another image came under the UID of a moved one, and would be "+
			"deleted too; delete that image first, or undo the move with osteon qc undo"), nil
	case !m.served && !isCopy:
		return refuse(CodeRaced, "the original of a moved image has a second version, which would be "+
			"deleted too; remove it with osteon qc discard; if its question was answered, first reopen "+
			"that with osteon qc undo"), nil
	case byRules && !hidden.unmarked().expired(s.now.Add(1)):
		return refuse(CodeRaced, "the original or a copy of a moved image was rejected for another "+
			"reason than its retention; a person must delete it"), nil
	}
	return Result{}, nil
}
