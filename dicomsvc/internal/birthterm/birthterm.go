// Package birthterm turns birth dates into index terms. No folded name starts as these terms do, so
// one index can hold both.
package birthterm

import (
	"regexp"
	"strings"
)

const (
	// Mark starts every term.
	Mark = "="
	// odd is the term of a value that is not one date in eight digits. Every search reads it.
	odd = Mark + "?"

	earliest, latest = "00000000", "99999999"
)

var plainKey = regexp.MustCompile(`^\d{0,8}(-\d{0,8})?$`)

// Of returns the term of a birth date, or none if it is empty.
func Of(date string) []string {
	switch date = strings.Trim(date, " \x00"); {
	case date == "":
		return nil
	case len(date) != len(earliest) || strings.Trim(date, "0123456789") != "":
		return []string{odd}
	}
	return []string{Mark + date}
}

// Starts returns how the terms of all matches of a date or a range begin. It returns nil for a key
// of another form.
func Starts(key string) []string {
	if key = strings.Trim(key, " \x00"); key == "" || !plainKey.MatchString(key) {
		return nil
	}
	low, high, isRange := strings.Cut(key, "-")
	if !isRange {
		high = low
	}
	return cover([]string{odd}, "", low+earliest[len(low):], high+latest[len(high):])
}

// cover appends the fewest starts for the dates from low to high that begin with some digits.
func cover(starts []string, digits, low, high string) []string {
	switch first, last := digits+earliest[len(digits):], digits+latest[len(digits):]; {
	case last < low || first > high:
		return starts
	case first >= low && last <= high:
		return append(starts, Mark+digits)
	}
	for next := '0'; next <= '9'; next++ {
		starts = cover(starts, digits+string(next), low, high)
	}
	return starts
}
