package retrieve

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"iter"
	"math"
	"slices"
	"sync"

	"osteon/dicomsvc/compressor"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/status"
	"osteon/erasure"
	"osteon/erasure/compress"
	"osteon/erasure/plant"
)

// A Copier copies objects into a pack, one after the other, and reuses its memory.
type Copier struct {
	// Pace blocks until n more stored bytes may be copied.
	Pace func(n int) error
	// Compressor compresses the objects that are not compressed yet. It may be nil.
	Compressor *compressor.Compressor
	// Decode treats containers like plain copies: they are decoded, hashed and compressed again.
	// That is slower, but the read can then change to any other copy.
	Decode bool

	scanner  dicom.Scanner
	scanErr  error // why the current object cannot be described
	head     headKeeper
	pixelsAt int64 // where the header of the current object ends
}

// A Prepared is an object that waits for its turn at a Copier. Close it.
type Prepared struct {
	object    *Object
	container *bytes.Buffer // the whole container; nil if Copy reads the object
	err       error         // why the container could not be read
}

// containers has the memory of prepared containers, a *bytes.Buffer each.
var containers sync.Pool

// Prepare takes over o. It reads a container of at most fetchBytesMax, so that Copy does not wait
// for a disk or another node. Prepare may run concurrently with itself and with Copy.
func (c *Copier) Prepare(o *Object) *Prepared {
	p, stored := &Prepared{object: o}, o.Container()
	if down := o.packedIn.Outage(); down.cutsOffPack(o.ctx, o.instance.located.Pack) && down.hasCopy(o.ctx) {
		p.err = ErrOutOfReach // a reseal must not download the archive during an outage
		return p
	}
	if stored == nil || c.Decode || stored.Size() > fetchBytesMax {
		return p
	}
	if p.container, _ = containers.Get().(*bytes.Buffer); p.container == nil {
		p.container = new(bytes.Buffer)
	}
	p.container.Reset()
	p.container.Grow(int(stored.Size()))
	p.err = stored.CopyRange(o.ctx, p.container, 0, stored.Size())
	return p
}

// Close closes the object and frees what was read of it.
func (p *Prepared) Close() error {
	if p.container != nil {
		containers.Put(p.container)
		p.container = nil
	}
	return p.object.Close()
}

// readContainer is a container in memory.
type readContainer []byte

func (m readContainer) Size() int64 { return int64(len(m)) }

func (m readContainer) CopyRange(_ context.Context, w io.Writer, off, n int64) error {
	_, err := w.Write(m[off : off+n])
	return err
}

// Copy writes a whole object to w, compressed if it was or if the Compressor is on. It checks a
// plain copy against its digest, and a container against its checksums and its trailer.
//
// Copy returns the object's description for the manifest. An object that cannot be described is
// still copied, because its bytes were acknowledged; its description is nil.
func (c *Copier) Copy(w io.Writer, p *Prepared) ([]byte, error) {
	var err error
	o := p.object
	switch container := o.Container(); {
	case p.err != nil:
		err = status.FromRead(p.err)
	case p.container != nil:
		err = c.passContainer(w, o, readContainer(p.container.Bytes()))
	case container != nil && !c.Decode:
		err = c.passContainer(w, o, container)
	default:
		err = c.copyPlain(w, o)
	}
	if err != nil {
		return nil, err
	}
	return c.describe(o), nil
}

// passContainer writes a container unchanged. It decodes only the chunks that the scanner reads.
func (c *Copier) passContainer(w io.Writer, o *Object, container compress.Stored) error {
	stored, end := pull(o.ctx, container, container.Size(), func(p []byte) error {
		if _, err := w.Write(p); err != nil {
			return err
		}
		return c.Pace(len(p))
	})
	defer end()
	digest := o.instance.Digest
	if plant.Is(plant.SealDigestNotCompared) {
		digest = [sha256.Size]byte{}
	}
	stream := compress.NewStream(stored, o.instance.Size, digest)
	defer stream.Close()
	return status.FromRead(c.scan(stream, o, nil))
}

// copyPlain hashes the data set while it writes it.
func (c *Copier) copyPlain(w io.Writer, o *Object) error {
	hash := sha256.New()
	plain, end := pull(o.ctx, o.from, o.instance.Size, func(p []byte) error { return c.Pace(len(p)) })
	defer end()
	packed := c.Compressor.Begin(w, o.instance.TransferSyntaxUID)
	var atPixels func(*dicom.Scanner)
	if packed != nil {
		defer packed.Close()
		w, atPixels = packed, packed.ExpectPixels
	}
	plain.tee = io.MultiWriter(w, hash) // in this order: see compress.Writer
	if err := c.scan(plain, o, atPixels); err != nil {
		return status.FromRead(err)
	}
	var digest [sha256.Size]byte
	hash.Sum(digest[:0])
	if digest != o.instance.Digest && !plant.Is(plant.SealDigestNotCompared) || plain.size != o.instance.Size {
		return fmt.Errorf("%w: SHA-256 differs from the one recorded at arrival", status.ErrCorrupt)
	}
	if packed == nil {
		return nil
	}
	return packed.End(digest)
}

