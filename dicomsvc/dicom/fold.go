package dicom

import (
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/cases"
	"golang.org/x/text/unicode/norm"
	"golang.org/x/text/unicode/rangetable"
)

// FoldName returns s as person names are compared: case folded, Latin, Greek and Cyrillic accents stripped, in Unicode normal form C, runs of
// spaces as one, no spaces around ^ and = and no empty components at the end of a group (PS3.5 6.2.1). Wildcards pass unchanged.
func FoldName(s string) string {
	if isASCII(s) {
		return tidyName(strings.ToLower(s))
	}
	var folded strings.Builder
	from := 0
	for i, r := range s {
		if !unicode.Is(foldable, r) {
			folded.WriteString(foldLetters(s[from:i]))
			from = i + utf8.RuneLen(r)
			folded.WriteRune(r)
		}
	}
	return tidyName(folded.String() + foldLetters(s[from:]))
}

// foldable has the characters of Unicode 15. Later ones stay as they are, because stored keys hold
// folded names, and must not change with the version of Go.
var foldable = rangetable.Assigned("15.0.0")

func foldLetters(s string) string {
	s = strings.Map(func(r rune) rune {
		if r >= 0x300 && r <= 0x36F {
			return -1
		}
		return r
	}, norm.NFD.String(s))
	return norm.NFC.String(cases.Fold().String(s))
}

// tidyName drops what is not significant in a name.
func tidyName(s string) string {
	b := make([]byte, 0, len(s))
	for i := range len(s) {
		c := s[i]
		switch {
		case c == 0:
			continue
		case c == ' ':
			if len(b) == 0 || b[len(b)-1] == ' ' || b[len(b)-1] == '^' || b[len(b)-1] == '=' {
				continue
			}
		case c == '^' || c == '=' || c == '\\':
			b = trimEnd(b, c != '^')
		}
		b = append(b, c)
	}
	return string(trimEnd(b, true))
}

// trimEnd drops spaces at the end of b and, at the end of a group, the delimiters of empty components.
func trimEnd(b []byte, group bool) []byte {
	for len(b) > 0 && (b[len(b)-1] == ' ' || group && b[len(b)-1] == '^') {
		b = b[:len(b)-1]
	}
	return b
}
