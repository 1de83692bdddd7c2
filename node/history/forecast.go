package history

import (
	"slices"
	"time"
)

const (
	day = 24 * time.Hour
	// keep is the age at which a point leaves the history.
	keep = 730 * day
	// trendSpan is the part of the history that a forecast uses, and horizon is how far it looks.
	trendSpan = 30 * day
	horizon   = 20 * 365 * day
)

// spacing returns the length of the periods in which points of an age are thinned to one.
func spacing(age time.Duration) time.Duration {
	switch {
	case age < 2*time.Hour:
		return time.Minute
	case age < 7*day:
		return time.Hour
	}
	return day
}

// thin returns a new history that ends with p. It has the last point of each period, which makes
// about a thousand points at most. Points after p come from a clock that was set back, and go.
func thin(history []Point, p Point) []Point {
	kept := []Point{p}
	for _, old := range slices.Backward(history) {
		age := p.At.Sub(old.At)
		period := spacing(age)
		if age > 0 && age <= keep && old.At.Truncate(period).Before(kept[len(kept)-1].At.Truncate(period)) {
			kept = append(kept, old)
		}
	}
	slices.Reverse(kept)
	return kept
}

// A Forecast continues what new studies add to a site. If the used space grew faster in the last 30
// days, it continues that growth.
type Forecast struct {
	// Days is the length of the history that the forecast rests on.
	Days         float64 `json:"days"`
	GrowthPerDay int64   `json:"growth_bytes_per_day"`
	// Full is when only the reserve is left. It is missing if that takes more than 20 years.
	Full time.Time `json:"full,omitzero"`
}

// forecast returns nil if the last 30 days of the history cover less than a day.
func forecast(history []Point, arrivals float64) *Forecast {
	if len(history) == 0 {
		return nil
	}
	last := history[len(history)-1]
	first := history[slices.IndexFunc(history, func(p Point) bool { return last.At.Sub(p.At) <= trendSpan })]
	days := float64(last.At.Sub(first.At)) / float64(day)
	if days < 1 {
		return nil
	}
	growth := max(arrivals, float64(last.Used-first.Used)/days)
	f := &Forecast{Days: days, GrowthPerDay: int64(growth)}
	if left := float64(last.room()) / growth * float64(day); growth > 0 && left <= float64(horizon) {
		f.Full = last.At.Add(time.Duration(left)).Truncate(time.Second)
	}
	return f
}
