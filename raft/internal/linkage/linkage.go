// Package linkage decides whether two descriptions mean one person.
//
// It weighs the evidence as Fellegi and Sunter do (JASA 64, 1969). The family name, the given name,
// the birth date and the sex each agree to some level. Each level has a weight: the logarithm to
// base 2 of how much more often one person shows it than two people do. The sum is compared with two
// thresholds, which gives three verdicts.
//
// The model takes the attributes as independent, but those of relatives are not: twins agree in all
// but the given name. So some levels are also conflicts, which no other evidence outweighs. As in
// other patient indexes, placeholders are taken out before the comparison.
//
// The weights are estimates for two records that somebody has already given to one patient, as a
// Patient ID or a merge does. No stored format depends on this package, so the rule may change in
// any release.
package linkage

import (
	"slices"
	"strings"
)

// A Person is a description in DICOM's notation. Any field may be empty.
type Person struct {
	Name, BirthDate, Sex string
	// Seen is the date of an exam. An unidentified patient is the same person only within one visit.
	Seen string
}

// A Rule compares people. The zero value knows the common placeholders.
type Rule struct {
	// Aliases are further names of unidentified patients. They may have the wildcards * and ?.
	Aliases []string
	// Dates are further birth dates that stand for "unknown", as YYYYMMDD or as MMDD of any year.
	Dates []string
}

// A Verdict is the result of a comparison.
type Verdict uint8

// The verdicts.
const (
	Unsure Verdict = iota
	Same
	Different
)

// String returns unsure, same or different.
func (v Verdict) String() string { return [...]string{"unsure", "same", "different"}[v] }

// A Comparison is a verdict with its evidence.
type Comparison struct {
	Verdict Verdict
	// Weight is the evidence for one person, in bits.
	Weight int
	// Conflicts is set if the verdict is not Same and something speaks against one person. Without it,
	// Unsure means that a description says too little.
	Conflicts bool
	// Reasons are clauses such as "the given names differ". They name no value.
	Reasons []string
}

// IsSame reports whether the verdict is Same.
func (c Comparison) IsSame() bool { return c.Verdict == Same }

// IsCertain reports whether the whole name and the birth date agree so well that no ID need back them.
func (c Comparison) IsCertain() bool { return c.IsSame() && c.Weight >= certainFrom }

// IsScant reports whether the verdict is Same only because two descriptions are equal. They say too
// little to tell relatives apart.
func (c Comparison) IsScant() bool { return c.IsSame() && c.Weight < sameFrom }

// Why returns the reasons as a sentence.
func (c Comparison) Why() string {
	text := strings.Join(c.Reasons, "; ")
	if text == "" {
		return ""
	}
	return strings.ToUpper(text[:1]) + text[1:] + "."
}

// The thresholds, in bits.
const sameFrom, certainFrom, differentBelow = 10, 23, -3

// A level is how far one attribute agrees.
type level struct {
	weight int
	role   role
	reason string
}

// A role says what a level does besides adding its weight.
type role uint8

const (
	plain      role = iota
	against         // other evidence can outweigh it
	conflict        // nothing outweighs it
	leavesOpen      // it speaks for neither, and the verdict cannot be Same
)

var (
	familyEqual   = level{6, plain, "the family names agree"}
	familyPart    = level{5, plain, "one family name is a part of the other"}
	familySlip    = level{4, plain, "the family names are spelled differently"}
	familyMissing = level{0, plain, "a family name is missing"}
	familyNew     = level{-2, against, "the family name has changed"}
	familyOther   = level{-6, conflict, "the family names differ"}

	familyOfNewborn = level{0, plain, "a newborn may get another family name"}

	givenEqual   = level{7, plain, "the given names agree"}
	givenSlip    = level{5, plain, "the given names are spelled differently"}
	givenShort   = level{4, plain, "one given name is cut short"}
	givenInitial = level{3, plain, "the initial fits"}
	givenEnding  = level{-4, conflict, "one given name has a further ending, as a sister's can"}
	givenMissing = level{0, plain, "a given name is missing"}
	givenNear    = level{-4, conflict, "the given names are close, as those of twins can be"}
	givenOther   = level{-12, conflict, "the given names differ"}
	givenNewborn = level{0, leavesOpen, "a newborn has no given name yet"}

	namesUnreadable = level{0, leavesOpen, "the names are in two scripts, and no known reading fits"}
	nameUnknown     = level{0, leavesOpen, "a name is missing or a placeholder"}
	namesApart      = level{0, leavesOpen, "the names have no part in common"}
	givenAlone      = level{0, leavesOpen, "a given name alone needs the same birth date"}
	aliasEqual      = level{sameFrom, plain, "both have the same placeholder for a name"}
	otherVisit      = level{0, leavesOpen, "the exams belong to different visits"}
	otherGeneration = level{-12, conflict, "the names have different suffixes, such as JR and SR"}

	bornEqual   = level{10, plain, "the birth dates agree"}
	bornFirst   = level{8, plain, "both birth dates are the first of January of one year"}
	bornSwapped = level{7, against, "day and month are swapped"}
	bornSlip    = level{3, against, "the birth dates differ by a slip"}
	bornSibling = level{3, leavesOpen, "the years of birth differ, as those of siblings do"}
	bornYear    = level{2, plain, "the years of birth agree"}
	bornMissing = level{0, plain, "a birth date is missing"}
	bornOther   = level{-14, conflict, "the birth dates differ"}

	sexEqual   = level{1, plain, "the sexes agree"}
	sexMissing = level{}
	sexSlip    = level{-5, against, "the sexes differ"}
	sexOther   = level{-8, conflict, "the sexes differ"}
)

