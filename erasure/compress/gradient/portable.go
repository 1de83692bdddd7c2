package gradient

import (
	"encoding/binary"
	"math/bits"
)

// A block holds samples, differences or residuals. For samples of 8 bits only the low byte counts.
type block [blockSamples]uint16

// load reads the block that begins at sample i. Samples outside the plane are zero.
func (p *plane) load(x *block, i int) {
	from, to := max(i, 0), min(i+blockSamples, p.samples)
	if to-from < blockSamples {
		*x = block{}
		if to <= from {
			return
		}
	}
	out, in := x[from-i:to-i], p.data[from*p.size:to*p.size]
	switch {
	case p.size == 1:
		for j, s := range in[:len(out)] {
			out[j] = uint16(s)
		}
	case p.bigEndian:
		for j := range out {
			out[j] = binary.BigEndian.Uint16(in[2*j : 2*j+2])
		}
	default:
		for j := range out {
			out[j] = binary.LittleEndian.Uint16(in[2*j : 2*j+2])
		}
	}
}

// store writes the block that begins at sample i, as far as the plane reaches.
func (p *plane) store(x *block, i int) {
	in, out := x[:min(blockSamples, p.samples-i)], p.data[i*p.size:]
	switch {
	case p.size == 1:
		out = out[:len(in)]
		for j, s := range in {
			out[j] = byte(s)
		}
	case p.bigEndian:
		for j, s := range in {
			binary.BigEndian.PutUint16(out[2*j:2*j+2], s)
		}
	default:
		for j, s := range in {
			binary.LittleEndian.PutUint16(out[2*j:2*j+2], s)
		}
	}
}

// differences computes each sample minus the sample above it, for the block that begins at sample i.
func (p *plane) differences(d *block, i int) {
	var above block
	p.load(d, i)
	p.load(&above, i-p.row)
	for j := range d {
		d[j] -= above[j]
	}
}

// encodePortable encodes len(widths) blocks, beginning with block b, and returns the number of
// packed bytes.
func (p *plane) encodePortable(b int, widths, packed []byte) (used int) {
	var both [2 * blockSamples]uint16 // differences of the previous block and of this block
	previous, current := (*block)(both[:]), (*block)(both[blockSamples:])
	left := (*block)(both[blockSamples-p.left:])
	unused := uint(16-8*p.size) & 15 // high bits of a uint16 that are no part of a sample
	p.differences(current, (b-1)*blockSamples)
	for k := range widths {
		i := (b + k) * blockSamples
		*previous = *current
		p.differences(current, i)
		var z block
		for j := range z {
			r := int16((current[j]-left[j])<<unused) >> unused
			z[j] = uint16(r<<1 ^ r>>15)
		}
		clear(z[min(blockSamples, p.samples-i):])
		first := pack(packed[used:], (*[groupSamples]uint16)(z[:]))
		used += 2 * widthOf(first)
		second := pack(packed[used:], (*[groupSamples]uint16)(z[groupSamples:]))
		used += 2 * widthOf(second)
		widths[k] = first | second<<4
	}
	return used
}

// decodePortable decodes up to len(widths) blocks, beginning with block b. It stops early when less
// than a window of packed is left. It returns the numbers of blocks and of packed bytes.
func (p *plane) decodePortable(b int, widths, packed []byte) (done, used int) {
	var both [2 * blockSamples]uint16 // differences of the previous block and of this block
	previous, current := (*block)(both[:]), (*block)(both[blockSamples:])
	left := (*block)(both[blockSamples-p.left:])
	mask := uint16(1<<(8*p.size) - 1)
	p.differences(current, (b-1)*blockSamples)
	for ; done < len(widths) && len(packed)-used >= window; done++ {
		i := (b + done) * blockSamples
		var z, x block
		used += unpack((*[groupSamples]uint16)(z[:]), packed[used:], widths[done]&15)
		used += unpack((*[groupSamples]uint16)(z[groupSamples:]), packed[used:], widths[done]>>4)
		*previous = *current
		p.load(&x, i-p.row)
		for j := range z {
			current[j] = left[j] + (z[j]&mask>>1 ^ -(z[j] & 1))
			x[j] += current[j]
		}
		for j := p.row; j < blockSamples; j++ { // the sample above is in this block
			x[j] = x[j-p.row] + current[j]
		}
		p.store(&x, i)
	}
	return done, used
}

// widthOf returns the bits of a residual for a width code. Code 15 stands for 16 bits.
func widthOf(code byte) int { return int(code + (code+1)>>4) }

// pack writes a group of residuals and returns its width code. It overwrites up to 32 bytes.
func pack(out []byte, z *[groupSamples]uint16) (code byte) {
	var all uint16
	for _, r := range z {
		all |= r
	}
	code = byte(min(bits.Len16(all), 15))
	w := uint(widthOf(code))
	for half := range uint(2) { // 8 residuals fill w bytes
		r := z[8*half:][:8]
		low := uint64(r[0]) | uint64(r[1])<<(w&63) | uint64(r[2])<<(2*w&63) | uint64(r[3])<<(3*w&63)
		high := uint64(r[4]) | uint64(r[5])<<(w&63) | uint64(r[6])<<(2*w&63) | uint64(r[7])<<(3*w&63)
		to := out[half*w:][:16]
		binary.LittleEndian.PutUint64(to, low|high<<(4*w))
		binary.LittleEndian.PutUint64(to[8:], high>>(64-4*w))
	}
	return code
}

// unpack reads a group of residuals and returns its length in bytes. It reads up to 32 bytes.
func unpack(z *[groupSamples]uint16, in []byte, code byte) int {
	w := uint(widthOf(code))
	mask := uint16(1<<w - 1)
	for half := range uint(2) {
		from := in[half*w:][:16]
		low := binary.LittleEndian.Uint64(from)
		high := low>>(4*w) | binary.LittleEndian.Uint64(from[8:])<<(64-4*w)
		r := z[8*half:][:8]
		for j := range 4 {
			r[j], r[j+4] = uint16(low)&mask, uint16(high)&mask
			low, high = low>>(w&63), high>>(w&63)
		}
	}
	return 2 * int(w)
}
