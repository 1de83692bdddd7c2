package dicomsvc

import (
	"context"
	"io"

	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/retrieve"
	"osteon/erasure"
	"osteon/raft/catalog"
)

// opener reads stored bytes for the backlog.
type opener struct{ archive *Archive }

func (p opener) Open(ctx context.Context, l catalog.Located) (backlog.RawReader, error) {
	o, err := p.archive.open(ctx, newInstance(l))
	if err != nil {
		return nil, err
	}
	return storedBytes{o.Raw(), o}, nil
}

func (p opener) Wrap(ctx context.Context, l catalog.Located, from erasure.Object) backlog.RawReader {
	o := retrieve.NewObject(ctx, l, from)
	return storedBytes{o.Raw(), o}
}

func (p opener) Charset(in *catalog.Instance) string { return p.archive.charsetOf(in) }

type storedBytes struct {
	*retrieve.RawReader
	io.Closer
}
