package node

import (
	"context"
	"fmt"
	"math"
	"time"

	"osteon/dicomsvc/dimse"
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

// send sends instances to a registered AE.
func (n *Node) send(ctx context.Context, ae string, list []dimse.Reference) error {
	return n.servers.SCP().Send(ctx, ae, list)
}

// owedCount is one count of what AEs are owed. Nobody changes it.
type owedCount struct {
	studies int
	since   time.Time // of the oldest
	at      time.Time
	good    time.Duration // for so long after at
}

// owed returns how many studies AEs are owed and for how long the oldest. Every health check and scrape asks, so a count that took long serves for a while.
// Where none can be made now the last one does: an alert is not to end because its cause has grown.
func (n *Node) owed(ctx context.Context) (count int, oldest time.Duration, err error) {
	now := n.env.Now()
	c := n.lastOwed.Load()
	if c == nil || now.Sub(c.at).Abs() >= c.good {
		fresh := &owedCount{at: now}
		if fresh.studies, fresh.since, err = n.archive.CountDeliveries(ctx); fresh.studies > owedFew {
			fresh.good = owedShare * min(n.env.Now().Sub(now), owedPatience)
		}
		if err == nil {
			c = fresh
			n.lastOwed.Store(c)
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

func (n *Node) deliveryMetrics(gauge func(name, help string, value func() float64)) {
	owed := func() (count, oldest float64) {
		ctx, cancel := context.WithTimeout(context.Background(), owedPatience)
		defer cancel()
		studies, age, err := n.owed(ctx)
		if err != nil {
			return math.NaN(), math.NaN()
		}
		return float64(studies), age.Seconds()
	}
	gauge("osteon_delivery_owed_studies", "Studies that AEs are still to be sent, or to take charge of.", func() float64 { count, _ := owed(); return count })
	gauge("osteon_delivery_oldest_seconds", "How long the oldest of them has waited.", func() float64 { _, oldest := owed(); return oldest })
}

// deliveryNote says when an AE has not taken a study for too long; empty when none has, or that cannot be found out.
func (n *Node) deliveryNote(ctx context.Context) string {
	count, oldest, err := n.owed(ctx)
	if err != nil || oldest < deliveryAlarm {
		return ""
	}
	return fmt.Sprintf("studies for other AEs: %d are not there, the oldest for %s; see osteon ae owed", count, oldest.Round(time.Minute))
}
