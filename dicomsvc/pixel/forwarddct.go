package pixel

import (
	"math"
	mathbits "math/bits"
)

// quantizeBlock transforms the 8 x 8 pixels with which pix begins, whose rows lie stride apart, and quantizes the coefficients by multiplying them with scale. Both
// are in natural order. Bit i of what it returns says that coefficient i is not zero. Every machine gives the same.
func quantizeBlock(to *[64]int16, pix []uint8, stride int, scale *[64]float32) (present uint64) {
	pix = pix[:7*stride+8]
	if hasVectors {
		return quantizeVectors(to, &pix[0], stride, scale)
	}
	return quantizePlain(to, pix, stride, scale)
}

// quantizePlain is quantizeBlock by the method of Arai, Agui and Nakajima, which leaves a factor of each coefficient to the quantization. Products are
// converted to what they are already: that has them rounded also where the processor could add to them before (Go specification, Floating-point operators).
func quantizePlain(to *[64]int16, pix []uint8, stride int, scale *[64]float32) (present uint64) {
	var b [64]float32
	for i := range 8 {
		r, p := b[8*i:8*i+8:8*i+8], (*[8]uint8)(pix[i*stride:])
		r[0], r[1], r[2], r[3], r[4], r[5], r[6], r[7] = transform8(
			float32(p[0]), float32(p[1]), float32(p[2]), float32(p[3]), float32(p[4]), float32(p[5]), float32(p[6]), float32(p[7]))
	}
	for i := range 8 {
		b[i], b[i+8], b[i+16], b[i+24], b[i+32], b[i+40], b[i+48], b[i+56] =
			transform8(b[i], b[i+8], b[i+16], b[i+24], b[i+32], b[i+40], b[i+48], b[i+56])
	}
	b[0] -= 64 * 128 // values count from 128 on, which changes their sum alone
	// In noise every second coefficient is zero: a branch for each would be guessed wrong half of the time.
	for i := 63; i >= 0; i-- {
		v := nearest(float32(b[i] * scale[i]))
		to[i] = int16(v)
		_, carry := mathbits.Add64(uint64(v), math.MaxUint64, 0) // 0 for 0, else 1
		present, _ = mathbits.Add64(present, present, carry)
	}
	return present
}

// nearest rounds x, which lies far below 2^22: added to 1.5 * 2^23, it has no room for a fraction.
func nearest(x float32) int {
	const big = 3 << 22
	return int(math.Float32bits(x+big)) - int(math.Float32bits(big))
}

func transform8(a, b, c, d, e, f, g, h float32) (_, _, _, _, _, _, _, _ float32) {
	const (
		c2 = 0.541196100 // sqrt(2) * sin(pi/8)
		c4 = 0.707106781 // cos(pi/4)
		c6 = 0.382683433 // sin(pi/8)
		c8 = 1.306562965 // sqrt(2) * cos(pi/8)
	)
	a, h = a+h, a-h
	b, g = b+g, b-g
	c, f = c+f, c-f
	d, e = d+e, d-e

	a, d = a+d, a-d
	b, c = b+c, b-c
	turned := float32((c + d) * c4)

	e, f, g = e+f, f+g, g+h
	both := float32((e - g) * c6)
	e, g = float32(e*c2)+both, float32(g*c8)+both
	f = float32(f * c4)
	near, far := h+f, h-f
	return a + b, near + g, d + turned, far - e, a - b, far + e, d - turned, near - g
}
