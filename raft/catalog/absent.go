package catalog

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"osteon/dicomsvc/dicom"
)

// An AbsentStudy is a study that another archive has and this catalog does not have in full. It is
// matched by the same rules as a stored study. It is never changed.
type AbsentStudy struct {
	UID     string
	Patient PatientKey
	// Series and Instances are the other archive's counts, or 0 if it gives none.
	Series, Instances int
	// Doubted is set by Reader.Identify if the study contradicts the patient whom its ID names.
	Doubted bool

	row studyRow
}

// NewAbsentStudy describes a study by the other archive's answer at STUDY level, in UTF-8.
func NewAbsentStudy(answer *dicom.Dataset) (*AbsentStudy, error) {
	count := func(tag dicom.Tag) int {
		n, _ := strconv.Atoi(answer.String(tag)) // anything else is no count
		return max(n, 0)
	}
	a := &AbsentStudy{
		UID:     answer.String(dicom.StudyInstanceUID),
		Patient: PatientKey{Issuer: answer.String(dicom.IssuerOfPatientID), ID: answer.String(dicom.PatientID)},
		Series:  count(dicom.NumberOfStudyRelatedSeries), Instances: count(dicom.NumberOfStudyRelatedInstances),
	}
	a.row = studyRow{uid: a.UID, patient: a.Patient, series: a.Series, instances: a.Instances}
	for level, set := range map[Level]*[]byte{LevelPatient: &a.row.patientSet, LevelStudy: &a.row.studySet} {
		var d dicom.Dataset
		for _, el := range answer.Elements {
			if levelOf(el.Tag) == level && !ignored(el.Tag) {
				d.Elements = append(d.Elements, el)
			}
		}
		var err error
		if *set, err = d.Encode(nil, dicom.ExplicitVRLittleEndian); err != nil {
			return nil, fmt.Errorf("describe a study of another archive: %w", err)
		}
	}
	for tag, t := range map[dicom.Tag]*tally{dicom.ModalitiesInStudy: &a.row.modalities, dicom.SOPClassesInStudy: &a.row.classes} {
		for _, name := range answer.Strings(tag) {
			if name != "" {
				t.add(name, 1)
			}
		}
	}
	return a, nil
}

// Within is Reader.Covers for an absent study. Its series are unknown, so it matches no key of a series.
func (a *AbsentStudy) Within(keys []Key) (bool, error) {
	var list []matcher
	for _, k := range keys {
		if k.Tag == dicom.Modality {
			k.Tag = dicom.ModalitiesInStudy
		}
		list = append(list, compile(k))
	}
	return said(list, &record{study: &a.row, patient: alone(&a.row)})
}

// An AbsentSearch applies a query at PATIENT or STUDY level to absent studies.
type AbsentSearch struct{ s *search }

// NewAbsentSearch compiles the keys of q. It ignores Offset, Limit and Stats. The error wraps ErrInvalid.
func NewAbsentSearch(q Query) (*AbsentSearch, error) {
	q.Stats = nil
	s, err := newSearch(&q)
	if err != nil {
		return nil, err
	}
	return &AbsentSearch{s}, nil
}

// Match returns the match for a study, or for its patient at PATIENT level. It returns nil if the
// study does not match. The patient's counts are those of this one study.
func (s *AbsentSearch) Match(a *AbsentStudy) (*Match, error) {
	q := s.s.q
	if len(q.Patients) > 0 && !slices.Contains(q.Patients, a.Patient) {
		return nil, nil
	}
	r := &record{patient: alone(&a.row)}
	m := &Match{PatientKey: a.Patient, Named: len(q.Patients) > 0, Absent: true}
	if q.Level > LevelPatient {
		r.study, m.StudyInstanceUID = &a.row, a.UID
	} else if a.Patient.ID == "" {
		m.OnlyStudy = a.UID
	}
	ok, err := s.s.all(s.s.late, r)
	if !ok || err != nil {
		return nil, err
	}
	if m.Attributes, err = r.attributes(s.s.wanted); err != nil {
		return nil, err
	}
	q.Extended.Adjust(m.Attributes)
	m.Attributes.SetStrings(dicom.InstanceAvailability, "NEARLINE")
	return m, nil
}

// Clues are conditions that every match of a query meets. They let an index outside the catalog
// find the candidates. An empty field is no condition.
type Clues struct {
	// Studies holds Study Instance UIDs.
	Studies []string
	// Accessions and PatientIDs hold prefixes of the values, and Terms prefixes of the NameTerms.
	// A match has one from each list.
	Accessions, PatientIDs, Terms []string
	// From and To bound the Study Date.
	From, To string

	search *search // see Clauses
}

// Clues returns the clues of the query.
func (s *AbsentSearch) Clues() (c Clues) {
	q := s.s.q
	c.search = s.s
	c.PatientIDs, c.Terms = literalPrefixes(q.unique(dicom.PatientID)), termsOf(q)
	if q.Level > LevelPatient {
		c.Accessions = literalPrefixes(q.unique(dicom.AccessionNumber))
		c.From, c.To, _ = dateBounds(q)
		c.Studies = q.unique(dicom.StudyInstanceUID)
	}
	return c
}

// literalPrefixes returns the text before the first wildcard of each value, or nil if one has none.
func literalPrefixes(values []string) (prefixes []string) {
	for _, value := range values {
		prefix, _ := literalPrefix(value)
		if prefix == "" {
			return nil
		}
		prefixes = append(prefixes, prefix)
	}
	return prefixes
}

// termsOf returns prefixes of which one begins a term of every name that q matches, or nil.
func termsOf(q *Query) []string {
	values := q.unique(dicom.PatientName)
	if len(values) != 1 || strings.Contains(values[0], "=") || q.Extended.Names&NamesAsTyped != 0 {
		return nil
	}
	if q.Extended.Names == 0 {
		literal, _ := literalPrefix(values[0])
		if words := nameWords(foldName(literal)); len(words) > 0 {
			return []string{clip(words[0], maxIndexBytes)}
		}
		return nil
	}
	var best fuzzyWord
	name := foldName(values[0])
	for _, w := range fuzzyWords(name, q.Extended.Names) {
		if w.wild == nil && len(w.word) > len(best.word) {
			best = w
		}
	}
	switch {
	case best.word == "":
		return nil
	case best.sound == "":
		return []string{clip(best.word, maxIndexBytes)}
	}
	return []string{clip(best.word, maxIndexBytes), clip(soundMark+best.sound, maxIndexBytes)}
}

// NameTerms returns the words of a person's name and their sounds, as an index needs them for Clues.
func NameTerms(name string) []string {
	var groups []string
	for group := range strings.SplitSeq(name, "=") {
		groups = append(groups, foldName(group))
	}
	return nameTerms(groups)
}
