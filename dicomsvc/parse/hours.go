package parse

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
)

const day = 24 * time.Hour

// A DayPart is a part of each day, which may span midnight. The zero value is the whole day.
type DayPart struct{ from, to time.Duration } // since midnight; to is excluded

var hoursPattern = regexp.MustCompile(`^(\d\d?)(?:[:.]([0-5]\d))? *(?:-|–|to) *(\d\d?)(?:[:.]([0-5]\d))?$`)

// Hours reads a part of the day such as 7-19 or 19:00-06:00. An empty text and "always" are the whole day.
func Hours(text string) (DayPart, error) {
	text = strings.ToLower(Trim(text))
	if text == "" || text == "always" {
		return DayPart{}, nil
	}
	if m := hoursPattern.FindStringSubmatch(text); m != nil {
		sinceMidnight := func(hour, minute string) time.Duration {
			h, _ := strconv.Atoi(hour) // the pattern admits only digits, and no minute means 0
			m, _ := strconv.Atoi(minute)
			return time.Duration(60*h+m) * time.Minute
		}
		from, to := sinceMidnight(m[1], m[2]), sinceMidnight(m[3], m[4])
		if from < day && to <= day && from != to {
			return DayPart{from, to % day}, nil
		}
	}
	return DayPart{}, fmt.Errorf(`hours %.30q: want two different times of day such as 19:00-06:00, or "always"`, text)
}

// String returns a text that Hours reads. It is empty for the whole day.
func (p DayPart) String() string {
	if p.from == p.to {
		return ""
	}
	var midnight time.Time
	return midnight.Add(p.from).Format("15:04-") + midnight.Add(p.to).Format("15:04")
}

// Length returns how long the part lasts.
func (p DayPart) Length() time.Duration { return (p.to-p.from+day-time.Minute)%day + time.Minute }

// Opened returns how long before t the part last began, by the clock of t's zone and in whole minutes.
func (p DayPart) Opened(t time.Time) time.Duration {
	return (time.Duration(60*t.Hour()+t.Minute())*time.Minute - p.from + day) % day
}

// Includes reports whether t lies within the part.
func (p DayPart) Includes(t time.Time) bool { return p.Opened(t) < p.Length() }
