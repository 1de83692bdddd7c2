package dense

import (
	"math"
	"slices"
)

// A tally is the symbols of some consecutive contexts.
type tally struct {
	first, contexts int
	counts          [symbols]int
}

// bits estimates the size of the symbols together with their table.
func (t *tally) bits() float64 {
	total, last := 0, 0
	for s, n := range t.counts {
		if total += n; n > 0 {
			last = s
		}
	}
	bits := 8 * float64(last+5)
	for _, n := range t.counts {
		if n > 0 {
			bits += float64(n) * math.Log2(float64(total)/float64(n))
		}
	}
	return bits
}

func (t tally) join(next *tally) tally {
	t.contexts += next.contexts
	for s, n := range next.counts {
		t.counts[s] += n
	}
	return t
}

// tablesOf gives neighbouring contexts one table wherever two would cost more than they save.
func tablesOf(h *histogram, p *predictor) (tables []table) {
	setOf := func(t *tally) int {
		if t.first >= classes {
			return -1
		}
		return p.setOf[t.first]
	}
	gain := func(a, b *tally) float64 {
		if both := a.join(b); setOf(a) == setOf(b) {
			return a.bits() + b.bits() - both.bits()
		}
		return -1
	}
	tallies, gains := make([]tally, contexts), make([]float64, contexts-1)
	for i := range tallies {
		if tallies[i] = (tally{i, 1, h[i]}); i > 0 {
			gains[i-1] = gain(&tallies[i-1], &tallies[i])
		}
	}
	for slices.Max(gains) > 0 {
		i := slices.Index(gains, slices.Max(gains))
		tallies[i] = tallies[i].join(&tallies[i+1])
		tallies, gains = slices.Delete(tallies, i+1, i+2), slices.Delete(gains, i, i+1)
		for j := max(i-1, 0); j <= min(i, len(gains)-1); j++ {
			gains[j] = gain(&tallies[j], &tallies[j+1])
		}
	}
	for _, t := range tallies {
		tables = append(tables, table{t.contexts, max(setOf(&t), 0), t.frequencies()})
	}
	return tables
}

// frequencies scales the counts. Each symbol that occurs gets at least one slot.
func (t *tally) frequencies() (f [symbols]uint16) {
	total, left := 0, scale
	for _, n := range t.counts {
		total += n
	}
	for s, n := range t.counts {
		if n > 0 {
			f[s] = uint16(max(1, (n*scale+total/2)/total))
			left -= int(f[s])
		}
	}
	// The most frequent of 64 symbols has more slots than rounding can have added to all the others.
	most := slices.Index(f[:], slices.Max(f[:]))
	f[most] = uint16(int(f[most]) + left)
	return f
}
