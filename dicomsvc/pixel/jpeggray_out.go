package pixel

import (
	"encoding/binary"
	"image"
	"math"
	mathbits "math/bits"
	"slices"
	"sync"
)

// stripRows is how many rows of blocks are encoded by themselves, beside other strips. It must not depend on the machine: every node sends the
// same bytes for an image.
const stripRows = 16

// luminanceSteps are the quantization steps for luminance at quality 50, in natural order (ISO 10918-1 Table K.1).
var luminanceSteps = [64]int{
	16, 11, 10, 16, 24, 40, 51, 61, 12, 12, 14, 19, 26, 58, 60, 55, 14, 13, 16, 24, 40, 57, 69, 56, 14, 17, 22, 29, 51, 87, 80, 62,
	18, 22, 37, 56, 68, 109, 103, 77, 24, 35, 55, 64, 81, 104, 113, 92, 49, 64, 78, 87, 103, 121, 120, 101, 72, 92, 95, 98, 112, 100, 103, 99,
}

// The Huffman codes for luminance (ISO 10918-1 Tables K.3 and K.5).
var (
	dcCounts = []byte{0, 1, 5, 1, 1, 1, 1, 1, 1, 0, 0, 0, 0, 0, 0, 0}
	dcValues = []byte{0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11}
	dcCodes  = huffmanCodes(dcCounts, dcValues)

	acCounts = []byte{0, 2, 1, 3, 3, 2, 4, 3, 5, 5, 4, 4, 0, 0, 1, 125}
	acValues = longestCodes([]byte{
		0x01, 0x02, 0x03, 0x00, 0x04, 0x11, 0x05, 0x12, 0x21, 0x31, 0x41, 0x06, 0x13, 0x51, 0x61, 0x07, 0x22, 0x71, 0x14,
		0x32, 0x81, 0x91, 0xA1, 0x08, 0x23, 0x42, 0xB1, 0xC1, 0x15, 0x52, 0xD1, 0xF0, 0x24, 0x33, 0x62, 0x72, 0x82,
	})
	acCodes = huffmanCodes(acCounts, acValues)
)

// smallMax bounds the coefficients in smallCodes, which nearly all are: from -smallMax up to smallMax-1.
const smallMax = 32

// smallCodes has what acCode gives, by the run and the coefficient.
var smallCodes = func() (codes [16 * 2 * smallMax]huffmanCode) {
	for i := range codes {
		codes[i] = acCode(i/(2*smallMax), i%(2*smallMax)-smallMax)
	}
	return codes
}()

// acCode is the code of a coefficient behind a run of up to 15 zeros, and the bits of the coefficient.
func acCode(run, v int) huffmanCode {
	size, more := magnitude(v)
	c := acCodes[(run<<4|size)&0xFF]
	return huffmanCode{c.bits<<size | more, c.length + uint32(size)}
}

// longestCodes appends the runs and sizes that have codes of 16 bits: all others, in ascending order.
func longestCodes(values []byte) []byte {
	var shorter [256]bool
	for _, v := range values {
		shorter[v] = true
	}
	for run := range 16 {
		for size := 1; size <= 10; size++ {
			if v := run<<4 | size; !shorter[v] {
				values = append(values, byte(v))
			}
		}
	}
	return values
}

// encodeGray encodes gray values as baseline JPEG with a quality from 1 to 100 (ISO 10918-1 Annex F). Strips are encoded at the same time:
// restart markers stand between them. The standard library does it in one piece, and takes five times as long for it.
func encodeGray(m *image.Gray, quality int) []byte {
	columns, rows := m.Rect.Dx(), m.Rect.Dy()
	across, down := divUp(columns, 8), divUp(rows, 8)
	high := min(stripRows, math.MaxUint16/across)
	e := grayEncoder{m: m}
	steps := e.quantize(quality)

	f := Format{Rows: rows, Columns: columns, Samples: 1, BitsStored: 8}
	out := append(jpegFrameHeader(nil, markSOF0, f), 0xFF, markDQT, 0, 67, 0)
	for _, at := range zigzag {
		out = append(out, steps[at])
	}
	for class, t := range [][2][]byte{{dcCounts, dcValues}, {acCounts, acValues}} {
		out = append(out, 0xFF, markDHT, 0, byte(19+len(t[1])), byte(class<<4))
		out = append(append(out, t[0]...), t[1]...)
	}
	out = binary.BigEndian.AppendUint16(append(out, 0xFF, markDRI, 0, 4), uint16(across*high))
	out = append(out, 0xFF, markSOS, 0, 8, 1, f.componentID(0), 0, 0, 63, 0)

	strips := make([][]byte, divUp(down, high))
	var all sync.WaitGroup
	for i := range strips {
		all.Go(func() { strips[i] = e.strip(i*high, min((i+1)*high, down), across) })
	}
	all.Wait()
	size := 2
	for _, s := range strips {
		size += 2 + len(s)
	}
	out = slices.Grow(out, size)
	for i, s := range strips {
		if i > 0 {
			out = append(out, 0xFF, markRST0+byte(i-1)%8)
		}
		out = append(out, s...)
	}
	return append(out, 0xFF, markEOI)
}

