package dense

import (
	"encoding/binary"
	"math/bits"
)

// This file rebuilds the entropy-coded bytes of a JPEG Lossless frame (ITU-T T.81, annex H). It
// handles one scan that has all components, and restart intervals of whole rows.

const (
	markerSOF3, markerDHT = 0xc3, 0xc4
	markerRST0, markerSOS = 0xd0, 0xda
	markerDRI             = 0xdd

	codeBitsMax = 16
	// wholeRange is the category of the difference 32768, which has no further bits.
	wholeRange = 16
)

// A jpegScan is a parsed recipe.
type jpegScan struct {
	predictor, precision, restartRows int
	codes                             [planesMax][wholeRange + 1]jpegCode
}

// A jpegCode has the length 0 if the table lacks its category.
type jpegCode struct{ bits, length uint32 }

func parseJPEGScan(recipe *parser, planes int) (s jpegScan) {
	s.predictor, s.precision, s.restartRows = recipe.number(1, 7), recipe.number(1, 16), recipe.number(0, sideMax)
	for plane := range planes {
		next := uint32(0)
		for i, count := range recipe.take(codeBitsMax) {
			for _, category := range recipe.take(int(count)) {
				if next >= 2<<i {
					recipe.fail()
				} else if category <= wholeRange {
					s.codes[plane][category] = jpegCode{next, uint32(i + 1)}
				}
				next++
			}
			next <<= 1
		}
	}
	return s
}

func (s *jpegScan) restartsAt(y int) bool { return s.restartRows > 0 && y > 0 && y%s.restartRows == 0 }

// rows returns a row of each plane and the one above it, which is nil at the start of an interval.
func (s *jpegScan) rows(p *picture, y int) (rows, above [planesMax][]uint16) {
	for plane := range p.planes {
		if rows[plane] = p.row(plane, y); y > 0 && !s.restartsAt(y) {
			above[plane] = p.row(plane, y-1)
		}
	}
	return rows, above
}

// predict is table H.1.
func (s *jpegScan) predict(row, above []uint16, x int) uint16 {
	switch {
	case x == 0 && above == nil:
		return 1 << (s.precision - 1)
	case x == 0:
		return above[0]
	case above == nil || s.predictor == 1:
		return row[x-1]
	}
	a, b, c := int(row[x-1]), int(above[x]), int(above[x-1])
	return uint16([...]int{2: b, c, a + b - c, a + (b-c)>>1, b + (a-c)>>1, (a + b) >> 1}[s.predictor])
}

// appendJPEG writes the complete bytes of the scan. It stops when out has outgrown its capacity.
func appendJPEG(out []byte, p *picture, recipe *parser) []byte {
	s, most := parseJPEGScan(recipe, p.planes), cap(out)
	var held uint64
	var n uint32
	flush := func() {
		for ; n >= 8; n -= 8 {
			if out = append(out, byte(held>>(n-8))); out[len(out)-1] == 0xff {
				out = append(out, 0)
			}
		}
	}
	for y := 0; y < p.height && len(out) <= most && !recipe.bad; y++ {
		if s.restartsAt(y) {
			pad := -n % 8
			held, n = held<<pad|(1<<pad-1), n+pad
			flush()
			out = append(out, 0xff, markerRST0+byte((y/s.restartRows-1)%8))
		}
		rows, above := s.rows(p, y)
		for x := range p.width {
			for plane := range p.planes {
				difference := int32(int16(rows[plane][x] - s.predict(rows[plane], above[plane], x)))
				category := uint32(bits.Len32(uint32(max(difference, -difference))))
				code, extra := s.codes[plane][category], category%wholeRange
				held = (held<<code.length|uint64(code.bits))<<extra | uint64(difference+difference>>31)&(1<<extra-1)
				if n += code.length + extra; n >= 32 {
					flush()
				}
			}
		}
	}
	flush()
	return out
}

