package fhir

import (
	"slices"
	"strings"
	"time"
	"unicode"

	"osteon/dicomsvc/dicom"
	"osteon/raft/catalog"
	"osteon/raft/studyindex"
)

// This file searches for patients by name, birth date and sex.

var nameParams = []string{"family", "name", "given"}

// stringTests holds the comparison for each modifier of a string parameter. Without a modifier, the
// value must begin a word, in one of the spellings of the console's search.
var stringTests = map[string]func(have, want string) bool{
	"": func(have, want string) bool {
		return strings.Contains(" "+fold(have), " "+fold(want)) || studyindex.AllInName(studyindex.TypedName(want), studyindex.Searchable(have), false)
	},
	":contains": func(have, want string) bool {
		return strings.Contains(fold(have), fold(want)) || studyindex.AllInName(studyindex.TypedName(want), studyindex.Searchable(have), true)
	},
	":exact": func(have, want string) bool { return have == want },
}

func fold(name string) string { return strings.ReplaceAll(dicom.FoldName(name), "-", " ") }

func isUnspaced(r rune) bool {
	return unicode.In(r, unicode.Han, unicode.Hiragana, unicode.Katakana, unicode.Hangul)
}

// nameParts returns the parts of a DICOM name that a parameter searches.
func nameParts(pn, param string) (parts []string) {
	for _, n := range namesOf(pn) {
		switch param {
		case "family":
			parts = append(parts, n.Family)
		case "given":
			parts = append(parts, n.Given...)
		default:
			parts = slices.Concat(parts, []string{n.Family}, n.Given, n.Prefix, n.Suffix, []string{n.Text})
			if len(n.Given) > 0 { // as people type a whole name: Jane Doe, Doe Jane, 山田太郎
				parts = append(parts, n.Given[0]+" "+n.Family, n.Family+" "+n.Given[0])
				if strings.ContainsFunc(n.Family, isUnspaced) {
					parts = append(parts, n.Family+n.Given[0])
				}
			}
		}
	}
	return parts
}

func (c criteria) admitsTraits(traits catalog.Traits) bool {
	for _, param := range nameParams {
		for modifier, test := range stringTests {
			if !c.holds(param+modifier, func(t token) bool {
				parts := nameParts(traits.Name, param)
				if modifier != ":exact" { // the words may lie in different parts and groups
					parts = []string{strings.Join(parts, " ")}
				}
				matches := func(part string) bool { return test(part, t.value) }
				return fold(t.value) != "" && slices.ContainsFunc(parts, matches)
			}) {
				return false
			}
		}
	}
	return c.admits("gender", "http://hl7.org/fhir/administrative-gender", genders[traits.Sex]) &&
		c.dates["birthdate"].hold(momentOf(traits.BirthDate, "", "", time.UTC).period)
}

// patientQuery returns a query whose keys only narrow the scan. admitsTraits decides.
func (c criteria) patientQuery() *catalog.Query {
	query := &catalog.Query{Level: catalog.LevelPatient, Extended: catalog.Extended{Names: catalog.NamesAsTyped}}
	if days := c.dates["birthdate"].dicomRange(); days != "" {
		query.Keys = append(query.Keys, catalog.Key{Tag: dicom.PatientBirthDate, VR: dicom.DA, Values: []string{days}})
	}
	for _, param := range nameParams {
		for _, values := range slices.Concat(c.tokens[param], c.tokens[param+":exact"]) {
			if name := values[0].value; len(values) == 1 && len(studyindex.TypedName(name)) > 0 && !strings.ContainsAny(name, `*?=\`) {
				query.Keys = append(query.Keys, catalog.Key{Tag: dicom.PatientName, VR: dicom.PN, Values: []string{name}})
				return query
			}
		}
	}
	return query
}

func patientSortKey(key catalog.PatientKey, traits catalog.Traits, param string) string {
	switch param {
	case paramID.name:
		return patientID(key)
	case "birthdate":
		return momentOf(traits.BirthDate, "", "", time.UTC).text
	}
	return fold(strings.Join(nameParts(traits.Name, param), " "))
}
