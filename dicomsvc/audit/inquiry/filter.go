// Package inquiry reads the questions that auditors type, and writes the answers as CSV.
package inquiry

import (
	"errors"
	"fmt"
	"net/url"
	"slices"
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
	return f, CheckPeriod(f.Since, f.Until)
}

// CheckPeriod refuses a period in which nothing can lie. A zero time is an open end.
func CheckPeriod(since, until time.Time) error {
	if !until.IsZero() && !since.Before(until) {
		return errors.New("since must be earlier than until; for one whole day, give the next day as until")
	}
	return nil
}

// ParseTime reads the forms of parse.Time.
func ParseTime(text string, now time.Time) (time.Time, error) { return parse.Time(text, now) }

// Narrow removes the subjects that f does not ask about from r. The history of one patient then
// does not name the other patients whom the same search showed.
func Narrow(r *audit.Record, f audit.Filter) {
	differs := func(want, have string) bool { return want != "" && want != have }
	r.Subjects = slices.DeleteFunc(r.Subjects, func(s audit.Subject) bool {
		return differs(f.Patient, s.Patient) || differs(f.Issuer, s.Issuer) || differs(f.Study, s.Study)
	})
}
