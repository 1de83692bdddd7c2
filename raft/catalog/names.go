package catalog

import (
	"slices"
	"strings"

	"osteon/dicomsvc/dicom"
	"osteon/raft/studyindex"
)

// This file is fuzzy matching of person names (PS3.4 §C.2.2.2.1.1): a word of the key matches a word of the name that begins with it
// or sounds like it, in any order. What it makes of a name decides keys of tableByTerm: a change takes another indexesVersion.

// NameMatching says how person names match beyond the letter. 0 is literal matching.
type NameMatching uint8

// The kinds of NameMatching, to be added up.
const (
	NamesByPrefix NameMatching = 1 << iota // a word of the key matches words that begin with it
	NamesBySound                           // a word of the key matches words that sound like it
	// NamesAsTyped adds to NamesByPrefix the spellings of the console's search, and NamesInWords lets the words
	// stand anywhere in the name. Both are for a key without wildcards and groups.
	NamesAsTyped
	NamesInWords
)

const (
	// wordsMax bounds the words of a component group that are indexed and compared; names have two to five.
	wordsMax = 12
	// soundMark begins a term that is a sound. No word holds it.
	soundMark = "~"
	// soundLeast is the length from which a sound tells names apart: Li, Lee and Lau have all the same digit.
	soundLeast = 2
)

// apostrophes are in names written or not; the wide space parts words as the narrow one does.
var apostrophes = strings.NewReplacer("'", "", "`", "", "´", "", "’", "", "　", " ")

// nameWords returns the words of a folded component group. Apostrophes belong to their word.
func nameWords(name string) []string {
	words := strings.FieldsFunc(apostrophes.Replace(name), func(r rune) bool {
		return r < 0x80 && (r < '0' || r > '9') && (r < 'a' || r > 'z') && r != '*' && r != '?'
	})
	return words[:min(len(words), wordsMax)]
}

// nameTerms returns what the index has of a study's folded names: their words and the sounds of these, ascending.
func nameTerms(names []string) []string {
	var terms []string
	for _, name := range names {
		for _, word := range nameWords(plainLetters(name)) {
			terms = append(terms, clip(word, maxIndexBytes))
			if sound := soundOf(word); len(sound) >= soundLeast {
				terms = append(terms, clip(soundMark+sound, maxIndexBytes))
			}
		}
	}
	slices.Sort(terms)
	return slices.Compact(terms)
}

// fuzzyWord is one word of a key.
type fuzzyWord struct {
	kind  NameMatching
	word  string // without the stars at its end
	open  bool   // had such stars: whatever begins with it matches
	sound string // "" where it tells nothing
	wild  *pattern
}

func fuzzyWords(folded string, kind NameMatching) []fuzzyWord {
	var out []fuzzyWord
	for _, text := range nameWords(folded) {
		w := fuzzyWord{kind: kind, word: strings.TrimRight(text, "*")}
		w.open = len(w.word) < len(text)
		if w.word == "" {
			continue
		}
		if hasWildcard(w.word) {
			p := parsePattern(text)
			w.wild = &p
		} else if sound := soundOf(w.word); kind&NamesBySound != 0 && len(sound) >= soundLeast {
			w.sound = sound
		}
		out = append(out, w)
	}
	return out
}

func (w *fuzzyWord) matches(word string) bool {
	switch {
	case w.wild != nil:
		return w.wild.match(word)
	case w.open || w.kind&NamesByPrefix != 0:
		if strings.HasPrefix(word, w.word) {
			return true
		}
	case word == w.word:
		return true
	}
	return w.sound != "" && soundOf(word) == w.sound
}

// fuzzyGroup makes a test of one component group of a key. What matches by the letter matches here too.
func fuzzyGroup(group string, kind NameMatching) func(folded string) bool {
	literal := compileGroup(foldName(group))
	words := fuzzyWords(foldName(group), kind)
	return func(folded string) bool {
		if literal(folded) {
			return true
		}
		have := nameWords(folded)
		for i := range words {
			if !slices.ContainsFunc(have, words[i].matches) {
				return false
			}
		}
		return len(words) > 0
	}
}

// typedName makes the test of NamesAsTyped. It passes all that NamesByPrefix does.
func typedName(key string, kind NameMatching) func(string) bool {
	words := studyindex.TypedName(key)
	byPrefix := compileName(key, func(group string) func(string) bool { return fuzzyGroup(group, NamesByPrefix) })
	return func(name string) bool {
		return byPrefix(name) || studyindex.AllInName(words, studyindex.Searchable(name), kind&NamesInWords != 0)
	}
}

// ranges returns where the index has what the word matches. No term lies in two of them.
func (w *fuzzyWord) ranges() []keyRange {
	ranges := []keyRange{prefixRange(appendKeyPrefix(keyOf(tableByTerm), clip(w.word, maxIndexBytes)))}
	if w.sound != "" {
		ranges = append(ranges, prefixRange(appendKeyString(keyOf(tableByTerm), clip(soundMark+w.sound, maxIndexBytes))))
	}
	return ranges
}

// first returns the term under which a walk of ranges meets names first, "" when it does not.
func (w *fuzzyWord) first(names []string) string {
	terms := nameTerms(names)
	for _, term := range terms {
		if strings.HasPrefix(term, clip(w.word, maxIndexBytes)) {
			return term
		}
	}
	if sound := clip(soundMark+w.sound, maxIndexBytes); w.sound != "" && slices.Contains(terms, sound) {
		return sound
	}
	return ""
}

