package studyindex

import (
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/width"
)

// This file is the one rule by which a typed word matches a name or another text.

// A Word is one typed word in all its spellings.
type Word struct {
	spellings [][]string // several words if it has punctuation, as in Smith-Jones
	unspaced  bool       // of a script that puts no spaces between words
}

// Typed reads one typed word. Hiragana and katakana stand for each other.
func Typed(text string) Word {
	first, _ := utf8.DecodeRuneInString(text)
	w := Word{Spellings(text), unicode.In(first, unicode.Han, unicode.Hiragana, unicode.Katakana, unicode.Hangul, unicode.Thai)}
	if other := strings.Map(otherKana, width.Fold.String(text)); w.unspaced && other != text {
		w.spellings = append(w.spellings, Spellings(other)...)
	}
	return w
}

func otherKana(r rune) rune {
	switch {
	case r >= 'ぁ' && r <= 'ゖ':
		return r + 'ァ' - 'ぁ'
	case r >= 'ァ' && r <= 'ヶ':
		return r - 'ァ' + 'ぁ'
	}
	return r
}

// TypedName returns the words of a typed name, without those that have no letter or digit.
func TypedName(text string) (list []Word) {
	isSeparator := func(r rune) bool { return unicode.IsSpace(r) || strings.ContainsRune(",;*^=", r) }
	for field := range strings.FieldsFuncSeq(width.Fold.String(text), isSeparator) {
		if w := Typed(field); !w.IsEmpty() {
			list = append(list, w)
		}
	}
	return list
}

// IsEmpty reports whether the word is only punctuation.
func (w Word) IsEmpty() bool { return len(w.spellings) == 0 || len(w.spellings[0]) == 0 }

// InWords reports whether each part of the word begins a word of a Searchable text. If loose is set, the
// parts may stand anywhere in it.
func (w Word) InWords(text string, loose bool) bool {
spelling:
	for _, list := range w.spellings {
		for _, word := range list {
			if loose || w.unspaced {
				word = word[1:]
			}
			if !strings.Contains(text, word) {
				continue spelling
			}
		}
		return len(list) > 0
	}
	return false
}

// InName is InWords for a name, which may also be typed without its spaces: vandermeer, 山田太郎.
func (w Word) InName(name string, loose bool) bool {
	return w.InWords(name, loose) || slices.ContainsFunc(w.spellings, func(list []string) bool {
		return len(list) == 1 && joins(name, list[0], loose)
	})
}

// AllInName reports whether there are words, and each is InName.
func AllInName(words []Word, name string, loose bool) bool {
	return len(words) > 0 && !slices.ContainsFunc(words, func(w Word) bool { return !w.InName(name, loose) })
}

// joins reports whether a word, which has a space before it, is successive words of a searchable
// text. If loose is set, the last of them may be incomplete.
func joins(text, word string, loose bool) bool {
	for {
		at := strings.Index(text, word[:2])
		if at < 0 {
			return false
		}
		text = text[at+1:]
		have, want := text, word[1:]
		for ; have != "" && want != "" && (have[0] == want[0] || have[0] == ' '); have = have[1:] {
			if have[0] != ' ' {
				want = want[1:]
			}
		}
		if want == "" && (loose || have == "" || have[0] == ' ') {
			return true
		}
	}
}

// Names returns at least the studies whose patient's name the word matches. It looks up the longest part
// of each spelling.
func (w Word) Names(loose bool) (sources Clause) {
	find := Begins
	if loose || w.unspaced {
		find = Contains
	}
	for _, words := range w.spellings {
		if len(words) > 0 {
			sources = append(sources, find(Name, slices.MaxFunc(words, func(a, b string) int { return len(a) - len(b) })))
		}
	}
	return sources
}

// IsUnspaced reports whether the word is of a script that puts no spaces between words.
func (w Word) IsUnspaced() bool { return w.unspaced }

// contractions undo spelledOut.
var contractions = strings.NewReplacer("ae", "a", "oe", "o", "ue", "u", "aa", "a")

// Beginnings is for an index of the folded words of names. One of the words of a name that InName matches
// begins with one of prefixes, or is one of parts. Both are empty for a script without spaces.
func (w Word) Beginnings() (prefixes, parts []string) {
	for _, list := range w.spellings {
		if len(list) > 0 && !w.unspaced {
			word := slices.MaxFunc(list, func(a, b string) int { return len(a) - len(b) })[1:]
			prefixes = append(prefixes, word, contractions.Replace(word), strings.ReplaceAll(strings.Join(list, ""), " ", ""))
			for i := range len(word) - 1 { // a name can have both ü and ue
				if short := contractions.Replace(word[i : i+2]); len(short) == 1 {
					prefixes = append(prefixes, word[:i]+short+word[i+2:])
				}
			}
		}
	}
	for _, prefix := range prefixes {
		for i := range prefix {
			if i > 1 || i == 1 && strings.Contains("dlo", prefix[:1]) { // as in O Brien; other letters are initials
				parts = append(parts, prefix[:i])
			}
		}
	}
	return prefixes, parts
}
