package pixel

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
)

// isLargePhoto reports whether frames are too large for a Frame, but can be decoded row by row if
// they are native or in a DCT process of JPEG.
func (f Format) isLargePhoto() bool {
	return f.Samples == 3 && f.BitsAllocated == 8 &&
		f.SamplesPerFrame() > frameSamplesMax && f.Rows*f.Columns <= photoPixelsMax
}

func (f Format) tooLarge() error {
	return fmt.Errorf("%w: a frame of %d x %d pixels", ErrLimit, f.Columns, f.Rows)
}

// jpegRows reads JPEG frame i into buf, and computes the pixels of a row when it is asked for.
func (im *Image) jpegRows(ctx context.Context, i int, buf *bytes.Buffer) (*rows, error) {
	data, _, err := im.read(i, buf)
	if err != nil {
		return nil, fmt.Errorf("frame %d: %w", i+1, err)
	}
	d := newJPEG(ctx, im.Format, data)
	if err := d.decode(); err != nil {
		return nil, fmt.Errorf("frame %d: %w", i+1, err)
	}
	return d.pixelRows(), nil
}

func (d *jpeg) pixelRows() *rows {
	if d.kind == markSOF3 {
		return d.out.rows()
	}
	row := make([]int32, d.columns*d.f.Samples)
	return &rows{Format: d.decoded, row: func(y int) []int32 { d.read(row, y); return row }}
}

// isStreamed reports whether frames are decoded while they are written. Any number of retrievals
// may do so at once, and a slow receiver then holds little more than the compressed frame.
func (im *Image) isStreamed() bool {
	f := im.Format
	return f.isLargePhoto() ||
		isJPEG(im.src.Syntax) && f.Samples == 3 && f.BitsAllocated == 8 && f.Rows*f.Columns > streamedPixels
}

// rowsInOrder opens frame i for one pass from top to bottom. Call advanceTo before each row.
func (im *Image) rowsInOrder(ctx context.Context, i int) (f *rows, advanceTo func(y int) error, err error) {
	if !isJPEG(im.src.Syntax) {
		f, err = im.rows(ctx, i, new(bytes.Buffer))
		return f, func(int) error { return ctx.Err() }, err
	}
	data, _, err := im.bytes(i)
	if err != nil {
		return nil, nil, fmt.Errorf("frame %d: %w", i+1, err)
	}
	d := newJPEG(ctx, im.Format, data)
	d.inBands = true
	if err := d.decode(); err != nil {
		return nil, nil, fmt.Errorf("frame %d: %w", i+1, err)
	}
	return d.pixelRows(), d.advanceTo, nil
}

// NativeFrame returns the bytes of frame i, from 0, in NativeFormat and Little Endian. Unlike
// Native, it also decodes large photos.
func (im *Image) NativeFrame(ctx context.Context, i int) ([]byte, error) {
	if im.isStreamed() {
		out := bytes.NewBuffer(make([]byte, 0, im.Format.SamplesPerFrame()))
		err := im.writePhoto(ctx, out, i)
		return out.Bytes(), err
	}
	frame, err := im.Native(ctx, i)
	if err != nil {
		return nil, err
	}
	return frame.AppendNative(nil), nil
}

// writePhoto writes frame i of a photo in NativeFormat.
func (im *Image) writePhoto(ctx context.Context, w io.Writer, i int) error {
	f, advanceTo, err := im.rowsInOrder(ctx, i)
	if err != nil {
		return err
	}
	toRGB := im.lossyColours() && f.Format.Photometric == YBRFull
	out, row := bufio.NewWriterSize(w, frameBytesUsual), make([]byte, 3*f.Format.Columns)
	for y := range f.Format.Rows {
		if err := advanceTo(y); err != nil {
			return fmt.Errorf("frame %d: %w", i+1, err)
		}
		if toRGB {
			f.Format.ybr(row, f.row(y))
		} else {
			for x, v := range f.row(y) {
				row[x] = byte(v)
			}
		}
		if _, err := out.Write(row); err != nil {
			return err
		}
	}
	return out.Flush()
}