// scan reads a data set to its end and keeps what describe needs. It returns only errors of from.
// It calls atPixels, if that is not nil, after the header.
func (c *Copier) scan(from skipReader, o *Object, atPixels func(*dicom.Scanner)) error {
	c.head = headKeeper{from: from, kept: c.head.kept[:0], until: erasure.HeaderBytesMax + pixelHeadBytes}
	c.scanner.Reset(&c.head, o.instance.TransferSyntaxUID, dicom.LeanLimits)
	_, c.scanErr = c.scanner.Header()
	c.pixelsAt = c.scanner.Offset()
	c.head.until = min(c.head.until, c.pixelsAt+pixelHeadBytes)
	if c.scanErr == nil {
		if atPixels != nil {
			atPixels(&c.scanner)
		}
		c.scanErr = c.scanner.Rest()
	}
	if _, err := c.head.Skip(math.MaxInt64); err != io.EOF {
		return err
	}
	return nil
}

// describe returns the description of the object that scan has read, or nil if it has none.
func (c *Copier) describe(o *Object) []byte {
	scanner, at := &c.scanner, c.pixelsAt
	if c.scanErr != nil || at > erasure.HeaderBytesMax { // a manifest keeps no longer header
		return nil
	}
	deflated := scanner.Syntax().Deflated
	head := c.head.kept[:min(at+pixelHeadBytes, int64(len(c.head.kept)))]
	if deflated {
		inflated, err := io.ReadAll(io.LimitReader(o.Section(0, at+pixelHeadBytes), at+pixelHeadBytes))
		if err != nil && !errors.Is(err, io.ErrUnexpectedEOF) {
			return nil
		}
		head = inflated
	}
	blob, err := appendDescription(head, deflated, scanner.Frames())
	if err != nil {
		return nil
	}
	return blob
}

// A skipReader can pass over bytes more cheaply than it reads them.
type skipReader interface {
	io.Reader
	dicom.Skipper
}

// headKeeper passes a data set on and keeps its beginning. It repeats the first error of its source.
type headKeeper struct {
	from  skipReader
	kept  []byte
	until int64 // how many bytes to keep
	err   error
}

func (k *headKeeper) lacking() int64 { return max(0, k.until-int64(len(k.kept))) }

func (k *headKeeper) Read(p []byte) (n int, err error) {
	if k.err == nil {
		n, k.err = k.from.Read(p)
		k.kept = append(k.kept, p[:min(int64(n), k.lacking())]...)
	}
	return n, k.err
}

// Skip implements dicom.Skipper. It reads the bytes that must be kept and skips the others.
func (k *headKeeper) Skip(n int64) (done int64, err error) {
	for k.err == nil && done < n && k.lacking() > 0 {
		have, want := len(k.kept), int(min(n-done, k.lacking()))
		k.kept = slices.Grow(k.kept, want)
		var got int
		got, k.err = k.from.Read(k.kept[have : have+want])
		k.kept = k.kept[:have+got]
		done += int64(got)
	}
	if k.err == nil && done < n {
		var skipped int64
		skipped, k.err = k.from.Skip(n - done)
		done += skipped
	}
	return done, k.err
}

// pulled turns the pieces that a source writes into a stream to read from, without a buffer.
type pulled struct {
	// tee, if not nil, gets the bytes as they are read or skipped, so never ahead of the reader.
	tee   io.Writer
	next  func() ([]byte, bool)
	piece []byte // the unread part of the source's current piece
	size  int64  // bytes that the source has written
	err   error  // why there is no further piece
}

// errEnough ends a read of which nothing more is wanted.
var errEnough = errors.New("nothing more is wanted")

// pull returns a stream of the first n bytes of from, and the function that ends it. see gets each
// piece before it can be read.
func pull(ctx context.Context, from compress.Stored, n int64, see func([]byte) error) (s *pulled, end func()) {
	s = new(pulled)
	s.next, end = iter.Pull(func(yield func([]byte) bool) {
		err := from.CopyRange(ctx, writerFunc(func(p []byte) error {
			s.size += int64(len(p))
			if err := see(p); err != nil || yield(p) {
				return err
			}
			return errEnough
		}), 0, n)
		s.err = cmp.Or(s.err, err, io.EOF)
	})
	return s, end
}

// take returns up to n bytes, or the reason why there are none.
func (s *pulled) take(n int64) (b []byte, err error) {
	for s.err == nil && len(s.piece) == 0 {
		s.piece, _ = s.next()
	}
	if s.err != nil {
		return nil, s.err
	}
	n = min(n, int64(len(s.piece)))
	b, s.piece = s.piece[:n], s.piece[n:]
	if s.tee != nil {
		if _, s.err = s.tee.Write(b); s.err != nil {
			return nil, s.err
		}
	}
	return b, nil
}

func (s *pulled) Read(p []byte) (int, error) {
	b, err := s.take(int64(len(p)))
	return copy(p, b), err
}

// Skip implements dicom.Skipper.
func (s *pulled) Skip(n int64) (done int64, err error) {
	for done < n && err == nil {
		var b []byte
		b, err = s.take(n - done)
		done += int64(len(b))
	}
	return done, err
}

// writerFunc is a writer that takes all or fails.
type writerFunc func([]byte) error

func (f writerFunc) Write(p []byte) (int, error) {
	if err := f(p); err != nil {
		return 0, err
	}
	return len(p), nil
}
