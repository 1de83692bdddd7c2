package deid

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"osteon/dicomsvc/dicom"
	"osteon/raft/studyindex"
)

// This file finds the patient's own name, numbers, birth date and age in the text that a profile keeps.

// clues are phrases in the form of phrase.
type clues []string

// The attributes from which the clues come.
var (
	nameTags   = []dicom.Tag{dicom.PatientName, dicom.OtherPatientNames, dicom.PatientBirthName, dicom.PatientMotherBirthName}
	numberTags = []dicom.Tag{dicom.PatientID, dicom.OtherPatientIDs, dicom.AccessionNumber, dicom.AdmissionID}
	clueTags   = slices.Concat(nameTags, numberTags, []dicom.Tag{dicom.PatientBirthDate, dicom.PatientAge})
	// Corrections keep the former values in the last two.
	clueSequences = []dicom.Tag{dicom.OtherPatientIDsSequence, dicom.OriginalAttributesSequence, dicom.ModifiedAttributesSequence}
)

var (
	dateForms = []string{
		"20060102", "02012006", "01022006", "2006 01 02", "2006 1 2", "02 01 2006", "01 02 2006", "2 1 2006", "1 2 2006", "02 01 06", "01 02 06",
		"02 Jan 2006", "2 Jan 2006", "2 January 2006", "Jan 2 2006", "January 2 2006",
	}
	ageForms = []string{"# y", "# yo", "# yr", "# yrs", "# year", "# years", "# j", "# jahre", "# ans", "# anos", "age #", "aged #", "alter #", "edad #"}
)

// cluesIn returns the clues of the attributes that the profile does not keep, and the patient's ages in years.
func (c *Cleaner) cluesIn(sets ...*dicom.Dataset) (list clues, ages []int) {
	date := sets[0].String(dicom.StudyDate)
	for i := 0; i < len(sets); i++ {
		d := sets[i]
		hidden := func(tags ...dicom.Tag) (values []string) {
			for _, tag := range tags {
				if d.Has(tag) && c.treatmentOf(tag, vrOf(tag), place{}) != kept {
					values = append(values, d.Strings(tag)...)
				}
			}
			return values
		}
		for _, name := range hidden(nameTags...) {
			list.addName(name)
		}
		for _, number := range hidden(numberTags...) {
			list.add(numberRunesMin, number)
			list.add(numberRunesMin, strings.TrimLeft(number, "0"))
		}
		for _, born := range hidden(dicom.PatientBirthDate) {
			list.addDate(born)
		}
		ages = append(ages, agesIn(d, date)...)
		for _, tag := range clueSequences {
			sets = append(sets, dicom.ItemsOf(d, tag)...)
		}
	}
	slices.Sort(ages)
	ages = slices.Compact(ages)
	for _, age := range ages {
		if age > ageYearsMax || c.treatmentOf(dicom.PatientAge, dicom.AS, place{}) != kept {
			list.addAge(age)
		}
	}
	slices.Sort(list)
	return slices.Compact(list), ages
}

// agesIn returns the age that a data set states, and the one that follows from its birth date.
func agesIn(d *dicom.Dataset, studyDate string) (years []int) {
	if stated, err := strconv.Atoi(strings.TrimSuffix(d.String(dicom.PatientAge), "Y")); err == nil {
		years = append(years, stated)
	}
	born, err1 := strconv.Atoi(studyindex.Digits(d.String(dicom.PatientBirthDate)))
	seen, err2 := strconv.Atoi(studyindex.Digits(studyDate))
	if cmp.Or(err1, err2) == nil && seen > born {
		years = append(years, (seen-born)/10000) // both are YYYYMMDD
	}
	return years
}

func (list *clues) add(runesMin int, text string) {
	if p := phrase(text); p != " " && runesIn(p) >= runesMin {
		*list = append(*list, p)
	}
}

func isNumber(word string) bool { return strings.Trim(word, " 0123456789") == "" }

// addName adds the family, given and middle names in all their spellings, and their longer words. A name with
// a number, such as LUNG-01-0003, is the code of a trial, and counts only as a whole.
func (list *clues) addName(name string) {
	for group := range strings.SplitSeq(name, "=") {
		parts := append(strings.Split(group, "^"), "", "")[:3]
		for _, part := range append(parts, parts[0]+parts[1], parts[1]+parts[0]) {
			for _, words := range studyindex.Spellings(part) {
				whole := strings.Join(words, "")
				list.add(nameRunesMin, whole)
				if slices.ContainsFunc(words, isNumber) {
					continue
				}
				for _, word := range words {
					list.add(nameRunesMin+1, word)
				}
			}
		}
	}
}

