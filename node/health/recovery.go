package health

import "fmt"

// recoveryConcerns reports a node that was left behind, or that still brings in its data.
func (rep *Reporter) recoveryConcerns() []Finding {
	if err := rep.member.LeftBehind(); err != nil {
		return []Finding{{Check: "recovery", Health: HealthBad, Found: err.Error(), Remedy: "Keep this node's directory: it may hold images that the ring lacks."}}
	}
	if rep.cfg.Following == nil || !rep.member.Following() {
		return nil
	}
	found, remedy := rep.cfg.Following()
	return []Finding{{Check: "recovery", Health: HealthWarn, Found: found, Remedy: remedy}}
}

// unlessLeftBehind returns a remedy, or the only one that helps a node that was left behind.
func (rep *Reporter) unlessLeftBehind(remedy string) string {
	if err := rep.member.LeftBehind(); err != nil {
		return fmt.Sprintf("Fix this first: %v.", err)
	}
	return remedy
}
