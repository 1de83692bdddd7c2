package dicomtest

import (
	"bytes"
	"compress/flate"
	"encoding/binary"
	"image"
	"image/jpeg"
	"testing"

	"osteon/dicomsvc/dicom"
)

// The encoders in this file do not use package pixel, so that its tests get independent input.

func describePixels(d *dicom.Dataset, rows, columns, bits int, photometric string) {
	d.SetStrings(dicom.PhotometricInterpretation, photometric)
	for tag, n := range map[dicom.Tag]int{
		dicom.SamplesPerPixel: 1, dicom.Rows: rows, dicom.Columns: columns,
		dicom.BitsAllocated: bits, dicom.BitsStored: bits, dicom.HighBit: bits - 1, dicom.PixelRepresentation: 0,
	} {
		d.SetInt(tag, n)
	}
}

// Tissues of the phantom, in Hounsfield units plus 1024.
const (
	air    = 24
	soft   = 1050
	insert = 1180
	bone   = 2000
)

// phantom returns one pixel of an oval shell with a round insert. The insert moves with step.
func phantom(x, y, rows, columns, step int) int {
	u, v := 2000*x/columns-1000, 2000*y/rows-1000
	oval := u*u*3/2 + v*v
	du, dv := u+300-50*step, v+200
	noise := int(uint32(x*7919+y*104729+step) * 2654435761 >> 16 * uint32(x+y+1) >> 4 & 15)
	switch {
	case oval > 900*900:
		return air
	case oval > 800*800:
		return bone + noise
	case du*du+dv*dv < 200*200:
		return insert + noise
	}
	return soft + noise
}

// words returns a square phantom with 16 bits a pixel, in Little Endian.
func words(size, step int) []byte {
	var b []byte
	for i := range size * size {
		b = binary.LittleEndian.AppendUint16(b, uint16(phantom(i%size, i/size, size, size, step)))
	}
	return b
}

// grays returns a phantom with 8 bits a pixel.
func grays(rows, columns int) []byte {
	b := make([]byte, rows*columns)
	for i := range b {
		b[i] = byte(phantom(i%columns, i/columns, rows, columns, 0) / 8)
	}
	return b
}

// mask returns the phantom's insert with one bit a pixel.
func mask(size, step int) []byte {
	b := make([]byte, size*size/8)
	for i := range size * size {
		if v := phantom(i%size, i/size, size, size, step); v >= insert && v < bone {
			b[i/8] |= 1 << (i % 8)
		}
	}
	return b
}

// colourJPEG returns a baseline JPEG of the phantom with a red insert.
func colourJPEG(t testing.TB, rows, columns, step int) []byte {
	m := image.NewRGBA(image.Rect(0, 0, columns, rows))
	for i := range rows * columns {
		v := phantom(i%columns, i/columns, rows, columns, step)
		red, other := byte(v/8), byte(v/8)
		if v >= insert && v < bone {
			red, other = 200, 90
		}
		copy(m.Pix[4*i:], []byte{red, other, other, 255})
	}
	return encodeJPEG(t, m)
}

func grayJPEG(t testing.TB, rows, columns int) []byte {
	return encodeJPEG(t, &image.Gray{Pix: grays(rows, columns), Stride: columns, Rect: image.Rect(0, 0, columns, rows)})
}

func encodeJPEG(t testing.TB, m image.Image) []byte {
	var b bytes.Buffer
	if err := jpeg.Encode(&b, m, &jpeg.Options{Quality: 95}); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

func deflate(t testing.TB, plain []byte) []byte {
	var b bytes.Buffer
	w, err := flate.NewWriter(&b, flate.DefaultCompression)
	if err == nil {
		_, err = w.Write(plain)
	}
	if err == nil {
		err = w.Close()
	}
	if err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

// runLengths encodes a frame of 16-bit pixels as RLE (PS3.5 G). Each 64 pixels become one run: a
// replicate run if all their bytes are equal, or else a literal run. Rows are multiples of that.
func runLengths(frame []byte) []byte {
	const length = 64
	out := make([]byte, 64)
	out[0] = 2
	for segment := range 2 {
		binary.LittleEndian.PutUint32(out[4+4*segment:], uint32(len(out)))
		run := make([]byte, length)
		for at := 0; at < len(frame); at += 2 * length {
			for x := range run {
				run[x] = frame[at+2*x+1-segment] // the high bytes come first
			}
			if bytes.Count(run, run[:1]) == length {
				out = append(out, byte(257-length), run[0])
			} else {
				out = append(append(out, byte(length-1)), run...)
			}
		}
		out = append(out, make([]byte, len(out)%2)...)
	}
	return out
}

// uniformJPEG2000 returns a codestream of signed 16-bit pixels that are all 0. Its only packet is
// empty, so no block coder is needed (ITU-T T.800 B.10.3).
func uniformJPEG2000(size int, highThroughput bool) []byte {
	be := binary.BigEndian
	var capabilities, blockStyle byte
	if highThroughput {
		capabilities, blockStyle = 0x40, 0x40
	}
	b := []byte{0xFF, 0x4F, 0xFF, 0x51, 0, 41, capabilities, 0} // SOC, SIZ
	for _, n := range []int{size, size, 0, 0, size, size, 0, 0} {
		b = be.AppendUint32(b, uint32(n))
	}
	b = append(b, 0, 1, 0x8F, 1, 1)
	if highThroughput {
		b = append(b, 0xFF, 0x50, 0, 8, 0, 2, 0, 0, 0, 9) // CAP
	}
	b = append(b, 0xFF, 0x52, 0, 12, 0, 0, 0, 1, 0, 0, 4, 4, blockStyle, 1) // COD
	b = append(b, 0xFF, 0x5C, 0, 4, 0x20, 17<<3)                            // QCD
	b = append(b, 0xFF, 0x90, 0, 10, 0, 0, 0, 0, 0, 15, 0, 1)               // SOT
	return append(b, 0xFF, 0x93, 0, 0xFF, 0xD9)                             // SOD, the packet, EOC
}

// appendFragments appends encapsulated Pixel Data with an empty offset table and one fragment a frame.
func appendFragments(b []byte, frames [][]byte) []byte {
	b = dicom.AppendElementHeader(b, true, false, dicom.PixelData, dicom.OB, 0xFFFFFFFF)
	b = dicom.AppendElementHeader(b, true, false, dicom.Item, 0, 0)
	for _, frame := range frames {
		padding := len(frame) % 2
		b = dicom.AppendElementHeader(b, true, false, dicom.Item, 0, uint32(len(frame)+padding))
		b = append(append(b, frame...), make([]byte, padding)...)
	}
	return dicom.AppendElementHeader(b, true, false, dicom.SequenceDelimitationItem, 0, 0)
}
