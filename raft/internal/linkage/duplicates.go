package linkage

import "math/bits"

// This file judges two records that no ID joins.

const (
	// likelyFrom is the weight from which a record is proposed if it was the only one to choose from.
	// Each doubling of the choice asks for one bit more.
	likelyFrom = 12
	// sharedNumber is the weight of another identifier that both records have.
	sharedNumber = 6
)

// Duplicate reports whether a and b are likely one person. among counts the people who share as much
// with a as b does, a birth date or a name. sharesNumber is set if another identifier agrees.
func (r Rule) Duplicate(a, b Person, among int, sharesNumber bool) (_ Comparison, isLikely bool) {
	if !r.Knows(a) || !r.Knows(b) {
		return Comparison{}, false
	}
	c := r.Compare(a, b)
	if sharesNumber {
		c.Weight, c.Reasons = c.Weight+sharedNumber, append(c.Reasons, "another identifier agrees")
		return c, true
	}
	isDated := r.birthOf(dateOf(a.BirthDate)) != "" && r.birthOf(dateOf(b.BirthDate)) != ""
	return c, isDated && c.IsSame() && c.Weight >= likelyFrom+bits.Len(uint(max(among, 1)-1))
}

// BirthDates returns the dates under which to look for a person's other records: the birth date, and
// that with day and month swapped. It returns none for a placeholder.
func (r Rule) BirthDates(p Person) []string {
	date := dateOf(p.BirthDate)
	switch {
	case r.birthOf(date) == "":
		return nil
	case date[6:] > "12" || date[4:6] == date[6:]:
		return []string{date}
	}
	return []string{date, date[:4] + date[6:] + date[4:6]}
}
