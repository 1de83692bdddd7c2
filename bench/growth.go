package bench

import (
	"errors"
	"fmt"
	"io"
)

// A Growth is one figure of a small ring and of a large one, with its target.
type Growth struct {
	What  string  `json:"what"`
	Small float64 `json:"small"`
	Large float64 `json:"large"`
	Unit  string  `json:"unit"`
	// Target is empty for a figure that has none.
	Target string `json:"target,omitempty"`
	// Verdict is "met", "missed" or "failed". It is "open" if the measurement ran out of time.
	Verdict string `json:"verdict,omitempty"`
	Why     string `json:"why,omitempty"`
}

// Figure formats Small or Large.
func (g Growth) Figure(value float64) string { return Finding{Value: value, Unit: g.Unit}.Figure() }

func writeGrowth(w io.Writer, list []Growth) {
	if len(list) > 0 {
		fmt.Fprintln(w, "\nwork\tsmall ring\tlarge ring\ttarget\tverdict\t")
	}
	for _, g := range list {
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\n", g.What, g.Figure(g.Small), g.Figure(g.Large), g.Target, g.Verdict, g.Why)
	}
}

// A goal is met by a large ring that stays within a limit, or within a multiple of the small ring.
type goal struct {
	unit         string
	limit, times float64
}

func (o goal) judge(what string, small, large float64) Growth {
	g := Growth{What: what, Small: small, Large: large, Unit: o.unit}
	switch {
	case o.limit > 0 && o.times > 0:
		g.Target = fmt.Sprintf("%gx or %s", o.times, g.Figure(o.limit))
	case o.limit > 0:
		g.Target = g.Figure(o.limit)
	case o.times > 0:
		g.Target = fmt.Sprintf("%gx", o.times)
	default:
		return g
	}
	if g.Verdict = "missed"; large <= max(o.limit, o.times*small) {
		g.Verdict = "met"
	}
	return g
}

// errNoProcess keeps a missing reading from meeting a limit.
var errNoProcess = errors.New("cannot read a node's process in /proc; look in its log for why it has ended")
