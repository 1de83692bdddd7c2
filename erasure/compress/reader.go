package compress

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"sync/atomic"
)

// Stored gives access to the bytes of a container.
type Stored interface {
	Size() int64
	CopyRange(ctx context.Context, w io.Writer, off, n int64) error
}

const (
	// nearlyWhole is the most bytes that a read may leave out and still fetch the whole container.
	nearlyWhole = 64 << 10
	// maxPrefix is the longest read from offset 0 that does without the index.
	maxPrefix = 1 << 20
	// maxHeader is the longest read from offset 0 that is assumed to end with a chunk, as a header does.
	maxHeader = 32 << 10
)

// Reader reads ranges of the data set in a container. It is safe for concurrent use if its Stored is.
type Reader struct {
	index index
	used  atomic.Bool
	// recent is the chunk in which the latest range ended. Many small frames share a chunk.
	recent atomic.Pointer[decoded]
}

// decoded is the content of one chunk.
type decoded struct {
	offset int64
	data   []byte
}

// NewReader returns a reader of the data set with this size and SHA-256. It reads nothing yet. A zero
// digest is not compared.
func NewReader(s Stored, size int64, digest [32]byte) *Reader {
	return &Reader{index: index{stored: s, identity: identity{size, digest}, Pages: new(Pages)}}
}

// SharePages makes the reader use index pages that other readers of the same container have read.
// A range then usually takes one request. Call it before the first read.
func (r *Reader) SharePages(p *Pages) { r.index.Pages = p }

// CopyRange writes n bytes of the data set, from off on, to w. It checks each chunk before it writes
// any byte of it. Errors of the Stored and of w are returned as they are.
//
// A whole or nearly whole read makes one request of the Stored, and withholds its last chunk until
// the trailer has the expected size and digest. A read of up to 1 MiB from offset 0 does not see the
// trailer. It also makes one request, or two if it is short and ends early in a long chunk. Any other
// read first checks the trailer and reads the index.
//
// If w has an AvailableBuffer method, as bytes.Buffer does, chunks are decoded into that buffer.
func (r *Reader) CopyRange(ctx context.Context, w io.Writer, off, n int64) error {
	size, stored := r.index.size, r.index.stored.Size()
	if off < 0 || n < 0 || off > size || n > size-off {
		return fmt.Errorf("compress: %d bytes at offset %d lie outside a data set of %d bytes", n, off, size)
	}
	if n == 0 && size > 0 {
		return nil
	}
	s := &sink{cursor: cursor{identity: r.index.identity}, w: w, from: off, to: off + n}
	defer s.release()
	if n < size {
		if c := r.recent.Load(); c != nil && off >= c.offset && off-c.offset < int64(len(c.data)) {
			if err := s.deliver(s.wanted(c.offset, c.data)); err != nil {
				return err
			}
			if s.from = c.offset + int64(len(c.data)); s.from >= s.to {
				return nil
			}
		}
		if r.used.Swap(true) { // a reader that serves a single range has no use for the copy
			s.keep = &r.recent
		}
	}
	switch {
	case size-(s.to-s.from) <= nearlyWhole:
		s.whole = true
		if err := s.fetch(ctx, r.index.stored, 0, stored); err != nil {
			return err
		}
		if !s.ended {
			return errCutShort
		}
		return s.deliver(s.withheld)
	case s.from == 0 && n <= maxPrefix:
		// No chunk is longer than its content, so this covers a range that ends with a chunk.
		step := n + n/8 + 1024
		if n > maxHeader {
			step += MaxChunk
		}
		for at := int64(0); at < stored && s.offset < s.to; at, step = at+step, step+MaxChunk {
			if err := s.fetch(ctx, r.index.stored, at, min(step, stored-at)); err != nil {
				return err
			}
		}
	default:
		first, err := r.index.find(ctx, s.from)
		if err != nil {
			return err
		}
		last, err := r.index.find(ctx, s.to-1)
		if err != nil {
			return err
		}
		if last.position < first.position || first.offset > s.from {
			return corrupt("its index is out of order")
		}
		s.position, s.offset = first.position, first.offset
		if err := s.fetch(ctx, r.index.stored, first.position, last.position+last.length-first.position); err != nil {
			return err
		}
	}
	if s.offset < s.to {
		return errCutShort
	}
	return nil
}

