package linkage

import (
	"regexp"
	"strings"
	"unicode/utf8"
)

// This file tells two spellings of one word from two words. A family name may differ by any slip. A
// given name may differ only where the result is unlikely to be a name, because twins get close ones.

// A spelling holds the scripts from which two words come, the lower one first.
type spelling struct{ first, second script }

func (s spelling) isTranscribed() bool { return s.first != s.second }

// isExact reports whether each character is a whole syllable or word, so that no slip is small.
func (s spelling) isExact() bool { return s.first >= syllables }

func shorterFirst(a, b string) (string, string) {
	if len(a) > len(b) || len(a) == len(b) && a > b {
		return b, a
	}
	return a, b
}

func (s spelling) compareFamilyWords(a, b string) level {
	a, b = shorterFirst(a, b)
	x, y := plainly(a), plainly(b)
	switch {
	case a == b:
		return familyEqual
	case s.isExact():
		if s.first == ideographs && romanized(a) == romanized(b) { // a simplified or an older form
			return familySlip
		}
	case strings.ContainsAny(a+b, "0123456789"):
	case x == y, fitsLost(a, b), fitsLost(b, a):
		return familyEqual
	case len(b) < 6 && !s.isTranscribed() && pinyin.MatchString(a) && pinyin.MatchString(b) && a[0] != b[0] && loosely(a) != loosely(b):
	case len(b) > 3 && (editOf(a, b).kind != noEdit || editOf(x, y).kind != noEdit),
		len(a) >= 5 && strings.HasPrefix(b, a),
		loosely(a) == loosely(b),
		(s.isTranscribed() || len(skeleton(a)) >= 5) && skeleton(a) == skeleton(b):
		return familySlip
	}
	return familyOther
}

func (s spelling) compareGivenWords(a, b string) level {
	a, b = shorterFirst(a, b)
	x, y := plainly(a), plainly(b)
	switch e := editOf(a, b); {
	case a == b && len(a) > 1:
		return givenEqual
	case s.isExact() || strings.ContainsAny(a+b, "0123456789"):
		if a == b {
			return givenEqual
		}
	case len(a) == 1:
		if a[0] == b[0] || s.isTranscribed() && opening(a) == opening(b) {
			return givenInitial
		}
	case fitsLost(a, b), fitsLost(b, a):
		return givenEqual
	case !s.isTranscribed() && pinyin.MatchString(a) && pinyin.MatchString(b) && (len(b) < 5 || strings.HasSuffix(a, "ng")):
		if undoubled(a) == undoubled(b) { // any other letter makes another Chinese name
			return givenEqual
		} else if e.kind != noEdit {
			return givenNear
		}
	case x == y, len(a) > 3 && strings.Replace(x, "j", "i", 1) == strings.Replace(y, "j", "i", 1):
		return givenEqual
	case s.isTranscribed() && loosely(a) == loosely(b), s.second == syllables && plainRomaji(a) == plainRomaji(b):
		return givenEqual
	case s.isTranscribed() && s.second <= consonants && skeleton(a) == skeleton(b) && (s.second == consonants || opening(a) == opening(b)):
		if s.second == consonants && (lacksVowel(a, b) || lacksVowel(b, a)) {
			return givenNear
		}
		return givenSlip
	case e.isSlip(a, b):
		return givenSlip
	case strings.HasPrefix(b, a) && len(a) == 2 && len(b) > 4 && !strings.HasSuffix(b, "ng"):
		return givenInitial
	case isNickname(a, b), strings.HasPrefix(b, a) && (len(a) >= 3 && len(b)-len(a) > 3 || len(a) >= 4 && len(b)-len(a) > 2):
		return givenShort
	case strings.HasPrefix(b, a) && len(a) >= 3 && b != a+"g":
		return givenEnding
	case e.kind != noEdit || editOf(x, y).kind != noEdit || strings.HasPrefix(b, a):
		return givenNear
	}
	return givenOther
}

var longI, longU, anyU = regexp.MustCompile(`.(y|ee|[ae]i)`), regexp.MustCompile(`(w|oo|ou)[^aeiouwy]$`), regexp.MustCompile(`[ouw][^aeiouwy]$`)

// lacksVowel reports whether a has a long vowel that b lacks. Arabic and Hebrew write only those, and they
// tell Hasan from Husayn.
func lacksVowel(a, b string) bool {
	return longI.MatchString(a) && !strings.ContainsAny(b[1:], "eiy") || longU.MatchString(a) && !anyU.MatchString(b)
}

// fitsLost reports whether a is b, apart from letters for which a device has put question marks.
func fitsLost(a, b string) bool {
	lost := strings.Count(a, "?")
	if lost == 0 || 2*lost > len(a) || !utf8.ValidString(a) {
		return false
	}
	pattern := strings.NewReplacer(`\?\?`, ".{1,2}", `\?`, ".{1,2}").Replace(regexp.QuoteMeta(a))
	fits, _ := regexp.MatchString("^"+pattern+"$", b) // it is quoted
	return fits
}

