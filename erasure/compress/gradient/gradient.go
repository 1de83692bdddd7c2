// Package gradient compresses native pixels without loss. It predicts each sample from its left,
// upper and upper left neighbours and packs the residuals of 16 samples with as many bits as the
// largest needs. Any bytes come back unchanged under any layout: a wrong layout only costs space.
//
// docs/compression-pixels.md defines the format. The vector code and the portable code write the
// same bytes, and the build tag purego leaves the vector code out.
package gradient

import "errors"

//go:generate go run -C generate . -out ../kernels_amd64.s

// Limits of a Layout.
const (
	MaxSamples  = 8
	MaxRowBytes = 1 << 24
)

const (
	groupSamples = 16               // samples that share a width
	blockSamples = 2 * groupSamples // samples that share a width byte

	// window is the room that a kernel needs for the packed bytes of a block. A block has at most
	// 64 of them, but the kernels load and store whole words.
	window = 80

	// history is how many samples before a block, and before the row above it, a vector kernel
	// may read.
	history = 16

	vectorBytes = 32 // bytes of samples that a vector kernel handles at once
)

var (
	errLayout = errors.New("gradient: the pixel layout is not valid")
	errLength = errors.New("gradient: the length of the packed pixels does not match their widths")
)

// A Layout tells the predictor where the neighbours of a sample are.
type Layout struct {
	SampleBytes int  // 1 or 2
	Samples     int  // interleaved samples of a pixel: 1 for gray or planar colour, 3 for RGB
	RowBytes    int  // distance to the sample above, a multiple of SampleBytes
	BigEndian   bool // byte order of a sample; ignored if SampleBytes is 1
}

// Valid reports whether Encode and Decode accept the layout.
func (l Layout) Valid() bool {
	return (l.SampleBytes == 1 || l.SampleBytes == 2) &&
		l.Samples >= 1 && l.Samples <= MaxSamples &&
		l.RowBytes >= 1 && l.RowBytes <= MaxRowBytes && l.RowBytes%l.SampleBytes == 0
}

// Bound returns the room that Encode needs for n bytes.
func Bound(n int) int { return n + n/blockSamples + 2*window }

// Encode compresses src into dst and returns the compressed length, which may exceed len(src).
// src may have any length and may begin anywhere in a row. Encode may overwrite all of
// dst[:Bound(len(src))]. It panics if dst is shorter than that or the layout is not valid.
// The slices must not overlap.
func Encode(dst, src []byte, l Layout) int { return encode(dst, src, l, hasVector) }

// Decode fills dst, which must have the length that was given to Encode, from src. It is safe for
// any src, but detects only a wrong length: the caller needs a checksum to detect other damage.
// The slices must not overlap.
func Decode(dst, src []byte, l Layout) error { return decode(dst, src, l, hasVector) }

func encode(dst, src []byte, l Layout, vector bool) int {
	if !l.Valid() {
		panic(errLayout)
	}
	if len(dst) < Bound(len(src)) {
		panic("gradient: the buffer is shorter than Bound")
	}
	dst = dst[:Bound(len(src))]
	p := newPlane(src, l)
	pos := p.blocks // the widths come first
	for b := 0; b < p.blocks; {
		end, isVector := p.span(b, vector)
		if isVector {
			pos += p.encodeVector(b, dst[b:end], dst[pos:])
		} else {
			pos += p.encodePortable(b, dst[b:end], dst[pos:])
		}
		b = end
	}
	return pos + copy(dst[pos:], src[len(p.data):])
}

func decode(dst, src []byte, l Layout, vector bool) error {
	if !l.Valid() {
		return errLayout
	}
	p := newPlane(dst, l)
	odd := dst[len(p.data):]
	if len(src) < p.blocks+len(odd) {
		return errLength
	}
	widths, packed := src[:p.blocks], src[p.blocks:len(src)-len(odd)]
	copy(odd, src[len(src)-len(odd):])

	// A kernel stops when less than a window is left. The rest is then decoded from a padded copy.
	var padded [2 * window]byte
	left := len(packed)
	for b := 0; b < p.blocks; {
		if len(packed) < window {
			copy(padded[:], packed)
			packed = padded[:]
		}
		var done, used int
		if end, isVector := p.span(b, vector); isVector {
			done, used = p.decodeVector(b, widths[b:end], packed)
		} else {
			done, used = p.decodePortable(b, widths[b:end], packed)
		}
		b, packed, left = b+done, packed[used:], left-used
		if left < 0 {
			return errLength
		}
	}
	if left != 0 {
		return errLength
	}
	return nil
}

// A plane is the uncompressed bytes, seen as one sequence of samples.
type plane struct {
	data      []byte // whole samples only
	size      int    // bytes of a sample
	bigEndian bool
	left      int // distance to the left neighbour, in samples
	row       int // distance to the upper neighbour, in samples
	samples   int
	blocks    int // the last block may be partial
}

func newPlane(data []byte, l Layout) plane {
	n := len(data) / l.SampleBytes
	return plane{
		data: data[:n*l.SampleBytes], size: l.SampleBytes, bigEndian: l.BigEndian && l.SampleBytes == 2,
		left: l.Samples, row: l.RowBytes / l.SampleBytes,
		samples: n, blocks: (n + blockSamples - 1) / blockSamples,
	}
}

// span returns the end of the run of blocks that begins at block b and that one kernel handles.
// The portable kernel takes the edges: the first block, the blocks in which the second row begins,
// and a partial last block. It also takes rows so short that a vector depends on itself.
func (p *plane) span(b int, vector bool) (end int, isVector bool) {
	whole := p.samples / blockSamples
	firstRowEnd := p.row / blockSamples
	interior := (p.row + history + blockSamples - 1) / blockSamples
	switch {
	case !vector || p.row*p.size < vectorBytes || b >= whole:
		return p.blocks, false
	case b == 0:
		return 1, false
	case b < firstRowEnd:
		return min(firstRowEnd, whole), true
	case b < interior:
		return min(interior, p.blocks), false
	}
	return whole, true
}
