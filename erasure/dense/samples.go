package dense

import "slices"

// A histogram counts the symbols of each context.
type histogram [contexts][symbols]int

// residuals are a picture between its prediction and its entropy coding.
type residuals struct {
	// tokens has, for each plane, the context and the symbol of each sample.
	tokens [][]uint16
	plain  bitWriter
}

// A bitWriter packs bits, the least significant first.
type bitWriter struct {
	b    []byte
	held uint64
	n    int
}

func (w *bitWriter) put(v uint16, n int) {
	w.held |= uint64(v) & (1<<n - 1) << w.n
	if w.n += n; w.n >= 32 {
		w.b, w.held, w.n = le.AppendUint32(w.b, uint32(w.held)), w.held>>32, w.n-32
	}
}

func (w *bitWriter) bytes() []byte { return le.AppendUint32(w.b, uint32(w.held))[:len(w.b)+(w.n+7)/8] }

// analyse gives visit the tokens of each row of a plane. The coder must have one table for each context.
func analyse(p *picture, plane int, c *coder, count int, visit func(y int, tokens []uint32)) {
	s := &scan{tokens: make([]uint32, p.width)}
	s.rows(p, plane, c, count, func(y int) bool {
		s.analyse()
		visit(y, s.tokens)
		return true
	})
}

// add takes the next plane, and counts its symbols in h.
func (r *residuals) add(p *picture, c *coder, count int, h *histogram) {
	all := make([]uint16, p.width*p.height)
	analyse(p, len(r.tokens), c, count, func(y int, tokens []uint32) {
		row := all[y*p.width:][:len(tokens)]
		for x, token := range tokens {
			symbol, plain := symbolOf(uint16(token))
			r.plain.put(uint16(token), plain)
			h[token>>16][symbol]++
			row[x] = uint16(token>>16)*symbols + uint16(symbol)
		}
	})
	r.tokens = append(r.tokens, all)
}

// append writes the words of the rANS coder, and then the plain bits.
func (r *residuals) append(b []byte, coders []*coder) []byte {
	var words []uint32
	state := uint64(stateLow)
	for plane, tokens := range slices.Backward(r.tokens) {
		var spans [contexts * symbols]span
		for context := range contexts {
			table := coders[plane].tableOf[context/classes][classStart(context%classes)]
			copy(spans[context*symbols:], coders[plane].spans[table][:])
		}
		for _, token := range slices.Backward(tokens) {
			frequency, start := uint64(spans[token].frequency), uint64(spans[token].start)
			if state >= frequency<<(63-scaleBits) {
				words, state = append(words, uint32(state)), state>>32
			}
			state = state/frequency<<scaleBits + state%frequency + start
		}
	}
	b = le.AppendUint64(appendNumbers(b, 8+4*len(words)), state)
	for _, word := range slices.Backward(words) {
		b = le.AppendUint32(b, word)
	}
	return append(b, r.plain.bytes()...)
}

// A decoder is a model that is ready for use. It is safe for concurrent use.
type decoder struct {
	values valueMap
	coders []*coder
}

func newDecoder(m *model) *decoder {
	d := &decoder{values: m.values}
	for i := range m.planes {
		d.coders = append(d.coders, newCoder(&m.planes[i]))
	}
	return d
}

// samples fills p from what residuals.append wrote. room is memory to reuse.
func (d *decoder) samples(p *picture, in *parser, room *[]byte) error {
	words := in.number(8, len(in.b))
	if in.bad || words > len(in.b) {
		return corrupt("the samples of a piece are cut short")
	}
	// One row reads at most a word for each sample beyond the last position that was checked.
	*room = append(append((*room)[:0], in.b...), make([]byte, 4*p.width+8)...)
	s := &scan{stream: *room, state: le.Uint64(in.b), word: 8, bit: 8 * words}
	isSound := true
	for plane := 0; plane < p.planes && isSound; plane++ {
		isSound = s.rows(p, plane, d.coders[plane], d.values.count, func(int) bool {
			s.decode()
			return s.word <= words && s.bit <= 8*len(in.b)
		})
	}
	if !isSound || s.state != stateLow || s.word != words || (s.bit+7)/8 != len(in.b) {
		return corrupt("the samples of a piece do not decode")
	}
	p.eachRow(d.values.restore)
	return nil
}
