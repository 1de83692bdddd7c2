package compress

import (
	"errors"
	"io"
)

var errStreamClosed = errors.New("compress: the stream is closed")

// Stream reads a data set from start to end, without the index. It checks each chunk before it returns
// any byte of it, and checks the trailer before it returns any byte of the last chunk. One goroutine
// uses it.
type Stream struct {
	cursor
	r       io.Reader
	ready   []byte // checked bytes that the caller has not taken yet
	in, out *[]byte
	err     error
}

// NewStream returns a stream of the data set with this size and SHA-256. A zero digest is not compared.
// r must end where the container ends.
func NewStream(r io.Reader, size int64, digest [32]byte) *Stream {
	return &Stream{cursor: cursor{identity: identity{size, digest}}, r: r}
}

// Read returns io.EOF only after it has checked the whole container. It may use all of p as scratch
// space.
func (s *Stream) Read(p []byte) (int, error) {
	if len(s.ready) == 0 && len(p) > 0 {
		if n, err := s.next(p, 0); n > 0 || err != nil {
			return n, err
		}
	}
	n := copy(p, s.ready)
	s.ready = s.ready[n:]
	return n, nil
}

// Skip discards the next n bytes and returns how many it discarded. It verifies the stored bytes of
// whole chunks but does not decode them. If the data set has fewer than n bytes left, the error is io.EOF.
func (s *Stream) Skip(n int64) (int64, error) {
	var skipped int64
	for skipped < n {
		if len(s.ready) == 0 {
			passed, err := s.next(nil, n-skipped)
			if err != nil {
				return skipped, err
			}
			skipped += int64(passed)
		}
		part := min(n-skipped, int64(len(s.ready)))
		s.ready = s.ready[part:]
		skipped += part
	}
	return skipped, nil
}

// Close releases the stream's memory. It does not close the underlying reader, and always returns nil.
func (s *Stream) Close() error {
	chunks.put(&s.in)
	chunks.put(&s.out)
	s.ready, s.err = nil, errStreamClosed
	return nil
}

// next takes one chunk. If the chunk fits p or is no longer than skip, next fills p or passes over the
// chunk, and returns its length. Otherwise the chunk becomes ready.
func (s *Stream) next(p []byte, skip int64) (n int, err error) {
	for s.err == nil && n == 0 && len(s.ready) == 0 {
		if s.ended {
			return 0, io.EOF
		}
		n, s.err = s.record(p, skip)
		for s.err == nil && s.offset == s.size && !s.ended {
			_, s.err = s.record(nil, 0)
		}
	}
	if s.err != nil {
		s.ready = nil
		return 0, s.err
	}
	return n, nil
}

// record reads one record of any kind, as next describes.
func (s *Stream) record(p []byte, skip int64) (int, error) {
	if s.position == 0 {
		if err := s.fill(s.head[:markSize]); err != nil {
			return 0, err
		}
		if err := checkMark(s.head[:markSize]); err != nil {
			return 0, err
		}
		s.position = markSize
	}
	if err := s.fill(s.head[:]); err != nil {
		return 0, err
	}
	if err := s.begin(); err != nil {
		return 0, err
	}
	n := s.head.decodedLen()
	var dst []byte
	switch {
	case int64(n) <= skip || n == 0:
	case n <= len(p):
		dst = p[:n:n]
	default:
		dst = borrow(&s.out, n)
		s.ready, n = dst, 0
	}
	body := dst
	if s.head.kind() == kindRaw && dst != nil {
		dst = nil
	} else {
		body = borrow(&s.in, s.head.bodyLen())
	}
	if err := s.fill(body); err != nil {
		return 0, err
	}
	if err := s.pass(dst, body); err != nil || !s.ended {
		return n, err
	}
	switch err := s.fill(s.head[:1]); err {
	case nil:
		return 0, errSurplus
	case errCutShort:
		return 0, nil
	default:
		return 0, err
	}
}

// fill differs from io.ReadFull in that it keeps the reader's own io.ErrUnexpectedEOF, such as a
// broken connection's, apart from a container that is cut short.
func (s *Stream) fill(p []byte) error {
	for len(p) > 0 {
		n, err := s.r.Read(p)
		p = p[n:]
		if err == io.EOF && len(p) > 0 {
			return errCutShort
		}
		if err != nil && err != io.EOF {
			return err
		}
	}
	return nil
}
