// Package inquiry reads the questions that auditors type, and writes the answers as CSV.
package inquiry

import (
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"osteon/dicomsvc/audit"
	"osteon/dicomsvc/parse"
)

// Parameters names the query parameters that ParseFilter reads.
var Parameters = []string{"patient", "study", "user", "since", "until", "emergency"}

// ParseFilter reads a filter from query parameters. An empty or repeated parameter is an error,
// because ignoring it would select more records than the caller meant.
func ParseFilter(query url.Values, now time.Time) (f audit.Filter, err error) {
	for _, name := range Parameters {
		values, given := query[name]
		if !given {
			continue
		}
		if len(values) != 1 || parse.Trim(values[0]) == "" {
			return f, fmt.Errorf("%s: give exactly one value", name)
		}
		switch text := parse.Trim(values[0]); name {
		case "patient":
			text, err = parse.Patient(text)
			f.Patient, f.Issuer, _ = strings.Cut(text, "^^^")
		case "study":
			f.Study, err = parse.UID(text)
		case "user":
			f.User = text
		case "since":
			f.Since, err = ParseTime(text, now)
		case "until":
			f.Until, err = ParseTime(text, now)
		case "emergency":
			if f.Emergency = text == "true"; !f.Emergency {
				err = errors.New("want true, or leave the parameter out")
			}
		}
		if err != nil {
			return f, fmt.Errorf("%s: %w", name, err)
		}
	}
	if !f.Until.IsZero() && !f.Since.Before(f.Until) {
		return f, errors.New("since must be earlier than until")
	}
	return f, nil
}

// ParseTime reads a period before now, a time in RFC 3339, or a day. A day stands for its first
// moment in the time zone of now.
func ParseTime(text string, now time.Time) (time.Time, error) {
	if t, err := time.Parse(time.RFC3339, text); err == nil && t.Year() > 1 {
		return t, nil
	}
	if day, err := parse.Date(text); err == nil {
		return time.Date(day.Year(), day.Month(), day.Day(), 0, 0, 0, 0, now.Location()), nil
	}
	if d, err := parse.Duration(text); err == nil && d > 0 {
		return now.Add(-d), nil
	}
	return time.Time{}, fmt.Errorf("%s is no time: want a period such as 7d, a day such as 2026-03-31, or a time such as 2026-03-31T14:00:00Z",
		strconv.Quote(text[:min(len(text), 40)]))
}

// Narrow removes the subjects that f does not ask about from r. The history of one patient then
// does not name the other patients whom the same search showed.
func Narrow(r *audit.Record, f audit.Filter) {
	differs := func(want, have string) bool { return want != "" && want != have }
	r.Subjects = slices.DeleteFunc(r.Subjects, func(s audit.Subject) bool {
		return differs(f.Patient, s.Patient) || differs(f.Issuer, s.Issuer) || differs(f.Study, s.Study)
	})
}
