package catalog

import (
	"bytes"
	"cmp"
	"errors"
	"hash/maphash"
	"slices"
	"strings"

	"osteon/dicomsvc/dicom"
	"osteon/raft/studyindex"
)

// This file lets a search skip the studies that the index of studies rules out. While that index is
// not ready, the search reads all candidates of its plan.

const (
	// missesMax is how many candidates a plan reads in vain before it asks the index.
	missesMax = 100
	// sieveStudiesMax and sieveWordsMax bound the studies of a sieve from cards, and from one word.
	sieveStudiesMax, sieveWordsMax = 3000, 1_000_000
	// keysPerMiss is how many keys of an index cost a quarter of a candidate that is read in vain.
	keysPerMiss = 25
	// skipLeast is the offset from which a search counts whole days instead of reading them.
	skipLeast = 200
	// undatedMax bounds the matches without a date that a search sorts in memory.
	undatedMax = 250
)

type studyFunc = func(*studyRow) (more bool, err error)

// within returns the clauses of Query.Within that apply.
func (s *search) within() []studyindex.Clause {
	if s.q.Level > LevelStudy || s.v.quality {
		return nil
	}
	return s.q.Within
}

// isWithin applies Query.Within, so that offsets count the same matches with and without the index.
func (s *search) isWithin(r *record) (within bool, err error) {
	need := s.within()
	if len(need) == 0 {
		return true, nil
	}
	test := func(study *studyRow) (bool, error) {
		c, err := s.v.cardOf(study, usedBy(need))
		within = c != nil && studyindex.Meets(c, need)
		return !within, err
	}
	study := r.study
	if r.onlyStudy != "" {
		if study, err = s.v.studyRow(r.onlyStudy); err != nil {
			return false, err
		}
	}
	if study != nil {
		_, err = test(study)
	} else {
		_, err = s.v.eachStudyOf(r.patient.key, test)
	}
	return within, err
}

// clauses returns what a matching study meets, or what one study of a matching patient meets.
func (s *search) clauses() []studyindex.Clause {
	if s.q.Level > LevelPatient {
		return append(clausesOf(s.q, func(studyindex.Field) bool { return true }), s.within()...)
	}
	// Different studies may supply a patient's name and birth date, and bring her within a limit.
	of := func(fields ...studyindex.Field) []studyindex.Clause {
		return clausesOf(s.q, func(f studyindex.Field) bool { return slices.Contains(fields, f) })
	}
	need, name := of(studyindex.Birth), of(studyindex.Name)
	isOneDay := indexDate(strings.Join(s.q.unique(dicom.PatientBirthDate), "")) != ""
	if len(name) > 0 && !isOneDay {
		need = name
	} else if len(need) == 0 {
		need = s.within()
	}
	return slices.Concat(need, of(studyindex.ID, studyindex.Issuer))
}

// indexQuery returns the clauses and the dates of the search.
func (s *search) indexQuery() studyindex.Query {
	q := studyindex.Query{Need: s.clauses()}
	if low, high, _ := dateBounds(s.q); s.q.Level > LevelPatient {
		q.From, q.To = indexDate(low), indexDate(high)
	}
	return q
}

// eachPlanned calls f with the candidates of a plan, in its order.
func (s *search) eachPlanned(p plan, f studyFunc) (err error) {
	isNoModality := func(f studyindex.Field) bool { return f != studyindex.Modalities || p.modalities == nil }
	switch {
	case p.dates == nil:
		p.admits = (&sieve{search: s}).admits
	case len(clausesOf(s.q, isNoModality))+len(s.within()) > 0:
		if err = s.eachByDate(p, f); err == nil {
			return nil
		}
	default:
		err = s.skipDays(&p)
	}
	if err != nil && !errors.Is(err, ErrStudiesNotIndexed) {
		return err
	}
	for _, r := range p.ranges {
		if more, err := s.v.eachIndexed(p, r, f); !more || err != nil {
			return err
		}
	}
	return nil
}