// Compare weighs the evidence that a and b are one person. The order does not matter.
func (r Rule) Compare(a, b Person) Comparison {
	x, y := r.read(a), r.read(b)
	born, sex := compareBirths(x.born, y.born), compareSexes(x.sex, y.sex)
	if len(x.names) == 0 || len(y.names) == 0 {
		return weigh(compareUnnamed(x, y, born, sex)...)
	}
	if x.isFirstOfYear && x.stated == y.stated {
		born = bornFirst
	}
	if x.text > y.text { // ties between readings must not depend on the order
		x, y = y, x
	}
	m := compareNames(x.names, y.names)
	if m.given == givenEnding && sex == sexEqual {
		m.given = givenShort
	}
	isFull := m.given.weight >= givenSlip.weight
	// Namesakes are frequent, so a new family name needs everything else to agree.
	if m.family == familyOther && m.mayMarry && isFull && born.weight >= bornFirst.weight && sex != sexOther {
		m.family = familyNew
	}
	if m.family == familyOther && m.isOneNewborn && born == bornEqual {
		m.family = familyOfNewborn
	}
	if m.given == givenInitial && born == bornSlip && x.born[2:4] != y.born[2:4] {
		born = bornSibling
	}
	if sex == sexOther && m.given == givenEqual && x.whole == y.whole && born.weight >= bornFirst.weight {
		sex = sexSlip
	}
	var gap level
	if m.family == familyMissing && m.given == givenMissing {
		gap = namesApart
	} else if m.family == familyMissing && born != bornMissing && born.weight < bornFirst.weight {
		gap = givenAlone
	}
	c := weigh(m.family, m.given, m.suffix, born, sex, gap)
	if x.whole == y.whole && x.born == y.born && sex != sexOther {
		c.Verdict, c.Conflicts = Same, false // nothing can tell them apart, however little they say
	}
	return c
}

// compareUnnamed is for two descriptions of which at least one has no real name.
func compareUnnamed(x, y description, born, sex level) []level {
	if x.isAlias || y.isAlias {
		born = bornMissing // it is a guess
	}
	switch {
	case len(x.names)+len(y.names) > 0 && !x.isAlias && !y.isAlias:
		return []level{{reason: nameUnknown.reason}, born, sex}
	case x.whole != y.whole || x.stated != y.stated:
		return []level{nameUnknown, born, sex}
	case !isOneVisit(x.seen, y.seen):
		return []level{aliasEqual, otherVisit, sex}
	}
	return []level{aliasEqual, sex}
}

func weigh(levels ...level) (c Comparison) {
	var has [leavesOpen + 1]bool
	for _, l := range levels {
		c.Weight, has[l.role] = c.Weight+l.weight, true
		if l.reason != "" && !slices.Contains(c.Reasons, l.reason) {
			c.Reasons = append(c.Reasons, l.reason)
		}
	}
	switch {
	case c.Weight >= sameFrom && !has[conflict] && !has[leavesOpen]:
		c.Verdict = Same
		return c
	case c.Weight < differentBelow:
		c.Verdict = Different
	}
	c.Conflicts = has[conflict] || has[against]
	return c
}

func compareSexes(a, b string) level {
	switch {
	case a == "" || b == "":
		return sexMissing
	case a == b:
		return sexEqual
	}
	return sexOther
}

// Knows reports whether p has a name that is no placeholder.
func (r Rule) Knows(p Person) bool { return len(r.read(p).names) > 0 }

// IsProvisional reports whether p still waits for a name: it has none, or that of a newborn.
func (r Rule) IsProvisional(p Person) bool {
	names := r.read(p).names
	return len(names) == 0 || slices.ContainsFunc(names, func(n name) bool { return n.isNewborn })
}

// IsAlias reports whether p has the name of an unidentified patient, which many people get in turn.
// Doe does not count, because test and teaching cases keep that name for years.
func (r Rule) IsAlias(p Person) bool {
	d := r.read(p)
	return d.isAlias && !strings.HasPrefix(d.whole, "doe")
}
