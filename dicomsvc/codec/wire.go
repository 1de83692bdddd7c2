package codec

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
)

const (
	magic     = "OCW1"
	headBytes = 28
	// encodedSlack is what an encoded frame may have beyond twice its samples: headers.
	encodedSlack = 64 << 10
)

// operation is what a worker is asked to do.
type operation byte

const (
	opDecode      operation = 1
	opEncodeJ2K   operation = 2
	opEncodeHTJ2K operation = 3
)

var (
	// ErrMalformed says that the bytes of a frame are no stream of the size that was told, or that a worker ended over them.
	ErrMalformed = errors.New("the codec cannot read the frame")
	// ErrUnsupported says that the stream, or the samples, are of a kind that the codec does not take.
	ErrUnsupported = errors.New("the codec does not support frames of this kind")
	// ErrTooLarge says that the frame needs more memory than its size justifies.
	ErrTooLarge = errors.New("the frame needs more memory than the codec has")
	// ErrNoWorker says that no worker could be asked.
	ErrNoWorker = errors.New("the codec worker cannot be started")

	errProtocol = errors.New("invalid reply from the codec")
)

// Shape is the size of a frame.
type Shape struct{ Columns, Rows, Components int }

// Raster is a frame of samples.
type Raster struct {
	Shape
	// Bits of a sample, 1 to 32; Signed ones are in two's complement.
	Bits   int
	Signed bool
	// Samples lie pixel by pixel, Width bytes each in Little Endian.
	Samples []byte
}

// Width is how many bytes a sample takes: 1, 2 or 4.
func (r *Raster) Width() int {
	switch {
	case r.Bits <= 8:
		return 1
	case r.Bits <= 16:
		return 2
	}
	return 4
}

func (r *Raster) bytes() int { return r.Columns * r.Rows * r.Components * r.Width() }

// head is the head of a request or a reply.
type head struct {
	kind   byte // operation or status
	colour bool
	Raster // without samples
	length uint32
}

func flag(b bool) byte {
	if b {
		return 1
	}
	return 0
}

func (h *head) append(dst []byte) []byte {
	at := len(dst)
	dst = append(dst, magic...)
	dst = append(dst, h.kind, byte(h.Components), byte(h.Bits), flag(h.Signed), flag(h.colour), 0, 0, 0)
	dst = binary.LittleEndian.AppendUint32(dst, uint32(h.Columns))
	dst = binary.LittleEndian.AppendUint32(dst, uint32(h.Rows))
	dst = binary.LittleEndian.AppendUint32(dst, h.length)
	return binary.LittleEndian.AppendUint32(dst, crc32.ChecksumIEEE(dst[at:]))
}

func readHead(r io.Reader) (h head, err error) {
	var b [headBytes]byte
	if _, err := io.ReadFull(r, b[:]); err != nil {
		return h, err
	}
	if string(b[:4]) != magic || binary.LittleEndian.Uint32(b[24:]) != crc32.ChecksumIEEE(b[:24]) {
		return h, errProtocol
	}
	h.kind, h.Components, h.Bits, h.Signed, h.colour = b[4], int(b[5]), int(b[6]), b[7] == 1, b[8] == 1
	h.Columns, h.Rows = int(binary.LittleEndian.Uint32(b[12:])), int(binary.LittleEndian.Uint32(b[16:]))
	h.length = binary.LittleEndian.Uint32(b[20:])
	return h, nil
}

// readReply reads what a worker answers to a request about a frame of the given shape. A reply that does not fit to it is errProtocol.
func readReply(r io.Reader, op operation, asked *Raster) (*Raster, error) {
	h, err := readHead(r)
	if err != nil {
		return nil, err
	}
	switch h.kind {
	case 0:
	case 1:
		return nil, ErrMalformed
	case 2:
		return nil, ErrUnsupported
	case 3:
		return nil, ErrTooLarge
	default:
		return nil, fmt.Errorf("%w: status %d", errProtocol, h.kind)
	}
	if h.Shape != asked.Shape || h.Bits < 1 || h.Bits > 32 {
		return nil, fmt.Errorf("%w: it returned the wrong frame", errProtocol)
	}
	out := h.Raster
	if op != opDecode {
		if most := 2*asked.bytes() + encodedSlack; int64(h.length) > int64(most) {
			return nil, fmt.Errorf("%w: %d bytes for a frame of %d", errProtocol, h.length, asked.bytes())
		}
	} else if int64(h.length) != int64(out.bytes()) {
		return nil, fmt.Errorf("%w: %d bytes of samples where there must be %d", errProtocol, h.length, out.bytes())
	}
	out.Samples = make([]byte, h.length) // bounded by what was asked for
	if _, err := io.ReadFull(r, out.Samples); err != nil {
		return nil, err
	}
	return &out, nil
}