func (list *clues) addDate(value string) {
	if date, err := time.Parse("20060102", studyindex.Digits(value)); err == nil {
		for _, form := range dateForms {
			*list = append(*list, " "+strings.ToLower(date.Format(form))+" ")
		}
	}
}

func (list *clues) addAge(years int) {
	number := strconv.Itoa(years)
	*list = append(*list, " "+strings.Repeat("0", max(0, 3-len(number)))+number+" y ")
	for _, form := range ageForms {
		*list = append(*list, " "+strings.Replace(form, "#", number, 1)+" ")
	}
}

// phrase returns the folded words of a text, each between spaces. Digits and letters are different words.
// In a script that has no spaces, each character is a word.
func phrase(text string) string {
	const gap, letter, digit, sign = 0, 1, 2, 3
	b, last := make([]byte, 0, len(text)+2), gap
	for _, r := range studyindex.Fold(text) {
		kind := gap
		switch {
		case unicode.IsDigit(r):
			kind = digit
		case r >= utf8.RuneSelf && unicode.In(r, unicode.Han, unicode.Hiragana, unicode.Katakana, unicode.Hangul, unicode.Thai):
			kind = sign
		case unicode.IsLetter(r), unicode.IsMark(r):
			kind = letter
		}
		if kind != gap && (kind != last || kind == sign) {
			b = append(b, ' ')
		}
		if last = kind; kind != gap {
			b = utf8.AppendRune(b, r)
		}
	}
	return string(append(b, ' '))
}

func runesIn(phrase string) int { return utf8.RuneCountInString(phrase) - strings.Count(phrase, " ") }

// structural are the attributes without which the content of a report cannot be read.
var structural = []dicom.Tag{dicom.ValueType, dicom.RelationshipType, dicom.GraphicType}

// blank replaces the text of an element of d that has a clue. Of several defined terms it replaces only that one.
func (w *walk) blank(d *dicom.Dataset, el *dicom.Element, vr dicom.VR, at place) {
	if !w.gives(d, el, vr, at) {
		return
	}
	whole := text(el)
	rest := eachValue(whole, func(value string) string {
		if w.gives(d, &dicom.Element{Tag: el.Tag, Value: []byte(value)}, vr, at) {
			return dummyOf(vr)
		}
		return value
	})
	if vr != dicom.CS || !strings.Contains(rest, dummyOf(vr)) {
		rest = dummyOf(vr)
	}
	setText(el, vr, rest)
}

// gives reports whether an element of d has a clue. Text that is too long to be read counts as having one.
func (w *walk) gives(d *dicom.Dataset, el *dicom.Element, vr dicom.VR, at place) bool {
	isOpaque := vr == dicom.UN
	switch {
	case !vr.IsText() && !isOpaque && vr != dicom.CS && vr != dicom.AE && vr != dicom.UR,
		slices.Contains(fixed, el.Tag), slices.Contains(structural, el.Tag), slices.Contains(clueTags, el.Tag), el.Tag.IsPrivateCreator():
		return false
	case el.Bulk != nil:
		return !isOpaque
	}
	value := string(el.Value)
	if strings.ContainsFunc(value, func(r rune) bool { return r >= utf8.RuneSelf || r == '\x1b' }) {
		decoded := &dicom.Dataset{Elements: []dicom.Element{{Tag: dicom.TextValue, VR: dicom.UT, Value: el.Value}}}
		dicom.NameCharset(decoded, cmp.Or(d.Charset(), w.charset))
		value = decoded.String(dicom.TextValue)
	}
	// Short names such as Hu, Ma and Ge are also units, terms and makers.
	isTerm := isOpaque || vr == dicom.CS || at.sequence == dicom.MeasurementUnitsCodeSequence ||
		el.Tag == dicom.Manufacturer || el.Tag == dicom.RescaleType || el.Tag == dicom.CodeValue || el.Tag == dicom.CodingSchemeDesignator
	text := phrase(strings.ReplaceAll(value, "\x00", " "))
	if strings.ContainsAny(value, "'’") { // folding joins O'Brien, but also the name and the s of a possessive
		text += phrase(strings.NewReplacer("'", " ", "’", " ").Replace(value))
	}
	return slices.ContainsFunc(w.clues, func(clue string) bool {
		return strings.Contains(text, clue) && (!isTerm || runesIn(clue) >= termRunesMin)
	})
}
