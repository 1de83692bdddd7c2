package deid

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/pixel"
	"osteon/dicomsvc/status"
	"osteon/dicomsvc/transform"
)

// pixels returns the pixel data element in the syntax to, or nil if the object has none.
func (s *source) pixels(ctx context.Context, codecs pixel.Codecs, plan pixelPlan, to string) ([]part, error) {
	el := s.set.Get(s.pixelTag)
	if s.pixelTag == 0 || el == nil || el.Bulk == nil {
		return nil, nil
	}
	from, out, bulk := dicom.SyntaxOf(s.syntax), dicom.SyntaxOf(to), *el.Bulk
	switch {
	case plan.changes() || bulk.Encapsulated && to != s.syntax:
		return s.decoded(ctx, codecs, plan, out)
	case bulk.Encapsulated:
		end, err := s.endOfFragments(bulk.Offset)
		if err != nil {
			return nil, err
		}
		video, err := s.inspectVideo()
		if err != nil {
			return nil, err
		}
		frames, _ := s.set.Int(dicom.NumberOfFrames)
		value := part{end - bulk.Offset, func(w io.Writer) error {
			if video != nil {
				w = &filter{w: w, change: (&fragments{stream: videoStream(video.Filter())}).clean}
			} else if hasMetadata(from) || !from.Encapsulated {
				w = &filter{w: w, change: (&fragments{stream: &codestream{crowded: frames > max(s.frames.Len(), 1)}}).clean}
			}
			return s.copyPixels(w, bulk.Offset, end-bulk.Offset)
		}}
		return []part{head(out, el.Tag, el.VR, math.MaxUint32), value}, nil
	}
	width := 1
	if !out.HasBigEndianPixels() {
		width = from.SwapWidth(el)
	}
	value := part{bulk.Length, func(w io.Writer) error {
		swap := transform.NewSwapper(w, width)
		if err := s.copyPixels(swap, bulk.Offset, bulk.Length); err != nil {
			return err
		}
		return swap.Flush()
	}}
	vr, pad := el.VR, bulk.Length%2
	if !vr.IsBinary() {
		vr = dicom.VROf(el.Tag)
	}
	return []part{head(out, el.Tag, vr, bulk.Length+pad), value, literal(make([]byte, pad))}, nil
}

// endOfFragments returns the offset after the delimiter of the encapsulated value that begins at
// off. It skips the fragments that the frame table knows.
func (s *source) endOfFragments(off int64) (int64, error) {
	if last, err := s.frames.Frame(nil, s.frames.Len()-1); err == nil && len(last) > 0 {
		off = last[len(last)-1].Offset + last[len(last)-1].Length
	}
	items := bufio.NewReader(s.Section(off, s.stored.Size()-off))
	for {
		var item [8]byte
		if _, err := io.ReadFull(items, item[:]); err != nil {
			return 0, fmt.Errorf("find the end of the pixel data: %w", err)
		}
		if off += int64(len(item)); !bytes.HasPrefix(item[:], itemTag) {
			return off, nil
		}
		n, err := items.Discard(int(binary.LittleEndian.Uint32(item[4:])))
		if off += int64(n); err != nil {
			return 0, fmt.Errorf("find the end of the pixel data: %w", err)
		}
	}
}

func head(syntax dicom.Syntax, tag dicom.Tag, vr dicom.VR, length int64) part {
	return literal(dicom.AppendElementHeader(nil, syntax.Explicit, syntax.BigEndian, tag, vr, uint32(length)))
}

func literal(b []byte) part {
	return part{int64(len(b)), func(w io.Writer) (err error) {
		if len(b) > 0 {
			_, err = w.Write(b)
		}
		return err
	}}
}

