package tiff

import (
	"bufio"
	"bytes"
	"compress/zlib"
	"errors"
	"image"
	"image/jpeg"
	"io"
	"math/bits"
	"strings"

	"golang.org/x/image/tiff/lzw"
)

// A rowFunc decompresses the next row of a strip or tile.
type rowFunc func(row []byte) error

// openBlock returns the rows of block i. visible is the size of the block's part within the page.
func (d *decoder) openBlock(i int, visible image.Point) (rowFunc, error) {
	stored := io.NewSectionReader(d.file.data, int64(d.offsets[i]), int64(d.lengths[i]))
	if d.IsJPEG() {
		return d.openJPEG(stored, visible)
	}
	var in io.Reader = stored
	if d.fields.first(tagFillOrder, 1) == 2 {
		in = reversedBits{in}
	}
	switch d.compression {
	case huffman, group3, group4:
		return newFax(d, bufio.NewReader(in)).readRow, nil
	case lzwCoded:
		in = lzw.NewReader(in, lzw.MSB, 8)
	case packBits:
		in = &packBitsReader{in: bufio.NewReader(in)}
	case deflate, oldDeflate:
		return d.openDeflate(in, visible.Y)
	}
	return func(row []byte) error {
		_, err := io.ReadFull(in, row)
		return err
	}, nil
}

// openDeflate verifies the block's checksum with the last of its rows. It accepts a block without one.
func (d *decoder) openDeflate(stored io.Reader, rows int) (rowFunc, error) {
	in, err := zlib.NewReader(stored)
	if err != nil {
		return nil, err
	}
	return func(row []byte) error {
		rows--
		if _, err := io.ReadFull(in, row); err != nil || rows > 0 {
			return err
		}
		_, err := io.Copy(io.Discard, io.LimitReader(in, int64(d.blockHeight*len(row)+surplusBytesMax)))
		if errors.Is(err, io.ErrUnexpectedEOF) {
			return nil
		}
		return err
	}, nil
}

// reversedBits reverses the bits in each byte, as fax modems deliver them.
type reversedBits struct{ in io.Reader }

func (r reversedBits) Read(p []byte) (int, error) {
	n, err := r.in.Read(p)
	for i, b := range p[:n] {
		p[i] = bits.Reverse8(b)
	}
	return n, err
}

// packBitsReader expands the runs of PackBits.
type packBitsReader struct {
	in     *bufio.Reader
	run    [128]byte
	unread []byte
}

func (r *packBitsReader) Read(p []byte) (int, error) {
	for len(r.unread) == 0 {
		code, err := r.in.ReadByte()
		switch {
		case err != nil:
		case code < 128:
			r.unread = r.run[:code+1]
			_, err = io.ReadFull(r.in, r.unread)
		case code > 128:
			r.unread = r.run[:257-int(code)]
			r.run[0], err = r.in.ReadByte()
			for i := range r.unread {
				r.unread[i] = r.run[0]
			}
		}
		if err != nil {
			return 0, err
		}
	}
	n := copy(p, r.unread)
	r.unread = r.unread[n:]
	return n, nil
}

// Parts of a JPEG stream.
const (
	startOfImage = "\xFF\xD8"
	endOfImage   = "\xFF\xD9"
	// adobeRGB tells a decoder that the components are not YCbCr.
	adobeRGB = "\xFF\xEE\x00\x0EAdobe\x00\x64\x00\x00\x00\x00\x00"
	// jpegPadding is the largest unit to which an encoder may round up a side.
	jpegPadding = 16
)

var errJPEGSize = errors.New("a JPEG stream does not fit its strip or tile")

func (d *decoder) openJPEG(stored *io.SectionReader, visible image.Point) (rowFunc, error) {
	config, err := jpeg.DecodeConfig(d.jpegStream(stored))
	if err != nil {
		return nil, err
	}
	if config.Width < visible.X || config.Width >= d.blockWidth+jpegPadding ||
		config.Height < visible.Y || config.Height >= d.blockHeight+jpegPadding {
		return nil, errJPEGSize
	}
	decoded, err := jpeg.Decode(&scanLimiter{in: d.jpegStream(stored)})
	if err != nil {
		return nil, err
	}
	m, ok := decoded.(image.RGBA64Image)
	if !ok {
		return nil, errors.ErrUnsupported
	}
	y, samples := 0, d.samples/d.planes
	return func(row []byte) error {
		for x := range visible.X {
			c := m.RGBA64At(x, y)
			if row[x*samples] = byte(c.R >> 8); samples == 3 {
				row[3*x+1], row[3*x+2] = byte(c.G>>8), byte(c.B>>8)
			}
		}
		y++
		return nil
	}, nil
}

// scanLimiter ends a JPEG stream that has more than scansMax scans.
type scanLimiter struct {
	in    io.Reader
	last  byte
	scans int
}

func (s *scanLimiter) Read(p []byte) (int, error) {
	const startOfScan = 0xDA
	n, err := s.in.Read(p)
	for _, b := range p[:n] {
		if s.last == 0xFF && b == startOfScan {
			s.scans++
		}
		s.last = b
	}
	if s.scans > scansMax {
		return 0, ErrLimit
	}
	return n, err
}

// jpegStream completes a block with the tables that the page's blocks share.
func (d *decoder) jpegStream(stored *io.SectionReader) io.Reader {
	front := []byte(startOfImage)
	if d.photometric == rgb && d.compression == newJPEG {
		front = append(front, adobeRGB...)
	}
	tables := d.fields[tagJPEGTables]
	for i := len(startOfImage); i < len(tables)-len(endOfImage); i++ {
		front = append(front, byte(tables[i]))
	}
	body := io.NewSectionReader(stored, int64(len(startOfImage)), stored.Size())
	return io.MultiReader(bytes.NewReader(front), body, strings.NewReader(endOfImage))
}
