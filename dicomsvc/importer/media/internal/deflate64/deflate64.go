// Package deflate64 decodes ZIP method 9, which Windows Explorer uses for large archives.
//
// The format is Deflate (RFC 1951) with three changes: the window has 64 KiB, the distance codes
// 30 and 31 are valid, and the length code 285 has 16 extra bits. A Reader's memory is constant.
// The caller bounds the output.
package deflate64

import (
	"bufio"
	"errors"
	"io"
	"math/bits"
	"slices"
)

const (
	windowBytes = 1 << 16
	codeBitsMax = 15
	// tableBits is the length of the longest code that one table look-up decodes.
	tableBits = 9

	endOfBlock     = 256
	lastLengthCode = 285
)

// ErrCorrupt is returned for data that is not Deflate64.
var ErrCorrupt = errors.New("the Deflate64 data is damaged")

// A Reader decodes one stream.
type Reader struct {
	source *bufio.Reader
	bits   uint64 // input that is not yet used, with the next bit lowest
	count  int    // the number of valid bits
	err    error

	literals, distances code
	isCoded             bool // the input is inside a block with Huffman codes
	isLast              bool // the current block is the last
	stored              int  // the bytes that are left of an uncompressed block
	length, distance    int  // the rest of a match

	window  [windowBytes]byte
	written int64
}

// NewReader returns a Reader. It may read from source beyond the end of the stream.
func NewReader(source io.Reader) *Reader { return &Reader{source: bufio.NewReader(source)} }

// Read implements io.Reader. Errors: ErrCorrupt, io.ErrUnexpectedEOF, and those of the source.
func (r *Reader) Read(p []byte) (n int, err error) {
	for n < len(p) && r.err == nil {
		var b byte
		switch {
		case r.length > 0:
			b = r.window[uint16(r.written-int64(r.distance))]
			r.length--
		case r.stored > 0:
			b = byte(r.take(8))
			r.stored--
		case !r.isCoded:
			r.beginBlock()
			continue
		default:
			symbol := r.decode(&r.literals)
			if symbol >= endOfBlock {
				r.beginMatch(symbol)
				continue
			}
			b = byte(symbol)
		}
		if r.err == nil {
			p[n], r.window[uint16(r.written)] = b, b
			n, r.written = n+1, r.written+1
		}
	}
	return n, r.err
}

func (r *Reader) fail(err error) {
	if r.err == nil {
		r.err = err
	}
}

// fill loads n bits, or as many as the input still has.
func (r *Reader) fill(n int) {
	for r.count < n {
		b, err := r.source.ReadByte()
		if err != nil {
			if err != io.EOF {
				r.fail(err)
			}
			return
		}
		r.bits |= uint64(b) << r.count
		r.count += 8
	}
}

func (r *Reader) take(n int) int {
	if r.fill(n); r.count < n {
		r.fail(io.ErrUnexpectedEOF)
		return 0
	}
	value := int(r.bits & (1<<n - 1))
	r.bits, r.count = r.bits>>n, r.count-n
	return value
}

func (r *Reader) beginBlock() {
	if r.isLast {
		r.fail(io.EOF)
		return
	}
	r.isLast = r.take(1) == 1
	switch r.take(2) {
	case 0:
		r.take(r.count % 8)
		if r.stored = r.take(16); r.stored^r.take(16) != 0xFFFF {
			r.fail(ErrCorrupt)
		}
	case 1:
		r.literals, r.distances, r.isCoded = fixedLiterals, fixedDistances, true
	case 2:
		if r.isCoded = r.readCodes(); !r.isCoded {
			r.fail(ErrCorrupt)
		}
	default:
		r.fail(ErrCorrupt)
	}
}

// beginMatch handles a symbol that is not a literal (RFC 1951 §3.2.5).
func (r *Reader) beginMatch(symbol int) {
	switch {
	case symbol == endOfBlock:
		r.isCoded = false
		return
	case symbol < lastLengthCode:
		r.length = 3 + r.extend(symbol-endOfBlock-1, 4)
	case symbol == lastLengthCode:
		r.length = 3 + r.take(16)
	default:
		r.fail(ErrCorrupt)
	}
	if r.distance = 1 + r.extend(r.decode(&r.distances), 2); int64(r.distance) > r.written {
		r.fail(ErrCorrupt)
	}
}

