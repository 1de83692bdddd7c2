package health

import (
	"context"
	"math"

	"osteon/dicomsvc/dispatch"
)

func (rep *Reporter) sendBacklogs(ctx context.Context) ([]dispatch.Backlog, error) {
	if rep.cfg.Sends == nil {
		return nil, nil
	}
	return rep.cfg.Sends(ctx)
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
		fold(func(most float64, b dispatch.Backlog) float64 {
			return max(most, age(b.Unreachable, rep.env.Now()).Seconds())
		}))
}