// sink receives stored bytes in pieces of any length, and writes the data set's bytes from..to to w.
type sink struct {
	cursor
	w        io.Writer
	from, to int64
	whole    bool   // read on to the trailer
	withheld []byte // the range's last bytes, while whole
	keep     *atomic.Pointer[decoded]

	inBody   bool   // head is complete
	have     int    // bytes of the mark, header or body that have arrived
	gathered []byte // room for a body that arrives in pieces
	in, out  *[]byte
	err      error
}

func (s *sink) release() {
	chunks.put(&s.in)
	chunks.put(&s.out)
}

// fetch prefers the sink's own error, which the Stored may have wrapped or dropped.
func (s *sink) fetch(ctx context.Context, stored Stored, position, n int64) error {
	err := stored.CopyRange(ctx, s, position, n)
	if s.err != nil {
		return s.err
	}
	return err
}

func (s *sink) Write(p []byte) (int, error) {
	total := len(p)
	for len(p) > 0 && s.err == nil && (s.whole || s.offset < s.to) {
		p, s.err = s.consume(p)
	}
	if s.err != nil {
		return total - len(p), s.err
	}
	return total, nil
}

// consume takes bytes of the mark or of one record, and returns the rest of p.
func (s *sink) consume(p []byte) ([]byte, error) {
	var full bool
	switch {
	case s.ended:
		return p, errSurplus
	case s.position == 0:
		if p, full = s.gather(s.head[:markSize], p); !full {
			return p, nil
		}
		s.position = markSize
		return p, checkMark(s.head[:markSize])
	case !s.inBody:
		if p, full = s.gather(s.head[:], p); !full {
			return p, nil
		}
		if err := s.begin(); err != nil {
			return p, err
		}
		s.inBody = true
	}
	n := s.head.bodyLen()
	if s.have == 0 {
		if len(p) >= n {
			return p[n:], s.record(p[:n], true)
		}
		if s.head.kind() == kindRaw && s.offset < s.to {
			s.gathered = s.target()
		} else {
			s.gathered = borrow(&s.in, n)
		}
	}
	if p, full = s.gather(s.gathered, p); !full {
		return p, nil
	}
	return p, s.record(s.gathered, false)
}

// gather copies from p until dst is full.
func (s *sink) gather(dst, p []byte) (rest []byte, full bool) {
	n := copy(dst[s.have:], p)
	if s.have += n; s.have < len(dst) {
		return nil, false
	}
	s.have = 0
	return p[n:], true
}

// target returns room for the content of the current chunk: w's own, if all of the chunk goes there.
func (s *sink) target() []byte {
	n := s.head.decodedLen()
	if w, ok := s.w.(interface{ AvailableBuffer() []byte }); ok && s.offset >= s.from && s.offset+int64(n) <= s.to {
		if b := w.AvailableBuffer(); cap(b) >= n {
			return b[:n:n]
		}
	}
	return borrow(&s.out, n)
}

// record handles a complete record. lent says that body is valid only during this call.
func (s *sink) record(body []byte, lent bool) error {
	s.inBody = false
	offset, end := s.offset, s.offset+int64(s.head.decodedLen())
	if !s.head.isChunk() || end <= s.from || offset >= s.to {
		return s.pass(nil, body)
	}
	withhold := s.whole && end >= s.to
	var data, dst []byte
	switch {
	case s.head.kind() != kindRaw:
		dst = s.target()
		data = dst
	case withhold && lent:
		data = s.target()
		copy(data, body)
	default:
		data = body
	}
	if err := s.pass(dst, body); err != nil {
		return err
	}
	if withhold {
		s.withheld = s.wanted(offset, data)
		return nil
	}
	if s.keep != nil && end > s.to {
		s.keep.Store(&decoded{offset, bytes.Clone(data)})
	}
	return s.deliver(s.wanted(offset, data))
}

// wanted cuts data, which begins at offset, to the range.
func (s *sink) wanted(offset int64, data []byte) []byte {
	return data[max(s.from-offset, 0):min(s.to-offset, int64(len(data)))]
}

func (s *sink) deliver(p []byte) error {
	if len(p) == 0 {
		return nil
	}
	n, err := s.w.Write(p)
	if err == nil && n < len(p) {
		return io.ErrShortWrite
	}
	return err
}
