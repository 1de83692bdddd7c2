package catalog

import (
	"slices"
	"strings"

	"osteon/dicomsvc/dicom"
)

// This file holds the rule by which Apply compares people in edition 6. It must never change. From
// EditionVerdicts on, the log carries the verdicts of a Rule.

// Traits describe a person, in DICOM's notation. Any of them may be empty.
type Traits struct{ Name, BirthDate, Sex string }

// TraitsIn returns the traits in a data set.
func TraitsIn(d *dicom.Dataset) Traits {
	return Traits{d.String(dicom.PatientName), d.String(dicom.PatientBirthDate), d.String(dicom.PatientSex)}
}

// TraitsOf returns the traits in a patient's attribute set, as the catalog keeps it.
func TraitsOf(set []byte) Traits {
	return Traits{textOf(set, dicom.PatientName), textOf(set, dicom.PatientBirthDate), textOf(set, dicom.PatientSex)}
}

// A likeness holds traits without their placeholders.
type likeness struct {
	names     []personName // one for each script
	born, sex string
	// stated is the description as it was given, for a Rule.
	stated Exam
}

// A personName holds the folded words of a family name and a given name.
type personName struct{ words, given []string }

// Hospitals use these words in the names of patients whom they have not identified yet.
var unidentified = strings.Fields(`unknown unidentified unk noname anonymous anonym anonymized trauma emergency
	unbekannt unbekannte unbekannter notfall inconnu inconnue desconocido desconocida onbekend sconosciuto sconosciuta`)

// likenessOf takes names that the proposer has folded, so that Apply needs no Unicode table.
func likenessOf(names []string, set []byte) likeness {
	t := TraitsOf(set)
	p := newLikeness(names, t.BirthDate, t.Sex)
	p.stated.Traits = t
	return p
}

func newLikeness(names []string, born, sex string) (p likeness) {
	if born = indexDate(plainTime(dicom.DA, born)); born > "19010101" {
		p.born = born
	}
	if sex == "F" || sex == "M" {
		p.sex = sex
	}
	guessed := p.born == "" || strings.HasSuffix(p.born, "0101")
	for _, name := range names {
		parts := append(strings.SplitN(plainLetters(name), "^", 3), "")
		words := nameWords(parts[0] + " " + parts[1])
		if slices.ContainsFunc(words, func(word string) bool {
			return slices.Contains(unidentified, strings.TrimRight(word, "0123456789")) || guessed && (word == "doe" || word == "nn")
		}) {
			return likeness{}
		}
		if len(words) > 0 {
			p.names = append(p.names, personName{words, nameWords(parts[1])})
		}
	}
	return p
}

func differ(a, b string) bool { return a != "" && b != "" && a != b }

func (a likeness) contradicts(b likeness) bool {
	born, sex := differ(a.born, b.born), differ(a.sex, b.sex)
	switch {
	case len(a.names) == 0 || len(b.names) == 0:
		return false
	case born && sex: // then Mario is no slip for Maria
		return !a.anyName(b, func(x, y personName) bool { return slices.Equal(x.words, y.words) })
	case born:
		return !a.anyName(b, sameName)
	}
	return sex && !a.anyName(b, func(x, y personName) bool { return sameName(x, y) || sharedWords(x.given, y.given) > 0 })
}

// unrelated reports whether a and b have names, and these share no word.
func (a likeness) unrelated(b likeness) bool {
	return len(a.names) > 0 && len(b.names) > 0 &&
		!a.anyName(b, func(x, y personName) bool { return sameName(x, y) || sharedWords(x.words, y.words) > 0 })
}

func (a likeness) alike(b likeness) bool {
	married := func(x, y personName) bool { return sharedWords(x.given, y.given) > 0 }
	return !differ(a.born, b.born) && !differ(a.sex, b.sex) && (a.anyName(b, sameName) || a.born != "" && b.born != "" && a.anyName(b, married))
}

func (a likeness) anyName(b likeness, test func(x, y personName) bool) bool {
	return slices.ContainsFunc(a.names, func(x personName) bool {
		return slices.ContainsFunc(b.names, func(y personName) bool { return test(x, y) })
	})
}

// sameName allows for spelling, for the order of words, and for words that one name omits.
func sameName(a, b personName) bool {
	return sharedWords(a.words, b.words) == len(a.words) || sharedWords(b.words, a.words) == len(b.words) ||
		strings.Join(a.words, "") == strings.Join(b.words, "")
}

// sharedWords counts the words of a that b has, with at most one slip of the pen each.
func sharedWords(a, b []string) (n int) {
	for _, word := range a {
		if slices.ContainsFunc(b, func(other string) bool { return word == other || oneSlip([]rune(word), []rune(other)) }) {
			n++
		}
	}
	return n
}

// oneSlip reports whether one letter was added, dropped, replaced or swapped with its neighbour.
func oneSlip(a, b []rune) bool {
	if max(len(a), len(b)) < 4 {
		return false
	}
	for len(a) > 0 && len(b) > 0 && a[0] == b[0] {
		a, b = a[1:], b[1:]
	}
	for len(a) > 0 && len(b) > 0 && a[len(a)-1] == b[len(b)-1] {
		a, b = a[:len(a)-1], b[:len(b)-1]
	}
	return len(a) < 2 && len(b) < 2 || len(a) == 2 && len(b) == 2 && a[0] == b[1] && a[1] == b[0]
}

// PlaceholderID reports whether an ID stands for "none" or for an error, as NULL, #N/A, 0 and
// 999-99-9999 do.
func PlaceholderID(id string) bool {
	id = strings.ToLower(strings.TrimSpace(id))
	plain := strings.Join(strings.FieldsFunc(id, func(r rune) bool { return strings.ContainsRune(` -–—_./?*()<>[]"'`, r) }), "")
	return strings.HasPrefix(id, "#") && strings.Trim(id, "#0123456789") != "" || strings.Trim(plain, "0#") == "" ||
		len(plain) > 7 && strings.Trim(plain, "9") == "" || len(plain) > 2 && strings.Trim(plain, "x") == "" ||
		slices.Contains([]string{"null", "nil", "none", "na", "nan", `\n`, "undefined", "unknown", "unk", "unbekannt"}, plain)
}