var (
	equalSounds = strings.NewReplacer("ae", "a", "oe", "o", "ue", "u", "ph", "f", "th", "t", "ck", "k", "ch", "ch", "ce", "ce", "ci", "ci",
		"c", "k", "x", "ks", "y", "i", "w", "v", "zh", "zh", "z", "s", "ou", "u", "oo", "u", "ee", "i", "kh", "h")
	looseSounds = strings.NewReplacer("shch", "s", "sch", "s", "tsch", "s", "ch", "s", "sh", "s", "zh", "s", "ts", "s", "tz", "s", "z", "s",
		"ph", "b", "f", "b", "p", "b", "v", "b", "t", "d", "kh", "", "h", "", "k", "g", "c", "g", "q", "g", "x", "gs", "r", "l",
		"eo", "u", "eu", "u", "ee", "i", "o", "u", "w", "u", "y", "i", "j", "s")
	hardSounds = strings.NewReplacer("schtsch", "s", "shch", "s", "tsch", "s", "sch", "s", "ch", "s", "sh", "s", "zh", "s", "ts", "s", "tz", "s",
		"z", "s", "ph", "f", "v", "f", "b", "f", "w", "", "kh", "s", "c", "k", "q", "k", "x", "ks", "dh", "d")
	pinyin = regexp.MustCompile(`^(([zcs]h|[b-df-hj-np-tw-z])[aeiou]{1,3}(ng?)?){1,2}$`)
	// odd finds letters that hardly any name has in a row.
	odd = regexp.MustCompile(`^[^aeiouy]{2}|[^aeiouy]{3}|[aeiou]{3}|[^aeiouy]{2}$|q[^ui]|[bdfgjkpqtvwxz][bcdfgjkmnpqtvwx]`)
)

// plainly returns a word without the differences that cannot be heard.
func plainly(word string) string {
	if word = equalSounds.Replace(word); len(word) > 1 {
		word = word[:1] + strings.ReplaceAll(word[1:], "j", "i")
	}
	if n := len(word); n > 3 && word[n-1] == 'h' && isVowel(word[n-2]) {
		word = word[:n-1]
	}
	if n := len(word); n > 3 && word[n-1] == 'd' {
		word = word[:n-1] + "t"
	}
	return undoubled(word)
}

// loosely also joins the sounds that transcriptions of one script spell in several ways.
func loosely(word string) string { return undoubled(looseSounds.Replace(word)) }

// skeleton returns the consonants that all transcriptions keep.
func skeleton(word string) string {
	return undoubled(strings.Map(func(r rune) rune {
		if strings.ContainsRune("aeiouyjh", r) {
			return -1
		}
		return r
	}, hardSounds.Replace(word)))
}

// opening returns the first sound of a word, after a glide: Yelena and Elena begin alike.
func opening(word string) byte {
	if len(word) > 1 && strings.IndexByte("ijyh", word[0]) >= 0 && isVowel(word[1]) {
		word = word[1:]
	}
	return (loosely(word) + "h")[0]
}

func undoubled(word string) string {
	b := make([]byte, 0, len(word))
	for i := range len(word) {
		if i == 0 || word[i] != word[i-1] {
			b = append(b, word[i])
		}
	}
	return string(b)
}

func isVowel(c byte) bool { return strings.IndexByte("aeiouy", c) >= 0 }

// An edit is the one change that turns a word into another.
type edit struct {
	kind editKind
	at   int
}

type editKind uint8

const (
	noEdit editKind = iota // none, or more than one
	replaced
	inserted
	swapped
)

func editOf(a, b string) (e edit) {
	for len(a) > 0 && len(b) > 0 && a[0] == b[0] {
		a, b, e.at = a[1:], b[1:], e.at+1
	}
	for len(a) > 0 && len(b) > 0 && a[len(a)-1] == b[len(b)-1] {
		a, b = a[:len(a)-1], b[:len(b)-1]
	}
	switch {
	case len(a)+len(b) == 1:
		e.kind = inserted
	case len(a) == 1 && len(b) == 1:
		e.kind = replaced
	case len(a) == 2 && len(b) == 2 && a[0] == b[1] && a[1] == b[0]:
		e.kind = swapped
	}
	return e
}

// isSlip reports whether the edit of the given name a into the longer b is a typing error. Maria and
// Marta, Lara and Laura, or Jayden and Kayden are not.
func (e edit) isSlip(a, b string) bool {
	if e.kind == noEdit || e.at == 0 || len(b) < 4 {
		return false
	}
	isLast, isOdd := e.at == len(b)-1, len(odd.FindAllString(a, -1)) != len(odd.FindAllString(b, -1))
	switch {
	case e.kind == swapped:
		return true
	case isLast:
		return isOdd && !isVowel(b[e.at]) && (e.kind == inserted || !isVowel(a[e.at]))
	case e.kind == inserted:
		return isOdd || len(b) > 7
	}
	isVowels := isVowel(a[e.at]) && isVowel(b[e.at])
	return isOdd || !isVowels && (len(b) > 7 || len(b) > 4 && areNeighbours(a[e.at], b[e.at]))
}

// areNeighbours reports whether two letters lie next to each other on a keyboard.
func areNeighbours(a, b byte) bool {
	const rows = "qwertyuiop asdfghjkl zxcvbnm tzu yx qaz wsx edc rfv tgb yhn ujm ik ol wa esz rdx tfc ygv uhb ijn okm pl"
	return strings.Contains(rows, string([]byte{a, b})) || strings.Contains(rows, string([]byte{b, a}))
}
