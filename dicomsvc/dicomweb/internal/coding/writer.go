package coding

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"io"
	"sync"
	"time"

	"github.com/klauspost/compress/flate"
	"github.com/klauspost/compress/zstd"
)

// The content codings of RFC 9110 §8.4.1 and RFC 8878 §7.2. Plain has no name in a header.
const (
	Plain = ""
	Gzip  = "gzip"
	Zstd  = "zstd"
)

const (
	// pieceBytes is the most that one stored block of deflate holds (RFC 1951 §3.2.4).
	pieceBytes = 1<<16 - 1
	// heldBytes of zstd wait for more. A usual frame thus frees its packer before the client is awaited.
	heldBytes = 512 << 10
	// gzipLevel and zstdWindow come within 2 % of zlib's default on CT, for a fifth of its time.
	gzipLevel, zstdWindow = 6, 256 << 10
	// gzipHeader says deflate, without a name or a time (RFC 1952 §2.3).
	gzipHeader = "\x1f\x8b\x08\x00\x00\x00\x00\x00\x00\xff"
)

// A packer is a compressor that can be used again.
type packer interface {
	io.WriteCloser
	Flush() error
	Reset(io.Writer)
}

// The constructors fail only for wrong options.
var packers = map[string]*sync.Pool{
	Gzip: {New: func() any {
		w, _ := flate.NewWriter(nil, gzipLevel)
		return w
	}},
	Zstd: {New: func() any {
		w, _ := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(zstdWindow), zstd.WithAllLitEntropyCompression(true))
		return w
	}},
}

// A Writer writes one answer in a coding, and tells its Line how the client takes it. In gzip it
// follows the Line within the answer. In zstd it cannot, because some clients read only one frame.
type Writer struct {
	to     io.Writer
	coding string
	line   *Line
	now    func() time.Time

	packer    packer
	freed     func()
	out       bytes.Buffer  // the packer's output that has yet to be sent
	packing   time.Duration // that this output took
	isPacking bool          // the packer holds bytes, or refers to earlier ones
	sum, size uint32        // for the trailer of gzip
}

// NewWriter returns a Writer. Only Close completes the answer, so a client notices one that breaks off.
// Unless the coding is Plain, freed is called once, when the Writer has given up its megabytes.
func NewWriter(to io.Writer, coding string, line *Line, now func() time.Time, freed func()) *Writer {
	w := &Writer{to: to, coding: coding, line: line, now: now, freed: freed}
	if coding == Plain {
		return w
	}
	w.packer = packers[coding].Get().(packer)
	w.packer.Reset(&w.out)
	if coding == Gzip {
		w.out.WriteString(gzipHeader)
	}
	return w
}

// Choose returns the coding for an answer to a client, out of those that it accepts. A short answer
// need not follow the Line while it is sent.
func (l *Line) Choose(gzip, zstd, isShort bool, now time.Time) string {
	switch {
	case l.IsFast() || isShort && !l.packs(now):
		return Plain
	case zstd && (isShort || !gzip):
		return Zstd
	case gzip:
		return Gzip
	}
	return Plain
}

func (w *Writer) Write(p []byte) (int, error) {
	if w.coding == Plain {
		n, err := w.to.Write(p)
		w.line.note(n, 0, w.now())
		return n, err
	}
	for done := 0; done < len(p); done += pieceBytes {
		if err := w.writePiece(p[done:min(len(p), done+pieceBytes)]); err != nil {
			return done, err
		}
	}
	return len(p), nil
}

func (w *Writer) writePiece(p []byte) (err error) {
	began := w.now()
	if w.coding == Gzip {
		w.sum, w.size = crc32.Update(w.sum, crc32.IEEETable, p), w.size+uint32(len(p))
	}
	if w.coding == Zstd || w.line.packs(began) {
		w.isPacking = true
		_, err = w.packer.Write(p)
	} else {
		err = w.store(p)
	}
	if w.count(began); err != nil || w.coding == Zstd && w.out.Len() < heldBytes {
		return err
	}
	return w.send()
}

// store adds a stored block. The packer does not see it, so it must forget all earlier bytes.
func (w *Writer) store(p []byte) error {
	if w.isPacking {
		if err := w.packer.Flush(); err != nil { // ends at a whole byte
			return err
		}
		w.packer.Reset(&w.out)
		w.isPacking = false
	}
	n := uint16(len(p))
	w.out.Write([]byte{0, byte(n), byte(n >> 8), ^byte(n), ^byte(n >> 8)})
	w.out.Write(p)
	return nil
}

func (w *Writer) count(began time.Time) { w.packing += w.now().Sub(began).Abs() }

func (w *Writer) send() error {
	n, err := w.out.WriteTo(w.to)
	w.line.note(int(n), w.packing, w.now())
	w.packing = 0
	return err
}

// Flush passes on all that was written.
func (w *Writer) Flush() error {
	if !w.isPacking {
		return nil
	}
	if err := w.packer.Flush(); err != nil {
		return err
	}
	return w.send()
}

// Close ends the answer. The Writer must not be used afterwards.
func (w *Writer) Close() error {
	if w.coding == Plain {
		return nil
	}
	began := w.now()
	err := w.packer.Close()
	w.count(began)
	if w.Free(); err != nil {
		return err
	}
	if w.coding == Gzip {
		w.out.Write(binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint32(nil, w.sum), w.size))
	}
	return w.send()
}

// Free gives up an answer that is not complete. It does nothing after Close.
func (w *Writer) Free() {
	if w.packer != nil {
		w.packer.Reset(nil)
		packers[w.coding].Put(w.packer)
		w.packer = nil
		w.freed()
	}
}
