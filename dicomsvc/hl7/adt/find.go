package adt

import (
	"context"
	"errors"
	"slices"
	"strings"

	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/internal/birthterm"
	"osteon/dicomsvc/parse"
	"osteon/raft/catalog"
	"osteon/raft/studyindex"
)

// candidatesMax bounds the patients that Find reads for one word.
const candidatesMax = 2000

// withoutDigraphs turns Mueller into the spelling under which Müller is indexed.
var withoutDigraphs = strings.NewReplacer("ae", "a", "oe", "o", "ue", "u", "aa", "a")

// Find returns the patients whom ADT has named, and who match each word of a typed text by their name, birth
// date or whole ID. One of the words must be that date, that ID, or begin the family name. issuers are those
// under which to look for an ID. Find checks no permission.
func Find(ctx context.Context, ring *cluster.View, text string, issuers []string) (found []Record, err error) {
	words := strings.FieldsFunc(text, func(r rune) bool { return r == ' ' || r == ',' })
	if id, typed, ok := parse.Identifier(text); ok && len(typed) > 0 {
		words, issuers = []string{id}, typed
	} else if len(parse.Days(text)) > 0 {
		words = []string{text}
	}
	var keys []catalog.PatientKey
	for _, word := range words[:min(len(words), 8)] {
		for _, issuer := range issuers {
			keys = append(keys, catalog.PatientKey{ID: word, Issuer: issuer})
		}
		folded := catalog.FoldedNames(word)[0]
		starts := slices.Compact([]string{folded, withoutDigraphs.Replace(folded)})
		for _, day := range parse.Days(word) {
			starts = append(starts, birthterm.Of(day)...)
		}
		for _, start := range starts {
			some, _, failed := Namesakes(ctx, ring, start, candidatesMax)
			keys, err = append(keys, some...), errors.Join(err, failed)
		}
	}
	seen := map[catalog.PatientKey]bool{}
	for _, key := range keys {
		r, failed := Current(ctx, ring.Records().Reader(), key)
		name := studyindex.Searchable(r.Values[dicom.PatientName])
		differs := func(word string) bool {
			return word != key.ID && !slices.Contains(parse.Days(word), r.Values[dicom.PatientBirthDate]) &&
				!studyindex.AllInName(studyindex.TypedName(word), name, false)
		}
		if err = errors.Join(err, failed); name != "" && !seen[r.Key] && !slices.ContainsFunc(words, differs) {
			found, seen[r.Key] = append(found, r), true
		}
	}
	return found, err
}
