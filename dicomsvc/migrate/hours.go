package migrate

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"osteon/dicomsvc/migrate/ledger"
	"osteon/dicomsvc/parse"
)

const dayMinutes = 24 * 60

// hours is a part of each day, which may span midnight. The zero value is the whole day.
type hours struct {
	from, to int // minutes since midnight; to is excluded
	zone     *time.Location
}

var hoursPattern = regexp.MustCompile(`^(\d\d?)(?:[:.]([0-5]\d))? *(?:-|–|to) *(\d\d?)(?:[:.]([0-5]\d))?$`)

func parseHours(text string) (hours, error) {
	text = strings.ToLower(parse.Trim(text))
	if text == "" || text == "always" {
		return hours{}, nil
	}
	if m := hoursPattern.FindStringSubmatch(text); m != nil {
		minutes := func(hour, minute string) int {
			h, _ := strconv.Atoi(hour) // the pattern admits only digits, and no minute means 0
			m, _ := strconv.Atoi(minute)
			return 60*h + m
		}
		from, to := minutes(m[1], m[2]), minutes(m[3], m[4])
		if from < dayMinutes && to <= dayMinutes && from != to {
			return hours{from: from, to: to % dayMinutes}, nil
		}
	}
	return hours{}, invalid(`hours %.30q: want two different times of day such as 19:00-06:00, or "always"`, text)
}

// hoursOf returns the hours of a job. Without a zone that this node knows, they are in the zone of
// this node's clock.
func hoursOf(job ledger.Job) hours {
	h, _ := parseHours(job.Hours) // Start has checked them
	if job.Zone != "" {
		h.zone, _ = time.LoadLocation(job.Zone)
	}
	return h
}

func (h hours) String() string {
	if h.from == h.to {
		return ""
	}
	return fmt.Sprintf("%02d:%02d-%02d:%02d", h.from/60, h.from%60, h.to/60, h.to%60)
}

// length returns the minutes of each day that are within the hours.
func (h hours) length() int { return (h.to-h.from+dayMinutes-1)%dayMinutes + 1 }

// opened returns how long before t the hours last began.
func (h hours) opened(t time.Time) time.Duration {
	if h.zone != nil {
		t = t.In(h.zone)
	}
	return time.Duration((60*t.Hour()+t.Minute()-h.from+dayMinutes)%dayMinutes) * time.Minute
}

func (h hours) include(t time.Time) bool { return h.opened(t) < time.Duration(h.length())*time.Minute }

// stretch returns how long work takes from now if it is done only within the hours.
func (h hours) stretch(now time.Time, work time.Duration) time.Duration {
	if work <= 0 {
		return 0
	}
	const day = dayMinutes * time.Minute
	open, opened := time.Duration(h.length())*time.Minute, h.opened(now)
	work += min(opened, open) // as if it had begun when the hours last did
	return work + (work-1)/open*(day-open) - opened
}
