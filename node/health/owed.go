package health

import (
	"context"
	"time"
)

const (
	// deliveryAlarm is when a study that an AE is owed is worth an admin's look: it is not where somebody may look for it.
	deliveryAlarm = 6 * time.Hour
	// owedPatience is how long a gauge waits for what is owed to be counted; a scrape has ten seconds for all.
	owedPatience = 3 * time.Second
	// owedFew studies are counted for whoever asks; counting more takes one part in owedShare of the time.
	owedFew   = 1000
	owedShare = 20
)

// owedCount is one count of what AEs are owed. Nobody changes it.
type owedCount struct {
	studies int
	since   time.Time // of the oldest
	at      time.Time
	good    time.Duration // for so long after at
}

// owed returns how many studies AEs are owed and for how long the oldest. Every health check and scrape asks, so a count that took long serves for a while.
// Where none can be made now the last one does: an alert is not to end because its cause has grown.
func (rep *Reporter) owed(ctx context.Context) (count int, oldest time.Duration, err error) {
	now := rep.env.Now()
	c := rep.lastOwed.Load()
	if c == nil || now.Sub(c.at).Abs() >= c.good {
		fresh := &owedCount{at: now}
		if fresh.studies, fresh.since, err = rep.cfg.CountDeliveries(ctx); fresh.studies > owedFew {
			fresh.good = owedShare * min(rep.env.Now().Sub(now), owedPatience)
		}
		if err == nil {
			c = fresh
			rep.lastOwed.Store(c)
		}
	}
	if c == nil {
		return 0, 0, err
	}
	if c.studies == 0 {
		return 0, 0, nil
	}
	return c.studies, max(0, now.Sub(c.since)), nil
}
