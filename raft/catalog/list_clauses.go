package catalog

import (
	"strings"

	"osteon/dicomsvc/dicom"
	"osteon/raft/studyindex"
)

// This file turns DICOM keys into clauses for the index of studies. Every study that matches a key
// meets its clauses. The matchers still decide.

// clauseValuesMax is the most values of a key, or words of a name, that are looked up.
const clauseValuesMax = 16

// StudyClauses returns clauses that every study meets which matches the keys. It serves Query.Within.
func StudyClauses(keys []Key) []studyindex.Clause {
	return clausesOf(&Query{Level: LevelStudy, Keys: keys}, func(studyindex.Field) bool { return true })
}

// clausesOf returns the clauses for those keys of a query whose fields are wanted.
func clausesOf(q *Query, wants func(studyindex.Field) bool) (clauses []studyindex.Clause) {
	for _, k := range q.Keys {
		k.Tag = effectiveTag(k.Tag, q.Level)
		f, known := cardFields[k.Tag]
		isUsual := k.VR == 0 || k.VR == dicom.UN || k.VR == dicom.VROf(k.Tag)
		ofSeries := f == studyindex.Institution && q.Level > LevelStudy
		if !known || !wants(f) || !isUsual || ofSeries || q.Extended.asksEmpty(k) || keyValues(k) == nil {
			continue
		}
		for _, clause := range clausesOfKey(f, k, &q.Extended) {
			clauses = append(clauses, append(clause, studyindex.Between(studyindex.Odd, "", "")))
		}
	}
	return clauses
}

func clausesOfKey(f studyindex.Field, k Key, e *Extended) (clauses []studyindex.Clause) {
	if f >= studyindex.Description && f <= studyindex.Modalities || f == studyindex.Issuer {
		m := compileExtended(k, e)
		return []studyindex.Clause{{studyindex.Where(f, func(_, original string) bool {
			return m.matches(attribute{vr: m.vr, value: []byte(original)})
		})}}
	}
	values := keyValues(k)
	if f == studyindex.Name && e.Names&NamesAsTyped != 0 {
		for _, word := range studyindex.TypedName(values[0]) {
			if len(values) == 1 && len(clauses) < clauseValuesMax {
				clauses = append(clauses, word.Names(e.Names&NamesInWords != 0))
			}
		}
		return clauses
	}
	if len(values) == 1 {
		for _, source := range sourcesOf(f, values[0], e) {
			clauses = append(clauses, studyindex.Clause{source})
		}
		return clauses[:min(len(clauses), clauseValuesMax)]
	}
	var either studyindex.Clause
	for _, value := range values {
		sources := sourcesOf(f, value, e)
		if len(sources) == 0 || len(values) > clauseValuesMax {
			return nil
		}
		either = append(either, sources[0])
	}
	return []studyindex.Clause{either}
}

// sourcesOf returns sources that each have all studies which match one value of a key.
func sourcesOf(f studyindex.Field, value string, e *Extended) (sources []studyindex.Source) {
	isGap := func(r rune) bool { return r == '*' || r == '?' || r == '=' }
	switch f {
	case studyindex.Birth:
		return birthSources(value, e)
	case studyindex.Name:
		if value = foldName(value); e.Names != 0 {
			words := fuzzyWords(value, e.Names)
			value = ""
			for _, w := range words {
				if w.sound == "" {
					value += "*" + w.word
				}
			}
		}
	case studyindex.ID, studyindex.Accession, studyindex.StudyID:
		// Folding may treat these characters otherwise in a part than in the whole.
		isGap = func(r rune) bool { return r <= ' ' || r > '~' || strings.ContainsRune("*?=^'`", r) }
	default:
		return nil
	}
	for i, part := range strings.FieldsFunc(value, isGap) {
		if i == 0 && strings.HasPrefix(value, part) {
			sources = append(sources, studyindex.Begins(f, studyindex.Fold(part)))
		} else if f != studyindex.StudyID {
			sources = append(sources, studyindex.Contains(f, studyindex.Fold(part)))
		}
	}
	return sources
}

func birthSources(value string, e *Extended) []studyindex.Source {
	low, high, bounded := dateBounds(&Query{Keys: []Key{{Tag: dicom.StudyDate, Values: []string{value}}}, Extended: *e})
	if prefix, whole := literalPrefix(value); !whole && e.Zone == "" {
		low = studyindex.Digits(prefix)
		high, bounded = low, low != ""
	}
	if !bounded {
		return nil
	}
	return []studyindex.Source{studyindex.Between(studyindex.Birth, low, high)}
}
