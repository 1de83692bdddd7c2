package pixel

import (
	"context"
	"encoding/binary"
	"fmt"
)

// rleHeaderBytes is the header of an RLE frame: the number of segments and 15 offsets (PS3.5 §G.3).
const rleHeaderBytes = 64

// decodeRLE decodes a frame of RLE Lossless (PS3.5 Annex G): a segment for each byte of each sample, the highest first. A pixel of 1 bit is
// padded to a byte (§G.2); some encoders pack eight into one, as in native frames, which the length of the segment tells.
func decodeRLE(ctx context.Context, f Format, data []byte) (*Frame, error) {
	width := (f.BitsAllocated + 7) / 8
	segments, err := rleSegments(data, width*f.Samples)
	if err != nil {
		return nil, err
	}
	pixels := f.Rows * f.Columns
	if packed := (pixels + 7) / 8; f.BitsAllocated == 1 && f.Samples == 1 && unpackedBytes(segments[0]) == packed {
		cells := make([]uint32, packed)
		if err := unpack(segments[0], cells, 0, 1, 0); err != nil {
			return nil, fmt.Errorf("RLE segment 1: %w", err)
		}
		plain := make([]byte, packed)
		for i, v := range cells {
			plain[i] = byte(v)
		}
		return decodeNative(ctx, Source{}, f, plain)
	}
	for _, s := range segments {
		// Two bytes give at most 128.
		if len(s) < pixels/64 {
			return nil, fmt.Errorf("%w: an RLE segment of %d bytes for %d pixels", ErrMalformed, len(s), pixels)
		}
	}
	if f.subsampled() {
		f.Photometric = YBRFull // RLE has no shared chrominance
	}
	cells := make([]uint32, pixels*f.Samples)
	for i, s := range segments {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		sample, shift := i/width, 8*(width-1-i%width)
		if err := unpack(s, cells, sample, f.Samples, shift); err != nil {
			return nil, fmt.Errorf("RLE segment %d: %w", i+1, err)
		}
	}
	out := newFrame(f)
	for i, v := range cells {
		out.Samples[i] = f.extend(v >> (f.HighBit + 1 - f.BitsStored))
	}
	return out, nil
}

// rleSegments cuts a frame into its segments.
func rleSegments(data []byte, want int) ([][]byte, error) {
	if len(data) < rleHeaderBytes {
		return nil, fmt.Errorf("%w: an RLE frame of %d bytes", ErrMalformed, len(data))
	}
	if n := binary.LittleEndian.Uint32(data); n != uint32(want) || want > 15 {
		return nil, fmt.Errorf("%w: %d RLE segments where there must be %d", ErrMalformed, n, want)
	}
	segments := make([][]byte, want)
	end := uint32(len(data))
	for i := want - 1; i >= 0; i-- {
		from := binary.LittleEndian.Uint32(data[4+4*i:])
		if from < rleHeaderBytes || from > end {
			return nil, fmt.Errorf("%w: RLE segment %d has an invalid offset", ErrMalformed, i+1)
		}
		segments[i], end = data[from:end], from
	}
	return segments, nil
}

// unpackedBytes returns how many bytes a segment decodes to; a last run that is cut short is padding.
func unpackedBytes(s []byte) (size int) {
	for i := 0; i < len(s); {
		n, length := int(int8(s[i])), 1 // of the run, and of what is behind its first byte
		switch {
		case n >= 0:
			n, length = n+1, n+1
		case n > -128:
			n = 1 - n
		default:
			n, length = 0, 0
		}
		if i += 1 + length; i <= len(s) {
			size += n
		}
	}
	return size
}

// unpack decodes PackBits (PS3.5 §G.3.1) and adds the bytes, shifted, to every step-th of cells from first on. A segment that
// gives too little is refused, what is behind the last pixel is padding.
func unpack(s []byte, cells []uint32, first, step, shift int) error {
	at := first
	for i := 0; at < len(cells); {
		if i >= len(s) {
			return fmt.Errorf("%w: ends early", ErrMalformed)
		}
		n := int(int8(s[i]))
		i++
		switch {
		case n >= 0:
			if i+n >= len(s) {
				return fmt.Errorf("%w: ends early", ErrMalformed)
			}
			for _, b := range s[i : i+n+1] {
				if at >= len(cells) {
					break
				}
				cells[at] |= uint32(b) << shift
				at += step
			}
			i += n + 1
		case n > -128:
			if i >= len(s) {
				return fmt.Errorf("%w: ends early", ErrMalformed)
			}
			for v := uint32(s[i]) << shift; n <= 0 && at < len(cells); n++ {
				cells[at] |= v
				at += step
			}
			i++
		}
	}
	return nil
}
