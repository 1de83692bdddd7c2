package gradient

import (
	"encoding/binary"
	"math/bits"
)

// The portable kernels compute on words: a uint64 holds four samples of 16 bits or eight of 8 bits,
// the first sample in the lowest bits. Packed residuals always have 16 bits each in a word.

const (
	lowBytes  = 0x00ff00ff00ff00ff
	lowHalves = 0x0000ffff0000ffff
)

// lanes has the highest bit of each sample of a word set.
type lanes uint64

func (p *plane) lanes() lanes {
	if p.size == 1 {
		return 0x8080808080808080
	}
	return 0x8000800080008000
}

// add and subtract work on each sample of two words, with no carry from one sample to the next.
func (l lanes) add(a, b uint64) uint64 {
	high := uint64(l)
	return (a&^high + b&^high) ^ (a^b)&high
}

func (l lanes) subtract(a, b uint64) uint64 {
	high := uint64(l)
	return (a | high - b&^high) ^ (a^^b)&high
}

// A stretch is the little-endian bytes of a block, after the bytes that hold its left neighbours.
type stretch [lead + 2*blockSamples]byte

const lead = 2 * MaxSamples

func (s *stretch) word(at int) uint64 { return binary.LittleEndian.Uint64(s[at : at+8]) }

func swapBytes(w uint64) uint64 { return w&lowBytes<<8 | w>>8&lowBytes }

// stretch returns the block that begins at sample i, with zeros outside the plane. The result is
// either the plane's own memory or a copy in spare.
func (p *plane) stretch(i int, spare *stretch) *stretch {
	s, from := spare, i*p.size-lead
	if from >= 0 && from+len(s) <= len(p.data) {
		s = (*stretch)(p.data[from:])
	} else {
		*s = stretch{}
		if from > -len(s) {
			copy(s[max(-from, 0):], p.data[max(from, 0):])
		}
	}
	if !p.bigEndian {
		return s
	}
	for at := 0; at < len(s); at += 8 {
		binary.LittleEndian.PutUint64(spare[at:], swapBytes(s.word(at)))
	}
	return spare
}

// A group is 16 residuals, four in each word.
type group [groupSamples / 4]uint64

// encodePortable encodes len(widths) blocks, beginning with block b, and returns the number of
// packed bytes.
func (p *plane) encodePortable(b int, widths, packed []byte) (used int) {
	var spare [2]stretch
	l, top, pixel, words := p.lanes(), uint(8*p.size-1)&63, p.left*p.size, blockSamples*p.size/8
	for k := range widths {
		i := (b + k) * blockSamples
		x, above := p.stretch(i, &spare[0]), p.stretch(i-p.row, &spare[1])
		var z [blockSamples / 4]uint64
		for j := range z[:words] {
			at := lead + 8*j
			r := l.subtract(l.add(x.word(at), above.word(at-pixel)), l.add(x.word(at-pixel), above.word(at)))
			signs := r & uint64(l)
			z[j] = (r^signs)<<1 ^ (signs<<1 - signs>>top)
		}
		if p.size == 1 {
			for j := words - 1; j >= 0; j-- {
				z[2*j], z[2*j+1] = widen(uint32(z[j])), widen(uint32(z[j]>>32))
			}
		}
		for j := p.samples - i; j < blockSamples; j++ { // padding
			z[j/4] &^= 0xffff << (j % 4 * 16)
		}
		first := (*group)(z[:]).pack(packed[used:])
		used += 2 * widthOf(first)
		second := (*group)(z[len(group{}):]).pack(packed[used:])
		used += 2 * widthOf(second)
		widths[k] = first | second<<4
	}
	return used
}

