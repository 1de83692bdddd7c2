package linkage

import (
	"slices"
	"strings"
	"unicode/utf8"
)

// This file finds the family name and the given name of one name in the other.

// A match is how far two names agree.
type match struct {
	family, given, suffix level
	// mayMarry is set if both names are in order, and a marriage could explain another family name.
	mayMarry bool
	// isOneNewborn is set if exactly one name is that of a newborn.
	isOneNewborn bool
}

func (m match) weight() int { return m.family.weight + m.given.weight + m.suffix.weight }

// compareNames compares the groups that can say most. Equal Latin letters may stand for different
// ideographs, so a shared script other than Latin counts first.
func compareNames(a, b []name) (best match) {
	bestRank := -1
	for _, x := range a {
		for _, y := range b {
			m, rank := compareGroups(x, y), 1
			switch {
			case m.family == namesUnreadable:
				rank = 0
			case x.script == y.script:
				rank = 2 + int(x.script)
			}
			if rank > bestRank || rank == bestRank && m.weight() > best.weight() {
				best, bestRank = m, rank
			}
		}
	}
	return best
}

// compareGroups tries each way in which the words may have been entered.
func compareGroups(a, b name) match {
	if a.script > b.script {
		a, b = b, a
	}
	if a.script != b.script && b.script >= ideographs {
		return compareWithIdeographs(a, b)
	}
	s := spelling{a.script, b.script}
	best := s.compare(a, b)
	// People with names of one ideograph or syllable, as in China and Korea, keep them at a marriage.
	best.mayMarry = len(a.given) > 0 && len(b.given) > 0 && (a.script != ideographs || utf8.RuneCountInString(strings.Join(a.family, "")) > 1)
	for _, x := range readings(a) {
		if best.family == familyEqual && best.given == givenEqual {
			break
		}
		for _, y := range readings(b) {
			// Either part may now be the given name, so both must pass as one. If each name has a word to
			// spare, these may be the given names of two people.
			m, isWithin := s.compare(x, y), (len(x.family)-len(y.family))*(len(x.given)-len(y.given)) >= 0
			if isWithin && m.weight() > best.weight() && m.family.role == plain && (m.given.role == plain || best.given.role != plain) &&
				s.isOneGiven(x.family, y.family) {
				best = m
			}
		}
	}
	if isOneWord(a, b) || isOneWord(b, a) {
		best.family, best.given = familyEqual, givenEqual
	}
	if a.generation != b.generation && a.generation != "" && b.generation != "" {
		best.suffix = otherGeneration
	}
	if a.isNewborn || b.isNewborn {
		best.given, best.isOneNewborn = compareNewborns(a, b), a.isNewborn != b.isNewborn
	}
	return best
}

func (s spelling) isOneGiven(a, b []string) bool {
	return len(a) == 0 || len(b) == 0 || s.compareGiven(a, b).weight >= givenSlip.weight
}

// isOneWord reports whether a is all of b without any delimiter.
func isOneWord(a, b name) bool {
	return len(a.family) == 1 && len(a.given) == 0 && len(b.given) > 0 && a.family[0] == strings.Join(slices.Concat(b.family, b.given), "")
}

// readings returns a name as it stands and with its parts swapped, or else cut at each space.
func readings(n name) []name {
	list := []name{n}
	add := func(family, given []string) { list = append(list, name{family: family, given: given}) }
	all := slices.Concat(n.family, n.given)
	if len(n.family) > 0 && len(n.given) > 0 {
		add(n.given, n.family)
		if len(n.given) > 1 { // GIVEN^FAMILY^MIDDLE
			add(n.given[:1], slices.Concat(n.family, n.given[1:]))
		}
		return list
	}
	if len(all) > 1 {
		list = nil // as one family name, it would fit every relative
	}
	for i := 1; i < len(all); i++ {
		add(all[:i], all[i:])
		add(all[i:], all[:i])
	}
	return list
}

func (s spelling) compare(a, b name) match {
	if len(a.given) == 0 && len(a.family) > 1 || len(b.given) == 0 && len(b.family) > 1 {
		if len(a.family) == len(b.family) && s.compareGiven(a.family, b.family) == givenEqual { // a double name alone
			return match{family: familyEqual, given: givenMissing}
		}
		return match{family: familyOther, given: givenOther} // until readings finds the given name
	}
	return match{family: s.compareFamilies(a.family, b.family), given: s.compareGiven(a.given, b.given)}
}

