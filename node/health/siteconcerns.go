package health

import (
	"context"

	"osteon/node/safety"
)

// siteConcerns reports a missing witness, too little room for an outage, a lowered floor for Storage
// Commitment, and requests that an outage holds up.
func (rep *Reporter) siteConcerns(ctx context.Context) (list []Finding) {
	warn := func(check string, a *safety.Advice) {
		list = append(list, Finding{Check: check, Health: HealthWarn, Found: a.Found, Remedy: a.Remedy})
	}
	switch m := rep.cfg.Assessor.Majority(); {
	case m.Advice == nil:
	case m.Chosen != "" && m.Chosen == m.Site:
		// A hospital without a third site could never clear a warning.
		found := m.Advice.Found + "; an admin chose that site"
		list = append(list, Finding{Check: "witness", Health: HealthGood, Found: found})
	default:
		warn("witness", m.Advice)
	}
	if a := rep.cfg.Assessor.Outlook().Advice; a != nil {
		warn("capacity", a)
	}
	floor := rep.cfg.Assessor.Floor()
	if floor.Lowered != nil {
		warn("commitment floor", floor.Lowered)
	}
	if floor.Blocked != nil {
		if open, _, err := rep.cfg.OldestCommitment(ctx); open > 0 || err != nil {
			warn("commitment", floor.Blocked)
		}
	}
	return list
}
