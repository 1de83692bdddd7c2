package transform

import (
	"bufio"
	"fmt"
	"io"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/status"
)

// groupsBufferBytes collects rewritten items, which are too small to send one by one.
const groupsBufferBytes = 64 << 10

// streamed ends a run with a sequence of d whose items are still in the stored object. The items
// are encoded twice and never held: now to learn their length, and again when they are sent.
func (b *rewriter) streamed(d *dicom.Dataset, el *dicom.Element) error {
	form, sequence, from := *b, *el, b.itemSections
	form.encoded, form.pixels, form.stored = nil, nil, nil
	if from == nil {
		from = b.out.sections
	}
	each := func(use func(*Rewritten) error) error {
		for item, err := range d.Items(&sequence, from) {
			if err != nil {
				return fmt.Errorf("read the items of %v: %w", sequence.Tag, err)
			}
			one := form
			one.out = &Rewritten{sections: form.out.sections}
			if err := one.item(item); err != nil {
				return err
			}
			one.cut(nil, 1, 0)
			if err := use(one.out); err != nil {
				return err
			}
		}
		return nil
	}
	const itemHeadBytes = 8
	var size int64
	if err := each(func(item *Rewritten) error { size += itemHeadBytes + item.size; return nil }); err != nil {
		return err
	}
	if size >= undefinedLength {
		return fmt.Errorf("%w: sequence %v would be longer than 4 GiB", status.ErrUnsupported, el.Tag)
	}
	b.head(el.Tag, dicom.SQ, uint32(size))
	b.cut(nil, 1, 0)
	b.out.size += size
	b.out.runs = append(b.out.runs, run{items: func(w io.Writer) error {
		out := bufio.NewWriterSize(w, groupsBufferBytes)
		err := each(func(item *Rewritten) error {
			head := dicom.AppendElementHeader(out.AvailableBuffer(), form.explicit, form.bigOut, dicom.Item, 0, uint32(item.size))
			if _, err := out.Write(head); err != nil {
				return err
			}
			_, err := item.WriteTo(out)
			return err
		})
		if err != nil {
			return err
		}
		return out.Flush()
	}})
	return nil
}
