package health

import (
	"context"
	"fmt"
	"math"
	"time"

	"osteon/dicomsvc/cluster"
)

// hl7WaitMax is how long an acknowledged HL7 message may wait before that is reported.
const hl7WaitMax = 5 * time.Minute

// hl7Wait returns how long the oldest HL7 message in the catalog has waited to be applied.
func (rep *Reporter) hl7Wait(ctx context.Context) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	oldest, err := rep.cfg.HL7Inbox.OldestWaiting(ctx)
	if err != nil || oldest.IsZero() {
		return 0, err
	}
	return max(0, rep.env.Now().Sub(oldest)), nil
}

func (rep *Reporter) inboxMetrics(counter, gauge func(name, help string, value func() float64)) {
	if rep.cfg.HL7Inbox == nil {
		return
	}
	s := rep.cfg.HL7Inbox.Stats()
	counter("osteon_hl7_accepted_messages_total", "HL7 messages that this node journalled and acknowledged.", func() float64 { return float64(s.Accepted.Load()) })
	counter("osteon_hl7_repeated_messages_total", "HL7 messages that this node recognised as repeats.", func() float64 { return float64(s.Repeated.Load()) })
	counter("osteon_hl7_refused_messages_total", "HL7 messages that this node answered with an error or a rejection.", func() float64 { return float64(s.Refused.Load()) })
	counter("osteon_hl7_applied_messages_total", "HL7 messages that this node applied for the ring.", func() float64 { return float64(s.Applied.Load()) })
	counter("osteon_hl7_failed_messages_total", "Acknowledged HL7 messages that this node could not apply.", func() float64 { return float64(s.Failed.Load()) })
	gauge("osteon_hl7_open_connections", "Open MLLP connections to this node.", func() float64 { return float64(s.Connections.Load()) })
	gauge("osteon_hl7_oldest_waiting_seconds", "How long the oldest HL7 message in the catalog has waited to be applied.", func() float64 {
		wait, err := rep.hl7Wait(context.Background())
		if err != nil {
			return math.NaN()
		}
		return wait.Seconds()
	})
}

// inboxConcerns reports received HL7 messages that are stuck. A node that is behind cannot tell,
// because its catalog still lists messages that the ring has applied.
func (rep *Reporter) inboxConcerns(ctx context.Context) []Finding {
	if rep.cfg.HL7Inbox == nil || rep.member.Lag() >= cluster.StaleAfter {
		return nil
	}
	wait, err := rep.hl7Wait(ctx)
	if err != nil || wait < hl7WaitMax { // other checks report an unreadable catalog
		return nil
	}
	return []Finding{{
		Check: "HL7 messages", Health: HealthWarn,
		Found:  fmt.Sprintf("an acknowledged HL7 message has waited %v to be applied", wait.Round(time.Minute)),
		Remedy: "Run osteon hl7 log --state waiting to see the reason. The ring retries by itself.",
	}}
}
