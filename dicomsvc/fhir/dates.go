package fhir

import (
	"slices"
	"strings"
	"time"
)

// A period is the time from low up to, but not including, high. The zero period is unknown.
type period struct{ low, high time.Time }

// A dateCondition is one value of a date parameter.
type dateCondition struct {
	prefix string
	period
	// zoned is false if the value names no zone. Its period then holds wall-clock times, as UTC.
	zoned bool
}

// dateClauses must all hold, each through any of its conditions.
type dateClauses [][]dateCondition

var datePrefixes = []string{"eq", "ne", "gt", "lt", "ge", "le", "sa", "eb"}

// dateForms are the precisions of a date parameter, each with the end of its period.
var dateForms = []struct {
	layout string
	end    func(time.Time) time.Time
}{
	{"2006", func(t time.Time) time.Time { return t.AddDate(1, 0, 0) }},
	{"2006-01", func(t time.Time) time.Time { return t.AddDate(0, 1, 0) }},
	{time.DateOnly, func(t time.Time) time.Time { return t.AddDate(0, 0, 1) }},
	{"2006-01-02T15:04", func(t time.Time) time.Time { return t.Add(time.Minute) }},
	{"2006-01-02T15:04:05", func(t time.Time) time.Time { return t.Add(time.Second) }},
}

func parseDateCondition(text string) (dateCondition, bool) {
	c := dateCondition{prefix: "eq"}
	if len(text) > 2 && slices.Contains(datePrefixes, text[:2]) {
		c.prefix, text = text[:2], text[2:]
	}
	text = strings.ReplaceAll(text, " ", "+") // clients often leave the + of a zone unescaped
	for _, form := range dateForms {
		t, err := time.Parse(form.layout, text)
		if c.zoned = err != nil && strings.Contains(form.layout, "T"); c.zoned {
			t, err = time.Parse(form.layout+"Z07:00", text)
		}
		if err != nil {
			continue
		}
		if c.period = (period{t, form.end(t)}); strings.Contains(text, ".") {
			c.period = instantPeriod(t)
		}
		return c, true
	}
	return c, false
}

// holds compares as FHIR's search does. A condition without a zone is read in the target's zone.
func (c dateCondition) holds(target period) bool {
	if target.low.IsZero() {
		return false
	}
	if !c.zoned {
		target = period{wallClock(target.low), wallClock(target.high)}
	}
	within := !target.low.Before(c.low) && !target.high.After(c.high)
	switch c.prefix {
	case "ne":
		return !within
	case "gt":
		return target.high.After(c.high)
	case "lt":
		return target.low.Before(c.low)
	case "ge":
		return target.high.After(c.low)
	case "le":
		return target.low.Before(c.high)
	case "sa":
		return !target.low.Before(c.high)
	case "eb":
		return !target.high.After(c.low)
	}
	return within
}

func wallClock(t time.Time) time.Time {
	_, offset := t.Zone()
	return t.UTC().Add(time.Duration(offset) * time.Second)
}

func (d dateClauses) hold(target period) bool {
	for _, conditions := range d {
		if !slices.ContainsFunc(conditions, func(c dateCondition) bool { return c.holds(target) }) {
			return false
		}
	}
	return true
}

// dicomRange returns a DICOM date range that includes every match in any zone, or "" for all dates.
func (d dateClauses) dicomRange() string {
	const layout = "20060102"
	var from, to string
	for _, conditions := range d {
		c := conditions[0]
		if len(conditions) > 1 || c.low.Year() < 1 || c.high.Year() > 9998 {
			continue
		}
		margin := 0 // a condition without a zone compares the date as it is written
		if c.zoned {
			margin = 2
		}
		if slices.Contains([]string{"eq", "gt", "ge", "sa"}, c.prefix) {
			from = max(from, c.low.AddDate(0, 0, -margin).Format(layout))
		}
		if day := c.high.Add(-1).AddDate(0, 0, margin).Format(layout); slices.Contains([]string{"eq", "lt", "le", "eb"}, c.prefix) && (to == "" || day < to) {
			to = day
		}
	}
	if to != "" {
		from = min(from, to) // the catalog refuses a range that runs backwards
	}
	if from+to == "" {
		return ""
	}
	return from + "-" + to
}

// A moment is a DICOM date with an optional time.
type moment struct {
	period
	// text is the FHIR dateTime, or empty if the date is missing or invalid.
	text string
}

// momentOf reads a DA and a TM. offset is the Timezone Offset From UTC; if it is empty, zone applies.
func momentOf(date, clock, offset string, zone *time.Location) moment {
	if t, err := time.Parse("-0700", offset); err == nil {
		if _, seconds := t.Zone(); max(seconds, -seconds) <= 14*3600 {
			zone = time.FixedZone("", seconds)
		}
	}
	date = strings.ReplaceAll(date, ".", "")
	day, err := time.Parse("20060102", date)
	if err != nil || day.Year() < 1000 {
		return moment{}
	}
	clock, _, _ = strings.Cut(strings.ReplaceAll(clock, ":", ""), ".")
	if n := len(clock); n == 2 || n == 4 || n == 6 {
		if t, err := time.ParseInLocation("20060102150405", date+clock+"0000"[:6-n], zone); err == nil {
			return moment{period{t, t.Add(time.Second)}, t.Format(time.RFC3339)}
		}
	}
	low := time.Date(day.Year(), day.Month(), day.Day(), 0, 0, 0, 0, zone)
	return moment{period{low, low.AddDate(0, 0, 1)}, day.Format(time.DateOnly)}
}

// instant returns t as a FHIR instant, or "" for the zero time.
func instant(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.UTC().Format("2006-01-02T15:04:05.000Z")
}

// instantPeriod returns the millisecond that instant shows.
func instantPeriod(t time.Time) period {
	t = t.Truncate(time.Millisecond)
	return period{t, t.Add(time.Millisecond)}
}
