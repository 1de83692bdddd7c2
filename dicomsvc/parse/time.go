package parse

import (
	"cmp"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
)

const offsetPattern = ` ?(z|utc|[-+]\d\d(?::?\d\d)?)?$`

var (
	dayWord        = regexp.MustCompile(`(?i)\b(yesterday|today|tomorrow)\b`)
	calendarPeriod = regexp.MustCompile(`^([1-9]\d{0,2}) ?(y|yrs?|years?|mo|months?)$`)
	// Both forms of a time have the groups day, hour, minute, second and offset.
	clockTime   = regexp.MustCompile(`^(?:(.+?)(?:t|,? +))?(\d\d?):(\d\d)(?::(\d\d(?:\.\d+)?))?` + offsetPattern)
	compactTime = regexp.MustCompile(`^(\d{8})t?(\d\d)(\d\d)(\d\d(?:\.\d+)?)?` + offsetPattern)
)

// ResolveDays replaces the words yesterday, today and tomorrow in text by their DICOM dates.
func ResolveDays(text string, now time.Time) string {
	return dayWord.ReplaceAllStringFunc(text, func(word string) string {
		days := map[string]int{"yesterday": -1, "tomorrow": 1}[strings.ToLower(word)]
		return now.AddDate(0, 0, days).Format(DICOMDate)
	})
}

// Time reads a period before now (7d, 6 months, 1y ago), the start of a day (2026-03-31, today), or
// a time (2026-03-31 14:00:00, 14:00, 20260331140000, RFC 3339). A time without an offset is in the
// zone of now.
func Time(text string, now time.Time) (time.Time, error) {
	text = strings.TrimSuffix(ResolveDays(plain(text), now), " ago")
	lower := strings.ToLower(text)
	if lower == "now" {
		return now, nil
	}
	if looksLikeDate(text) {
		day, err := Date(text)
		if err != nil {
			return time.Time{}, err
		}
		return time.Date(day.Year(), day.Month(), day.Day(), 0, 0, 0, 0, now.Location()), nil
	}
	for _, form := range []*regexp.Regexp{compactTime, clockTime} {
		if m := form.FindStringSubmatch(lower); m != nil {
			clock := m[2] + ":" + m[3] + ":" + cmp.Or(m[4], "00")
			return timeOn(cmp.Or(m[1], now.Format(DICOMDate)), clock, m[5], now.Location())
		}
	}
	if m := calendarPeriod.FindStringSubmatch(lower); m != nil {
		months, _ := strconv.Atoi(m[1]) // at most three digits
		if m[2][0] == 'y' {
			months *= 12
		}
		return monthsBefore(now, months), nil
	}
	if d, err := Duration(text); err == nil && d > 0 {
		return now.Add(-d), nil
	}
	return time.Time{}, fmt.Errorf("%.40q is not a time: want a period such as 7d or 6 months, a day such as 2026-03-31 or today, or a time such as 2026-03-31 14:00", text)
}

// monthsBefore stops at the last day of a month that is too short.
func monthsBefore(now time.Time, months int) time.Time {
	at := now.AddDate(0, -months, 0)
	if at.Day() < now.Day() {
		return at.AddDate(0, 0, -at.Day())
	}
	return at
}

// timeOn returns a time of a day. The zone applies if offset is empty.
func timeOn(date, clock, offset string, zone *time.Location) (time.Time, error) {
	day, err := Date(date)
	if err != nil {
		return time.Time{}, err
	}
	numeric := "+0000"
	if strings.ContainsAny(offset, "+-") {
		numeric = (strings.Replace(offset, ":", "", 1) + "00")[:len(numeric)]
	}
	text := day.Format(time.DateOnly) + " " + clock
	at, err := time.ParseInLocation(time.DateTime+"-0700", text+numeric, time.UTC)
	switch {
	case err != nil || at.Year() <= 1: // callers take the zero time for "not given"
		return time.Time{}, fmt.Errorf("%.40q is not a time: want one such as 2026-03-31 14:00", text+offset)
	case offset != "":
		return at, nil
	}
	return inZone(at, zone)
}

// inZone returns the one moment at which the clocks of a zone show wall, which is given in UTC.
func inZone(wall time.Time, zone *time.Location) (time.Time, error) {
	var found []time.Time
	for _, days := range []int{-1, 1} { // the offsets before and after any change of the clocks
		_, offset := wall.AddDate(0, 0, days).In(zone).Zone()
		at := wall.Add(-time.Duration(offset) * time.Second).In(zone)
		if _, actual := at.Zone(); actual == offset {
			found = append(found, at)
		}
	}
	if len(found) == 0 || !found[0].Equal(found[len(found)-1]) {
		return time.Time{}, fmt.Errorf("%s is ambiguous, because the clocks changed then: add the offset, such as %s",
			wall.Format(time.DateTime), wall.In(zone).Format("-07:00"))
	}
	return found[0], nil
}
