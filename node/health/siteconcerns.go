package health

import (
	"context"
	"fmt"

	"osteon/node/safety"
)

// siteConcerns reports a missing witness or replacement, too little room for an outage, a lowered
// floor for Storage Commitment, and requests that an outage holds up.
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
	for _, n := range rep.topo.Places() {
		if n.Vacant {
			list = append(list, Finding{
				Check: "replacement", Key: "replacement " + n.Name, Health: HealthWarn, Works: worksRedundant,
				Found: fmt.Sprintf("site %s waits for the replacement of node %s", n.Site, n.Name),
				Remedy: fmt.Sprintf("Join a new machine at that site. If it has joined already, or none will come, "+
					"run osteon node remove %s, first with --dry-run.", n.ID),
			})
		}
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
