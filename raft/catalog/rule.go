package catalog

import (
	"encoding/json"

	"osteon/raft/internal/linkage"
)

// This file gives every service the one rule for "the same person".

// SettingPlaceholders names the setting that holds Placeholders, as JSON. It needs EditionVerdicts.
const SettingPlaceholders = "identity/placeholders"

// Placeholders are the values that a hospital gives to patients whom it has not identified.
type Placeholders struct {
	Version int `json:"version"`
	// Names may have the wildcards * and ?.
	Names []string `json:"names,omitempty"`
	// BirthDates are YYYYMMDD, or MMDD for that day of any year.
	BirthDates []string `json:"birth_dates,omitempty"`
}

// A Comparison says whether two descriptions mean one person, and why. Its Verdict prints as same,
// different or unsure. Only IsSame allows a rename, a merge, a shared link or an erasure.
type Comparison = linkage.Comparison

// Different is the Verdict on two people.
const Different = linkage.Different

// A Rule compares people. The zero value knows only the placeholders that hospitals commonly use.
type Rule struct{ rule linkage.Rule }

// RuleOf returns the rule of a ring. If the ring's placeholders cannot be read, they count as real
// values, which raises more questions.
func RuleOf(ring interface{ Setting(string) ([]byte, error) }) Rule {
	value, _ := ring.Setting(SettingPlaceholders)
	return ruleWith(value)
}

func ruleWith(setting []byte) Rule {
	var p Placeholders
	if len(setting) == 0 || json.Unmarshal(setting, &p) != nil {
		return Rule{}
	}
	return Rule{linkage.Rule{Aliases: p.Names, Dates: p.BirthDates}}
}

// An Exam is a description with the date of its study, which may be empty.
type Exam struct {
	Traits
	Date string
}

func (e Exam) person() linkage.Person {
	return linkage.Person{Name: e.Name, BirthDate: e.BirthDate, Sex: e.Sex, Seen: e.Date}
}

// Compare weighs the evidence that a and b are one person, given that an ID or a sender says so.
func (r Rule) Compare(a, b Traits) Comparison {
	return r.CompareExams(Exam{Traits: a}, Exam{Traits: b})
}

// CompareExams is Compare, except that an unidentified patient is the same only within one visit.
func (r Rule) CompareExams(a, b Exam) Comparison { return r.rule.Compare(a.person(), b.person()) }

// Same reports whether the verdict of Compare is "same".
func (r Rule) Same(a, b Traits) bool { return a == b || r.Compare(a, b).IsSame() }

// Conflict reports whether something speaks against a and b being one person. If it does not, they may
// still say too little to be the same.
func (r Rule) Conflict(a, b Traits) bool { return a != b && r.Compare(a, b).Conflicts }

// Identifies reports whether a sender or a curator may turn was into now without a question: they are
// the same, or was has no real name yet and nothing speaks against it.
func (r Rule) Identifies(was, now Traits) bool {
	c := r.Compare(was, now)
	return c.IsSame() || !c.Conflicts && r.IsProvisional(was)
}

// Knows reports whether t has a name that is no placeholder.
func (r Rule) Knows(t Traits) bool { return r.rule.Knows(Exam{Traits: t}.person()) }

// IsProvisional reports whether t still waits for a name: it has none, or that of a newborn.
func (r Rule) IsProvisional(t Traits) bool { return r.rule.IsProvisional(Exam{Traits: t}.person()) }

// IsAlias reports whether t has the name of an unidentified patient, which many people get in turn.
func (r Rule) IsAlias(t Traits) bool { return r.rule.IsAlias(Exam{Traits: t}.person()) }

// Duplicate reports whether two patients are likely one person, although no ID joins them. among counts
// the patients from whom b was chosen. sharesNumber is set if another identifier agrees.
func (r Rule) Duplicate(a, b Traits, among int, sharesNumber bool) (_ Comparison, isLikely bool) {
	return r.rule.Duplicate(Exam{Traits: a}.person(), Exam{Traits: b}.person(), among, sharesNumber)
}

// BirthDates returns the birth dates under which t may have another record.
func (r Rule) BirthDates(t Traits) []string { return r.rule.BirthDates(Exam{Traits: t}.person()) }