// eachByDate follows the order of a plan by date, but takes the studies from the index.
func (s *search) eachByDate(p plan, f studyFunc) error {
	q := s.indexQuery()
	need := slices.Clip(q.Need)
	q.IgnoreTime = true
	return s.v.withIndex(need, func(x *studyindex.Index) error {
		for turn := range max(1, len(p.modalities)) {
			prefix := keyOf(tableByDate)
			if p.modalities != nil {
				prefix = keyText(tableByModality, p.modalities[turn])
				q.Need = append(need, studyindex.Clause{studyindex.Where(studyindex.Modalities, func(_, all string) bool {
					has := func(modality string) bool { return strings.Contains(dayMark(all), dayMark(modality)) }
					return slices.IndexFunc(p.modalities, has) == turn
				})})
			}
			if more, err := s.eachUndatedLast(x, q, p, prefix, f); !more || err != nil {
				return err
			}
		}
		return nil
	})
}

// eachUndatedLast is eachFound in the order of a plan by date, so that pages do not shift when the
// index becomes ready. The index sorts a malformed date such as "2024" by its digits. A plan has all
// studies without a valid date at its end, by descending UID. prefix begins the keys of the plan.
func (s *search) eachUndatedLast(x *studyindex.Index, q studyindex.Query, p plan, prefix []byte, f studyFunc) (bool, error) {
	const zero = "00000000" // the index cannot tell this date from none
	var undated []*studyRow
	more := true
	_, err := s.eachFound(x, q, func(study *studyRow) (_ bool, err error) {
		switch {
		case study.date() > zero:
			more, err = f(study)
		case len(undated) < undatedMax:
			undated = append(undated, study)
		case study.date() == zero || textOf(study.studySet, dicom.StudyDate) == "":
			return false, nil // no dated study follows
		}
		return more, err
	})
	if more && err == nil && len(undated) == undatedMax {
		return s.v.eachIndexed(p, dateRange(prefix, "", zero), f)
	}
	slices.SortFunc(undated, func(a, b *studyRow) int {
		return cmp.Or(strings.Compare(b.date(), a.date()), strings.Compare(b.uid, a.uid))
	})
	for i := 0; i < len(undated) && more && err == nil; i++ {
		more, err = f(undated[i])
	}
	return more, err
}

func (s *search) eachFound(x *studyindex.Index, q studyindex.Query, f studyFunc) (more bool, err error) {
	for c, err := range x.Find(q) {
		if err != nil {
			return false, err
		}
		study, err := s.v.studyRow(c[studyindex.UID])
		if study == nil || err != nil {
			return false, firstError(err, studyindex.ErrDamaged)
		}
		if more, err := f(study); !more || err != nil {
			return false, err
		}
	}
	return true, nil
}

// eachFoundPatient offers the patients whose studies the index finds, by folded ID. Its error is
// ErrStudiesNotIndexed if the index is no help.
func (s *search) eachFoundPatient() error {
	q := studyindex.Query{Need: s.clauses(), Order: studyindex.ID}
	if len(q.Need) == 0 {
		return ErrStudiesNotIndexed
	}
	seen, last := map[PatientKey]bool{}, ""
	return s.v.withIndex(q.Need, func(x *studyindex.Index) error {
		_, err := s.eachFound(x, q, func(study *studyRow) (bool, error) {
			if id := studyindex.Fold(study.patient.ID); id != last {
				clear(seen)
				last = id
			}
			return s.offerPatientOf(study, seen)
		})
		return err
	})
}

