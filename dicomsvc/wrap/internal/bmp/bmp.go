// Package bmp reads Windows bitmaps.
//
// golang.org/x/image/bmp refuses run-length coding, 16 bits and most bit fields, and it shows
// nothing of a picture whose fourth byte is unused. Common programs write all of these.
package bmp

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"image"
	"image/color"
	"io"
	"slices"
)

// Values of the compression field.
const (
	uncompressed = 0
	runs8        = 1
	runs4        = 2
	bitFields    = 3
)

const (
	fileHeaderBytes = 14
	coreHeaderBytes = 12
	// alphaHeaderBytes is the size of the shortest header that has an alpha mask.
	alphaHeaderBytes = 56
	masksAt          = fileHeaderBytes + 40
	// frontBytes holds the longest header and a full palette.
	frontBytes = fileHeaderBytes + 124 + 4*256
)

var le = binary.LittleEndian

// Is reports whether a file begins like a bitmap.
func Is(head []byte) bool {
	return len(head) >= fileHeaderBytes+4 && bytes.HasPrefix(head, []byte("BM")) &&
		slices.Contains([]uint32{12, 40, 52, 56, 64, 108, 124}, le.Uint32(head[fileHeaderBytes:]))
}

// A Bitmap is a file whose header has been read.
type Bitmap struct {
	Width, Height int

	file              *io.SectionReader
	pixelsAt          int64
	bits, compression int
	topDown           bool
	palette           color.Palette
	masks             [4]uint32 // of red, green, blue and alpha
}

// Open reads the header. errors.ErrUnsupported says that the pixels have an unknown encoding.
// Any other error says how the file is damaged.
func Open(file *io.SectionReader) (*Bitmap, error) {
	front := make([]byte, frontBytes)
	if _, err := file.ReadAt(front, 0); err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	b := &Bitmap{file: file, pixelsAt: int64(le.Uint32(front[10:]))}
	if Is(front) {
		b.readHeader(front)
	}
	hasRows := b.compression == uncompressed && slices.Contains([]int{1, 2, 4, 8, 16, 24, 32}, b.bits) ||
		b.compression == bitFields && (b.bits == 16 || b.bits == 32)
	hasRuns := b.compression == runs8 && b.bits == 8 || b.compression == runs4 && b.bits == 4
	switch {
	case b.Width < 1 || b.Height < 1 || b.pixelsAt < fileHeaderBytes+coreHeaderBytes:
		return nil, errors.New("its header is not valid")
	case !hasRows && !hasRuns:
		return nil, errors.ErrUnsupported
	case hasRows && int(file.Size()-b.pixelsAt)/b.rowBytes() < b.Height:
		return nil, errors.New("it ends before the end of the picture")
	}
	return b, nil
}

func (b *Bitmap) readHeader(front []byte) {
	short := func(at int) int { return int(le.Uint16(front[at:])) }
	long := func(at int) int { return int(int32(le.Uint32(front[at:]))) }
	headerBytes, entryBytes := long(fileHeaderBytes), 4
	if headerBytes == coreHeaderBytes {
		b.Width, b.Height, b.bits, entryBytes = short(18), short(20), short(24), 3
	} else {
		b.Width, b.Height, b.bits, b.compression = long(18), long(22), short(28), long(30)
	}
	if b.Height < 0 {
		b.Height, b.topDown = -b.Height, true
	}
	switch {
	case b.bits <= 8:
		clear(front[min(b.pixelsAt, frontBytes):]) // a short palette continues in black
		for i := range 1 << b.bits {
			entry := front[fileHeaderBytes+headerBytes+i*entryBytes:]
			b.palette = append(b.palette, color.RGBA{R: entry[2], G: entry[1], B: entry[0], A: 0xFF})
		}
	case b.compression == bitFields:
		for i := range b.masks {
			b.masks[i] = le.Uint32(front[masksAt+4*i:])
		}
		if headerBytes < alphaHeaderBytes {
			b.masks[3] = 0
		}
	case b.bits == 16:
		b.masks = [4]uint32{0x7C00, 0x03E0, 0x001F}
	default:
		b.masks = [4]uint32{0xFF0000, 0xFF00, 0xFF}
	}
}