// readJPEG reads the samples of a frame, and returns where the bytes lie that they generate.
func (m *image) readJPEG(frame []byte) []Extent {
	start := m.readJPEGHead(frame)
	if start == 0 || !m.IsValid() || m.Width*m.Height*m.Planes > 8*len(frame) {
		return nil
	}
	recipe := &parser{b: m.recipe}
	s := parseJPEGScan(recipe, m.Planes)
	if recipe.bad || !s.decode(m.picture.reset(m.Width, m.Height, m.Planes), frame[start:]) {
		return nil
	}
	return []Extent{{start, len(appendJPEG(make([]byte, 0, len(frame)), m.picture, &parser{b: m.recipe}))}}
}

// readJPEGHead sets the size and the recipe. It returns where the scan's bytes begin, or 0.
func (m *image) readJPEGHead(frame []byte) int {
	var tables [16][]byte
	precision, restart := 0, 0
	for at := 2; at+4 <= len(frame) && frame[at] == 0xff; {
		if frame[at+1] == 0xff { // a fill byte
			at++
			continue
		}
		marker, end := frame[at+1], at+2+int(binary.BigEndian.Uint16(frame[at+2:]))
		if end < at+4 || end > len(frame) {
			return 0
		}
		switch b := frame[at+4 : end]; {
		case marker == markerSOF3 && len(b) >= 6:
			precision, m.Planes = int(b[0]), int(b[5])
			m.Height, m.Width = int(binary.BigEndian.Uint16(b[1:])), int(binary.BigEndian.Uint16(b[3:]))
		case marker == markerDRI && len(b) == 2:
			restart = int(binary.BigEndian.Uint16(b))
		case marker == markerDHT:
			readHuffmanTables(b, &tables)
		case marker == markerSOS:
			if len(b) != 2*m.Planes+4 || m.Width == 0 || restart%m.Width != 0 {
				return 0
			}
			m.recipe = appendNumbers(nil, int(b[len(b)-3]), max(0, precision-int(b[len(b)-1]&15)), restart/m.Width)
			for plane := range m.Planes {
				m.recipe = append(m.recipe, tables[b[2+2*plane]>>4]...)
			}
			return end
		}
		at = end
	}
	return 0
}

func readHuffmanTables(b []byte, tables *[16][]byte) {
	for len(b) > codeBitsMax {
		end := 1 + codeBitsMax
		for _, count := range b[1:end] {
			end += int(count)
		}
		if end = min(end, len(b)); int(b[0]) < len(tables) {
			tables[b[0]] = b[1:end]
		}
		b = b[end:]
	}
}

// decode fills p from the entropy-coded bytes. It reports false for a code that is in no table.
func (s *jpegScan) decode(p *picture, b []byte) bool {
	categories := make([][1 << codeBitsMax]uint8, p.planes) // plus 1, by the next bits
	for plane := range categories {
		for category, code := range s.codes[plane] {
			if free := codeBitsMax - code.length; code.length > 0 {
				fill(categories[plane][code.bits<<free:][:1<<free], uint8(category+1))
			}
		}
	}
	var held uint64 // its highest n bits come next
	var n uint32
	for y := range p.height {
		if s.restartsAt(y) {
			held, n, b = 0, 0, b[min(2, len(b)):]
		}
		rows, above := s.rows(p, y)
		for i := range p.width * p.planes {
			for ; n <= 56; n += 8 { // zeros follow a marker
				if len(b) > 0 && b[0] != 0xff {
					held, b = held|uint64(b[0])<<(56-n), b[1:]
				} else if len(b) > 1 && b[1] == 0 {
					held, b = held|0xff<<(56-n), b[2:]
				}
			}
			x, plane := i/p.planes, i%p.planes
			category := uint32(categories[plane][held>>48]) - 1
			if category > wholeRange {
				return false
			}
			length, extra := s.codes[plane][category].length, category%wholeRange
			difference := uint16(held << length >> (64 - extra))
			if category == wholeRange {
				difference = 1 << 15
			} else if extra > 0 && difference>>(extra-1) == 0 {
				difference -= 1<<extra - 1
			}
			held, n = held<<(length+extra), n-length-extra
			rows[plane][x] = s.predict(rows[plane], above[plane], x) + difference
		}
	}
	return true
}
