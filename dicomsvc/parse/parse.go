// Package parse reads the values that people type. Commands, the configuration and the admin API
// share one parser for each kind of value.
//
// An ordinary form of a value, such as one pasted with spaces around it, gives the same result as
// the clean form. An ambiguous form gives an error that names the cause and the fix. The caller
// adds the name of the flag or setting to the error.
package parse

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Trim removes spaces of every kind and invisible characters, such as a byte order mark, from both
// ends of text.
func Trim(text string) string {
	return strings.TrimFunc(text, func(r rune) bool { return r == 0 || unicode.IsSpace(r) || unicode.Is(unicode.Cf, r) })
}

// plain trims text and replaces typographic spaces and dashes inside it by their ASCII forms.
func plain(text string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case unicode.IsSpace(r):
			return ' '
		case unicode.Is(unicode.Pd, r), r == '\u2212':
			return '-'
		case unicode.Is(unicode.Cf, r):
			return -1
		}
		return r
	}, Trim(text))
}

// ID reads a patient ID, an issuer or an accession number. Spaces around it are dropped, as DICOM
// drops them (PS3.5 §6.2). Case matters. An empty ID is an error. Errors never quote the ID.
func ID(text string) (string, error) {
	id := Trim(text)
	switch {
	case id == "":
		return "", errors.New("the ID is empty or has only spaces")
	case !utf8.ValidString(id):
		return "", errors.New("the ID is not UTF-8: set the terminal's encoding to UTF-8")
	}
	return id, nil
}

// issuerMark stands between a patient ID and its issuer, as in HL7's type CX.
const issuerMark = "^^^"

// Patient reads ID or ID^^^ISSUER, and returns it in the same form without stray spaces.
// Further HL7 components stay: see Identifier.
func Patient(text string) (string, error) {
	if cxRepeats.MatchString(text) {
		return "", errors.New("the value has several IDs, joined by ~: give one of them")
	}
	id, issuer, hasIssuer := strings.Cut(text, issuerMark)
	id, err := ID(id)
	if err != nil || !hasIssuer {
		return id, err
	}
	return id + issuerMark + Trim(issuer), nil
}

// UID reads a UID. It is lenient, because the archive also stores UIDs that break PS3.5 §9.1: long
// ones, and ones with letters, leading zeros or a trailing dot. Quotes, the brackets of a DICOM
// dump and the prefix urn:oid: are dropped.
func UID(text string) (string, error) {
	uid := Trim(strings.TrimPrefix(Trim(strings.Trim(Trim(text), `"'[]“”‘’`)), "urn:oid:"))
	if uid == "" {
		return "", errors.New("the UID is empty: want one such as 1.2.840.113619.2.55")
	}
	for _, r := range uid {
		if r <= ' ' || r > '~' || strings.ContainsRune(`,\*?`, r) {
			return "", fmt.Errorf("%.80q is not a UID, because it contains %+q: want a single UID such as 1.2.840.113619.2.55", uid, r)
		}
	}
	if Trim(strings.Trim(uid, `"'[]`)) != uid || strings.HasPrefix(uid, "urn:oid:") {
		return UID(uid)
	}
	return uid, nil
}

// List splits text at commas and semicolons. It trims the items and drops empty and repeated ones.
func List(text string) []string {
	return split(text, ",;")
}

func split(text, separators string) (items []string) {
	seen := map[string]bool{}
	for item := range strings.FieldsFuncSeq(text, func(r rune) bool { return strings.ContainsRune(separators, r) }) {
		if item = Trim(item); item != "" && !seen[item] {
			seen[item] = true
			items = append(items, item)
		}
	}
	return items
}

// Site reads the name of a site. A name that differs from a known site only in case is that site,
// and is returned in the known spelling. Any other name is returned as typed.
func Site[S ~string](text S, known ...S) (S, error) {
	name := S(plain(string(text)))
	if name == "" {
		return "", errors.New("the name of the site is empty")
	}
	if slices.Contains(known, name) {
		return name, nil
	}
	var match S
	for _, site := range known {
		if !strings.EqualFold(string(site), string(name)) {
			continue
		}
		if match != "" && match != site {
			return "", fmt.Errorf("site %q could be %q or %q: type one of these exactly", name, match, site)
		}
		match = site
	}
	if match != "" {
		return match, nil
	}
	return name, nil
}
