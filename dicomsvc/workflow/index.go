package workflow

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"slices"
	"strings"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/internal/birthterm"
	rec "osteon/dicomsvc/internal/record"
	"osteon/raft/catalog"
)

// Planned work is indexed in lists by start date. The name of a list is
//
//	the letter of an attribute | its value | backslash | class
//
// The class holds what many records share: the state and, for an entry, the modality. The lists only
// supply candidates, and each query still matches all its keys.

// An indexed attribute has a letter, and a path through sequences.
type indexed struct {
	letter string
	path   []dicom.Tag
}

func index(letter string, path ...dicom.Tag) indexed { return indexed{letter, path} }

// byClass starts the names of the lists that together hold all records.
const byClass = `*\`

// The most selective attribute comes first.
var (
	byPatientID = index("p", dicom.PatientID)
	byName      = index("n", dicom.PatientName)
	byBirth     = index("b", dicom.PatientBirthDate)
	byStation   = index("s", dicom.ScheduledProcedureStepSequence, dicom.ScheduledStationAETitle)

	entryIndexes = []indexed{
		index("u", dicom.StudyInstanceUID), index("a", dicom.AccessionNumber), byPatientID,
		index("r", dicom.RequestedProcedureID), byName, byBirth, byStation,
	}
	workitemIndexes = []indexed{
		index("i", dicom.SOPInstanceUID), index("u", dicom.StudyInstanceUID),
		index("a", dicom.ReferencedRequestSequence, dicom.AccessionNumber), byPatientID, byName,
		index("t", dicom.ScheduledStationNameCodeSequence, dicom.CodeValue),
		index("c", dicom.ScheduledStationClassCodeSequence, dicom.CodeValue),
		index("w", dicom.ScheduledWorkitemCodeSequence, dicom.CodeValue), index("l", dicom.WorklistLabel),
	}
)

// valuesAt returns the values at a path in a stored data set, split as matching splits them.
func valuesAt(set *dicom.Dataset, path ...dicom.Tag) (values []string) {
	if len(path) > 1 {
		for _, item := range dicom.ItemsOf(set, path[0]) {
			values = append(values, valuesAt(item, path[1:]...)...)
		}
	} else if el := set.Get(path[0]); el != nil {
		for value := range strings.SplitSeq(string(el.Value), `\`) {
			values = append(values, strings.Trim(value, " \x00"))
		}
	}
	return values
}

// keysAt returns the keys at a path in a query.
func keysAt(keys []catalog.Key, path ...dicom.Tag) (found []catalog.Key) {
	for _, k := range keys {
		switch {
		case k.Tag != path[0] || k.VR != 0 && k.VR != dicom.UN && k.VR != dicom.VROf(k.Tag):
		case len(path) == 1:
			found = append(found, k)
		default:
			found = append(found, keysAt(k.Item, path[1:]...)...)
		}
	}
	return found
}

// termsOf returns the terms of a record. An attribute with too many values is listed under the empty
// value, which every query reads.
func termsOf(set *dicom.Dataset, indexes []indexed, class, date string) []string {
	terms := []string{rec.Listed(byClass+class, date)}
	for _, ix := range indexes {
		values := valuesAt(set, ix.path...)
		switch ix.letter {
		case byName.letter:
			values = catalog.FoldedNames(strings.Join(values, `\`))
		case byBirth.letter:
			values = birthterm.Of(strings.Join(values, `\`))
		}
		if values = slices.DeleteFunc(values, func(v string) bool { return v == "" }); len(values) > valuesIndexedMax {
			values = []string{""}
		}
		for _, value := range values {
			terms = append(terms, rec.Listed(ix.letter+value+`\`+class, date))
		}
	}
	return terms
}

// A search finds the candidates of one query.
type search struct {
	svc       *Service
	table     rec.Table[rec.Row]
	indexes   []indexed
	keys      []catalog.Key
	how       catalog.Extended
	low, high string
	// keep reports whether records of a class can match. also names candidates of any class.
	keep func(class string) bool
	also []string
}

// rows yields the candidates by date, from the first index that serves, or else from a scan.
func (s *search) rows(ctx context.Context) iter.Seq2[rec.Row, error] {
	return func(yield func(rec.Row, error) bool) {
		serves := func(prefixes []string, err error) bool {
			if err == nil {
				var row rec.Row
				for row, err = range s.table.Select(ctx, s.svc.cfg.Ring.Records(), s.selection(prefixes)) {
					if err != nil || !yield(row, nil) {
						break
					}
				}
			}
			if errors.Is(err, rec.ErrNoIndex) {
				return false
			} else if err != nil {
				yield(rec.Row{}, err)
			}
			return true
		}
		for _, ix := range s.indexes {
			if serves(s.prefixes(ctx, ix)) {
				return
			}
		}
		if !serves([]string{byClass}, nil) {
			s.table.Scan(ctx, s.svc.cfg.Catalog.Reader, s.low, s.high)(yield)
		}
	}
}

func (s *search) selection(prefixes []string) rec.Selection {
	slices.Sort(prefixes)
	keep := func(name string) bool {
		_, class, _ := strings.Cut(name, `\`)
		return s.keep(class)
	}
	return rec.Selection{Prefixes: slices.Compact(prefixes), Keep: keep, Low: s.low, High: s.high, Keys: s.also}
}

// prefixes selects the lists that hold all matches of one attribute's key, or returns rec.ErrNoIndex.
func (s *search) prefixes(ctx context.Context, ix indexed) ([]string, error) {
	keys := keysAt(s.keys, ix.path...)
	if len(keys) != 1 || len(keys[0].Values) == 0 || ix.letter == byName.letter && s.how.Names != 0 {
		return nil, rec.ErrNoIndex
	}
	prefixes := []string{ix.letter + `\`, byPatientID.letter + `\`}
	if ix.letter == byBirth.letter {
		return s.appendBorn(ctx, prefixes, onlyValue(keys[0]))
	}
	for _, value := range keys[0].Values {
		start, whole := ix.literalStart(value)
		if start == "" {
			return nil, rec.ErrNoIndex
		}
		var ids []string // of the records that show another patient than they name
		var err error
		switch c := s.svc.cfg.Catalog.Reader; {
		case ix.letter == byStation.letter && !strings.ContainsAny(value, "*?"):
			prefixes = append(prefixes, ix.letter+Unassigned+`\`)
		case ix.letter == byName.letter:
			ids, err = s.svc.renamedTo(ctx, start)
		case ix.letter == byPatientID.letter && whole:
			ids, err = rec.MergedIDs(ctx, c, start)
		case ix.letter == byPatientID.letter:
			ids, err = rec.IDsMergedInto(ctx, c, start)
		}
		if err != nil {
			return nil, err
		}
		for _, id := range ids {
			prefixes = append(prefixes, byPatientID.letter+id+`\`)
		}
		if whole {
			start += `\`
		}
		prefixes = append(prefixes, ix.letter+start)
	}
	return prefixes, nil
}

// appendBorn appends the prefixes for a birth date or a range of them, or returns rec.ErrNoIndex.
func (s *search) appendBorn(ctx context.Context, prefixes []string, key string) ([]string, error) {
	starts := birthterm.Starts(key)
	if starts == nil || s.low != "" && s.low == s.high { // one day has fewer entries than a range has people
		return nil, rec.ErrNoIndex
	}
	for _, start := range starts {
		ids, err := s.svc.renamedTo(ctx, start)
		if err != nil || len(prefixes)+len(ids) > namesakesMax {
			return nil, cmp.Or(err, rec.ErrNoIndex)
		}
		for _, id := range ids {
			prefixes = append(prefixes, byPatientID.letter+id+`\`)
		}
		prefixes = append(prefixes, byBirth.letter+start)
	}
	return prefixes, nil
}

// literalStart returns how every match of a key's value begins, and whether that is all of it.
func (ix indexed) literalStart(value string) (start string, whole bool) {
	isName := ix.letter == byName.letter
	if value = strings.Trim(value, " \x00"); isName {
		value = catalog.FoldedNames(value)[0]
	}
	end := strings.IndexAny(value, `*?"\`) // two quotation marks can ask for an empty value
	switch {
	case end < 0:
		return value, true
	case isName: // SMITH^* matches SMITH
		return strings.TrimRight(value[:end], "^"), false
	}
	return value[:end], false
}

