package dicomsvc

import (
	"context"

	"osteon/dicomsvc/backlog"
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
	return storedBytes{&ranged{o: o, n: o.Size()}}, nil
}

func (p opener) Wrap(ctx context.Context, l catalog.Located, from erasure.Object) backlog.RawReader {
	o := &Object{ctx: ctx, instance: newInstance(l), from: from}
	return storedBytes{&ranged{o: o, n: o.Size()}}
}

func (p opener) Charset(in *catalog.Instance) string { return p.archive.charsetOf(in) }

type storedBytes struct{ *ranged }

func (s storedBytes) Close() error { return s.o.Close() }
func (s storedBytes) Err() error   { return s.failed }
