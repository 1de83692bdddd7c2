package health

import (
	"context"
	"strings"
	"time"
)

// rotationConcerns shows a key rotation until every node has completed it.
func (rep *Reporter) rotationConcerns(ctx context.Context) []Finding {
	r, err := rep.cfg.Keys.Rotation(ctx)
	f, waiting := Finding{Check: "key rotation", Health: HealthWarn}, strings.Join(r.Waiting, ", ")
	switch {
	case err != nil:
		f.Health, f.Found = HealthUnknown, err.Error()
	case r.Number == 0:
		return nil
	case !r.Done:
		f.Found, f.Remedy = r.Step, "Keep more than half of the nodes running. If this step does not end, run osteon doctor --all."
		if waiting != "" {
			f.Found += "; waiting for " + waiting
		}
	case waiting != "":
		f.Found = "done, except on " + waiting
		f.Remedy = "Start these nodes, or revoke them. Each accepts the old CA until it reaches the ring, so keep its link port closed to others."
	default:
		f.Health, f.Found = HealthGood, "done on "+r.Ended.Local().Format(time.DateTime)
	}
	return []Finding{f}
}