// decoded returns the pixel data as native frames with the plan applied, and describes them in the
// header. Decoding keeps only the samples, and so drops an overlay in the unused bits.
func (s *source) decoded(ctx context.Context, codecs pixel.Codecs, plan pixelPlan, to dicom.Syntax) ([]part, error) {
	img, err := codecs.Open(s.set.Clone(), s.frames, s.syntax, s)
	if err != nil {
		return nil, decodeError(err, plan)
	}
	size, err := img.NativeBytes()
	if err == nil && s.unread {
		_, err = s.stored.WriteTo(io.Discard) // frames are read in sections, which check no digest
	}
	if err == nil {
		err = img.WriteNative(ctx, io.Discard) // nothing leaves of an image with a frame that cannot be decoded
	}
	if err != nil {
		return nil, decodeError(err, plan)
	}
	format := img.NativeFormat()
	if plan.changes() && format.BitsAllocated%8 != 0 {
		return nil, heldBack(Unreadable, "masks do not apply to images of 1 bit; narrow the mask to another device or size")
	}
	if dicom.SyntaxOf(s.syntax).Lossy() {
		s.set.SetStrings(dicom.LossyImageCompression, "01")
	}
	if n, ok := s.set.Int(dicom.NumberOfFrames); ok && n > img.Len() {
		s.set.SetInt(dicom.NumberOfFrames, img.Len())
	}
	format.Describe(s.set)
	for _, tag := range []dicom.Tag{dicom.ExtendedOffsetTable, dicom.ExtendedOffsetTableLengths, dicom.EncapsulatedPixelDataValueTotalLength} {
		s.set.Remove(tag)
	}
	value := part{size, func(w io.Writer) error {
		if len(plan.regions) > 0 {
			w = &filter{w: w, change: newMasker(format, plan.regions, img.Len()).paint}
		}
		return img.WriteNative(ctx, w)
	}}
	return []part{head(to, dicom.PixelData, format.NativeVR(), size), value}, nil
}

func decodeError(err error, plan pixelPlan) error {
	for _, kind := range []error{pixel.ErrUnsupportedSyntax, pixel.ErrMalformed, pixel.ErrLimit, pixel.ErrNoImage} {
		if errors.Is(err, kind) && plan.changes() {
			return heldBack(Unreadable, "its pixels must be masked but cannot be decoded: %v", err)
		} else if errors.Is(err, kind) {
			return fmt.Errorf("%w: decode the pixel data: %w", status.ErrUnsupported, err)
		}
	}
	return err
}

// filter changes a copy of the bytes that pass through it, and keeps their number.
type filter struct {
	w      io.Writer
	change func([]byte)
	buf    []byte
}

func (f *filter) Write(p []byte) (done int, err error) {
	for done < len(p) && err == nil {
		f.buf = append(f.buf[:0], p[done:min(len(p), done+chunkBytes)]...)
		f.change(f.buf)
		var n int
		n, err = f.w.Write(f.buf)
		done += n
	}
	return done, err
}

// masker paints regions black in a stream of native frames whose samples lie pixel by pixel.
type masker struct {
	regions        []Region
	rows, rowBytes int
	black          []byte // one pixel
	rowsLeft       int    // in all frames; a pad byte may follow
	row, at        int    // where the next byte lies
}

func newMasker(f pixel.Format, regions []Region, frames int) *masker {
	width := f.BitsAllocated / 8
	sample := func(v uint64) []byte { return []byte{byte(v), byte(v >> 8), byte(v >> 16), byte(v >> 24)}[:width] }
	m := &masker{regions: regions, rows: f.Rows, rowBytes: f.Columns * f.Samples * width, rowsLeft: frames * f.Rows}
	for i := range f.Samples {
		var v uint64
		switch {
		case f.Photometric == "MONOCHROME1" && !f.Signed:
			v = 1<<f.BitsStored - 1
		case f.Photometric == "YBR_FULL" && i > 0:
			v = 1 << (f.BitsStored - 1)
		}
		m.black = append(m.black, sample(v)...)
	}
	return m
}

func (m *masker) paint(p []byte) {
	for len(p) > 0 && m.rowsLeft > 0 {
		n := min(len(p), m.rowBytes-m.at)
		for _, r := range m.regions {
			if m.row < r.Y || m.row >= r.Y+r.Height {
				continue
			}
			for i := max(m.at, r.X*len(m.black)); i < min(m.at+n, (r.X+r.Width)*len(m.black)); i++ {
				p[i-m.at] = m.black[i%len(m.black)]
			}
		}
		if p, m.at = p[n:], m.at+n; m.at == m.rowBytes {
			m.row, m.at, m.rowsLeft = (m.row+1)%m.rows, 0, m.rowsLeft-1
		}
	}
}
