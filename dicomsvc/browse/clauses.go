package browse

import (
	"slices"
	"strings"

	"osteon/raft/studyindex"
)

// This file tells the index where the matches of a filter can be. It mirrors filter.matches, which
// still decides. Only the device is decided here.

func (f *filter) clauses() (need []studyindex.Clause) {
	add := func(sources ...studyindex.Source) { need = append(need, sources) }
	if f.labelled != nil {
		add(studyindex.Among(f.labelled))
	}
	for _, t := range f.id {
		add(t.idSource(fieldID, f.loose))
	}
	for _, t := range f.accession {
		add(t.idSource(fieldAccession, f.loose))
	}
	for _, t := range f.name {
		add(t.word.Names(f.loose)...)
	}
	longestFirst := func(a, b term) int { return len(b.raw) - len(a.raw) }
	for _, t := range slices.SortedStableFunc(slices.Values(f.text), longestFirst) {
		sources := t.anySources(f.loose)
		if f.patient != nil {
			sources = append(sources, studyindex.Begins(fieldID, f.patient.folded))
		}
		if t.sex == 0 { // half of all studies have each sex
			add(sources...)
		}
	}
	fields := []studyindex.Field{fieldDescription, studyindex.Referrer, studyindex.Institution}
	for i, terms := range [][]term{f.description, f.referrer, f.institution} {
		if len(terms) > 0 {
			add(wordSource(fields[i], terms, f.loose))
		}
	}
	if len(f.modalities) > 0 {
		add(codeSource(f.modalities...))
	}
	if len(f.device) > 0 {
		matches := func(device string) bool { return inAll(f.device, device, false) }
		add(studyindex.Where(studyindex.Devices, func(devices, _ string) bool {
			return slices.ContainsFunc(strings.Split(devices, "\n"), matches)
		}))
	}
	return need
}

func (t *term) anySources(loose bool) []studyindex.Source {
	sources := append(t.word.Names(loose), t.idSource(fieldID, loose), t.idSource(fieldAccession, loose),
		wordSource(fieldDescription, []term{*t}, loose), codeSource(t.code),
		studyindex.Among(map[string]bool{t.raw: true}))
	for _, day := range t.days {
		sources = append(sources, studyindex.Dated(day, day), studyindex.Between(fieldBirth, day, day))
	}
	if t.isYear {
		year := studyindex.Dated(t.raw+"0000", t.raw+"9999")
		sources = append(sources, year, studyindex.Between(fieldBirth, t.raw, t.raw))
	}
	return sources
}

func (t *term) idSource(f studyindex.Field, loose bool) studyindex.Source {
	switch {
	case t.folded == "" && !t.isPatient:
		return studyindex.Among(nil)
	case loose || t.hasDigit:
		return studyindex.Contains(f, t.folded)
	}
	return studyindex.Begins(f, t.folded)
}

func wordSource(f studyindex.Field, terms []term, loose bool) studyindex.Source {
	return studyindex.Where(f, func(text, _ string) bool { return inAll(terms, text, loose) })
}

func codeSource(codes ...string) studyindex.Source {
	return studyindex.Where(fieldModalities, func(text, _ string) bool {
		return slices.ContainsFunc(codes, func(code string) bool { return strings.Contains(text, code) })
	})
}