// extend adds the extra bits to a symbol. Each group of symbols has one more than the group before.
func (r *Reader) extend(symbol, group int) int {
	if symbol < group {
		return symbol
	}
	extra := symbol/group - 1
	return (group+symbol%group)<<extra + r.take(extra)
}

// readCodes reads the codes of a dynamic block, and reports whether they are valid (§3.2.7).
func (r *Reader) readCodes() bool {
	literals, distances, given := 257+r.take(5), 1+r.take(5), 4+r.take(4)
	order := [...]int{16, 17, 18, 0, 8, 7, 9, 6, 10, 5, 11, 4, 12, 3, 13, 2, 14, 1, 15}
	lengths := make([]byte, len(order), 512)
	for _, symbol := range order[:given] {
		lengths[symbol] = byte(r.take(3))
	}
	var lengthCode code
	if !lengthCode.build(lengths) {
		return false
	}
	for lengths = lengths[:0]; len(lengths) < literals+distances && r.err == nil; {
		length, times := byte(r.decode(&lengthCode)), 1
		switch length {
		case 16:
			if len(lengths) == 0 {
				return false
			}
			length, times = lengths[len(lengths)-1], 3+r.take(2)
		case 17:
			length, times = 0, 3+r.take(3)
		case 18:
			length, times = 0, 11+r.take(7)
		}
		for range times {
			lengths = append(lengths, length)
		}
	}
	return len(lengths) == literals+distances &&
		r.literals.build(lengths[:literals]) && r.distances.build(lengths[literals:])
}

func (r *Reader) decode(c *code) int {
	r.fill(codeBitsMax)
	if hit := c.table[r.bits&(1<<tableBits-1)]; hit != 0 {
		r.take(int(hit & 15))
		return int(hit >> 4)
	}
	ahead := int(bits.Reverse16(uint16(r.bits)))
	for length := tableBits + 1; length <= codeBitsMax; length++ {
		if i := ahead>>(16-length) - c.first[length]; i >= 0 && i < c.count[length] {
			r.take(length)
			return int(c.symbols[c.start[length]+i])
		}
	}
	r.fail(ErrCorrupt)
	return 0
}

// A code is a canonical Huffman code (§3.2.2).
type code struct {
	table   [1 << tableBits]uint16 // symbol<<4 | length, by the next bits of the input
	symbols [288]uint16            // in the order of their codes
	// For each length: the number of codes, the first code, and its index in symbols.
	count, first, start [codeBitsMax + 1]int
}

// build makes the code from the length of each symbol, and reports whether that is possible.
func (c *code) build(lengths []byte) bool {
	*c = code{}
	for _, length := range lengths {
		c.count[length]++
	}
	c.count[0] = 0
	for n := 1; n <= codeBitsMax; n++ {
		c.first[n], c.start[n] = (c.first[n-1]+c.count[n-1])<<1, c.start[n-1]+c.count[n-1]
		if c.first[n]+c.count[n] > 1<<n {
			return false
		}
	}
	var used [codeBitsMax + 1]int
	for symbol, n := range lengths {
		if n == 0 {
			continue
		}
		c.symbols[c.start[n]+used[n]] = uint16(symbol)
		reversed := int(bits.Reverse16(uint16(c.first[n]+used[n])) >> (16 - n))
		for i := reversed; n <= tableBits && i < len(c.table); i += 1 << n {
			c.table[i] = uint16(symbol)<<4 | uint16(n)
		}
		used[n]++
	}
	return true
}

var fixedLiterals, fixedDistances = fixedCodes()

// fixedCodes returns the codes of §3.2.6.
func fixedCodes() (literals, distances code) {
	run := func(length byte, n int) []byte { return slices.Repeat([]byte{length}, n) }
	literals.build(slices.Concat(run(8, 144), run(9, 112), run(7, 24), run(8, 8)))
	distances.build(run(5, 32))
	return literals, distances
}
