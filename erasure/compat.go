package erasure

import (
	"context"
	"errors"
	"fmt"
	"io"

	"osteon/erasure/compress"
	"osteon/erasure/journal"
	"osteon/erasure/place"
)

// This file keeps released functions that Osteon itself no longer calls. They give the data set as
// it was received, also if the copy is compressed.

// OpenJournalled opens the data set of an unsealed version: this node's copy if it has one, else that
// of the first of holders that has a data set of size bytes. A read that fails continues at the next
// holder. It returns ErrUnavailable if nobody has the version.
func (s *Store) OpenJournalled(ctx context.Context, key journal.Key, size int64, holders []place.NodeID) (Object, error) {
	stored, err := s.OpenStored(ctx, key, size, holders)
	if err != nil {
		return nil, err
	}
	return (&anyForm{store: s, key: key, size: size, holders: holders}).open(ctx, stored)
}

// OpenElsewhere is OpenJournalled without this node's journal.
func (s *Store) OpenElsewhere(ctx context.Context, key journal.Key, size int64, holders []place.NodeID) (Object, error) {
	stored, err := s.OpenStoredElsewhere(ctx, key, size, holders)
	if err != nil {
		return nil, err
	}
	return (&anyForm{store: s, key: key, size: size, holders: holders}).open(ctx, stored)
}

// OpenHot opens the data set in the journal copy of a sealed version, kept after sealing. It returns
// journal.ErrNotFound if the copy was evicted.
func (s *Store) OpenHot(key journal.Key) (Object, error) {
	stored, err := s.OpenStoredHot(key)
	if err != nil {
		return nil, err
	}
	size, err := compress.DataSetSize(context.Background(), stored)
	if err != nil {
		return nil, errors.Join(err, stored.Close())
	}
	return NewDataSet(stored, size, [32]byte{}), nil
}

// anyForm is a data set whose reads continue in the copies of other holders, whatever their form.
type anyForm struct {
	*DataSet
	store   *Store
	key     journal.Key
	size    int64
	holders []place.NodeID
}

// open starts with stored, or else with the first holder whose data set has the right size.
func (a *anyForm) open(ctx context.Context, stored Object) (Object, error) {
	var err error
	a.DataSet, err = a.decode(ctx, stored)
	for i := 0; a.DataSet == nil && i < len(a.holders); i++ {
		a.DataSet, _ = a.at(ctx, a.holders[i]) // the first error says more
	}
	if a.DataSet == nil {
		return nil, fmt.Errorf("read journalled object: %w: %w", ErrUnavailable, err)
	}
	a.size = a.Size()
	return a, nil
}

// at opens the data set at one other holder.
func (a *anyForm) at(ctx context.Context, holder place.NodeID) (*DataSet, error) {
	stored, err := a.store.OpenStoredElsewhere(ctx, a.key, a.size, []place.NodeID{holder})
	if err != nil {
		return nil, err
	}
	return a.decode(ctx, stored)
}

// decode returns the data set in stored. On an error it closes stored. A copy at another node must
// have the expected size, but this node's own copy sets it.
func (a *anyForm) decode(ctx context.Context, stored Object) (*DataSet, error) {
	if stored.Size() != a.size {
		size, err := compress.DataSetSize(ctx, stored)
		if err == nil && size != a.size && stored.(*held).local == nil {
			err = fmt.Errorf("holder has %d bytes, want %d", size, a.size)
		}
		if err != nil {
			return nil, errors.Join(err, stored.Close())
		}
		return NewDataSet(stored, size, [32]byte{}), nil
	}
	return NewDataSet(stored, a.size, [32]byte{}), nil
}

func (a *anyForm) CopyRange(ctx context.Context, w io.Writer, off, n int64) error {
	out := &counting{w: w}
	first := a.DataSet.CopyRange(ctx, out, off, n)
	if out.err != nil || !errors.Is(first, compress.ErrCorrupt) && !errors.Is(first, ErrOtherForm) {
		return first
	}
	for { // a copy that failed in one place may be good where the next one fails
		before := out.n
		for _, holder := range a.holders {
			if data, err := a.at(ctx, holder); err == nil {
				err = errors.Join(data.CopyRange(ctx, out, off+out.n, n-out.n), data.Close())
				if err == nil || out.err != nil || ctx.Err() != nil {
					return err
				}
			}
		}
		if out.n == before {
			return fmt.Errorf("read journalled object: %w: %w", ErrUnavailable, first)
		}
	}
}

// A Scan serves one client that reads many small objects, such as the instances of a study. It reads
// them with Intent.Ahead. The zero value works, and it is safe for concurrent use.
type Scan struct{}

// Expect does nothing.
func (*Scan) Expect(place.PackID, int64, int64) {}

// CopyRange is SealedPack.CopyRange for one whole object of p.
func (*Scan) CopyRange(ctx context.Context, p *SealedPack, w io.Writer, off, n int64) error {
	return p.CopyRange(WithIntent(ctx, Intent{Ahead: true}), w, off, n)
}

// Close does nothing.
func (*Scan) Close() {}
