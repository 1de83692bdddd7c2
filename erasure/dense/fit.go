package dense

import (
	"math"
	"slices"
)

// Only the writer uses this file. Its floating-point results may differ between processors, because
// the model is stored.

const (
	// The weights are fitted in fitRounds to fitSamples, which come from bands of bandRows that have
	// about bandSamples in all.
	fitRounds   = 4
	fitSamples  = 40_000
	bandRows    = 24
	bandSamples = 400_000
	// A set of weights pays for its bytes with setSamples. setsMax keeps all in the processor's cache.
	setSamples = 2500
	setsMax    = 8
)

// A predictor is the weights of one plane, and the set that each class uses.
type predictor struct {
	sets  []weights
	setOf [classes]int
}

// coder returns a coder whose tables are the contexts.
func (p *predictor) coder() *coder {
	m := &planeModel{sets: p.sets, tables: make([]table, contexts)}
	for i := range m.tables {
		m.tables[i] = table{contexts: 1, set: p.setOf[i%classes]}
	}
	return newCoder(m)
}

// fitModel returns a model for some pictures, and their residuals under it. It overwrites the pictures.
func fitModel(pictures []*picture) (*model, []residuals) {
	m, all := &model{values: chooseValues(pictures)}, make([]residuals, len(pictures))
	values := m.values.values()
	for _, p := range pictures {
		p.eachRow(func(row []uint16) {
			for x, sample := range row {
				row[x] = values[sample]
			}
		})
	}
	bands := bandsOf(pictures)
	for plane := range pictures[0].planes {
		predictor, counts := fitPredictor(bands, plane, m.values.count), new(histogram)
		c := predictor.coder()
		for i, p := range pictures {
			all[i].add(p, c, m.values.count, counts)
		}
		m.planes = append(m.planes, planeModel{sets: predictor.sets, tables: tablesOf(counts, predictor)})
	}
	return m, all
}

// bandsOf copies bands of rows that are spread evenly over the pictures.
func bandsOf(pictures []*picture) (bands []*picture) {
	total := 0
	for _, p := range pictures {
		total += p.width * p.height
	}
	every, n := total/bandSamples|1, 0
	for _, p := range pictures {
		for top := 0; top < p.height; top += bandRows {
			if n++; n%every != (every/2+1)%every {
				continue
			}
			band := new(picture).reset(p.width, min(bandRows, p.height-top), p.planes)
			for i := range p.planes * band.height {
				copy(band.row(i/band.height, i%band.height), p.row(i/band.height, top+i%band.height))
			}
			bands = append(bands, band)
		}
	}
	return bands
}

// An example is a sample that is not flat, with its residual in the last round.
type example struct {
	band, at    int32
	class, code uint16
}

// fitPredictor uses least squares. Each round lowers the weight of the samples that the last one
// predicted badly, so that edges do not dominate.
func fitPredictor(bands []*picture, plane, count int) *predictor {
	p := &predictor{sets: []weights{{0: one / 2, north: one / 2}}}
	if plane > 0 { // exact for gray pixels in a colour image
		p.sets[0] = weights{north: one, northBefore: -one, northBefore + 8: one}
	}
	var examples []example
	for range fitRounds {
		c := p.coder()
		examples = examples[:0]
		for i, band := range bands {
			analyse(band, plane, c, count, func(y int, tokens []uint32) {
				for x, token := range tokens {
					if token>>16 < classes && x >= 3 && y >= min(3, band.height-1) {
						examples = append(examples, example{int32(i), int32(band.at(plane, y) + x), uint16(token >> 16), uint16(token)})
					}
				}
			})
		}
		if len(examples) < 8*tapsOf(plane) {
			break
		}
		p = refit(bands, examples, tapsOf(plane), p)
	}
	return p
}

func refit(bands []*picture, examples []example, taps int, last *predictor) *predictor {
	var counts, sizes [classes]float64
	for _, e := range examples {
		counts[e.class]++
		sizes[e.class] += float64(e.code) / 2
	}
	p, share := new(predictor), float64(len(examples))/float64(min(max(len(examples)/setSamples, 1), setsMax))
	set, inSet, left := 0, 0.0, float64(len(examples))
	for class, n := range counts {
		if inSet >= share*0.8 && left >= share*0.5 {
			set, inSet = set+1, 0
		}
		p.setOf[class], inSet, left = set, inSet+n, left-n
	}
	systems, step := make([]normalEquations, set+1), max(1, float64(len(examples))/fitSamples)
	var offsets [allTaps]int
	band := int32(-1)
	for i := 0.0; int(i) < len(examples); i += step {
		e := examples[int(i)]
		if e.band != band {
			band, offsets = e.band, tapOffsets(bands[e.band])
		}
		usual, residual := sizes[e.class]/counts[e.class]+0.1, float64(e.code)/2
		systems[p.setOf[e.class]].add(bands[band].pix, int(e.at), offsets[:taps], 1/(usual*usual+residual*residual))
	}
	for i := range systems {
		w := systems[i].solve(taps)
		if !w.isValid() {
			w = last.sets[last.setOf[slices.Index(p.setOf[:], i)]]
		}
		p.sets = append(p.sets, w)
	}
	return p
}

// normalEquations hold the lower half of a matrix. The row after the taps is the right-hand side.
type normalEquations [allTaps + 1][allTaps + 1]float64

// add takes one example. Each tap counts as its difference from the sample above in its plane.
func (n *normalEquations) add(pix []uint16, at int, offsets []int, weight float64) {
	var v [allTaps + 1]float64
	value := func(offset int) float64 { return float64(int16(pix[at+offset])) }
	origin := value(offsets[north])
	v[len(offsets)] = value(0) - origin
	for i, offset := range offsets {
		if i == ownTaps {
			origin = value(offsets[northBefore])
		}
		v[i] = value(offset) - origin
	}
	for i := range len(offsets) + 1 {
		row, factor := n[i][:i+1], v[i]*weight
		for j, other := range v[:len(row)] {
			row[j] += factor * other
		}
	}
}

// solve uses the Cholesky decomposition, in place. A small ridge keeps the matrix regular.
func (n *normalEquations) solve(taps int) (w weights) {
	for i := range taps + 1 {
		n[i][i] += 1e-6*n[i][i] + 1
		for j := range min(i+1, taps) {
			sum := n[i][j]
			for k := range j {
				sum -= n[i][k] * n[j][k]
			}
			if j < i {
				n[i][j] = sum / n[j][j]
			} else {
				n[i][j] = math.Sqrt(max(sum, 1e-9))
			}
		}
	}
	solution := n[taps][:taps]
	for i := taps - 1; i >= 0; i-- {
		for k := i + 1; k < taps; k++ {
			solution[i] -= n[k][i] * solution[k]
		}
		solution[i] /= n[i][i]
	}
	w[north] = one
	for i, x := range solution {
		rounded, origin := int16(max(-weightsMax, min(math.Round(x*one), weightsMax))), north
		if i >= ownTaps {
			origin = northBefore
		}
		w[i] += rounded
		w[origin] -= rounded
	}
	return w
}
