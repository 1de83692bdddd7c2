package linkage

import (
	"path"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/mozillazg/go-unidecode"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/unicode/norm"

	"osteon/dicomsvc/dicom"
)

// This file reads a description, and takes its placeholders out.

// These bound the work for one name. DICOM allows three groups of 64 characters.
const nameBytesMax, groupsMax, wordsMax = 1024, 3, 8

// A description is a Person as it is compared.
type description struct {
	names   []name // one for each script; none if the name is a placeholder
	whole   string // all words, placeholders included
	text    string
	isAlias bool
	// born is YYYYMMDD, or the year alone if the day is a guess. stated is the date as it was given.
	born, stated  string
	isFirstOfYear bool // and the hospital does not use that date as a placeholder
	sex, seen     string
}

// A name is one component group. Its words are in Latin letters, except those of ideographs.
type name struct {
	family, given []string
	script        script
	letters       string // in their own script
	generation    string
	isNewborn     bool
	isKorean      bool
}

type script uint8

const (
	latin      script = iota
	alphabet          // Cyrillic or Greek
	consonants        // Arabic or Hebrew
	syllables         // kana or Hangul
	ideographs
	otherScript
)

func words(list string) []string { return strings.Fields(list) }

var (
	// Hospitals use aliasWords for patients whom they have not identified, and blankWords for none.
	aliasWords = words(`unknown unidentified unk unkn trauma polytrauma emergency schockraum unbekannt unbekannte
		unbekannter notfall inconnu inconnue desconocido desconocida onbekend sconosciuto sconosciuta`)
	blankWords = words(`noname anonymous anonym anonymized anonymised`)
	// A name of guessedWords alone is an alias if its birth date is a guess.
	guessedWords = words(`doe john jane nn n x xx xxx male female patient alfa alpha bravo charlie delta echo foxtrot golf
		hotel india juliet juliett kilo lima mike november oscar papa quebec romeo sierra tango uniform victor whiskey
		xray yankee zulu`)
	newbornWords = words(`baby babyboy babygirl boy girl newborn infant twin triplet neugeborenes saugling saeugling
		zwilling bebe neonato neonata`)
	titles      = words(`dr prof med dent phd md mr mrs ms miss mme mlle herr frau dipl ing`)
	generations = map[string]string{
		"jr": "jr", "jun": "jr", "junior": "jr", "ii": "jr", "sr": "sr", "sen": "sr", "senior": "sr", "iii": "iii", "iv": "iv",
	}
	silent = strings.NewReplacer("'", "", "`", "", "’", "", "\uFFFD", "?", "ь", "", "ъ", "", "ة", "a")
	flat   = strings.NewReplacer("^", " ", ",", " ", "/", " ", "[", " ", "]", " ", `\`, " ")
)

func (r Rule) read(p Person) description {
	d := description{text: p.Name, stated: dateOf(p.BirthDate), seen: dateOf(p.Seen)}
	d.born = r.birthOf(d.stated)
	d.isFirstOfYear = d.stated > "19010101" && strings.HasSuffix(d.stated, "0101") && !slices.Contains(r.Dates, d.stated) && !slices.Contains(r.Dates, "0101")
	if sex := strings.ToUpper(strings.TrimSpace(p.Sex)); sex == "F" || sex == "M" {
		d.sex = sex
	}
	isGuessed, isBlank := len(d.born) < len("YYYYMMDD"), false
	text, _, _ := strings.Cut(p.Name[:min(len(p.Name), nameBytesMax)], `\`)
	for _, group := range strings.SplitN(fold(text), "=", groupsMax) {
		n := readName(group)
		all := slices.Concat(n.family, n.given)
		d.whole += n.letters
		d.isAlias = d.isAlias || hasAny(all, aliasWords) || isGuessed && isMadeUp(all) || r.names(group)
		isBlank = isBlank || hasAny(all, blankWords)
		if strings.Trim(strings.Join(all, ""), "?") != "" {
			d.names = append(d.names, n)
		}
	}
	if d.isAlias || isBlank {
		d.names = nil
	}
	return d
}

// fold also mends UTF-8 that a device has read as Latin-1.
func fold(text string) string {
	for _, wrong := range []*charmap.Charmap{charmap.ISO8859_1, charmap.Windows1252} {
		if !strings.ContainsAny(text, "ÃÄÅ") {
			break
		}
		if right, err := wrong.NewEncoder().String(text); err == nil && utf8.ValidString(right) {
			text = right
			break
		}
	}
	return dicom.FoldName(norm.NFKC.String(text))
}

// names reports whether a folded group is one of the hospital's aliases.
func (r Rule) names(group string) bool {
	tidy := func(text string) string { return strings.Join(strings.Fields(flat.Replace(text)), " ") }
	return slices.ContainsFunc(r.Aliases, func(pattern string) bool {
		is, _ := path.Match(tidy(fold(pattern)), tidy(group)) // tidy leaves no faulty pattern
		return is
	})
}

func withoutNumber(word string) string { return strings.TrimRight(word, "0123456789") }

func hasAny(list, wanted []string) bool {
	return slices.ContainsFunc(list, func(word string) bool { return slices.Contains(wanted, withoutNumber(word)) })
}

func isMadeUp(list []string) bool {
	return slices.Contains(list, "doe") || len(list) > 0 && !slices.ContainsFunc(list, func(word string) bool {
		return withoutNumber(word) != "" && !slices.Contains(guessedWords, withoutNumber(word))
	})
}

func readName(group string) (n name) {
	n.script = scriptOf(group)
	n.isKorean = strings.ContainsFunc(group, func(r rune) bool { return unicode.Is(unicode.Hangul, r) })
	if !strings.Contains(group, "^") {
		group = strings.Replace(group, ",", "^", 1)
	}
	parts := append(strings.SplitN(group, "^", 5), "", "", "", "")
	n.family, n.given = n.split(parts[0]), n.split(parts[1]+" "+parts[2])
	for _, word := range n.split(parts[4]) {
		n.generation += generations[word]
	}
	n.family, n.given = n.tidy(n.family), n.tidy(n.given)
	if len(n.given) > 1 { // most Vietnamese have one of these, before or after their name
		if rest := slices.DeleteFunc(slices.Clone(n.given), func(word string) bool { return word == "van" || word == "thi" }); len(rest) > 0 {
			n.given = rest
		}
	}
	n.isNewborn = hasAny(n.given, newbornWords) || len(n.family) > 1 && hasAny(n.family, newbornWords) ||
		slices.ContainsFunc(n.given, func(word string) bool { // as in JANESGIRL
			return strings.HasSuffix(word, "sboy") || strings.HasSuffix(word, "sgirl")
		})
	return n
}

// split returns the words of a component. A question mark stands for a letter that a device has lost.
func (n *name) split(component string) []string {
	list := strings.FieldsFunc(silent.Replace(component), func(r rune) bool { return r != '?' && !unicode.In(r, unicode.L, unicode.N, unicode.M) })
	list, n.letters = list[:min(len(list), wordsMax)], n.letters+strings.Join(list, "")
	for i := 0; i < len(list) && n.script != ideographs && n.script != otherScript; i++ {
		list[i] = romanized(list[i])
	}
	return slices.DeleteFunc(list, func(word string) bool { return word == "" })
}

// tidy takes titles and suffixes out of a component, unless they are all that it has.
func (n *name) tidy(list []string) []string {
	var kept []string
	for i, word := range list {
		switch isOnly := len(kept) == 0 && i == len(list)-1; {
		case generations[word] != "" && i > 0 && i == len(list)-1 && word != "jun" && word != "sen": // also syllables
			n.generation = generations[word]
		case isOnly || !slices.Contains(titles, word):
			kept = append(kept, word)
		}
	}
	return kept
}

// modernGreek follows ELOT 743, as passports do. The library spells these letters as in ancient Greek.
var modernGreek = strings.NewReplacer("αυ", "av", "αύ", "av", "ευ", "ev", "εύ", "ev", "ου", "ou", "ού", "ou",
	"γγ", "ng", "β", "v", "η", "i", "ή", "i", "υ", "y", "ύ", "y", "φ", "f", "χ", "ch")

func romanized(word string) string {
	return strings.Map(func(r rune) rune {
		if r == '?' || unicode.IsLetter(r) || unicode.IsDigit(r) {
			return unicode.ToLower(r)
		}
		return -1
	}, unidecode.Unidecode(modernGreek.Replace(strings.ToLower(word))))
}

func scriptOf(group string) (s script) {
	for _, r := range group {
		switch {
		case r < 0x80 || !unicode.IsLetter(r) || unicode.In(r, unicode.Latin, unicode.Common):
		case unicode.In(r, unicode.Cyrillic, unicode.Greek):
			s = max(s, alphabet)
		case unicode.In(r, unicode.Arabic, unicode.Hebrew):
			s = max(s, consonants)
		case unicode.In(r, unicode.Hiragana, unicode.Katakana, unicode.Hangul):
			s = max(s, syllables)
		case unicode.Is(unicode.Han, r):
			s = max(s, ideographs)
		default:
			s = otherScript
		}
	}
	return s
}
