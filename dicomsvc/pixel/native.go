package pixel

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"
)

// decodeNative takes samples out of their cells.
func decodeNative(ctx context.Context, src Source, f Format, data []byte) (*Frame, error) {
	n, err := nativeOf(src, f, data)
	if err != nil {
		return nil, err
	}
	out, wide := newFrame(f), f.Columns*f.Samples
	for y := range f.Rows {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		n.read(out.Samples[y*wide:(y+1)*wide], y)
	}
	return out, nil
}

// native is a native frame in its cells (PS3.5 §8.1.1, §D).
type native struct {
	Format
	data []byte
	cell func(i int) uint32
}

// nativeOf returns the frame that data hold. One that is cut short is refused.
func nativeOf(src Source, f Format, data []byte) (*native, error) {
	if have := 8*len(data) - src.Bit; have < f.cellBits() {
		return nil, fmt.Errorf("%w: a frame of %d bits in %d", ErrMalformed, f.cellBits(), have)
	}
	if src.Word > 1 {
		data = swapped(data, src.Word)
	}
	return &native{f, data, f.reader(data, src.Bit)}, nil
}

// read takes the samples of row y out of their cells.
func (n *native) read(row []int32, y int) {
	wide, shift := n.Columns*n.Samples, n.HighBit+1-n.BitsStored
	switch {
	case n.subsampled():
		n.spread(row, y)
	case n.Planar:
		for i := range row {
			row[i] = n.extend(n.cell(i%n.Samples*n.Rows*n.Columns+y*n.Columns+i/n.Samples) >> shift)
		}
	case n.BitsAllocated == 16:
		n.words(row, n.data[2*y*wide:])
	case n.BitsAllocated == 8 && n.BitsStored == 8 && !n.Signed:
		for i, v := range n.data[y*wide:][:len(row)] {
			row[i] = int32(v)
		}
	default:
		for i := range row {
			row[i] = n.extend(n.cell(y*wide+i) >> shift)
		}
	}
}

// rows returns the samples to be shown.
func (n *native) rows() *rows {
	wide := n.Columns * n.Samples
	row := make([]int32, wide)
	out := &rows{Format: n.decoded(), row: func(y int) []int32 { n.read(row, y); return row }}
	if n.BitsAllocated == 16 && n.Samples == 1 {
		out.cells = func(y int) []byte { return n.data[2*y*wide : 2*(y+1)*wide] }
		out.shift = n.HighBit + 1 - n.BitsStored
	}
	return out
}

// words takes samples out of cells of 16 bits, which most images have: two shifts drop the bits around a sample and carry its sign.
func (f Format) words(to []int32, cells []byte) {
	up, down := (31-f.HighBit)&31, (32-f.BitsStored)&31
	cells = cells[:2*len(to)]
	if f.Signed {
		for i := range to {
			to[i] = int32(uint32(binary.LittleEndian.Uint16(cells[2*i:]))<<up) >> down
		}
		return
	}
	for i := range to {
		to[i] = int32(uint32(binary.LittleEndian.Uint16(cells[2*i:])) << up >> down)
	}
}

// reader returns a function that reads the i-th cell of data.
func (f Format) reader(data []byte, bit int) func(i int) uint32 {
	switch f.BitsAllocated {
	case 1:
		return func(i int) uint32 { i += bit; return uint32(data[i/8]>>(i%8)) & 1 }
	case 8:
		return func(i int) uint32 { return uint32(data[i]) }
	case 16:
		return func(i int) uint32 { return uint32(data[2*i]) | uint32(data[2*i+1])<<8 }
	}
	return func(i int) uint32 {
		b := data[4*i : 4*i+4]
		return uint32(b[0]) | uint32(b[1])<<8 | uint32(b[2])<<16 | uint32(b[3])<<24
	}
}

// spread gives each pixel of row y of a YBR_FULL_422 frame, stored as Y Y Cb Cr, samples of its own (PS3.3 §C.7.6.3.1.2).
func (n *native) spread(row []int32, y int) {
	pairs, shift := (n.Columns+1)/2, n.HighBit+1-n.BitsStored
	for x := range n.Columns {
		from := 4 * (y*pairs + x/2)
		for s, at := range [3]int{from + x%2, from + 2, from + 3} {
			row[3*x+s] = n.extend(n.cell(at) >> shift)
		}
	}
}

// swapped returns data with the bytes of each word in the other order; a last part of a word stays as it is.
func swapped(data []byte, word int) []byte {
	data = slices.Clone(data)
	for i := 0; i+word <= len(data); i += word {
		slices.Reverse(data[i : i+word])
	}
	return data
}
