package health

import "context"

// alertConcerns reports the receivers that get no alerts.
func (rep *Reporter) alertConcerns(ctx context.Context) (all []Finding) {
	if rep.cfg.Alerts == nil {
		return nil
	}
	for _, f := range rep.cfg.Alerts.Faults(ctx) {
		all = append(all, Finding{
			Check: "alerts", Health: HealthWarn, Key: f.Key,
			Found: f.Found, Works: f.Works, Remedy: f.Remedy,
		})
	}
	return all
}
