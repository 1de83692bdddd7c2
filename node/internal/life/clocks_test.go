package life

import (
	"math/rand/v2"
	"time"
)

// upsetClocks now and then makes one clock jump, or return. That changes nothing in the model.
func (w *world) upsetClocks(dice *rand.Rand) {
	const day = 24 * time.Hour
	jumps := []time.Duration{11 * 365 * day, 20 * day, 2 * time.Hour, -3 * time.Hour, -10 * 365 * day}
	switch {
	case dice.IntN(12) != 0:
	case w.jumped != nil:
		w.correctClocks()
	default:
		nodes, jump := w.nodes(), jumps[dice.IntN(len(jumps))]
		w.jumped = nodes[dice.IntN(len(nodes))]
		w.tell("The clock of %s jumps by %s.", w.jumped.Name, jump)
		w.jumped.Clock.Set(jump)
	}
}

func (w *world) correctClocks() {
	if w.jumped != nil {
		w.tell("The clock of %s is corrected.", w.jumped.Name)
		w.jumped.Clock.Set(0)
		w.jumped = nil
	}
}
