package linkage

import (
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	// visitMax is the longest time between two exams of one unidentified patient.
	visitMax = 3 * 24 * time.Hour
	// slipYearsMax keeps a parent from passing for a child with the same name and birthday.
	slipYearsMax = 9
)

// dateOf returns a DA value as eight digits, or "".
func dateOf(value string) string {
	date := strings.Join(strings.FieldsFunc(value, func(r rune) bool { return r <= ' ' || r == '.' || r == '-' }), "")
	if len(date) != len("YYYYMMDD") || strings.Trim(date, "0123456789") != "" {
		return ""
	}
	return date
}

// birthOf returns what a date says: nothing, a year, or all of it. The first of January is the usual
// guess for a day.
func (r Rule) birthOf(date string) string {
	switch {
	case date <= "19010101" || date > "21" || slices.Contains(r.Dates, date):
		return ""
	case date[4:] == "0101" || date[4:] == "0000" || slices.Contains(r.Dates, date[4:]):
		return date[:4]
	}
	return date
}

func compareBirths(a, b string) level {
	if a == "" || b == "" {
		return bornMissing
	}
	x, _ := strconv.Atoi(a[:4]) // digits
	y, _ := strconv.Atoi(b[:4]) // the same
	switch years := max(x-y, y-x); {
	case len(a) == 4 || len(b) == 4:
		if years == 0 {
			return bornYear
		}
	case a == b:
		return bornEqual
	case a == b[:4]+b[6:]+b[4:6]:
		return bornSwapped
	case years <= slipYearsMax && editOf(a, b).kind != noEdit, years == 100 && a[4:] == b[4:]:
		return bornSlip
	}
	return bornOther
}

// isOneVisit reports whether two exams are close. An exam without a date fits any.
func isOneVisit(a, b string) bool {
	x, err1 := time.Parse("20060102", a)
	y, err2 := time.Parse("20060102", b)
	return err1 != nil || err2 != nil || x.Sub(y).Abs() <= visitMax
}
