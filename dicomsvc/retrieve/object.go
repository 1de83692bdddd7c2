package retrieve

import (
	"bytes"
	"compress/flate"
	"context"
	"crypto/sha256"
	"fmt"
	"hash"
	"io"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/load"
	"osteon/dicomsvc/status"
	"osteon/erasure"
	"osteon/erasure/plant"
	"osteon/raft/catalog"
)

// Object is one stored data set, in the transfer syntax in which it was received. It is used by one
// goroutine at a time; Close it.
type Object struct {
	ctx       context.Context
	instance  *Instance
	from      erasure.Object
	leaves    *corrected    // as what it leaves; nil: as it is stored
	whole     *bytes.Buffer // all that leaves, read ahead by Fetch; nil: it is read when it is written
	reading   *load.Meter
	began     time.Time // when a caller opened the object; set with reading
	opener    *Service  // set with reading
	isAwaited bool      // the Meter counts it as open
	// trustChunks lets a whole read of a container rely on its checksums instead of the SHA-256.
	trustChunks bool
	packedIn    *Source // set if the object is read from its pack
}

// copyRange copies n stored bytes to w, and counts them if a caller opened the object.
func (o *Object) copyRange(w io.Writer, off, n int64) error {
	meter := o.reading
	err := o.from.CopyRange(o.ctx, w, off, n)
	if err == nil && meter != nil {
		meter.Stats().ReadBytes.Add(n)
	}
	return err
}

// Size is the length of what WriteTo writes, in bytes.
func (o *Object) Size() int64 {
	if o.leaves != nil {
		return o.leaves.size
	}
	return o.instance.Size
}

// Close frees the object.
func (o *Object) Close() error {
	if o.reading != nil {
		if o.isAwaited {
			o.reading.EndRead()
		}
		o.reading.Stats().Reads.Observe(o.opener.cfg.Now().Sub(o.began))
		o.reading = nil
	}
	if o.whole != nil {
		wholes.Put(o.whole)
		o.whole = nil
	}
	return o.from.Close()
}

// ReadAt reads from the data set as received. Every byte was authenticated.
func (o *Object) ReadAt(p []byte, off int64) (int, error) {
	n := int64(len(p))
	if off < 0 || off > o.instance.Size {
		return 0, io.EOF
	}
	short := n > o.instance.Size-off
	n = min(n, o.instance.Size-off)
	out := fill{p: p}
	if err := o.copyRange(&out, off, n); err != nil {
		return out.n, status.FromRead(err)
	}
	if short {
		return out.n, io.EOF
	}
	return out.n, nil
}

type fill struct {
	p []byte
	n int
}

func (f *fill) Write(b []byte) (int, error) {
	n := copy(f.p[f.n:], b)
	f.n += n
	return n, nil
}

// WriteTo writes the whole data set as received, or with the header that corrections give it. It withholds the
// last bytes and returns ErrCorrupt unless the data set is the one that was received. A plain copy is
// hashed. A compressed copy has its chunks checked, and the SHA-256 in its trailer compared.
func (o *Object) WriteTo(w io.Writer) (int64, error) {
	if o.whole != nil {
		n, err := w.Write(o.whole.Bytes())
		return int64(n), err
	}
	if o.leaves != nil {
		return o.leaves.writeTo(o, w)
	}
	return o.WriteStored(w)
}

// writeHashed writes the data set as it was received, and computes its SHA-256 on the way.
func (o *Object) writeHashed(w io.Writer) (int64, error) {
	out := &guarded{w: w, hash: sha256.New(), left: o.instance.Size}
	if err := o.copyRange(out, 0, o.instance.Size); err != nil {
		return out.n, status.FromRead(err)
	}
	var digest [sha256.Size]byte
	out.hash.Sum(digest[:0])
	if digest != o.instance.Digest && !plant.Is(plant.DigestNotCompared) {
		return out.n, fmt.Errorf("%w: SHA-256 differs from the one recorded at arrival", status.ErrCorrupt)
	}
	n, err := w.Write(out.held)
	return out.n + int64(n), err
}

// guarded passes bytes on and holds the last guardBytes back until their digest was checked.
type guarded struct {
	w    io.Writer
	hash hash.Hash
	held []byte
	left int64
	n    int64
}

