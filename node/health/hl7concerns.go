package health

import (
	"context"
	"fmt"
	"time"
)

const (
	// hl7QueueAlarm is how long an outgoing HL7 message may wait before an admin should look.
	hl7QueueAlarm = 15 * time.Minute
	// hl7RefusalAlarm is how long a refused message stays a concern.
	hl7RefusalAlarm = 24 * time.Hour
)

// hl7QueueConcerns reports whether each HL7 receiver takes its messages.
func (rep *Reporter) hl7QueueConcerns(ctx context.Context) (findings []Finding) {
	const check = "HL7 queue"
	if rep.cfg.HL7Queues == nil {
		return nil
	}
	queues, err := rep.cfg.HL7Queues(ctx)
	if err != nil {
		return []Finding{{Check: check, Health: HealthWarn, Found: fmt.Sprintf("the queues cannot be read: %v", err), Remedy: "Check this node's log."}}
	}
	now := rep.env.Now()
	for _, q := range queues {
		f := Finding{Check: check, Health: HealthWarn, Found: fmt.Sprintf("%s has %d waiting and %d refused messages", q.Receiver, q.Waiting, q.Refused)}
		f.Key = check + "/" + q.Receiver
		switch {
		case q.Waiting > 0 && now.Sub(q.Oldest) >= hl7QueueAlarm:
			f.Found += fmt.Sprintf("; the oldest has waited since %s", q.Oldest.Local().Format(time.DateTime))
			f.Remedy = "Run osteon hl7 queue to see why, and check that the receiver runs. The ring retries by itself."
		case q.Refused > 0 && now.Sub(q.LastRefused) < hl7RefusalAlarm:
			f.Remedy = "Run osteon hl7 queue to see the receiver's reasons. Remove the cause, then run osteon hl7 queue --retry " + q.Receiver + "."
		default:
			f.Health = HealthGood
		}
		findings = append(findings, f)
	}
	return findings
}
