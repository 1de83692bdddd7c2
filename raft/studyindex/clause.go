package studyindex

import (
	"slices"
	"strings"
)

// A Clause is met by the studies of any of its sources.
type Clause []Source

// A Source is a set of studies that the index can list.
type Source struct {
	field Field
	has   func(*Card) bool
	open  func(*candidates)
}

// Meets reports whether a card meets all clauses.
func Meets(c *Card, clauses []Clause) bool {
	for _, clause := range clauses {
		if !slices.ContainsFunc(clause, func(s Source) bool { return s.has(c) }) {
			return false
		}
	}
	return true
}

// Uses reports whether one of the clauses looks at a field.
func Uses(clauses []Clause, f Field) bool {
	return slices.ContainsFunc(slices.Concat(clauses...), func(s Source) bool { return s.field == f })
}

// Where is the studies whose text passes a test, for a field with a dictionary.
func Where(f Field, test func(text, original string) bool) Source {
	return inDictionary(f, "", "", test)
}

// Between is the studies whose text lies from low to the last one that begins with high, for a
// field with a dictionary.
func Between(f Field, low, high string) Source {
	return inDictionary(f, low, high, func(text, _ string) bool {
		return text != "" && text >= low && clip(text, len(high)) <= high
	})
}

func inDictionary(f Field, low, high string, test func(text, original string) bool) Source {
	has := func(c *Card) bool { return test(f.split(c[f])) }
	return Source{f, has, func(c *candidates) {
		c.x.dictionary(f, low, high, forward, func(stored string, studies int) bool {
			if test(f.split(stored)) {
				prefix := keyOrder(f, inKey(stored)+"\x00")
				c.lists, c.listed = append(c.lists, list{prefix, c.period}), c.listed+studies
				c.place(prefix)
			}
			return true
		})
	}}
}

// Dated is the studies between two dates of eight digits. An empty date is no bound.
func Dated(from, to string) Source {
	p := days(from, to)
	has := func(c *Card) bool { return p.hasAge(ageOf(c[Date], "")) }
	return Source{Date, has, func(c *candidates) {
		c.lists = append(c.lists, list{keyOrder(Date, ""), p})
		c.x.dictionary(Day, from, to, forward, func(_ string, studies int) bool {
			c.listed, c.places = c.listed+studies, nil
			return c.listed < refsMax
		})
	}}
}

// Among is the studies with these UIDs.
func Among(uids map[string]bool) Source {
	return Source{UID, func(c *Card) bool { return uids[c[UID]] }, func(c *candidates) {
		for uid := range uids {
			c.uids = append(c.uids, uid)
		}
	}}
}

// Begins is the studies whose ID, Accession or StudyID begins with a folded text. For Name, the text
// may begin at any word, and only letters and digits count.
func Begins(f Field, text string) Source {
	if f != Name {
		has := func(c *Card) bool { return strings.HasPrefix(c[f], text) || f == Accession && AlsoBegins(text).has(c) }
		return Source{f, has, func(c *candidates) {
			if c.addPrefix(keyOrder(f, inKey(text))); f == Accession {
				AlsoBegins(text).open(c)
			}
		}}
	}
	if text = letters(text); text == "" {
		return Dated("", "")
	}
	has := func(c *Card) bool {
		for rest := c[Name]; rest != ""; _, rest, _ = strings.Cut(rest[1:], " ") {
			if strings.HasPrefix(letters(rest), text) {
				return true
			}
		}
		return false
	}
	return Source{f, has, func(c *candidates) { c.addPrefix(keyOf(kindWord, f, clip(text, tailBytesMax))) }}
}

// AlsoBegins is the studies with one of OtherAccessions that begins with a folded text.
func AlsoBegins(text string) Source {
	has := func(c *Card) bool { return c[OtherAccessions] != "" && strings.Contains(c[OtherAccessions], `\`+text) }
	return Source{Accession, has, func(c *candidates) { c.addPrefix(keyOf(kindWord, Accession, clip(inKey(text), tailBytesMax))) }}
}

// Contains is the studies whose Name, ID or Accession contains a folded text. For Name, only letters
// and digits count.
func Contains(f Field, text string) Source {
	plain, kinds := inKey, []byte{kindOrder, kindTail}
	if f == Name {
		plain, kinds[0] = letters, kindWord
	} else if f == Accession {
		kinds = append(kinds, kindWord)
	}
	if text = plain(text); text == "" {
		return Dated("", "")
	}
	has := func(c *Card) bool {
		return strings.Contains(plain(c[f]), text) || f == Accession && strings.Contains(plain(c[OtherAccessions]), text)
	}
	return Source{f, has, func(c *candidates) {
		for _, kind := range kinds {
			c.addInside(keyOf(kind, f, ""), []byte(clip(text, tailBytesMax-stride)), stride-1)
		}
	}}
}