const guardBytes = 64

func (g *guarded) Write(p []byte) (int, error) {
	if _, err := g.hash.Write(p); err != nil {
		return 0, err
	}
	g.left -= int64(len(p))
	pass := len(p)
	if g.left < guardBytes {
		pass = int(max(0, int64(len(p))-(guardBytes-g.left)))
	}
	if pass > 0 {
		n, err := g.w.Write(p[:pass])
		g.n += int64(n)
		if err != nil {
			return n, err
		}
	}
	g.held = append(g.held, p[pass:]...)
	return len(p), nil
}

// Section returns a reader of n bytes at off of what was received, in the offsets that dicom.Bulk and dicom.FrameTable use:
// those of the inflated stream when the transfer syntax is deflated.
func (o *Object) Section(off, n int64) io.Reader {
	if !dicom.SyntaxOf(o.instance.TransferSyntaxUID).Deflated {
		return &ranged{o: o, off: off, n: n}
	}
	return &inflated{raw: flate.NewReader(&ranged{o: o, n: o.instance.Size}), skip: off, left: n}
}

// ranged reads a range of an object through a pipe-less pull: each Read asks for a bounded piece.
type ranged struct {
	o      *Object
	off, n int64
	step   int64 // bytes fetched at once; 0 means rangedStep
	buf    bytes.Buffer
	failed error // of a Read: whoever parses what it gives can tell that from bytes that make no sense
}

const (
	rangedStep = 1 << 20
	// headerStep is what a header scan fetches at once: most headers are far shorter.
	headerStep = 64 << 10
)

func (r *ranged) Read(p []byte) (int, error) {
	if r.buf.Len() == 0 {
		step := r.step
		if step == 0 {
			step = max(rangedStep, denseStep(r.o.instance))
		}
		step = min(step, r.n)
		if step == 0 {
			return 0, io.EOF
		}
		r.buf.Reset()
		if err := r.o.copyRange(&r.buf, r.off, step); err != nil {
			r.failed = status.FromRead(err)
			return 0, r.failed
		}
		r.off, r.n = r.off+step, r.n-step
	}
	return r.buf.Read(p)
}

// WriteTo passes the whole range through without a buffer between.
func (r *ranged) WriteTo(w io.Writer) (int64, error) {
	n, err := r.buf.WriteTo(w)
	if err != nil {
		return n, err
	}
	out := &tally{w: w}
	err = r.o.copyRange(out, r.off, r.n)
	r.n = 0
	return n + out.n, status.FromRead(err)
}

// tally counts what its writer took and remembers that writer's error.
type tally struct {
	w   io.Writer
	n   int64
	err error
}

func (t *tally) Write(p []byte) (int, error) {
	n, err := t.w.Write(p)
	t.n += int64(n)
	if err != nil {
		t.err = err
	}
	return n, err
}

// inflated reads a section of the inflated stream.
type inflated struct {
	raw        io.Reader
	skip, left int64
}

func (r *inflated) Read(p []byte) (int, error) {
	if r.skip > 0 {
		if _, err := io.CopyN(io.Discard, r.raw, r.skip); err != nil {
			return 0, err
		}
		r.skip = 0
	}
	if r.left == 0 {
		return 0, io.EOF
	}
	n, err := r.raw.Read(p[:min(int64(len(p)), r.left)])
	r.left -= int64(n)
	return n, err
}

// NewObject returns the version l as an Object whose stored bytes, plain or compressed, come from
// from. Close closes from.
func NewObject(ctx context.Context, l catalog.Located, from erasure.Object) *Object {
	return &Object{ctx: ctx, instance: NewInstance(l), from: dataSetOf(l, from)}
}

// A RawReader reads an object as it was received. It does not check the digest.
type RawReader struct{ ranged }

// Raw returns a reader of all the bytes that were received, not inflated and not corrected.
func (o *Object) Raw() *RawReader { return &RawReader{ranged{o: o, n: o.instance.Size}} }

// Err returns the error of a Read that could not fetch its bytes, or nil. It lets the caller of a
// parser tell an unreadable object from a malformed one.
func (r *RawReader) Err() error { return r.failed }
