package dense

const (
	// stateLow is the least state of the rANS coder, and the state with which it ends.
	stateLow = 1 << 31
	// uneven marks a level whose sample is not flat, whatever lies to its left.
	uneven = levels
	// levelMargin is how many zeros lie on each side of a row of magnitudes.
	levelMargin = 2
	// predictionLow is the lowest prediction, in the form that predict returns.
	predictionLow = -bias*one + one/2
)

// A scan goes through a picture row by row, to decode it or to find its residuals. The vector code
// reads its fields.
type scan struct {
	coder *coder
	pix   []uint16
	// at is the index of the row's first sample. up and before are the distances to the row above and
	// to the plane before. Each is 0 if there is none.
	at, width, up, before int
	predictionHigh        int32
	// levels first holds what the rows above add to each sample's level, and then its magnitude.
	// above holds the magnitudes of the row above.
	levels, above []uint16

	// tokens get the code of each residual, and its table in the upper half.
	tokens []uint32

	// word and bit are the positions in stream of the rANS coder and of the plain bits.
	stream    []byte
	word, bit int
	state     uint64
}

// rows calls code for each row of a plane, in order. code returns false to stop.
func (s *scan) rows(p *picture, plane int, c *coder, count int, code func(y int) bool) bool {
	s.coder, s.pix, s.width, s.predictionHigh = c, p.pix, p.width, int32(count-1-bias)*one+one/2-1
	s.levels, s.above = make([]uint16, p.width+slack), make([]uint16, p.width+slack)
	s.up, s.before = 0, -min(plane, 1)*p.planeSize()
	for y := range p.height {
		s.at = p.at(plane, y)
		if p.openRow(plane, y); y > 0 {
			s.up, s.levels, s.above = -p.stride(), s.above, s.levels
			s.prepare()
		}
		if !code(y) {
			return false
		}
		clear(s.levels[levelMargin+p.width:][:levelMargin])
		p.closeRow(plane, y)
	}
	return true
}

// preparePortable replaces the magnitudes from two rows above by the beginnings of the levels.
func (s *scan) preparePortable() {
	for x := range s.width {
		m, at := s.above[x:x+5], s.at+x
		level := 3*m[2] + 2*(m[1]+m[3]+s.levels[levelMargin+x]) + m[0] + m[4]
		n := s.pix[at+s.up]
		if s.pix[at+s.up-1] != n || s.pix[at+s.up+1] != n || s.before != 0 && s.pix[at+s.before] != s.pix[at+s.before+s.up] {
			level |= uneven
		}
		s.levels[levelMargin+x] = level
	}
}

// predict returns the table of a sample and its prediction. That is a biased value with
// fractionBits, plus one half.
func (s *scan) predict(x int) (table int, prediction int32) {
	at, m := s.at+x, s.levels[x:x+3]
	level := m[2]&^uneven + 3*m[1] + 2*m[0]
	left := s.pix[at-3 : at]
	w := int32(int16(left[2]))
	if s.up == 0 {
		return int(s.coder.tableOf[0][level]), w*one + one/2
	}
	if n := s.pix[at+s.up]; m[2] < uneven && left[2] == n && left[1] == n {
		return int(s.coder.tableOf[1][level]), w*one + one/2
	}
	table = int(s.coder.tableOf[0][level])
	set := &s.coder.sets[table]
	sum := one/2 + set.left[0]*w + set.left[1]*int32(int16(left[1])) + set.left[2]*int32(int16(left[0])) +
		s.dot(set, 0, at+s.up) + s.dot(set, 1, at+2*s.up) + s.dot(set, 2, at+3*s.up)
	if s.before != 0 {
		sum += s.dot(set, 3, at+s.before+s.up) + s.dot(set, 4, at+s.before)
	}
	return table, max(min(sum, s.predictionHigh), predictionLow)
}

// dot weighs the eight samples of one row around an index.
func (s *scan) dot(set *wideWeights, row, at int) (sum int32) {
	w, v := (*[8]int16)(set.rows[8*row:]), (*[8]uint16)(s.pix[at-3:])
	for i := range w {
		sum += int32(w[i]) * int32(int16(v[i]))
	}
	return sum
}

func (s *scan) analysePortable() {
	for x := range s.width {
		table, prediction := s.predict(x)
		e := int16(s.pix[s.at+x]) - int16(prediction>>fractionBits)
		if prediction&(one/2) != 0 {
			e = -e
		}
		code := uint16(e<<1 ^ e>>15)
		s.tokens[x] = uint32(table)<<16 | uint32(code)
		s.levels[levelMargin+x] = s.coder.magnitudes[min(code, magnitudeMax+1)]
	}
}

func (s *scan) decodePortable() {
	for x := range s.width {
		table, prediction := s.predict(x)
		slot := s.state % scale
		symbol := s.coder.slots[table*scale+int(slot)]
		span, m := s.coder.spans[table][symbol], s.coder.meanings[symbol]
		if s.state = uint64(span.frequency)*(s.state>>scaleBits) + slot - uint64(span.start); s.state < stateLow {
			s.state, s.word = s.state<<32|uint64(le.Uint32(s.stream[s.word:])), s.word+4
		}
		code := int32(m.base + le.Uint32(s.stream[s.bit/8:])>>(s.bit%8)&(1<<m.plain-1))
		s.bit += int(m.plain)
		residual := (code + 1) >> 1
		if (code^prediction>>(fractionBits-1))&1 != 0 {
			residual = -residual
		}
		s.pix[s.at+x], s.levels[levelMargin+x] = uint16(prediction>>fractionBits+residual), m.magnitude
	}
}
