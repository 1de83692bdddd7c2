package migrate

import (
	"time"

	"osteon/dicomsvc/migrate/ledger"
	"osteon/dicomsvc/parse"
)

// hours is when a job may copy. The zero value is the whole day.
type hours struct {
	parse.DayPart
	zone *time.Location
}

func parseHours(text string) (hours, error) {
	part, err := parse.Hours(text)
	if err != nil {
		err = invalid("%v", err)
	}
	return hours{DayPart: part}, err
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

func (h hours) local(t time.Time) time.Time {
	if h.zone != nil {
		return t.In(h.zone)
	}
	return t
}

func (h hours) include(t time.Time) bool { return h.Includes(h.local(t)) }

// stretch returns how long work takes from now if it is done only within the hours.
func (h hours) stretch(now time.Time, work time.Duration) time.Duration {
	if work <= 0 {
		return 0
	}
	const day = 24 * time.Hour
	open, opened := h.Length(), h.Opened(h.local(now))
	work += min(opened, open) // as if it had begun when the hours last did
	return work + (work-1)/open*(day-open) - opened
}
