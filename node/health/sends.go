package health

import (
	"context"
	"fmt"
	"math"
	"strings"
	"time"

	"osteon/dicomsvc/dispatch"
)

// sendAlarm is how long a destination may be unreachable before an admin should look.
const sendAlarm = 15 * time.Minute

func (rep *Reporter) sendBacklogs(ctx context.Context) ([]dispatch.Backlog, error) {
	if rep.cfg.Sends == nil {
		return nil, nil
	}
	return rep.cfg.Sends(ctx)
}

// sendConcerns reports the destinations for which studies wait or have failed.
func (rep *Reporter) sendConcerns(ctx context.Context) (findings []Finding) {
	const check = "send queue"
	all, err := rep.sendBacklogs(ctx)
	if err != nil {
		return []Finding{{Check: check, Health: HealthWarn, Found: fmt.Sprintf("the send queue cannot be read: %v", err), Remedy: "Check this node's log."}}
	}
	for _, b := range all {
		f := Finding{Check: check, Health: HealthWarn, Found: fmt.Sprintf("%s: %d waiting, %d failed", strings.TrimSpace(b.Kind+" "+b.To), b.Waiting, b.Failed)}
		switch down := rep.unreachableFor(b); {
		case down >= sendAlarm:
			f.Found += fmt.Sprintf("; unreachable for %v: %s", down.Round(time.Minute), b.Error)
			f.Remedy = "Check that the destination is up. The queue retries by itself; osteon route retry --all retries now."
		case b.Failed > 0:
			f.Remedy = "Run osteon route queue --state failed to see the causes, then osteon route retry or osteon route cancel."
		default:
			f.Health = HealthGood
		}
		findings = append(findings, f)
	}
	return findings
}

func (rep *Reporter) unreachableFor(b dispatch.Backlog) time.Duration {
	if b.Unreachable.IsZero() {
		return 0
	}
	return max(0, rep.env.Now().Sub(b.Unreachable))
}

// sendMetrics adds the figures of the ring's send queue.
func (rep *Reporter) sendMetrics(gauge func(name, help string, value func() float64)) {
	fold := func(step func(so float64, b dispatch.Backlog) float64) func() float64 {
		return func() (value float64) {
			ctx, cancel := context.WithTimeout(context.Background(), concernsTimeout)
			defer cancel()
			all, err := rep.sendBacklogs(ctx)
			if err != nil {
				return math.NaN()
			}
			for _, b := range all {
				value = step(value, b)
			}
			return value
		}
	}
	gauge("osteon_send_waiting_studies", "Studies that wait for a destination or are being sent.",
		fold(func(n float64, b dispatch.Backlog) float64 { return n + float64(b.Waiting) }))
	gauge("osteon_send_failed_studies", "Studies that failed to reach a destination, and wait for a retry or a cancellation.",
		fold(func(n float64, b dispatch.Backlog) float64 { return n + float64(b.Failed) }))
	gauge("osteon_send_unreachable_seconds", "Longest time for which a destination with waiting studies has been unreachable.",
		fold(func(most float64, b dispatch.Backlog) float64 { return max(most, rep.unreachableFor(b).Seconds()) }))
}
