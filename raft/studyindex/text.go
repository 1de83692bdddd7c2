package studyindex

import (
	"slices"
	"strings"
	"unicode"

	"golang.org/x/text/unicode/norm"
	"golang.org/x/text/width"

	"osteon/dicomsvc/dicom"
)

// The stored rows depend on this file. After a change to it, the index must be built again.

var (
	// plainLetters replaces letters that people type without their stroke, and drops apostrophes.
	plainLetters = strings.NewReplacer("ł", "l", "ø", "o", "đ", "d", "ð", "d", "ħ", "h", "ŧ", "t", "ı", "i",
		"æ", "ae", "œ", "oe", "þ", "th", "'", "", "`", "", "´", "", "’", "")
	// spelledOut writes letters as keyboards and old systems without them do.
	spelledOut = strings.NewReplacer("ä", "ae", "ö", "oe", "ü", "ue", "å", "aa", "ø", "oe")
)

// Fold removes the case, the accents and the width of a text.
func Fold(text string) string { return plainLetters.Replace(dicom.FoldName(width.Fold.String(text))) }

// words returns the words of a folded text, each with a space before it.
func words(folded string) []string {
	list := strings.FieldsFunc(folded, func(r rune) bool {
		return !unicode.IsLetter(r) && !unicode.IsNumber(r) && !unicode.IsMark(r)
	})
	for i := range list {
		list[i] = " " + list[i]
	}
	return list
}

// Spellings returns the words of a text, and its spelled-out words if they differ: Müller is
// muller and mueller.
func Spellings(text string) [][]string {
	list := [][]string{words(Fold(text))}
	lower := strings.ToLower(text)
	if other := spelledOut.Replace(lower); other != lower {
		list = append(list, words(Fold(other)))
	}
	return list
}

// Searchable returns the words of all spellings of a text, each with a space before it.
func Searchable(text string) string { return strings.Join(slices.Concat(Spellings(text)...), "") }

// Digits turns old forms of a date, such as 1997.03.09, into DICOM's.
func Digits(date string) string {
	return strings.Map(func(r rune) rune {
		if r < '0' || r > '9' {
			return -1
		}
		return r
	}, date)
}

// letters keeps the letters and digits of a folded text. They are decomposed, so that the letters
// of a part of a text are always a part of its letters.
func letters(folded string) string {
	return strings.Map(func(r rune) rune {
		if !unicode.IsLetter(r) && !unicode.IsNumber(r) {
			return -1
		}
		return r
	}, norm.NFD.String(folded))
}

func clip(text string, most int) string { return text[:min(len(text), most)] }

// inKey replaces the byte that ends a text in a key.
func inKey(text string) string { return strings.ReplaceAll(text, "\x00", "\x02") }
