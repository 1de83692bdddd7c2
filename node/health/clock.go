package health

import (
	"context"
	"slices"
	"time"

	"osteon/node/member"
	"osteon/raft/catalog"
)

// examineTime reports a jump of most clocks, and ring time that is ahead. examineClock reports a
// single wrong clock.
func examineTime(ctx context.Context, m *member.Member, note noting) {
	st := m.Clocks().State()
	if !st.IsSettled && st.IsCompared && !st.Trusted.IsZero() {
		requests, _ := m.Catalog().Requests(ctx) // the catalog reports its own damage
		matters := st.HasJumped || st.NeedsAdmin || st.Most.Sub(st.Trusted) > 24*time.Hour ||
			slices.ContainsFunc(requests, m.Clocks().HoldUp)
		note("clock jump", worse(matters, false),
			"If the clocks are wrong, correct them. If they are right, run osteon clock confirm with today's date.",
			"node %s finds that most clocks show %s, but the ring has counted up to %s; retention, erasures and the pruning of backups wait",
			m.Self().Name, st.Most.UTC().Format(time.RFC3339), st.Trusted.UTC().Format(time.RFC3339))
	}
	if ahead := m.Clocks().RingAhead(ctx); ahead > 0 && st.IsCompared {
		remedy := "The ring sets its time back once it trusts the clocks. If they are right, run osteon clock confirm with today's date."
		if !m.Catalog().Reached(catalog.EditionTime) {
			remedy = "Make sure that the clocks are right. Upgrade all nodes, and run osteon upgrade finalize. The ring then sets its time back."
		}
		note("ring time", HealthWarn, remedy, "the clocks show %s, but the ring dates its decisions %s",
			st.Most.UTC().Format(time.RFC3339), m.Env().Now().Add(ahead).UTC().Format(time.RFC3339))
	}
}