// skipDays moves the start of a plan by date towards the offset, if all its candidates match.
func (s *search) skipDays(p *plan) error {
	d, keys, mark := *p.dates, 0, `\`
	prefix := keyOf(tableByDate)
	if d.low+d.high != "" {
		keys++
	}
	if len(p.modalities) == 1 {
		keys, mark, prefix = keys+1, dayMark(p.modalities...), keyText(tableByModality, p.modalities[0])
	}
	hasClock := slices.ContainsFunc(s.late, func(m matcher) bool { return m.clock != nil || m.every })
	if s.q.Level != LevelStudy || s.q.Offset < skipLeast || len(s.late) != keys || hasClock ||
		len(s.q.Patients) > 0 || indexDate(d.low) != d.low || indexDate(d.high) != d.high {
		return nil
	}
	return s.v.withIndex(nil, func(x *studyindex.Index) error {
		counts := func(original string) bool { return strings.Contains(original, mark) }
		day, skipped, err := x.SkipDays(d.low, d.high, s.q.Offset, counts)
		if skipped > 0 {
			d.high = day
			p.ranges, s.stats.Matched = d.ranges(prefix), skipped
		}
		return err
	})
}

// A sieve rules out candidates of a plan by name, ID or accession number before their rows are read.
type sieve struct {
	*search
	read    int // candidates that were admitted
	isBuilt bool
	seed    maphash.Seed
	sets    [][]uint64 // sorted hashes of UIDs; a match is in each
	words   []wordSet  // that are not complete yet
}

// A wordSet is the studies that match one word of a fuzzy name.
type wordSet struct {
	rest   []keyRange // of the index, still to be read
	hashes []uint64
}

// admits reports whether a study may match, and whether any may.
func (s *sieve) admits(uid string) (admitted, more bool, err error) {
	if !s.isBuilt && s.read >= missesMax+4*s.stats.Matched {
		s.isBuilt, s.seed, s.words = true, maphash.MakeSeed(), wordSetsOf(s.q)
		if err := s.addCards(); err != nil && !errors.Is(err, ErrStudiesNotIndexed) {
			return false, false, err
		}
	}
	for _, set := range s.sets {
		if _, found := slices.BinarySearch(set, maphash.String(s.seed, uid)); !found {
			return false, len(set) > 0, nil
		}
	}
	if s.isBuilt && s.read%missesMax == 0 {
		err = s.extendWords()
	}
	s.read++
	return true, err == nil, err
}

func (s *sieve) add(set []uint64) {
	slices.Sort(set)
	s.sets = append(s.sets, set)
	slices.SortFunc(s.sets, func(a, b []uint64) int { return len(a) - len(b) })
}

// addCards adds the set that the index of studies finds, unless it is large.
func (s *sieve) addCards() error {
	q := s.indexQuery()
	var set []uint64
	add := func(study *studyRow) (bool, error) {
		set = append(set, maphash.String(s.seed, study.uid))
		return len(set) < sieveStudiesMax, nil
	}
	if len(q.Need) == 0 && q.From+q.To == "" {
		return nil
	}
	return s.v.withIndex(q.Need, func(x *studyindex.Index) error {
		if s.q.Level == LevelPatient {
			isWhole, err := s.eachFound(x, q, func(study *studyRow) (bool, error) {
				if study.patient.ID == "" {
					return add(study)
				}
				return s.v.eachStudyOf(study.patient, add)
			})
			if isWhole {
				s.add(set)
			}
			return err
		}
		for c, err := range x.Find(q) {
			if err != nil || len(set) == sieveStudiesMax {
				return err
			}
			set = append(set, maphash.String(s.seed, c[studyindex.UID]))
		}
		s.add(set)
		return nil
	})
}

// wordSetsOf returns an empty set for each word of a fuzzy name, since the cards know no sounds. It
// leaves out the word that the plan follows.
func wordSetsOf(q *Query) (sets []wordSet) {
	p, ok := planTerms(q)
	if !ok {
		return nil
	}
	isPlanned := len(q.unique(dicom.AccessionNumber))+len(q.unique(dicom.PatientID)) == 0
	for _, w := range fuzzyWords(foldName(q.unique(dicom.PatientName)[0]), q.Extended.Names) {
		ranges := w.ranges()
		if w.sound != "" && !(isPlanned && bytes.Equal(ranges[0].lower, p.ranges[0].lower)) {
			sets = append(sets, wordSet{rest: ranges})
		}
	}
	return sets
}

// extendWords reads on in the set of each word, after missesMax more candidates. So a frequent word
// adds only a part of the cost of the candidates that it could rule out.
func (s *sieve) extendWords() error {
	var open []wordSet
	for _, w := range s.words {
		for until := len(w.hashes) + missesMax*keysPerMiss; len(w.rest) > 0 && len(w.hashes) < until; {
			r := w.rest[0]
			w.rest = w.rest[1:]
			err := s.v.walk(r.lower, r.upper, func(key, _ []byte) (bool, error) {
				if len(w.hashes) == until {
					w.rest = slices.Insert(w.rest, 0, keyRange{slices.Clone(key), r.upper})
					return false, nil
				}
				uid, _ := keyStringAt(key, 1)
				w.hashes = append(w.hashes, maphash.String(s.seed, uid))
				return true, nil
			})
			if err != nil {
				return err
			}
		}
		if len(w.rest) == 0 {
			s.add(w.hashes)
		} else if len(w.hashes) < sieveWordsMax {
			open = append(open, w)
		}
	}
	s.words = open
	return nil
}
