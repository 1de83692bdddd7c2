package erasure

import (
	"context"
	"errors"
	"io"

	"osteon/erasure/compress"
)

// ErrOtherForm means that a read could not continue in another copy of a version, because that
// copy has another stored length. The caller can open that copy and decode it separately.
var ErrOtherForm = errors.New("another copy is stored in a different form")

// A DataSet is an Object that reads the data set from a stored copy. The copy is a compressed
// container if its length differs from the size of the data set, and plain otherwise.
type DataSet struct {
	stored Object
	size   int64
	reader *compress.Reader // nil for a plain copy
}

// NewDataSet returns the data set of the given size and SHA-256 that stored holds. It reads nothing
// yet. Close closes stored.
func NewDataSet(stored Object, size int64, digest [32]byte) *DataSet {
	d := &DataSet{stored: stored, size: size}
	if stored.Size() != size {
		d.reader = compress.NewReader(stored, size, digest)
	}
	return d
}

// Size returns the size of the data set.
func (d *DataSet) Size() int64 { return d.size }

// Container returns the stored bytes if they are a container, and nil if the copy is plain.
func (d *DataSet) Container() compress.Stored {
	if d.reader == nil {
		return nil
	}
	return d.stored
}

// SharePages is [compress.Reader.SharePages]. It does nothing for a plain copy.
func (d *DataSet) SharePages(p *compress.Pages) {
	if d.reader != nil {
		d.reader.SharePages(p)
	}
}

// CopyRange writes n bytes at off of the data set to w. It returns the errors of the stored copy,
// of w and of package compress. A damaged container that came from OpenStoredHot is marked as corrupt in
// the journal, so that it is fetched again or dropped.
func (d *DataSet) CopyRange(ctx context.Context, w io.Writer, off, n int64) error {
	if d.reader == nil {
		return d.stored.CopyRange(ctx, w, off, n)
	}
	err := d.reader.CopyRange(ctx, w, off, n)
	if h, ok := d.stored.(*held); ok && h.local != nil && len(h.holders) == 0 && errors.Is(err, compress.ErrCorrupt) {
		h.local.MarkCorrupt()
	}
	return err
}

// Close closes the stored copy.
func (d *DataSet) Close() error { return d.stored.Close() }