// planTerms uses the index of words and sounds for the longest word of the name that a query gives.
func planTerms(q *Query) (plan, bool) {
	values := q.unique(dicom.PatientName)
	if q.Extended.Names == 0 || q.Extended.Names&NamesAsTyped != 0 || len(values) != 1 || strings.Contains(values[0], "=") {
		return plan{}, false
	}
	var best *fuzzyWord
	words := fuzzyWords(foldName(values[0]), q.Extended.Names)
	for i := range words {
		if w := &words[i]; w.wild == nil && len(w.word) > 1 && (best == nil || len(w.word) > len(best.word)) {
			best = w
		}
	}
	if best == nil {
		return plan{}, false
	}
	return plan{ranges: best.ranges(), at: 1, first: func(row *studyRow, key []byte) bool {
		have, ok := keyStringAt(key, 0)
		return ok && have == best.first(row.names)
	}}, true
}

// planWords is planTerms, also for NamesAsTyped. A search that can use the study index does not need it.
func planWords(q *Query) (plan, bool) {
	values := q.unique(dicom.PatientName)
	if q.Extended.Names != NamesAsTyped || len(values) != 1 {
		return planTerms(q)
	}
	var prefixes, parts []string
	for _, w := range studyindex.TypedName(values[0]) {
		if begin, whole := w.Beginnings(); len(begin) > 0 && len(begin[0]) <= maxIndexBytes && (prefixes == nil || len(begin[0]) > len(prefixes[0])) {
			prefixes, parts = begin, whole
		}
	}
	isBegun := func(term string) bool {
		return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(term, prefix) })
	}
	var ranges []keyRange
	last := "\x00"
	for _, term := range slices.Compact(slices.Sorted(slices.Values(slices.Concat(prefixes, parts)))) {
		switch {
		case strings.HasPrefix(term, last):
		case isBegun(term):
			ranges, last = append(ranges, prefixRange(appendKeyPrefix(keyOf(tableByTerm), term))), term
		default:
			ranges = append(ranges, prefixRange(appendKeyString(keyOf(tableByTerm), term)))
		}
	}
	return plan{ranges: ranges, at: 1, first: func(row *studyRow, key []byte) bool {
		have, ok := keyStringAt(key, 0)
		terms := nameTerms(row.names)
		i := slices.IndexFunc(terms, func(term string) bool { return isBegun(term) || slices.Contains(parts, term) })
		return ok && i >= 0 && have == terms[i]
	}}, ranges != nil
}

// soundOf returns digits for how a folded word sounds, by the rules of Postel's Cologne phonetics, which suit names of most
// European languages. Cyrillic letters count as they are transcribed; a word in
// another script has no sound.
func soundOf(word string) string {
	letters := transcribed(word)
	var digits []byte
	for i, c := range letters {
		var before, next byte
		if i > 0 {
			before = letters[i-1]
		}
		if i+1 < len(letters) {
			next = letters[i+1]
		}
		for _, d := range []byte(soundDigits(c, before, next)) {
			if len(digits) == 0 || digits[len(digits)-1] != d {
				digits = append(digits, d)
			}
		}
	}
	out := digits[:0]
	for i, d := range digits {
		if d != '0' || i == 0 {
			out = append(out, d)
		}
	}
	return string(out)
}

// soundDigits returns the digits of a letter between its neighbours, 0 for none there.
func soundDigits(c, before, next byte) string {
	in := func(b byte, set string) bool { return b != 0 && strings.IndexByte(set, b) >= 0 }
	switch c {
	case 'a', 'e', 'i', 'j', 'o', 'u', 'y':
		return "0"
	case 'b':
		return "1"
	case 'p':
		if next == 'h' {
			return "3"
		}
		return "1"
	case 'd', 't':
		if in(next, "csz") {
			return "8"
		}
		return "2"
	case 'f', 'v', 'w':
		return "3"
	case 'g', 'k', 'q':
		return "4"
	case 'c':
		if before == 0 && in(next, "ahkloqrux") || before != 0 && !in(before, "sz") && in(next, "ahkoqux") {
			return "4"
		}
		return "8"
	case 'x':
		if in(before, "ckq") {
			return "8"
		}
		return "48"
	case 'l':
		return "5"
	case 'm', 'n':
		return "6"
	case 'r':
		return "7"
	case 's', 'z':
		return "8"
	}
	return ""
}

// transcriptions are Cyrillic letters as Latin ones.
var transcriptions = map[rune]string{
	'а': "a", 'б': "b", 'в': "v", 'г': "g", 'ґ': "g", 'д': "d", 'е': "e", 'є': "e", 'ж': "z", 'з': "z", 'и': "i", 'і': "i", 'к': "k",
	'л': "l", 'м': "m", 'н': "n", 'о': "o", 'п': "p", 'р': "r", 'с': "s", 'т': "t", 'у': "u", 'ф': "f", 'х': "k", 'ц': "ts", 'ч': "ch",
	'ш': "s", 'щ': "s", 'ъ': "", 'ы': "y", 'ь': "", 'э': "e", 'ю': "u", 'я': "a",
}

// transcribed returns the letters a to z of a folded word, nil when it has one that cannot be transcribed.
func transcribed(word string) []byte {
	var letters []byte
	for _, r := range word {
		text, known := transcriptions[r]
		switch {
		case r >= 'a' && r <= 'z':
			letters = append(letters, byte(r))
		case known:
			letters = append(letters, text...)
		case r >= 0x80:
			return nil
		}
	}
	return letters
}
