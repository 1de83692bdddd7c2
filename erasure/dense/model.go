package dense

import (
	"encoding/binary"
	"math/bits"
)

const (
	// A sample has one of classes contexts if its neighbours differ, and of as many more if they are flat.
	classes  = 48
	contexts = 2 * classes
	// levels bounds the weighted sum of the neighbours' magnitudes.
	levels       = 1 << 15
	magnitudeMax = 2047

	symbols   = 64
	scaleBits = 12
	scale     = 1 << scaleBits

	// Weights have fractionBits. The sum of their absolute values is at most weightsMax, so that a
	// prediction fits into 32 bits.
	fractionBits = 10
	one          = 1 << fractionBits
	weightsMax   = 32000

	// The first ownTaps weights are for the sample's own plane, and the others for the plane before.
	// The taps north and northBefore are the samples straight above.
	ownTaps, allTaps   = 27, 43
	north, northBefore = 6, 30
)

// weights are those of the taps: three samples to the left, nearest first, then eight in each of three
// rows above, then eight in each of two rows of the plane before.
type weights [allTaps]int16

// tapOffsets returns the distance from a sample of p to each of its taps.
func tapOffsets(p *picture) (offsets [allTaps]int) {
	offsets[0], offsets[1], offsets[2] = -1, -2, -3
	up, before := -p.stride(), -p.planeSize()
	for i, row := range []int{up, 2 * up, 3 * up, before + up, before} {
		for x := range 8 {
			offsets[3+8*i+x] = row + x - 3
		}
	}
	return offsets
}

func tapsOf(plane int) int {
	if plane == 0 {
		return ownTaps
	}
	return allTaps
}

func (w *weights) isValid() bool {
	var own, before, size int
	for i, v := range w {
		if size += max(int(v), -int(v)); i < ownTaps {
			own += int(v)
		} else {
			before += int(v)
		}
	}
	return own == one && before == 0 && size <= weightsMax
}

// A table holds what the samples of some consecutive contexts share.
type table struct {
	contexts    int
	set         int // of weights; flat contexts do not use it
	frequencies [symbols]uint16
}

// A planeModel says how one plane is predicted and coded.
type planeModel struct {
	sets   []weights
	tables []table
}

// A model is what the image pieces of one series share.
type model struct {
	values valueMap
	planes []planeModel
}

func (m *model) append(b []byte) []byte {
	b = appendBytes(appendNumbers(b, int(m.values.first), m.values.span), m.values.present)
	b = appendNumbers(b, len(m.planes))
	for i, plane := range m.planes {
		b = appendNumbers(b, len(plane.sets))
		for _, set := range plane.sets {
			for _, w := range set[:tapsOf(i)] {
				b = binary.AppendVarint(b, int64(w))
			}
		}
		for _, t := range plane.tables {
			b = appendNumbers(b, t.contexts, t.set)
			for s, left := 0, scale; left > 0; s++ {
				b, left = appendNumbers(b, int(t.frequencies[s])), left-int(t.frequencies[s])
			}
		}
	}
	return b
}

func parseModel(b []byte) (*model, error) {
	p, m := &parser{b: b}, new(model)
	m.values = valueMap{first: uint16(p.number(0, 1<<16-1)), span: p.number(1, 1<<16), present: p.bytes()}
	if n := len(m.values.present); n > 0 && (n != (m.values.span+7)/8 || !m.values.has(0)) {
		return nil, corrupt("a model has an invalid map of values")
	}
	m.values.complete()
	m.planes = make([]planeModel, p.number(1, planesMax))
	for i := range m.planes {
		m.planes[i] = parsePlaneModel(p, tapsOf(i))
	}
	if p.bad || len(p.b) > 0 {
		return nil, corrupt("a model is invalid")
	}
	return m, nil
}

func parsePlaneModel(p *parser, taps int) (m planeModel) {
	m.sets = make([]weights, p.number(1, classes))
	for i := range m.sets {
		for tap := range taps {
			z := p.number(0, 1<<16-1)
			m.sets[i][tap] = int16(z>>1 ^ -(z & 1))
		}
		if !m.sets[i].isValid() {
			p.fail()
		}
	}
	for covered := 0; covered < contexts && !p.bad; {
		t := table{contexts: p.number(1, contexts-covered), set: p.number(0, len(m.sets)-1)}
		left := scale
		for s := 0; s < symbols && left > 0; s++ {
			t.frequencies[s] = uint16(p.number(0, left))
			left -= int(t.frequencies[s])
		}
		if covered, m.tables = covered+t.contexts, append(m.tables, t); left > 0 {
			p.fail()
		}
	}
	return m
}

// classStart returns the lowest level of a class. Each four classes double level + 8.
func classStart(class int) int { return (4+class%4)<<(class/4+1) - 8 }

// symbolOf returns the symbol of a residual's code, and the number of its plain bits.
func symbolOf(code uint16) (symbol, plain int) {
	if code < 16 {
		return int(code), 0
	}
	plain = bits.Len16(code) - 3
	return 4*plain + 4 + int(code>>plain), plain
}

// A meaning describes a symbol: its lowest code, and how many plain bits follow.
type meaning struct {
	base             uint32
	magnitude, plain uint16
}

func meaningOf(symbol int) meaning {
	m := meaning{base: uint32(symbol)}
	if symbol >= 16 {
		m.plain = uint16(symbol/4 - 2)
		m.base = uint32(4+symbol%4) << m.plain
	}
	m.magnitude = uint16(min(m.base, magnitudeMax))
	return m
}

// A coder is a planeModel in the layout that the loops over samples need. It never changes.
type coder struct {
	tableOf    [2][levels]uint8 // by flatness and level
	sets       [contexts]wideWeights
	spans      [contexts][symbols]span
	meanings   [symbols]meaning
	magnitudes [magnitudeMax + 2]uint16 // by code
	slots      []uint8                  // the symbol of each slot of each table
}

// wideWeights take 128 bytes.
type wideWeights struct {
	rows [allTaps - 3]int16
	left [3]int32
	_    [9]int32
}

// A span is the slots of one symbol.
type span struct{ frequency, start uint16 }

func newCoder(m *planeModel) *coder {
	c := &coder{slots: make([]uint8, len(m.tables)*scale)}
	for s := range c.meanings {
		c.meanings[s] = meaningOf(s)
	}
	for code := range c.magnitudes {
		s, _ := symbolOf(uint16(code))
		c.magnitudes[code] = c.meanings[s].magnitude
	}
	context := 0
	for i, t := range m.tables {
		for end := context + t.contexts; context < end; context++ {
			class := context % classes
			fill(c.tableOf[context/classes][classStart(class):classStart(class+1)], uint8(i))
		}
		set := &m.sets[t.set]
		copy(c.sets[i].rows[:], set[3:])
		c.sets[i].left = [3]int32{int32(set[0]), int32(set[1]), int32(set[2])}
		start := uint16(0)
		for s, frequency := range t.frequencies {
			c.spans[i][s] = span{frequency, start}
			fill(c.slots[i*scale+int(start):][:frequency], uint8(s))
			start += frequency
		}
	}
	return c
}

func fill(b []uint8, v uint8) {
	if len(b) > 0 {
		b[0] = v
		for n := 1; n < len(b); n *= 2 {
			copy(b[n:], b[:n])
		}
	}
}
