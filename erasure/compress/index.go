package compress

import (
	"bytes"
	"context"
	"sort"
	"sync/atomic"
)

// The index is a tree of pages. A page of level 0 lists chunks, and a higher page lists pages of the
// level below. Writers and readers hold one page for each level, whatever the size of the data set.
const (
	entrySize = 20
	fanOut    = 1024
	maxLevels = 8
)

// entry locates one record.
type entry struct {
	offset           int64 // of the first data set byte that the record holds or lists
	position, length int64 // in the container, with the header
}

func (e entry) append(b []byte) []byte {
	b = be.AppendUint64(be.AppendUint64(b, uint64(e.offset)), uint64(e.position))
	return be.AppendUint32(b, uint32(e.length))
}

func entryAt(body []byte, i int) entry {
	b := body[i*entrySize:]
	return entry{int64(be.Uint64(b)), int64(be.Uint64(b[8:])), int64(be.Uint32(b[16:]))}
}

// within reports whether e could be a record of a container of this length.
func (e entry) within(stored int64) bool {
	return e.offset >= 0 && e.length >= headerSize && e.length <= headerSize+MaxChunk &&
		e.position >= markSize && e.position <= stored-e.length
}

// page is a verified index record.
type page struct {
	position int64
	level    int
	body     []byte
}

// Pages keeps the root of one container's index, and the latest page of each level. The zero value
// is empty. It is safe for concurrent use.
type Pages struct {
	root   atomic.Pointer[page]
	latest [maxLevels]atomic.Pointer[page]
}

// PagesBytes estimates the memory that Pages come to hold for a data set of this size.
func PagesBytes(size int64) int {
	return tailBytes(size) + int(min(size/(fanOut*opaqueChunk), 1))*fanOut*entrySize
}

// tailBytes is how much of a container's end usually holds the root page and the trailer.
func tailBytes(size int64) int {
	return trailerSize + 2*headerSize + int(min(size/(MaxChunk/4)+16, fanOut))*entrySize
}

// index finds chunks in a stored container.
type index struct {
	stored Stored
	identity
	*Pages
}

// find returns the entry of the chunk that holds the data set byte at offset.
func (x *index) find(ctx context.Context, offset int64) (entry, error) {
	p := x.root.Load()
	if p == nil {
		var err error
		if p, err = x.readRoot(ctx); err != nil {
			return entry{}, err
		}
		x.root.Store(p)
	}
	for {
		i := sort.Search(len(p.body)/entrySize, func(i int) bool { return entryAt(p.body, i).offset > offset })
		if i == 0 || !entryAt(p.body, i-1).within(x.stored.Size()) {
			return entry{}, corrupt("its index has no valid entry for byte %d", offset)
		}
		e := entryAt(p.body, i-1)
		if p.level == 0 {
			return e, nil
		}
		level := p.level - 1
		if p = x.latest[level].Load(); p != nil && p.position == e.position {
			continue
		}
		b, err := x.read(ctx, e.position, e.length)
		if err == nil {
			p, err = parsePage(b, e.position)
		}
		if err != nil {
			return entry{}, err
		}
		if p.level != level {
			return entry{}, corrupt("the index page at stored byte %d has the wrong level", e.position)
		}
		x.latest[level].Store(p)
	}
}

// readRoot checks the trailer and returns the root page. One request usually fetches both.
func (x *index) readRoot(ctx context.Context) (*page, error) {
	stored := x.stored.Size()
	if stored < markSize+headerSize+trailerSize {
		return nil, errCutShort
	}
	from := max(0, stored-int64(tailBytes(x.size)))
	tail, err := x.read(ctx, from, stored-from)
	if err != nil {
		return nil, err
	}
	if err := checkMark(tail[len(tail)-markSize:]); err != nil {
		return nil, err
	}
	body, err := parseRecord(tail[len(tail)-trailerSize:], stored-trailerSize, kindTrailer)
	if err != nil {
		return nil, err
	}
	root, err := x.checkTrailer(body)
	if err != nil {
		return nil, err
	}
	if !root.within(stored) {
		return nil, corrupt("its trailer points to no index")
	}
	if root.position >= from {
		return parsePage(tail[root.position-from:][:root.length], root.position)
	}
	b, err := x.read(ctx, root.position, root.length)
	if err != nil {
		return nil, err
	}
	return parsePage(b, root.position)
}

func (x *index) read(ctx context.Context, position, n int64) ([]byte, error) {
	b := bytes.NewBuffer(make([]byte, 0, n))
	if err := x.stored.CopyRange(ctx, b, position, n); err != nil {
		return nil, err
	}
	if int64(b.Len()) != n {
		return nil, errCutShort
	}
	return b.Bytes(), nil
}

func parsePage(b []byte, position int64) (*page, error) {
	body, err := parseRecord(b, position, kindIndex)
	if err != nil {
		return nil, err
	}
	return &page{position, (*header)(b).level(), body}, nil
}

// parseRecord verifies that b is exactly one record of the given kind, and returns its body.
func parseRecord(b []byte, position int64, kind byte) ([]byte, error) {
	h, body := (*header)(b), b[headerSize:]
	if err := h.checkShape(position); err != nil {
		return nil, err
	}
	if h.kind() != kind || h.bodyLen() != len(body) {
		return nil, corrupt("the record at stored byte %d is not the expected one", position)
	}
	return body, h.verify(position, 0, body)
}
