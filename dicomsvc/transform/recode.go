package transform

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/pixel"
	"osteon/dicomsvc/status"
)

// Convertible reports whether objects stored in the transfer syntax from can be sent in the syntax to: they are Rewritable, or
// their frames are decoded by codecs and to is Explicit or Implicit VR Little Endian or a compressed syntax that codecs encode. What was lost when
// lossy frames were made stays lost, nothing else is.
func Convertible(codecs pixel.Codecs, from, to string) bool {
	if Rewritable(from, to) {
		return true
	}
	native := from == dicom.ExplicitVRLittleEndian || Rewritable(from, dicom.ExplicitVRLittleEndian)
	if from == to || !native && !(dicom.SyntaxOf(from).Encapsulated && codecs.Decodes(from)) {
		return false
	}
	return codecs.Encodes(to) || !native && (to == dicom.ExplicitVRLittleEndian || to == dicom.ImplicitVRLittleEndian)
}

// recoded is the pixel data that take the place of the stored ones: native frames, or frames compressed anew.
type recoded struct {
	ctx    context.Context // of Rewrite: whoever reads the rewritten object waits for it
	img    *pixel.Image
	syntax string // of compressed frames, else empty
	vr     dicom.VR
	size   int64   // of the value
	frames []int64 // lengths of compressed frames, padded
	kept   []byte  // the value when it is small, else nil
	stored bool    // frames pass as they are stored
}

// sections makes a reader of sections fit for package pixel.
type sections func(off, n int64) io.Reader

func (s sections) Section(off, n int64) io.Reader { return s(off, n) }

// recode prepares the pixel data of set in the transfer syntax to, and changes the attributes that describe them. Every frame is worked on once, so that
// nothing is sent of an object of which one cannot be; those of large objects are worked on again when they are sent.
func recode(ctx context.Context, codecs pixel.Codecs, set *dicom.Dataset, frames *dicom.FrameTable, from, to string, read sections) (*recoded, error) {
	img, err := codecs.Open(set, frames, from, read)
	if err != nil {
		return nil, recodeError(err)
	}
	return recodeImage(ctx, img, set, from, to)
}

// recodeImage is recode for an image that is open. Where both syntaxes are the same, compressed frames pass as they are stored.
func recodeImage(ctx context.Context, img *pixel.Image, set *dicom.Dataset, from, to string) (_ *recoded, err error) {
	p := &recoded{ctx: ctx, img: img, stored: from == to}
	if dicom.SyntaxOf(to).Encapsulated {
		p.syntax = to
		err = p.encode()
	} else {
		err = p.decode()
	}
	if err != nil {
		return nil, recodeError(err)
	}
	if p.stored && p.syntax != "" {
		return p, nil
	}
	if dicom.SyntaxOf(from).Lossy() && set.String(dicom.LossyImageCompression) != "01" {
		set.SetStrings(dicom.LossyImageCompression, "01") // once lossy, always lossy (PS3.3 §C.7.6.1.1.5)
	}
	if n, ok := set.Int(dicom.NumberOfFrames); ok && n > img.Len() {
		set.SetInt(dicom.NumberOfFrames, img.Len()) // others refuse compressed frames that are fewer than announced
	}
	img.DetachOverlays(ctx, set)
	pixel.EncodedFormat(img.NativeFormat(), p.syntax).Describe(set)
	return p, nil
}

func (p *recoded) decode() (err error) {
	if p.size, err = p.img.NativeBytes(); err != nil {
		return err
	}
	p.vr = p.img.NativeFormat().NativeVR()
	var whole bytes.Buffer
	to := io.Discard
	if p.size <= decodeKeepBytes {
		to = &whole
	}
	if err := p.img.WriteNative(p.ctx, to); err != nil {
		return err
	}
	p.kept = whole.Bytes()
	return nil
}

// frame returns a compressed frame.
func (p *recoded) frame(i int) ([]byte, error) {
	if p.stored {
		return p.img.Stored(i)
	}
	return p.img.Encode(p.ctx, i, p.syntax)
}

// encode finds the lengths of the compressed frames, and keeps them while they are few bytes.
func (p *recoded) encode() error {
	p.vr = dicom.OB
	var whole []byte
	for i := range p.img.Len() {
		b, err := p.frame(i)
		if err != nil {
			return err
		}
		p.frames = append(p.frames, int64(len(b)))
		p.size += int64(len(b))
		if p.size <= decodeKeepBytes {
			whole = append(whole, b...)
		}
	}
	if p.size <= decodeKeepBytes {
		p.kept = whole
	}
	p.size += p.itemsBytes()
	return nil
}

// itemsBytes is the length of what is around compressed frames: the item of the Basic Offset Table, the head of each frame's fragment,
// and the delimiter (PS3.5 §A.4).
func (p *recoded) itemsBytes() int64 {
	return 8 + int64(len(p.offsets()))*4 + 8*int64(len(p.frames)) + 8
}

// offsets is the Basic Offset Table: empty when the frames lie beyond what its 32-bit numbers reach.
func (p *recoded) offsets() []uint32 {
	offsets, at := make([]uint32, len(p.frames)), int64(0)
	for i, n := range p.frames {
		if at >= undefinedLength {
			return nil
		}
		offsets[i] = uint32(at)
		at += 8 + n
	}
	return offsets
}

// length is the length of the value as its element says it.
func (p *recoded) length() uint32 {
	if p.syntax != "" {
		return undefinedLength
	}
	return uint32(p.size)
}

// write writes the value.
func (p *recoded) write(w io.Writer) error {
	switch {
	case p.syntax != "":
		return p.writeFragments(w)
	case p.kept != nil:
		_, err := w.Write(p.kept)
		return err
	}
	return p.img.WriteNative(p.ctx, w)
}

func (p *recoded) writeFragments(w io.Writer) error {
	item := func(tag dicom.Tag, n int64) []byte {
		return dicom.AppendElementHeader(nil, true, false, tag, 0, uint32(n))
	}
	offsets := p.offsets()
	head := item(dicom.Item, 4*int64(len(offsets)))
	for _, at := range offsets {
		head = append(head, byte(at), byte(at>>8), byte(at>>16), byte(at>>24))
	}
	if _, err := w.Write(head); err != nil {
		return err
	}
	at := int64(0)
	for i, n := range p.frames {
		var b []byte
		if p.kept != nil {
			b = p.kept[at : at+n]
		} else {
			var err error
			if b, err = p.frame(i); err != nil {
				return err
			}
			if int64(len(b)) != n {
				return fmt.Errorf("encode frame %d again: %d bytes where there were %d", i+1, len(b), n)
			}
		}
		at += n
		if _, err := w.Write(item(dicom.Item, n)); err != nil {
			return err
		}
		if _, err := w.Write(b); err != nil {
			return err
		}
	}
	_, err := w.Write(item(dicom.SequenceDelimitationItem, 0))
	return err
}

func recodeError(err error) error {
	for _, kind := range []error{pixel.ErrUnsupportedSyntax, pixel.ErrMalformed, pixel.ErrLimit, pixel.ErrNoImage} {
		if errors.Is(err, kind) {
			return fmt.Errorf("%w: the pixel data: %w", status.ErrUnsupported, err)
		}
	}
	return err
}
