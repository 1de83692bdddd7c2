package erasure

import (
	"context"
	"errors"
	"fmt"
	"io"

	"osteon/erasure/dense"
)

// The data region of a dense pack holds pieces (package dense). Its manifest lists every instance
// as a plain copy at an address from dense.Base on, and a read of such an address decodes the pieces.
// So no reader of a pack needs to know whether it is dense.

// copyDense is copyRange for an address from dense.Base on.
func (r *PackReader) copyDense(ctx context.Context, w io.Writer, off, n int64) error {
	if len(r.regions) != 2 {
		return fmt.Errorf("read pack %v at %d: %w", r.spec.Pack, off, ErrRange)
	}
	pack := dense.Pack{ID: r.spec.Encode, Stored: denseBytes{r}, DataBytes: r.regions[0].bytes}
	switch err := r.decoded.CopyRange(ctx, pack, w, off-dense.Base, n); {
	case errors.Is(err, dense.ErrRange):
		return fmt.Errorf("read pack %v at %d: %w", r.spec.Pack, off, ErrRange)
	case errors.Is(err, dense.ErrCorrupt):
		return fmt.Errorf("read pack %v: %w: %w", r.spec.Pack, ErrPackCorrupt, err)
	default:
		return err
	}
}

// denseBytes are the stored bytes of a dense pack.
type denseBytes struct{ *PackReader }

// CopyRange fetches nothing ahead for the directory, which is at the end and is read before any image.
func (d denseBytes) CopyRange(ctx context.Context, w io.Writer, off, n int64) error {
	const trailerMax = 32
	if off+n >= d.regions[0].bytes-trailerMax {
		ctx = WithIntent(ctx, Intent{Keep: IntentOf(ctx).Keep})
	}
	return d.PackReader.CopyRange(ctx, w, off, n)
}

// An emitter is a writer that takes all or fails.
type emitter func([]byte) error

func (e emitter) Write(b []byte) (int, error) {
	if err := e(b); err != nil {
		return 0, err
	}
	return len(b), nil
}
