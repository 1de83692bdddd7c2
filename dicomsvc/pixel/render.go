package pixel

import (
	"bytes"
	"context"
	"fmt"
	"image"
	"image/draw"
	"sync"
)

// View is what a rendered image shall show. Its zero value shows a whole frame pixel by pixel.
type View struct {
	// Window replaces the window of a gray image; nil: the image's own or, for want of one, all values of the frame.
	Window *Window
	// Columns and Rows are the box into which the part is fitted, its aspect ratio kept; 0: the size of the part.
	Columns, Rows int
	// Part is the rectangle of the frame to show; empty: all of it.
	Part image.Rectangle
	// Quarters are turns by 90 degrees clockwise, from 0 to 3, before Mirror and Flip.
	Quarters int
	// Mirror and Flip turn left into right and top into bottom.
	Mirror, Flip bool
	// Patient and Technique write into the image whose it is and how it was made (PS3.18 §8.3.5.1.1).
	Patient, Technique bool
}

// Size returns the columns and rows of a rendered frame of this format. Fails with ErrMalformed for a part outside of the frame, and
// with ErrLimit for a box beyond the limits.
func (v View) Size(f Format) (columns, rows int, err error) {
	part, err := v.part(f)
	if err != nil {
		return 0, 0, err
	}
	if v.Columns < 0 || v.Rows < 0 || v.Columns > ViewSideMax || v.Rows > ViewSideMax || v.Columns*v.Rows > viewPixelsMax {
		return 0, 0, fmt.Errorf("%w: a viewport of %d x %d pixels", ErrLimit, v.Columns, v.Rows)
	}
	w, h := part.Dx(), part.Dy()
	if v.Quarters%2 == 1 {
		w, h = h, w
	}
	columns, rows = v.Columns, v.Rows
	switch {
	case columns == 0 && rows == 0:
		columns, rows = w, h
	case columns == 0:
		columns = w * rows / h
	case rows == 0:
		rows = h * columns / w
	case w*rows > h*columns: // the width decides
		rows = h * columns / w
	default:
		columns = w * rows / h
	}
	columns, rows = max(columns, 1), max(rows, 1)
	if columns > ViewSideMax || rows > ViewSideMax || columns*rows > viewPixelsMax {
		return 0, 0, fmt.Errorf("%w: a rendered image of %d x %d pixels", ErrLimit, columns, rows)
	}
	return columns, rows, nil
}

func (v View) part(f Format) (image.Rectangle, error) {
	whole := image.Rect(0, 0, f.Columns, f.Rows)
	if v.Part.Empty() {
		return whole, nil
	}
	part := v.Part.Intersect(whole)
	if part.Empty() {
		return part, fmt.Errorf("%w: the part to show lies outside of the image", ErrMalformed)
	}
	return part, nil
}

// frameBuffers has the memory of stored frames that were rendered, a *bytes.Buffer each: new memory would have to be cleared.
var frameBuffers sync.Pool

// Render reads frame i, from 0, and renders it with its overlays in 8 bits: an *image.Gray or *image.RGBA. Errors are those of Frame and View.Size.
func (im *Image) Render(ctx context.Context, i int, v View) (image.Image, error) {
	columns, rows, err := v.Size(im.Format)
	if err != nil {
		return nil, err
	}
	data, _ := frameBuffers.Get().(*bytes.Buffer)
	if data == nil {
		data = new(bytes.Buffer)
	}
	defer func() {
		if data.Cap() <= 2*frameBytesUsual {
			frameBuffers.Put(data)
		}
	}()
	f, err := im.rows(ctx, i, data)
	if err != nil {
		return nil, err
	}
	part, err := v.part(f.Format)
	if err != nil {
		return nil, err
	}
	r, err := im.raster(ctx, f, i, part, v.Window)
	if err != nil {
		return nil, fmt.Errorf("frame %d: %w", i+1, err)
	}
	im.shutter.close(r, part)
	for _, o := range im.overlays(ctx, i) {
		o.lay(r, part)
	}
	if v.Quarters%2 == 1 {
		columns, rows = rows, columns
	}
	if r, err = r.scaled(ctx, columns, rows); err != nil {
		return nil, err
	}
	for range v.Quarters {
		r = r.quarter()
	}
	r.turn(v.Mirror, v.Flip)
	m := r.image()
	if err := drawMarks(m, im.marks, v, part); err != nil {
		return nil, err
	}
	var upper, lower []string
	if v.Patient {
		upper = im.patientLines()
	}
	if v.Technique {
		lower = im.techniqueLines(i)
	}
	if len(upper)+len(lower) > 0 {
		err = annotate(m, upper, lower)
	}
	return m, err
}

// rows reads frame i as it is rendered, row by row. What they are taken from may be in buf.
func (im *Image) rows(ctx context.Context, i int, buf *bytes.Buffer) (*rows, error) {
	if im.subtraction == nil && im.Format.Samples == 3 && isJPEG(im.src.Syntax) {
		return im.jpegRows(ctx, i, buf)
	}
	if im.subtraction != nil || im.frames.Encapsulated() {
		f, err := im.shown(ctx, i)
		if err != nil {
			return nil, err
		}
		return f.rows(), nil
	}
	data, src, err := im.read(i, buf)
	if err != nil {
		return nil, fmt.Errorf("frame %d: %w", i+1, err)
	}
	if im.floatBytes > 0 {
		return im.floatRows(data)
	}
	n, err := nativeOf(src, im.Format, data)
	if err != nil {
		return nil, fmt.Errorf("frame %d: %w", i+1, err)
	}
	return n.rows(), nil
}

