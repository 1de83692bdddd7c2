package catalog

import "strings"

// This file keeps released names that Osteon itself no longer uses.

// Contradicts reports whether the names of a and b differ, and so do their birth dates or their sexes.
// Two people need not contradict each other, so use Rule.Compare.
func (a Traits) Contradicts(b Traits) bool { return a.likeness().contradicts(b.likeness()) }

// Alike reports whether a and b agree, apart from spelling or a new family name. Use Rule.Compare.
func (a Traits) Alike(b Traits) bool { return a.likeness().alike(b.likeness()) }

// Known reports whether a has a name that is no placeholder. Use Rule.Knows.
func (a Traits) Known() bool { return len(a.likeness().names) > 0 }

func (a Traits) likeness() likeness {
	var names []string
	for _, group := range strings.SplitN(firstOf(a.Name), "=", maxNames) {
		names = append(names, clip(foldName(group), maxIndexBytes))
	}
	return newLikeness(names, a.BirthDate, a.Sex)
}
