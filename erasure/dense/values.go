package dense

import (
	"math"
	"slices"
)

// A valueMap numbers the samples that a model can code. The coder sees only these numbers.
type valueMap struct {
	first uint16
	span  int
	// present has one bit for each sample of the span. If it is empty, all of them count.
	present []byte

	count   int
	samples []uint16 // by value, if present is not empty
}

func (m *valueMap) has(i int) bool { return len(m.present) == 0 || m.present[i/8]>>(i%8)&1 == 1 }

// complete derives the other fields from the stored ones.
func (m *valueMap) complete() {
	if m.count = m.span; len(m.present) > 0 {
		for i := range m.span {
			if m.has(i) {
				m.samples = append(m.samples, m.first+uint16(i))
			}
		}
		m.count = len(m.samples)
	}
}

// values returns the biased value of each sample.
func (m *valueMap) values() *[1 << 16]uint16 {
	values, next := new([1 << 16]uint16), uint16(bias)
	for i := range m.span {
		if m.has(i) {
			values[m.first+uint16(i)] = next
			next++
		}
	}
	return values
}

// restore turns biased values into samples. A value beyond the map is left to the checksum.
func (m *valueMap) restore(row []uint16) {
	if samples := m.samples; len(samples) > 0 {
		for x, v := range row {
			row[x] = samples[min(int(v^bias), len(samples)-1)]
		}
		return
	}
	shift := m.first + bias
	for x := range row {
		row[x] += shift
	}
}

// chooseValues returns the map under which some pictures are likely to take the least space. It
// tries to begin after the widest gap, as signed samples need, and to leave out unused samples.
func chooseValues(pictures []*picture) (best valueMap) {
	used := new([1 << 16]bool)
	for _, p := range pictures {
		p.eachRow(func(row []uint16) {
			for _, v := range row {
				used[v] = true
			}
		})
	}
	var list []uint16
	widest := 0
	for v := slices.Index(used[:], true); v < len(used); v++ {
		if used[v] {
			if list = append(list, uint16(v)); widest == 0 || list[len(list)-1]-list[len(list)-2] > list[widest]-list[widest-1] {
				widest = len(list) - 1
			}
		}
	}
	least := math.Inf(1)
	for _, start := range []int{0, widest} {
		m := valueMap{first: list[start]}
		m.span = int(list[(start+len(list)-1)%len(list)]-m.first) + 1
		ranked := m
		ranked.present = make([]byte, (m.span+7)/8)
		for _, v := range list {
			ranked.present[(v-m.first)/8] |= 1 << ((v - m.first) % 8)
		}
		for _, candidate := range []valueMap{m, ranked} {
			if bits := candidate.estimate(pictures); bits < least {
				best, least = candidate, bits
			}
		}
	}
	best.complete()
	return best
}

// estimate returns roughly how many bits the map and the pictures take, from some of their rows.
func (m *valueMap) estimate(pictures []*picture) float64 {
	const tried = 20_000
	total := 0
	for _, p := range pictures {
		total += p.samples()
	}
	values, every, rows, bits := m.values(), total/tried|1, 0, 0.0
	value := func(sample uint16) float64 { return float64(int16(values[sample])) }
	for _, p := range pictures {
		for y := 1; y < p.height; y++ {
			if rows++; rows%every != 0 {
				continue
			}
			row, above := p.row(0, y), p.row(0, y-1)
			for x := 1; x < len(row); x++ {
				bits += float64(p.planes) * math.Log2(1+math.Abs(2*value(row[x])-value(row[x-1])-value(above[x])))
			}
		}
	}
	if bits *= float64(every); len(m.present) > 0 {
		bits += 8 * float64(len(packer().EncodeAll(m.present, nil)))
	}
	return bits
}
