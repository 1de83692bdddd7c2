package tiff

import (
	"errors"
	"fmt"
	"image"
	"image/color"
	"image/draw"
	"io"
	"slices"
)

// Values of ExtraSamples.
const (
	premultipliedAlpha = 1
	straightAlpha      = 2
)

// decoder paints the blocks of a page, one row at a time.
type decoder struct {
	*Page
	out     draw.RGBA64Image
	packed  []byte   // a row of one plane, as it is stored
	row     []uint16 // the samples of all planes, pixel by pixel
	levels  []uint16 // scales a sample to 16 bits
	palette []int
	alpha   int
	// predicted says that a sample is stored as its difference from the pixel on its left.
	predicted bool
	lostRows  int
}

// Decode returns the page's pixels. The caller must first check that Width and Height fit in
// memory, at up to 8 bytes a pixel. lostRows counts the rows of a fax that the telephone line
// garbled. Each of them repeats the row above it.
func (p *Page) Decode() (m image.Image, lostRows int, err error) {
	if feature := p.Unsupported(); feature != "" {
		return nil, 0, fmt.Errorf("%w: %s", errors.ErrUnsupported, feature)
	}
	d := newDecoder(p)
	across := divUp(p.Width, p.blockWidth)
	for i := range p.blocks() {
		corner := image.Pt(i%across*p.blockWidth, i/across*p.blockHeight)
		area := image.Rect(0, 0, p.blockWidth, p.blockHeight).Add(corner)
		if err := d.paintBlock(i, area.Intersect(d.out.Bounds())); err != nil {
			return nil, 0, err
		}
	}
	if d.lostRows > p.Height/2 {
		return nil, 0, errFax
	}
	return d.out, d.lostRows, nil
}

func newDecoder(p *Page) *decoder {
	d := &decoder{
		Page:    p,
		packed:  make([]byte, divUp(p.blockWidth*p.samples/p.planes*p.Bits, 8)),
		row:     make([]uint16, p.blockWidth*p.samples),
		levels:  make([]uint16, 1<<p.Bits),
		palette: slices.Clone(p.fields[tagColorMap]),
	}
	for i := range d.levels {
		d.levels[i] = uint16(i * 0xFFFF / (len(d.levels) - 1))
	}
	if len(d.palette) > 0 && slices.Max(d.palette) <= 0xFF { // old programs write 8 bits, not 16
		for i := range d.palette {
			d.palette[i] *= 0x101
		}
	}
	if p.samples > channels[p.photometric] {
		d.alpha = p.fields.first(tagExtraSamples, 0)
	}
	if p.compression == lzwCoded || p.compression == deflate || p.compression == oldDeflate {
		d.predicted = p.fields.first(tagPredictor, 1) == 2
	}
	switch bounds, gray := image.Rect(0, 0, p.Width, p.Height), p.IsGray() && p.samples == 1; {
	case gray && p.Bits <= 8:
		d.out = image.NewGray(bounds)
	case gray:
		d.out = image.NewGray16(bounds)
	case p.Bits <= 8:
		d.out = image.NewRGBA(bounds)
	default:
		d.out = image.NewRGBA64(bounds)
	}
	return d
}

func (d *decoder) paintBlock(i int, area image.Rectangle) (err error) {
	planes := make([]rowFunc, d.planes)
	for plane := range planes {
		if planes[plane], err = d.openBlock(plane*d.blocks()+i, area.Size()); err != nil {
			return err
		}
	}
	for y := area.Min.Y; y < area.Max.Y; y++ {
		for plane, next := range planes {
			if err := next(d.packed); errors.Is(err, io.EOF) {
				return io.ErrUnexpectedEOF
			} else if err != nil {
				return err
			}
			d.unpack(plane)
		}
		for at := d.samples; d.predicted && at < len(d.row); at++ {
			d.row[at] = (d.row[at] + d.row[at-d.samples]) & (1<<d.Bits - 1)
		}
		d.paintRow(area.Min.X, y, area.Dx())
	}
	return nil
}

// unpack moves the samples of a plane from packed to row.
func (d *decoder) unpack(plane int) {
	in, row, size := d.packed, d.row, d.Bits
	swapped := size == 16 && !d.file.bigEndian
	buffer, have := 0, 0
	for at := plane; at < len(row); at += d.planes {
		for ; have < size; have += 8 {
			buffer, in = buffer<<8|int(in[0]), in[1:]
		}
		have -= size
		sample := uint16(buffer >> have & (1<<size - 1))
		if swapped {
			sample = sample<<8 | sample>>8
		}
		row[at] = sample
	}
}

func (d *decoder) paintRow(left, y, width int) {
	if gray, ok := d.out.(*image.Gray); ok { // the fast path for faxes and most scans
		to := gray.Pix[gray.PixOffset(left, y):][:width]
		for x := range to {
			to[x] = uint8(d.gray(d.row[x]) >> 8)
		}
		return
	}
	alphaAt := channels[d.photometric]
	for x := range width {
		samples := d.row[x*d.samples:]
		c := d.colour(samples)
		switch d.alpha {
		case premultipliedAlpha:
			a := d.levels[samples[alphaAt]]
			c = color.RGBA64{R: min(c.R, a), G: min(c.G, a), B: min(c.B, a), A: a}
		case straightAlpha:
			a := d.levels[samples[alphaAt]]
			c = color.RGBA64{R: times(c.R, a), G: times(c.G, a), B: times(c.B, a), A: a}
		}
		d.out.SetRGBA64(left+x, y, c)
	}
}

func (d *decoder) gray(sample uint16) uint16 {
	if d.photometric == whiteIsZero {
		return ^d.levels[sample]
	}
	return d.levels[sample]
}

// colour returns the opaque colour of a pixel. The JPEG decoder has turned YCbCr into RGB.
func (d *decoder) colour(samples []uint16) color.RGBA64 {
	var c [3]uint16
	for i := range c {
		switch d.photometric {
		case rgb, yCbCr:
			c[i] = d.levels[samples[i]]
		case paletted:
			c[i] = uint16(d.palette[i<<d.Bits+int(samples[0])])
		case cmyk:
			c[i] = times(^d.levels[samples[i]], ^d.levels[samples[3]])
		default:
			c[i] = d.gray(samples[0])
		}
	}
	return color.RGBA64{R: c[0], G: c[1], B: c[2], A: 0xFFFF}
}

func times(a, b uint16) uint16 { return uint16(uint32(a) * uint32(b) / 0xFFFF) }
