package compressor

import (
	"io"

	"osteon/dicomsvc/dicom"
	"osteon/erasure/dense"
)

const (
	// fragmentHeadBytes is the length of the item header before each fragment (PS3.5 §7.5).
	fragmentHeadBytes = 8
	// fragmentsMax bounds the fragments of a frame that is coded.
	fragmentsMax = 1 << 16
)

// A DensePlan says where the frames of one data set lie, for a dense pack. Like the regions of a
// container, it is only a hint.
type DensePlan struct {
	// PixelsAt is where the value of the pixel data begins, or 0 if there is none.
	PixelsAt int64
	// Frames may be nil.
	Frames *dicom.FrameTable

	layout   dense.Layout // the zero value if the frames cannot be coded
	isOpaque bool
}

// denseForm returns the form of the frames of a transfer syntax, if a dense pack can code them.
func denseForm(syntax dicom.Syntax) (dense.Form, bool) {
	switch syntax.UID {
	case dicom.JPEGLossless, dicom.JPEGLosslessSV1:
		return dense.JPEGLossless, true
	case dicom.RLELossless:
		return dense.RLE, true
	}
	return dense.Interleaved, !syntax.Deflated && (!syntax.Encapsulated || syntax.UID == dicom.EncapsulatedUncompressed)
}

// CodesWholeFrames reports whether a dense pack keeps each frame of a transfer syntax in one piece.
func CodesWholeFrames(syntax string) bool {
	form, _ := denseForm(dicom.SyntaxOf(syntax))
	return form >= dense.JPEGLossless
}

// PlanDense describes the pixel data at which the scanner's Header has stopped. Call it before the
// scanner reads on, and set Frames afterwards.
func PlanDense(scanner *dicom.Scanner) DensePlan {
	syntax := scanner.Syntax()
	form, isCoded := denseForm(syntax)
	pixels, ok := scanner.PixelsAhead()
	if !ok || syntax.Deflated {
		return DensePlan{isOpaque: syntax.Deflated}
	}
	plan := DensePlan{PixelsAt: pixels.Offset, isOpaque: pixels.Length < 0 && !isCoded}
	if plan.isOpaque || pixels.Tag != dicom.PixelData {
		return plan
	}
	header, _ := scanner.Header() // it has succeeded, or there would be no pixels ahead
	number := func(tag dicom.Tag) int {
		n, _ := header.Int(tag)
		return n
	}
	l := dense.Layout{
		Form: form, Width: number(dicom.Columns), Height: number(dicom.Rows), Planes: max(1, number(dicom.SamplesPerPixel)),
		SampleBytes: number(dicom.BitsAllocated) / 8, BigEndian: syntax.HasBigEndianPixels(),
	}
	if pixels.Length >= 0 || form == dense.Interleaved {
		rows := layoutOf(header, pixels.FrameBits)
		if !rows.Valid() {
			return plan
		}
		if l.Form = dense.Planar; rows.Samples > 1 || l.Planes == 1 {
			l.Form, l.Planes, l.Width = dense.Interleaved, rows.Samples, rows.RowBytes/rows.Samples/rows.SampleBytes
		}
	}
	plan.layout = l
	return plan
}

// Write appends the bytes of the data set from offset at up to size, which r supplies.
func (p DensePlan) Write(w *dense.Writer, r io.Reader, series string, at, size int64) (err error) {
	skipTo := func(offset int64, isOpaque bool) {
		if offset = min(offset, size); offset > at && err == nil {
			err, at = w.Bytes(r, offset-at, isOpaque), offset
		}
	}
	skipTo(p.PixelsAt, false)
	l := p.layout
	frameBytes := int64(l.Width) * int64(l.Height) * int64(l.Planes) * int64(l.SampleBytes)
	var extents []dicom.Extent
	for i := 0; p.Frames != nil && frameBytes > 0 && i < p.Frames.Len() && err == nil; i++ {
		if extents, err = p.Frames.Frame(extents[:0], i); len(extents) == 0 {
			continue
		}
		first, last := extents[0], extents[len(extents)-1]
		switch end := last.Offset + last.Length; {
		case first.Offset < at || end > size || len(extents) > fragmentsMax:
		case l.Form >= dense.JPEGLossless:
			skipTo(first.Offset-fragmentHeadBytes, false)
			fragments := make([]dense.Extent, len(extents))
			for j, e := range extents {
				fragments[j] = dense.Extent{Offset: int(e.Offset - at), Length: int(e.Length)}
			}
			if err == nil {
				err, at = w.Encoded(r, end-at, series, l, fragments), end
			}
		case first.Length >= frameBytes:
			frames := 1
			if !p.Frames.Encapsulated() { // they all follow each other
				frames = int(min(int64(p.Frames.Len()), (size-first.Offset)/frameBytes))
				i = p.Frames.Len()
			}
			if skipTo(first.Offset, false); err == nil {
				err, at = w.Native(r, series, l, frames), at+int64(frames)*frameBytes
			}
		}
	}
	skipTo(size, p.isOpaque)
	return err
}

// DenseSaving estimates how many bytes a dense pack saves of a copy that now takes stored bytes. The
// shares are typical of public CT, MR, X-ray and ultrasound images.
func DenseSaving(syntax string, size, pixelOffset, stored int64) int64 {
	header, pixels := pixelOffset, max(0, stored-pixelOffset)
	if stored != size {
		header = min(pixelOffset/4, stored)
		pixels = stored - header
	}
	switch form, isCoded := denseForm(dicom.SyntaxOf(syntax)); {
	case !isCoded:
		return header
	case form == dense.Interleaved && stored == size:
		return header + pixels*7/10
	}
	return header + pixels*3/10
}