// searchWorkitems returns the search for a query's workitems. Their class is their state.
func (svc *Service) searchWorkitems(keys []catalog.Key, how catalog.Extended, low, high string) (*search, error) {
	byState, err := catalog.NewExtendedFilter(keysAt(keys, dicom.ProcedureStepState), how)
	return &search{
		svc: svc, table: workitemTable, indexes: workitemIndexes, keys: keys, how: how, low: low, high: high,
		keep: func(state string) bool { return byState.MatchText(dicom.ProcedureStepState, state) },
	}, err
}

// searchEntries returns the search for a query's worklist entries, finished ones included.
func (svc *Service) searchEntries(keys []catalog.Key, how catalog.Extended, low, high string) (*search, error) {
	s := &search{svc: svc, table: worklistTable, indexes: entryIndexes, keys: keys, how: how, low: low, high: high}
	asked := keysAt(keys, dicom.ScheduledProcedureStepSequence, dicom.Modality)
	byModality, err := catalog.NewExtendedFilter(asked, how)
	s.keep = func(class string) bool {
		is := strings.Split(class[len(classOpen):], "|")
		if len(asked) != 1 || len(is) != 2 || byModality.MatchText(dicom.Modality, is[0]) {
			return true
		}
		_, offered := choose(asked[0], strings.Split(is[1], `\`))
		return offered
	}
	return s, err
}