// decodePortable decodes up to len(widths) blocks, beginning with block b. It stops early when less
// than a window of packed is left. It returns the numbers of blocks and of packed bytes.
func (p *plane) decodePortable(b int, widths, packed []byte) (done, used int) {
	var spare [2]stretch
	l, top, words := p.lanes(), uint(8*p.size-1)&63, blockSamples*p.size/8
	pixelBits, lowest := uint(8*p.left*p.size), uint64(l)>>top

	// A difference is a sample minus the sample above it. older and newer are the last two words of
	// differences.
	x, above := p.stretch(b*blockSamples, &spare[0]), p.stretch(b*blockSamples-p.row, &spare[1])
	older, newer := l.subtract(x.word(0), above.word(0)), l.subtract(x.word(8), above.word(8))

	for ; done < len(widths) && len(packed)-used >= window; done++ {
		var z [blockSamples / 4]uint64
		used += (*group)(z[:]).unpack(packed[used:], widths[done]&15)
		used += (*group)(z[len(group{}):]).unpack(packed[used:], widths[done]>>4)
		if p.size == 1 {
			for j := range words {
				z[j] = narrow(z[2*j]) | narrow(z[2*j+1])<<32
			}
		}
		for j, r := range z[:words] {
			odd := r & lowest
			r = (r^odd)>>1 ^ (odd<<top<<1 - odd)

			// Add the left neighbours that lie in earlier words, then those in this word.
			if pixelBits <= 64 {
				r = l.add(r, newer>>((64-pixelBits)&63))
			} else {
				r = l.add(r, older>>((128-pixelBits)&63)|newer<<(pixelBits-64))
			}
			for shift := pixelBits; shift < 64; shift *= 2 {
				r = l.add(r, r<<shift)
			}
			older, newer, z[j] = newer, r, r
		}
		p.addAbove((b+done)*blockSamples, z[:words], &spare[0])
	}
	return done, used
}

// addAbove stores the block that begins at sample i, given its differences.
func (p *plane) addAbove(i int, differences []uint64, spare *stretch) {
	l, from := p.lanes(), i*p.size
	if p.row >= blockSamples && i+blockSamples <= p.samples {
		above, out := p.stretch(i-p.row, spare), p.data[from:]
		for j, d := range differences {
			x := l.add(d, above.word(lead+8*j))
			if p.bigEndian {
				x = swapBytes(x)
			}
			binary.LittleEndian.PutUint64(out[8*j:8*j+8], x)
		}
		return
	}

	// The block is partial, or holds samples that are above others of its samples.
	low, high, row := 0, p.size-1, p.row*p.size // high equals low for samples of 8 bits
	if p.bigEndian {
		low, high = high, low
	}
	for j := 0; j < blockSamples*p.size && from+j < len(p.data); j += p.size {
		at, x := from+j, uint16(differences[j/8]>>(j%8*8))
		if at >= row {
			x += uint16(p.data[at-row+high])<<8 | uint16(p.data[at-row+low])
		}
		p.data[at+high] = byte(x >> 8)
		p.data[at+low] = byte(x)
	}
}

// widen spreads four bytes over a word, and narrow collects them again.
func widen(v uint32) uint64 {
	w := (uint64(v) | uint64(v)<<16) & lowHalves
	return (w | w<<8) & lowBytes
}

func narrow(w uint64) uint64 {
	w &= lowBytes
	w = (w | w>>8) & lowHalves
	return uint64(uint32(w | w>>16))
}

// widthOf returns the bits of a residual for a width code. Code 15 stands for 16 bits.
func widthOf(code byte) int { return int(code + (code+1)>>4) }

// pack writes the group and returns its width code. It overwrites up to 32 bytes.
func (g *group) pack(out []byte) (code byte) {
	all := g[0] | g[1] | g[2] | g[3]
	all |= all >> 32
	code = byte(min(bits.Len16(uint16(all|all>>16)), 15))
	w := uint(widthOf(code))
	join := func(z uint64) uint64 { // four residuals in 4*w bits
		z = z&lowHalves | z>>16&lowHalves<<(w&63)
		return uint64(uint32(z)) | z>>32<<(2*w&63)
	}
	for half := range uint(2) { // 8 residuals fill w bytes
		low, high, to := join(g[2*half]), join(g[2*half+1]), out[half*w:][:16]
		binary.LittleEndian.PutUint64(to, low|high<<(4*w))
		binary.LittleEndian.PutUint64(to[8:], high>>(64-4*w))
	}
	return code
}

// unpack reads the group and returns its length in bytes. It reads up to 32 bytes.
func (g *group) unpack(in []byte, code byte) int {
	w := uint(widthOf(code))
	pair, one := uint64(1)<<(2*w&63)-1, (uint64(1)<<(w&63)-1)*(1<<32+1)
	split := func(z uint64) uint64 {
		z = z&pair | z>>(2*w&63)&pair<<32
		return z&one | z>>(w&63)&one<<16
	}
	for half := range uint(2) {
		from := in[half*w:][:16]
		low := binary.LittleEndian.Uint64(from)
		high := low>>(4*w) | binary.LittleEndian.Uint64(from[8:])<<(64-4*w)
		g[2*half], g[2*half+1] = split(low), split(high)
	}
	return 2 * int(w)
}
