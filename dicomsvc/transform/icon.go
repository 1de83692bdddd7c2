package transform

import (
	"bytes"
	"context"
	"fmt"
	"io"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/pixel"
	"osteon/dicomsvc/status"
)

// inner is an image inside an object, an icon as a rule: the item that holds it, written as a data set of its own in the object's transfer syntax.
type inner []byte

func (m inner) Size() int64 { return int64(len(m)) }
func (m inner) Section(off, n int64) io.Reader {
	return io.NewSectionReader(bytes.NewReader(m), off, n)
}
func (m inner) WriteTo(w io.Writer) (int64, error) { return bytes.NewReader(m).WriteTo(w) }

// rewriteImages has compressed images in sequences pass as they are where the object leaves in the syntax from, in which it is stored, and rewritten where it does not.
func (b *rewriter) rewriteImages(ctx context.Context, codecs pixel.Codecs, from string) {
	b.from, b.same = from, from == b.to
	if !b.same && dicom.SyntaxOf(from).Encapsulated {
		b.inner = func(image Stored) (*Rewritten, error) { return rewrite(ctx, codecs, image, from, b.to) }
	}
}

// dropImages removes the compressed pixel data in the sequences of d.
func dropImages(d *dicom.Dataset) {
	for _, el := range d.Elements {
		for _, item := range el.Items {
			if compressed(item) {
				item.Remove(dicom.PixelData)
			}
			dropImages(item)
		}
	}
}

func compressed(image *dicom.Dataset) bool {
	pixels := image.Get(dicom.PixelData)
	return pixels != nil && pixels.Bulk != nil && pixels.Bulk.Encapsulated
}

// item writes what is in an item of a sequence. Compressed pixel data in it are in the object's transfer syntax and go over to the other with it.
func (b *rewriter) item(item *dicom.Dataset) error {
	if b.inner == nil || !compressed(item) {
		return b.elements(item)
	}
	stored := rewriter{to: b.from, explicit: true, same: true, out: &Rewritten{sections: b.out.sections}}
	if err := stored.elements(item); err != nil {
		return err
	}
	stored.cut(nil, 1, 0)
	var was, is bytes.Buffer
	if stored.out.size > rewriteKeepBytes {
		return fmt.Errorf("%w: an image inside a sequence is too large to be written in another transfer syntax", status.ErrUnsupported)
	}
	if _, err := stored.out.WriteTo(&was); err != nil {
		return err
	}
	image, err := b.inner(inner(was.Bytes()))
	if err != nil {
		return fmt.Errorf("an image inside a sequence: %w", err)
	}
	if b.innerBytes += image.size; b.innerBytes > decodeKeepBytes {
		return fmt.Errorf("%w: images inside sequences are too large to be written in another transfer syntax", status.ErrUnsupported)
	}
	_, err = image.WriteTo(&is)
	b.encoded = append(b.encoded, is.Bytes()...)
	return err
}
