package catalog

import (
	"strings"

	"osteon/dicomsvc/dicom"
	"osteon/raft/studyindex"
)

// placeByBirth begins a place of byBirth. The day of a study, a space and its UID follow.
const placeByBirth = "b"

// birthClauses returns nil unless the birth date is the best way to find the patients of the search.
func (w *resumed) birthClauses() []studyindex.Clause {
	low, high := splitRange(dicom.DA, strings.Join(w.q.unique(dicom.PatientBirthDate), ""))
	if _, hasName := planWords(w.q); w.q.Level != LevelPatient || hasName && low != high {
		return nil
	}
	return clausesOf(w.q, func(f studyindex.Field) bool { return f == studyindex.Birth })
}

// byBirth offers each patient at the first study that arrived with the birth date.
func (w *resumed) byBirth(need []studyindex.Clause) error {
	start := strings.TrimPrefix(w.Place, placeByBirth)
	q := studyindex.Query{Need: need, IgnoreTime: true}
	q.To, _, _ = strings.Cut(start, " ")
	rank := func(study *studyRow) (int64, error) {
		c, err := w.v.cardOf(study, usedBy(need))
		if c == nil || !studyindex.Meets(c, need) {
			return 0, err
		}
		return 1<<62 - study.first.Unix(), nil
	}
	return w.v.withIndex(need, func(x *studyindex.Index) error {
		for c, err := range x.Find(q) {
			if err != nil {
				return err
			}
			at := c.Get(studyindex.Day) + " " + c[studyindex.UID]
			if start != "" && at > start {
				continue
			}
			study, err := w.v.studyRow(c[studyindex.UID])
			if study == nil || err != nil {
				return firstError(err, studyindex.ErrDamaged)
			}
			w.at = placeByBirth + at
			if more, err := w.offerStudy(study, rank); !more || err != nil {
				return err
			}
		}
		return nil
	})
}
