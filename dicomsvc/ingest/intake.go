package ingest

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"hash/crc32"
	"io"
	"sync"

	"osteon/dicomsvc/compressor"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/load"
	"osteon/dicomsvc/status"
	"osteon/erasure"
	"osteon/erasure/compress"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// intakes recycles the memory in which headers wait.
type intakes struct{ buffers sync.Pool }

func (p *intakes) buffer() *bytes.Buffer {
	if b, ok := p.buffers.Get().(*bytes.Buffer); ok {
		return b
	}
	return new(bytes.Buffer)
}

// putBuffer takes a buffer back unless an unusual header made it large.
func (p *intakes) putBuffer(b *bytes.Buffer) {
	if b.Cap() <= earlyKeptMax {
		b.Reset()
		p.buffers.Put(b)
	}
}

// A sink takes the bytes of a data set: the journals do, or the compressor in front of them.
type sink interface {
	io.Writer
	Take(n int64, fill func([]byte) int, see func([]byte)) (int, error)
}

// intake passes the sender's bytes to the scanner and the same bytes to the hash and, once the study is
// known, to the journals.
type intake struct {
	source   io.Reader
	hash     hash.Hash
	content  *contentSum // nil: nothing is stored under the UID
	to       *erasure.Append
	packed   *compressor.Writer // writes to to; nil if the object is not compressed, and after end
	sink     sink               // packed, or else to
	early    *bytes.Buffer      // what came before to was known
	earlySum uint32             // CRC32C of early, taken before the hash saw the bytes
	size     int64
	meter    *load.Meter // counts for all senders
	readErr  error       // the sender's stream broke
	putErr   error       // the journal refused

	// spill tries to identify the object before its header has ended, and sets to if it can. It is
	// called when early passes spillAt, which then doubles.
	spill   func() error
	spillAt int
}

// open directs the bytes into the journals, through a container if c compresses.
func (in *intake) open(to *erasure.Append, c *compressor.Compressor, syntax string) {
	in.to, in.sink = to, to
	if in.packed = c.Begin(to, syntax); in.packed != nil {
		in.sink = in.packed
	}
}

// end completes the container, if there is one. It frees the compressor's memory before the sender
// begins to wait for the disks.
func (in *intake) end(digest [sha256.Size]byte) error {
	packed := in.packed
	if packed == nil {
		return nil
	}
	in.packed, in.sink = nil, nil
	defer packed.Close()
	if err := packed.End(digest); err != nil {
		return status.FromStore(err)
	}
	return nil
}

// abandon ends the content digest and gives up the journals' records, unless they were committed.
func (in *intake) abandon() {
	if in.content != nil {
		in.content.stop()
	}
	if in.packed != nil {
		in.packed.Close()
	}
	if in.to != nil {
		in.to.Abort()
	}
}

func (in *intake) Read(p []byte) (int, error) {
	n, err := in.receive(p)
	if n > 0 {
		if perr := in.keep(p[:n]); perr != nil {
			return 0, perr
		}
	}
	return n, err
}

// Skip implements dicom.Skipper: bulk data go from the sender into the memory of the sink without a copy between.
func (in *intake) Skip(n int64) (done int64, err error) {
	if in.to == nil {
		return io.CopyN(io.Discard, in, n)
	}
	fill := func(room []byte) (filled int) {
		for empty := 0; filled < len(room) && err == nil; {
			var more int
			if more, err = in.receive(room[filled:]); more > 0 {
				filled, empty = filled+more, 0
			} else if empty++; empty > emptyReadsMax && err == nil {
				err = io.ErrNoProgress
			}
		}
		return filled
	}
	for done < n && err == nil {
		taken, perr := in.sink.Take(n-done, fill, in.digest)
		if done += int64(taken); perr != nil {
			in.putErr = status.FromStore(perr)
			return done, in.putErr
		}
	}
	return done, err
}

// receive reads from the sender once.
func (in *intake) receive(p []byte) (int, error) {
	n, err := in.source.Read(p)
	in.size += int64(n)
	in.meter.Arrive(n)
	if err != nil && err != io.EOF {
		in.readErr = err
	}
	return n, err
}

// digest gives bytes that the journals have to the digests.
func (in *intake) digest(p []byte) {
	in.compare(p)
	in.hash.Write(p)
}

func (in *intake) keep(p []byte) error {
	defer in.hash.Write(p) // last: the journals go to work meanwhile
	if in.to == nil && in.spill != nil && in.early.Len()+len(p) > in.spillAt {
		in.spillAt = min(2*in.spillAt, headerSpillMax)
		if in.putErr = in.spill(); in.putErr != nil {
			if in.putErr == errClaimed {
				in.early.Write(p) // the Refiler reads the object from its beginning
			}
			return in.putErr
		}
	}
	if in.to == nil {
		if in.early.Len()+len(p) > headerSpillMax {
			in.putErr = fmt.Errorf("%w: no Study Instance UID in the first %d bytes", status.ErrLimit, headerSpillMax)
			return in.putErr
		}
		in.earlySum = crc32.Update(in.earlySum, castagnoli, p)
		in.early.Write(p)
		return nil
	}
	in.compare(p)
	if _, err := in.sink.Write(p); err != nil {
		in.putErr = status.FromStore(err)
		return in.putErr
	}
	return nil
}

// release moves what was held back into the journals. It fails if those bytes have changed since
// they were hashed.
func (in *intake) release() error {
	in.compare(in.early.Bytes())
	_, err := in.sink.Write(in.early.Bytes())
	if err == nil && crc32.Checksum(in.early.Bytes(), castagnoli) != in.earlySum {
		return compress.ErrChanged
	}
	return err
}

// compare gives bytes to the content digest, where one is made; it says itself when it cannot be.
func (in *intake) compare(p []byte) {
	if in.content != nil {
		_, _ = in.content.Write(p)
	}
}

// finish reads what the scanner left (a deflated stream may end before its source does).
func (in *intake) finish() error {
	var rest [512]byte
	for {
		switch _, err := in.Read(rest[:]); {
		case err == io.EOF:
			return nil
		case err != nil:
			return in.explain(err)
		}
	}
}

// explain tells a broken sender and a refusing journal from a data set that cannot be understood.
func (in *intake) explain(err error) error {
	switch {
	case in.putErr != nil:
		return in.putErr
	case errors.Is(in.readErr, errTooLarge):
		return errTooLarge
	case in.readErr != nil:
		return fmt.Errorf("%w: %w: %w", status.ErrMalformed, status.ErrBrokeOff, in.readErr)
	case errors.Is(err, dicom.ErrLimit):
		return fmt.Errorf("%w: %w", status.ErrLimit, err)
	default:
		return fmt.Errorf("%w: %w", status.ErrMalformed, err)
	}
}