func (b *Bitmap) rowBytes() int { return (b.Width*b.bits + 31) / 32 * 4 }

// IsGray reports whether the picture has a palette without colours.
func (b *Bitmap) IsGray() bool {
	return b.palette != nil && !slices.ContainsFunc(b.palette, func(c color.Color) bool {
		red, green, blue, _ := c.RGBA()
		return red != green || green != blue
	})
}

// Decode returns the pixels. The caller must first check that Width and Height fit in memory, at up
// to 4 bytes a pixel.
func (b *Bitmap) Decode() (image.Image, error) {
	in := bufio.NewReader(io.NewSectionReader(b.file, b.pixelsAt, b.file.Size()))
	bounds := image.Rect(0, 0, b.Width, b.Height)
	if b.palette == nil {
		m := image.NewNRGBA(bounds)
		return m, b.readColours(in, m)
	}
	m := image.NewPaletted(bounds, b.palette)
	if b.compression != uncompressed {
		return m, b.readRuns(in, m)
	}
	return m, b.readIndexes(in, m)
}

// fromTop returns where stored row y lies in the picture.
func (b *Bitmap) fromTop(y int) int {
	if b.topDown {
		return y
	}
	return b.Height - 1 - y
}

// index returns the i-th of the palette indexes that are packed in data.
func (b *Bitmap) index(data []byte, i int) uint8 {
	return data[i*b.bits/8] << (i * b.bits % 8) >> (8 - b.bits)
}

func (b *Bitmap) readIndexes(in io.Reader, m *image.Paletted) error {
	row := make([]byte, b.rowBytes())
	for y := range b.Height {
		if _, err := io.ReadFull(in, row); err != nil {
			return err
		}
		for x := range b.Width {
			m.SetColorIndex(x, b.fromTop(y), b.index(row, x))
		}
	}
	return nil
}

func (b *Bitmap) readColours(in io.Reader, m *image.NRGBA) error {
	row := make([]byte, b.rowBytes()+2) // each pixel is read as four bytes
	hasAlpha := false
	for y := range b.Height {
		if _, err := io.ReadFull(in, row[:b.rowBytes()]); err != nil {
			return err
		}
		to := m.Pix[b.fromTop(y)*m.Stride:]
		for x := range b.Width {
			pixel := le.Uint32(row[x*b.bits/8:])
			for i, mask := range b.masks {
				if mask != 0 {
					to[4*x+i] = uint8(uint64(pixel&mask) * 0xFF / uint64(mask))
				}
			}
			hasAlpha = hasAlpha || to[4*x+3] != 0
		}
	}
	for i := 3; !hasAlpha && i < len(m.Pix); i += 4 { // an alpha channel of zeros is unused
		m.Pix[i] = 0xFF
	}
	return nil
}

// readRuns reads run-length coding. It ignores pixels beyond a row, as some programs code padding.
func (b *Bitmap) readRuns(in io.Reader, m *image.Paletted) error {
	const endOfRow, endOfPicture, jump = 0, 1, 2
	var err error
	buffer := make([]byte, 256)
	read := func(n int) []byte {
		_, err = io.ReadFull(in, buffer[:n])
		return buffer
	}
	x, y := 0, 0
	paint := func(count int, data []byte, period int) {
		for i := range min(count, b.Width-x) {
			m.SetColorIndex(x+i, b.fromTop(y), b.index(data, i%period))
		}
		x += count
	}
	for y < b.Height && err == nil {
		pair := read(2)
		switch count, code := int(pair[0]), int(pair[1]); {
		case err != nil:
		case count > 0:
			paint(count, pair[1:], 8/b.bits)
		case code == endOfRow:
			x, y = 0, y+1
		case code == endOfPicture:
			return nil
		case code == jump:
			by := read(2)
			x, y = x+int(by[0]), y+int(by[1])
		default:
			paint(code, read((code*b.bits+15)/16*2), code)
		}
	}
	return err
}
