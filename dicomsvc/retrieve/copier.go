package retrieve

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"io"
	"iter"
	"math"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/status"
	"osteon/erasure"
	"osteon/erasure/plant"
)

// A Copier copies objects into a pack, one after the other, and reuses its memory.
type Copier struct {
	// Pace blocks until n more bytes may be copied.
	Pace func(n int) error

	scanner dicom.Scanner
	pass    sealCopy
}

// Copy writes a whole object to w and checks its digest. It returns the object's description for
// the manifest. An object that cannot be described is still copied, because its bytes were
// acknowledged; its description is nil.
func (c *Copier) Copy(w io.Writer, o *Object) ([]byte, error) {
	pass, scanner := &c.pass, &c.scanner
	*pass = sealCopy{to: w, pace: c.Pace, hash: sha256.New(), kept: pass.kept[:0]}
	defer pass.begin(o)()
	scanner.Reset(pass, o.instance.TransferSyntaxUID, dicom.LeanLimits)
	_, scanErr := scanner.Header()
	at := scanner.Offset()
	pass.until = at + pixelHeadBytes
	if scanErr == nil {
		scanErr = scanner.Rest()
	}
	if _, err := pass.Skip(math.MaxInt64); err != io.EOF {
		return nil, err
	}
	var digest [sha256.Size]byte
	pass.hash.Sum(digest[:0])
	if digest != o.instance.Digest && !plant.Is(plant.SealDigestNotCompared) || pass.size != o.Size() {
		return nil, fmt.Errorf("%w: SHA-256 differs from the one recorded at arrival", status.ErrCorrupt)
	}
	if scanErr != nil || at > erasure.HeaderBytesMax { // a manifest keeps no longer header
		return nil, nil
	}
	deflated := scanner.Syntax().Deflated
	head := pass.kept[:min(at+pixelHeadBytes, int64(len(pass.kept)))]
	if deflated {
		inflated, err := io.ReadAll(io.LimitReader(o.Section(0, at+pixelHeadBytes), at+pixelHeadBytes))
		if err != nil && !errors.Is(err, io.ErrUnexpectedEOF) {
			return nil, nil
		}
		head = inflated
	}
	blob, err := appendDescription(head, deflated, scanner.Frames())
	if err != nil {
		return nil, nil
	}
	return blob, nil
}

// sealCopy passes an object through, in the pieces in which its source has it: each goes to the pack and the hash, and is then there to be read or skipped. The
// beginning is kept until the header has been scanned.
type sealCopy struct {
	to   io.Writer
	pace func(n int) error
	hash hash.Hash

	next  func() ([]byte, bool)
	piece []byte // what is not read yet; it is the source's
	err   error  // why there is no further piece
	kept  []byte
	until int64 // how much to keep; 0 while that is not known
	size  int64
}

// errEnough ends a read of which nothing more is wanted.
var errEnough = errors.New("nothing more is wanted")

// begin makes o the source, until the function that it returns is called.
func (c *sealCopy) begin(o *Object) (end func()) {
	c.next, end = iter.Pull(func(yield func([]byte) bool) {
		err := o.from.CopyRange(o.ctx, writerFunc(func(p []byte) error {
			if err := c.pass(p); err != nil || yield(p) {
				return err
			}
			return errEnough
		}), 0, o.instance.Size)
		c.err = cmp.Or(status.FromRead(err), io.EOF)
	})
	return end
}

func (c *sealCopy) pass(p []byte) error {
	c.hash.Write(p)
	c.size += int64(len(p))
	if _, err := c.to.Write(p); err != nil {
		return err
	}
	return c.pace(len(p))
}

// take returns up to n bytes, none when err says why.
func (c *sealCopy) take(n int64) (b []byte, err error) {
	for more := true; len(c.piece) == 0; {
		if c.piece, more = c.next(); !more {
			return nil, c.err
		}
	}
	n = min(n, int64(len(c.piece)))
	b, c.piece = c.piece[:n], c.piece[n:]
	const most = erasure.HeaderBytesMax + pixelHeadBytes
	if lacking := min(cmp.Or(c.until, most), most) - int64(len(c.kept)); lacking > 0 {
		c.kept = append(c.kept, b[:min(n, lacking)]...)
	}
	return b, nil
}

func (c *sealCopy) Read(p []byte) (int, error) {
	b, err := c.take(int64(len(p)))
	return copy(p, b), err
}

// Skip is that of a dicom.Skipper.
func (c *sealCopy) Skip(n int64) (done int64, err error) {
	for done < n && err == nil {
		var b []byte
		b, err = c.take(n - done)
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
