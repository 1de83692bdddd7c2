package deid

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"sync"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/status"
	"osteon/dicomsvc/transform"
)

// source is a stored object with its parsed and corrected data set.
type source struct {
	stored   transform.Stored
	syntax   string
	set      *dicom.Dataset
	frames   *dicom.FrameTable
	pixelTag dicom.Tag
	whole    *bytes.Buffer // the stored bytes of a small object that is not deflated, or nil
	// unread says that the pixel data have not been read, so that the digest is still unchecked.
	unread bool
}

// buffers holds the memory of small objects. A new buffer for each would cost more than the cleaning.
var buffers = sync.Pool{New: func() any { return new(bytes.Buffer) }}

// release gives the stored bytes up. Later reads go to the store.
func (s *source) release() {
	if s.whole != nil {
		s.whole.Reset()
		buffers.Put(s.whole)
		s.whole = nil
	}
}

func readSource(o transform.Stored, syntax string) (*source, error) {
	var correction *transform.Correction
	if c, ok := o.(transform.Correctable); ok {
		o, correction = c.Uncorrected()
	}
	s := &source{stored: o, syntax: syntax}
	var err error
	switch {
	case o.Size() <= keepBytes && !dicom.SyntaxOf(syntax).Deflated:
		s.whole = buffers.Get().(*bytes.Buffer)
		s.whole.Grow(int(o.Size()))
		if _, err = o.WriteTo(s.whole); err == nil {
			err = s.scan(bytes.NewReader(s.whole.Bytes()))
		}
	case !s.scanHeader():
		err = s.scanStream()
	}
	if err == nil && correction != nil {
		// A receiver's edits could hide a device from its mask, or copy a name to a kept attribute.
		plain := *correction
		plain.Rules = nil
		err = plain.Apply(s.set)
	}
	return s, err
}

// scan parses the whole data set.
func (s *source) scan(r io.Reader) error {
	scanner := dicom.TakeScanner(r, s.syntax, dicom.LeanLimits)
	defer dicom.ReturnScanner(scanner)
	if err := scanner.Rest(); err != nil {
		return fmt.Errorf("%w: read the stored data set: %w", status.ErrCorrupt, err)
	}
	s.set, s.frames = scanner.Dataset(), scanner.Frames()
	if el := scanner.PixelElement(); el != nil {
		s.pixelTag = el.Tag
	}
	return nil
}

// scanHeader parses only the header of a native image that ends with its pixel data, so that the
// image is read once. It reports false for other objects and on errors, which scanStream meets again.
func (s *source) scanHeader() bool {
	if syntax := dicom.SyntaxOf(s.syntax); syntax.Deflated || syntax.Encapsulated {
		return false
	}
	scanner := dicom.NewScanner(s.stored.Section(0, s.stored.Size()), s.syntax, dicom.LeanLimits)
	header, err := scanner.Header()
	if err != nil {
		return false
	}
	el, err := scanner.PixelReference()
	if err != nil || el == nil || el.Bulk == nil || el.Bulk.Length <= 0 || el.Bulk.Offset+el.Bulk.Length != s.stored.Size() {
		return false
	}
	header.Set(*el)
	s.set, s.frames, s.pixelTag, s.unread = header, scanner.Frames(), el.Tag, true
	return true
}

// scanStream parses the whole object while the store checks its digest.
func (s *source) scanStream() error {
	r, w := io.Pipe()
	done := make(chan error, 1)
	go func() { // ends when the object is read or r is closed
		_, err := s.stored.WriteTo(w)
		w.CloseWithError(err)
		done <- err
	}()
	err := s.scan(r)
	if err == nil {
		_, err = io.Copy(io.Discard, r)
	}
	r.Close()
	if read := <-done; read != nil && !errors.Is(read, io.ErrClosedPipe) {
		return read
	}
	return err
}

// Section reads n bytes at off.
func (s *source) Section(off, n int64) io.Reader {
	if s.whole != nil {
		size := int64(s.whole.Len())
		return bytes.NewReader(s.whole.Bytes()[min(off, size):min(off+n, size)])
	}
	return s.stored.Section(off, n)
}

// copyPixels writes the n bytes of the pixel data, which begin at off.
func (s *source) copyPixels(w io.Writer, off, n int64) (err error) {
	if s.unread {
		_, err = s.stored.WriteTo(&skipper{w, off})
	} else {
		_, err = io.Copy(w, s.Section(off, n))
	}
	return err
}

// skipper drops the first bytes that are written to it.
type skipper struct {
	w    io.Writer
	skip int64
}

func (s *skipper) Write(p []byte) (int, error) {
	drop := int(min(s.skip, int64(len(p))))
	s.skip -= int64(drop)
	if drop == len(p) {
		return drop, nil
	}
	n, err := s.w.Write(p[drop:])
	return drop + n, err
}
