//go:build !purego

package gradient

import (
	"encoding/binary"
	"unsafe"

	"golang.org/x/sys/cpu"
)

// The kernels need AVX2 and LZCNT. Package cpu does not report LZCNT, but every processor with BMI2
// has it. They use neither PEXT nor PDEP, which are slow on some processors.
var hasVector = cpu.X86.HasAVX2 && cpu.X86.HasBMI2

// The kernels handle len(widths) whole blocks at pixels. above points to the samples above the first
// block and advances by aboveStep bytes for each block. The kernels read up to 16 bytes before both.
// toLeft is the negative distance to the left neighbour in bytes.
//
// An encoder does not check the length of packed: Bound covers the worst case. A decoder stops when
// less than a window of packed is left.

//go:noescape
func encode8(pixels, above *byte, aboveStep int, widths, packed []byte, tables *byte, toLeft int) (used int)

//go:noescape
func encode16LE(pixels, above *byte, aboveStep int, widths, packed []byte, tables *byte, toLeft int) (used int)

//go:noescape
func encode16BE(pixels, above *byte, aboveStep int, widths, packed []byte, tables *byte, toLeft int) (used int)

//go:noescape
func decode8(pixels, above *byte, aboveStep int, widths, packed []byte, tables, stride *byte) (done, used int)

//go:noescape
func decode16LE(pixels, above *byte, aboveStep int, widths, packed []byte, tables, stride *byte) (done, used int)

//go:noescape
func decode16BE(pixels, above *byte, aboveStep int, widths, packed []byte, tables, stride *byte) (done, used int)

func (p *plane) encodeVector(b int, widths, packed []byte) int {
	pixels, above, step := p.operands(b, len(widths))
	_ = packed[(len(widths)-1)*blockSamples*p.size+window-1]
	tables, toLeft := &widthTables[0].joinWords[0], -p.left*p.size
	switch {
	case p.size == 1:
		return encode8(pixels, above, step, widths, packed, tables, toLeft)
	case p.bigEndian:
		return encode16BE(pixels, above, step, widths, packed, tables, toLeft)
	}
	return encode16LE(pixels, above, step, widths, packed, tables, toLeft)
}

func (p *plane) decodeVector(b int, widths, packed []byte) (done, used int) {
	pixels, above, step := p.operands(b, len(widths))
	tables, stride := &widthTables[0].joinWords[0], &strideTables[p.left*p.size-1].shiftLeft[0][0]
	switch {
	case p.size == 1:
		return decode8(pixels, above, step, widths, packed, tables, stride)
	case p.bigEndian:
		return decode16BE(pixels, above, step, widths, packed, tables, stride)
	}
	return decode16LE(pixels, above, step, widths, packed, tables, stride)
}

// zeroRow stands in for the row above the first row.
var zeroRow [2 * (history + blockSamples)]byte

// operands returns a kernel's pointers for n blocks that begin with block b. It slices all that the
// kernel touches, so that a wrong span panics instead of reaching other memory.
func (p *plane) operands(b, n int) (pixels, above *byte, aboveStep int) {
	data := p.data[:len(p.data):len(p.data)]
	from, to := (b*blockSamples-history)*p.size, (b+n)*blockSamples*p.size
	pixels = &data[from:to][history*p.size]
	row := p.row * p.size
	if to <= row {
		return pixels, &zeroRow[2*history], 0
	}
	return pixels, &data[from-row : to-row][history*p.size], blockSamples * p.size
}

// A vector is the value of an AVX2 register: two lanes of 16 bytes.
type vector [vectorBytes]byte

// both returns a vector whose lanes are equal.
func both(lane [16]byte) (v vector) {
	copy(v[:], lane[:])
	copy(v[16:], lane[:])
	return v
}

// zeroByte is the index with which a shuffle selects zero.
const zeroByte = 0x80

// A widthTable holds the constants that pack and unpack the 8 residuals of a lane at one width.
// generate/main.go knows the offsets of the fields and the size.
type widthTable struct {
	joinWords   vector // factors that join two residuals in a dword
	raiseDwords vector // shifts that move the low dword's bits up against the high dword's
	lowerQwords vector // shifts that move a qword's four residuals to their bit in a byte
	placeHigh   vector // shuffle that moves the high qword behind the low qword's bits

	firstByte vector // shuffle that puts a residual's first byte in the high half of its word
	nextBytes vector // shuffle that fetches the two bytes after it
	align     vector // factors that shift both parts to their place
	mask16    vector // the bits of a residual
	mask8     vector // the bits of a residual that count for a sample of 8 bits

	_ [7]vector
}

var _ [512]byte = [unsafe.Sizeof(widthTable{})]byte{}

// widthTables is indexed by width code. The encoders store groups of code 15 without a table.
var widthTables = func() *[16]widthTable {
	tables := new([16]widthTable) // the allocator aligns this size to cache lines
	le := binary.LittleEndian
	for code := range tables {
		w := widthOf(byte(code))
		var join, raise, lower, place, first, next, align, mask16, mask8 [16]byte
		for i := range 8 {
			at, bit := byte(i*w/8), i*w%8
			le.PutUint16(join[2*i:], 1<<(i%2*w))
			first[2*i], first[2*i+1] = zeroByte, at
			next[2*i], next[2*i+1] = at+1, at+2 // an index past the lane fetches bits that are masked
			le.PutUint16(align[2*i:], 1<<(8-bit))
			le.PutUint16(mask16[2*i:], 1<<w-1)
			mask8[2*i] = mask16[2*i]
		}
		raise[0], raise[8] = byte(32-2*w), byte(32-2*w)
		lower[0], lower[8] = byte(32-2*w), byte(32-2*w-4*w%8)
		for i := range place {
			if place[i] = zeroByte; i >= w/2 && i < w/2+8 {
				place[i] = byte(8 + i - w/2)
			}
		}
		tables[code] = widthTable{
			joinWords: both(join), raiseDwords: both(raise), lowerQwords: both(lower), placeHigh: both(place),
			firstByte: both(first), nextBytes: both(next), align: both(align),
			mask16: both(mask16), mask8: both(mask8),
		}
	}
	return tables
}()

// A strideTable holds the shuffles that sum each channel from the left, for one size of a pixel.
// generate/main.go knows the offsets of the fields.
type strideTable struct {
	shiftLeft   [4]vector // move a lane up by 1, 2, 4 and 8 pixels
	carry       vector    // repeats a lane's last pixel as the next lane's channels need it
	carryAcross vector    // the same for the next lane and for the lane after that
}

// strideTables is indexed by the bytes of a pixel less one.
var strideTables = func() (tables [2 * MaxSamples]strideTable) {
	for i := range tables {
		t, pixel := &tables[i], i+1
		for step := range t.shiftLeft {
			var lane [16]byte
			for j := range lane {
				if lane[j] = zeroByte; j >= pixel<<step {
					lane[j] = byte(j - pixel<<step)
				}
			}
			t.shiftLeft[step] = both(lane)
		}
		var carry [16]byte
		for j := range carry {
			carry[j] = byte(16 - pixel + j%pixel)
		}
		t.carry, t.carryAcross = both(carry), both(carry)
		for j := range carry {
			t.carryAcross[16+j] = carry[carry[j]]
		}
	}
	return tables
}()
