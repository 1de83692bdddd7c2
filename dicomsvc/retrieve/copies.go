package retrieve

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"osteon/dicomsvc/status"
	"osteon/erasure"
	"osteon/erasure/compress"
	"osteon/erasure/journal"
	"osteon/erasure/place"
	"osteon/raft/catalog"
)

// A read fails over at two levels. The lower level (source.go and the blob store) passes stored
// bytes, and continues only in a copy of the same length. The upper level, in this file, takes over
// when a container is damaged or the remaining copies have another form. It decodes each copy
// separately, and continues at the same offset of the data set.

// An opener opens the stored bytes of one copy of a version.
type opener func(ctx context.Context) (erasure.Object, error)

// anyCopy is the data set of a version, read from whichever copy can supply it.
type anyCopy struct {
	*erasure.DataSet // of the nearest copy
	source           *Source
	located          catalog.Located
	copies           func(ctx context.Context, l catalog.Located) []opener
	cold             bool // the nearest copy is the pack
}

// decode returns the data set of l. stored is its nearest copy.
func (src *Source) decode(l catalog.Located, stored erasure.Object) *anyCopy {
	_, cold := stored.(*packCopy)
	data := dataSetOf(l, stored)
	if l.Instance.Frames > 1 && data.Container() != nil {
		data.SharePages(src.manifests.outlines.pages(&l.Instance, stored.Size()))
	}
	return &anyCopy{DataSet: data, source: src, located: l, copies: src.copiesOf, cold: cold}
}

func dataSetOf(l catalog.Located, stored erasure.Object) *erasure.DataSet {
	return erasure.NewDataSet(stored, l.Instance.Size, l.Instance.Digest)
}

func (a *anyCopy) CopyRange(ctx context.Context, w io.Writer, off, n int64) error {
	out := &tally{w: w}
	first := a.DataSet.CopyRange(ctx, out, off, n)
	if out.err != nil || ctx.Err() != nil || !errors.Is(first, compress.ErrCorrupt) && !errors.Is(first, erasure.ErrOtherForm) {
		return first
	}
	if errors.Is(first, compress.ErrCorrupt) {
		a.source.cfg.Log.Error("compressed copy is damaged, trying the other copies",
			"version", a.located.Instance.Version, "pack", a.located.Pack, "err", first)
	}
	for { // a copy that failed in one place may be good where the next one fails
		before := out.n
		for _, open := range a.copies(ctx, a.located) {
			stored, err := open(ctx)
			if err != nil {
				continue // the first error says more
			}
			data := dataSetOf(a.located, stored)
			err = errors.Join(data.CopyRange(ctx, out, off+out.n, n-out.n), data.Close())
			if err == nil || out.err != nil || ctx.Err() != nil {
				return err
			}
		}
		if out.n == before {
			return first
		}
	}
}

// copiesOf lists the places where a version may be now, the nearest first.
func (src *Source) copiesOf(ctx context.Context, l catalog.Located) []opener {
	if now, moved := src.moved(ctx, l); moved {
		l = now
	}
	if l.State != catalog.VersionSealed {
		return src.journalCopies(l, true, l.Holders)
	}
	return slices.Insert(src.journalCopies(l, true, src.nearby()), 1, func(ctx context.Context) (erasure.Object, error) {
		return src.OpenPacked(ctx, l)
	})
}

// journalCopies lists this node's journal, if here is true, and the journals of the other nodes.
func (src *Source) journalCopies(l catalog.Located, here bool, nodes []place.NodeID) (copies []opener) {
	key := journal.Key(l.Instance.Version)
	if here {
		copies = append(copies, func(context.Context) (erasure.Object, error) { return src.cfg.Store.OpenStoredHot(key) })
	}
	for _, id := range nodes {
		copies = append(copies, func(ctx context.Context) (erasure.Object, error) {
			return src.cfg.Store.OpenStoredElsewhere(ctx, key, l.Instance.Size, []place.NodeID{id})
		})
	}
	return copies
}

// otherForm returns erasure.ErrOtherForm if a read of the stored bytes of from cannot continue in to.
func otherForm(from, to erasure.Object) error {
	if from.Size() == to.Size() {
		return nil
	}
	return fmt.Errorf("%w: %d bytes, not %d", erasure.ErrOtherForm, to.Size(), from.Size())
}

// dataSet returns the nearest copy of the object, or nil if its bytes come from elsewhere.
func (o *Object) dataSet() *erasure.DataSet {
	switch from := o.from.(type) {
	case *anyCopy:
		return from.DataSet
	case *erasure.DataSet:
		return from
	}
	return nil
}

// Container returns the stored bytes of the object if its nearest copy is a compressed container,
// and nil if that copy is plain. The result is valid until Close. Its bytes are authenticated, but
// the caller must check their chunks. A read of it continues only in copies of the same length. If
// it fails with erasure.ErrOtherForm, or a chunk is damaged, read the object itself: that tries
// every copy and reports the damage.
func (o *Object) Container() compress.Stored {
	if data := o.dataSet(); data != nil {
		return data.Container()
	}
	return nil
}

// Tee returns a reader of the data set that also writes the stored bytes to w, in the form in which
// they are stored. w has all of them when the reader returns io.EOF. The reader does not compute
// the digest. Close it before the object.
func (o *Object) Tee(w io.Writer) io.ReadCloser {
	stored := o.Container()
	if stored == nil {
		return io.NopCloser(io.TeeReader(o.Raw(), w))
	}
	raw := Object{ctx: o.ctx, instance: &Instance{Size: stored.Size()}, from: unowned{stored}}
	tee := io.TeeReader(raw.Raw(), w)
	return &teeStream{stream: compress.NewStream(tee, o.instance.Size, o.instance.Digest), tee: tee}
}

// unowned is an object that somebody else closes.
type unowned struct{ compress.Stored }

func (unowned) Close() error { return nil }

type teeStream struct {
	stream *compress.Stream
	tee    io.Reader
}

func (t *teeStream) Read(p []byte) (int, error) {
	n, err := t.stream.Read(p)
	if err != io.EOF {
		return n, status.FromRead(err)
	}
	if _, err := io.Copy(io.Discard, t.tee); err != nil {
		return n, err
	}
	return n, io.EOF
}

func (t *teeStream) Close() error {
	t.stream.Close()
	return nil
}