// raster is an image of 8-bit values, one or three to a pixel.
type raster struct {
	columns, rows, channels int
	pix                     []uint8
}

func newRaster(columns, rows, channels int) *raster {
	return &raster{columns: columns, rows: rows, channels: channels, pix: make([]uint8, columns*rows*channels)}
}

// raster renders the part of a frame.
func (im *Image) raster(ctx context.Context, f *rows, i int, part image.Rectangle, w *Window) (*raster, error) {
	paint, err := im.painter(f, i, w)
	if err != nil {
		return nil, err
	}
	r := newRaster(part.Dx(), part.Dy(), paint.channels)
	n, wide := f.Format.Samples, r.columns*r.channels
	for y := range r.rows {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		to := r.pix[y*wide : (y+1)*wide]
		if paint.cells != nil && f.cells != nil {
			paint.cells(to, f.cells(part.Min.Y + y)[2*part.Min.X:])
		} else {
			paint.samples(to, f.row(part.Min.Y + y)[part.Min.X*n:part.Max.X*n])
		}
	}
	return r, nil
}

// painter turns the samples of pixels into displayed values, of which there are channels to a pixel.
type painter struct {
	channels int
	samples  func(to []uint8, from []int32)
	// cells does so for samples in cells of 16 bits, in one step; it may be nil.
	cells func(to []uint8, from []byte)
}

// painter returns what shows the samples of f (PS3.3 §C.7.6.3.1.2).
func (im *Image) painter(f *rows, i int, w *Window) (*painter, error) {
	switch format := f.Format; {
	case format.Samples == 1 && format.Photometric == PaletteColor:
		p, err := im.palette()
		return &painter{channels: 3, samples: p.paint}, err
	case format.Samples == 1 && (format.Photometric == Monochrome1 || format.Photometric == Monochrome2):
		return im.monochrome(f, i, w)
	case format.Samples == 3 && format.Photometric == RGB:
		return &painter{channels: 3, samples: format.rgb}, nil
	case format.Samples == 3 && format.Photometric == YBRFull:
		return &painter{channels: 3, samples: format.ybr}, nil
	default:
		return nil, fmt.Errorf("%w: photometric interpretation %q with %d samples per pixel cannot be shown", ErrUnsupportedSyntax, printable(format.Photometric), format.Samples)
	}
}

// printable returns a short code string as it may be shown.
func printable(s string) string {
	if len(s) > 16 {
		return "?"
	}
	return s
}

func (p palette) paint(to []uint8, from []int32) {
	for i, v := range from {
		for c, t := range p {
			to[3*i+c] = uint8(t.at(int(v)) >> (t.bits - 8))
		}
	}
}

// eight reduces a colour sample to 8 bits.
func (f *Format) eight(v int32) int32 {
	switch {
	case f.Signed:
		v += 1 << (f.BitsStored - 1)
	case f.BitsStored == 32:
		return int32(uint32(v) >> 24)
	}
	if f.BitsStored >= 8 {
		return v >> (f.BitsStored - 8) & 0xFF
	}
	return v * 255 / (1<<f.BitsStored - 1)
}

func (f Format) rgb(to []uint8, from []int32) {
	if f.BitsStored == 8 && !f.Signed {
		for i, v := range from {
			to[i] = uint8(v)
		}
		return
	}
	for i, v := range from {
		to[i] = uint8(f.eight(v))
	}
}

// ybr converts YBR_FULL to RGB (PS3.3 §C.7.6.3.1.2), in 16-bit fixed point.
func (f Format) ybr(to []uint8, from []int32) {
	const half = 1 << 15
	for ; len(from) >= 3; to, from = to[3:], from[3:] {
		y, cb, cr := f.eight(from[0]), f.eight(from[1])-128, f.eight(from[2])-128
		to[0] = clip8(y + (91881*cr+half)>>16)
		to[1] = clip8(y + (-22554*cb-46802*cr+half)>>16)
		to[2] = clip8(y + (116130*cb+half)>>16)
	}
}

func clip8(v int32) uint8 { return uint8(min(max(v, 0), 255)) }

// quarter returns the raster turned by 90 degrees clockwise.
func (r *raster) quarter() *raster {
	out, n := newRaster(r.rows, r.columns, r.channels), r.channels
	for i := range r.columns * r.rows {
		x, y := r.rows-1-i/r.columns, i%r.columns
		copy(out.pix[(y*out.columns+x)*n:][:n], r.pix[i*n:])
	}
	return out
}

// turn mirrors the raster left to right, top to bottom, or both.
func (r *raster) turn(mirror, flip bool) {
	n := r.columns * r.rows
	swap := func(i, j int) {
		for c := range r.channels {
			a, b := i*r.channels+c, j*r.channels+c
			r.pix[a], r.pix[b] = r.pix[b], r.pix[a]
		}
	}
	for y := 0; mirror && y < r.rows; y++ {
		for x := range r.columns / 2 {
			swap(y*r.columns+x, (y+1)*r.columns-1-x)
		}
	}
	for i := 0; flip && i < r.rows/2*r.columns; i++ {
		swap(i, n-(i/r.columns+1)*r.columns+i%r.columns)
	}
}

func (r *raster) image() draw.Image {
	bounds := image.Rect(0, 0, r.columns, r.rows)
	if r.channels == 1 {
		return &image.Gray{Pix: r.pix, Stride: r.columns, Rect: bounds}
	}
	out := image.NewRGBA(bounds)
	for i, j := 0, 0; i < len(r.pix); i, j = i+3, j+4 {
		out.Pix[j], out.Pix[j+1], out.Pix[j+2], out.Pix[j+3] = r.pix[i], r.pix[i+1], r.pix[i+2], 0xFF
	}
	return out
}