type grayEncoder struct {
	m *image.Gray
	// scale turns what the transform gives into quantized coefficients; in natural order.
	scale [64]float32
}

// quantize returns the steps for a quality, by the formula of the Independent JPEG Group that everyone uses.
func (e *grayEncoder) quantize(quality int) (steps [64]byte) {
	percent := 200 - 2*quality
	if quality < 50 {
		percent = 5000 / quality
	}
	factor := func(i int) float64 {
		if i == 0 {
			return 1
		}
		return math.Sqrt2 * math.Cos(float64(i)*math.Pi/16)
	}
	for i, step := range luminanceSteps {
		steps[i] = byte(min(max((step*percent+50)/100, 1), 255))
		e.scale[i] = float32(1 / (8 * float64(steps[i]) * factor(i/8) * factor(i%8)))
	}
	return steps
}

// strip encodes rows of blocks, from first up to end.
func (e *grayEncoder) strip(first, end, across int) []byte {
	w := bitWriter{out: make([]byte, 0, (end-first)*across*16+blockBytesMax)}
	var block [64]int16
	previous := 0
	for y := first; y < end; y++ {
		for x := range across {
			present := e.block(&block, 8*x, 8*y)
			size, more := magnitude(int(block[0]) - previous)
			w.put(huffmanCode{dcCodes[size].bits<<size | more, dcCodes[size].length + uint32(size)}) // ISO 10918-1 §F.1.2.1
			w.putAC(&block, inZigzag(present))
			previous = int(block[0])
		}
	}
	return w.flush(make([]byte, 0, len(w.out)+len(w.out)/64+16))
}

// block is quantizeBlock for the block at a pixel. Where the image ends its last column and row go on.
func (e *grayEncoder) block(to *[64]int16, x, y int) (present uint64) {
	m, columns, rows := e.m, e.m.Rect.Dx(), e.m.Rect.Dy()
	if x+8 <= columns && y+8 <= rows {
		return quantizeBlock(to, m.Pix[y*m.Stride+x:], m.Stride, &e.scale)
	}
	var padded [64]uint8
	for i := range padded {
		padded[i] = m.Pix[min(y+i/8, rows-1)*m.Stride+min(x+i%8, columns-1)]
	}
	return quantizeBlock(to, padded[:], 8, &e.scale)
}

// zigzagRows has what inZigzag makes of the bits of each row.
var zigzagRows = func() (rows [8][256]uint64) {
	for k, at := range zigzag {
		for row := range 256 {
			rows[at/8][row] |= uint64(row>>(at%8)&1) << k
		}
	}
	return rows
}()

// inZigzag brings one bit for each coefficient from natural order into that of the scan.
func inZigzag(natural uint64) (scan uint64) {
	for i := range zigzagRows {
		scan |= zigzagRows[i][uint8(natural)]
		natural >>= 8
	}
	return scan
}

// blockBytesMax is the room that putAC wants: 8 bytes at any offset that a byte can hold. 63 codes of 26 bits and the bits that wait take 209.
const blockBytesMax = 256 + 8

// putAC writes the coefficients of a block but the first (ISO 10918-1 §F.1.2.2). Bit k of present says that the k-th of the scan is not zero.
//
// It is put written out for the loop that takes half of an encoder's time: each code is stored at once, so that no branch depends on its length.
func (w *bitWriter) putAC(block *[64]int16, present uint64) {
	w.out = slices.Grow(w.out, blockBytesMax)
	room := (*[blockBytesMax]byte)(w.out[len(w.out):cap(w.out)])
	acc, n, at := w.acc, w.n, uint8(0)
	last := 0
	for present &^= 1; present != 0; {
		k := mathbits.TrailingZeros64(present)
		run, small := uint(k-last-1), uint(block[zigzag[k&63]&63]+smallMax)
		var c huffmanCode
		switch {
		case run > 15:
			c, last = acCodes[0xF0], last+16
		case small < 2*smallMax:
			c, last, present = smallCodes[run*2*smallMax+small], k, present&(present-1)
		default:
			c, last, present = acCode(int(run), int(small)-smallMax), k, present&(present-1)
		}
		acc, n = acc<<(c.length&63)|uint64(c.bits), n+c.length
		binary.BigEndian.PutUint64(room[at:], acc<<(-n&63))
		at, n = at+uint8(n/8), n%8
	}
	w.out, w.acc, w.n = w.out[:len(w.out)+int(at)], acc, n
	if last < 63 {
		w.put(acCodes[0]) // end of block
	}
}

// magnitude returns how many bits a coefficient takes, and these (ISO 10918-1 §F.1.2.1).
func magnitude(v int) (size int, more uint32) {
	sign := v >> 63
	size = mathbits.Len32(uint32((v ^ sign) - sign))
	return size, uint32(v+sign) & (1<<size - 1)
}