// particles say nothing about a family, because so many names have them.
var particles = words(`van von der den de del della di da do dos du la le el al bin ben ibn ten ter te zu y mac mc st`)

func (s spelling) compareFamilies(a, b []string) level {
	if len(a) == 0 || len(b) == 0 {
		return familyMissing
	}
	if whole := s.compareFamilyWords(strings.Join(a, ""), strings.Join(b, "")); whole == familyEqual || whole == familySlip {
		return whole
	}
	isParticle := func(word string) bool { return slices.Contains(particles, word) }
	a, b = slices.DeleteFunc(slices.Clone(a), isParticle), slices.DeleteFunc(slices.Clone(b), isParticle)
	isIn := func(part, whole []string) bool {
		return len(part) > 0 && !slices.ContainsFunc(part, func(x string) bool {
			return !slices.ContainsFunc(whole, func(y string) bool { return s.compareFamilyWords(x, y) != familyOther })
		})
	}
	if isIn(a, b) || isIn(b, a) {
		return familyPart
	}
	return familyOther
}

// compareGiven wants each word of the shorter name in the longer one, and in the same order. Twins
// often share one word.
func (s spelling) compareGiven(a, b []string) level {
	if len(a) > len(b) {
		a, b = b, a
	}
	if len(a) == 0 {
		return givenMissing
	}
	whole := s.compareGivenWords(strings.Join(a, ""), strings.Join(b, ""))
	best, left := givenOther, b
	for i, x := range a {
		at, found := -1, givenOther
		for j, y := range left {
			l := s.compareGivenWords(x, y)
			if len(a) < len(b) && len(x) > len(y)+1 && strings.HasPrefix(x, y) && len(y) > 1 { // x may be two words
				if l = givenNear; j+1 < len(left) && x == y+left[j+1] {
					l = givenEqual
				}
			}
			// Only a whole name can stand for a later one, as a calling name does.
			if l.weight > found.weight && (j == 0 || i > 0 || l == givenEqual && len(x) > 3) {
				at, found = j, l
			}
		}
		if left = left[at+1:]; i == 0 || found.role == conflict && found.weight < best.weight {
			best = found
		}
	}
	if whole.weight > best.weight && (whole == givenEqual || len(a) == 1 && whole == givenSlip && len(a[0]) > len(b[0])+2) {
		return whole
	}
	return best
}

// compareNewborns tells BABY A from BABY B, and a boy from a girl.
func compareNewborns(a, b name) level {
	marks := func(n name) (order, sex string) {
		for _, word := range slices.Concat(n.family, n.given) {
			number := word[len(withoutNumber(word)):]
			switch {
			case strings.HasSuffix(word, "boy"), strings.HasSuffix(word, "girl"):
				sex = word[len(word)-1:]
			case len(word) == 1, word == "one", word == "two", word == "ii":
				order += word
			default:
				order += number
			}
		}
		return order, sex
	}
	order1, sex1 := marks(a)
	order2, sex2 := marks(b)
	if a.isNewborn && b.isNewborn && (differ(order1, order2) || differ(sex1, sex2)) {
		return givenOther
	}
	return givenNewborn
}

func differ(a, b string) bool { return a != "" && b != "" && a != b }

var unreadable = match{family: namesUnreadable, given: namesUnreadable}

// compareWithIdeographs compares a with b, whose script is ideographs or one that has no rules here.
// Only a reading that fits says something, because no table knows all readings.
func compareWithIdeographs(a, b name) match {
	family, given := strings.Join(b.family, ""), strings.Join(b.given, "")
	read := name{family: words(romanized(family)), given: words(romanized(given))}
	if b.script == otherScript {
		read.script = consonants
	} else if _, size := utf8.DecodeRuneInString(family); given == "" {
		read.family, read.given = words(romanized(family[:size])), words(romanized(family[size:]))
	}
	if a.script == ideographs {
		return unreadable
	}
	m := compareGroups(read, a)
	switch fits := m.family.role == plain && m.given.role == plain; {
	case !fits && b.script == otherScript:
		return unreadable
	case m.family.role != plain && isJapanese(a):
		return compareWithKanji(a, family, given)
	}
	m.mayMarry = false
	return m
}
