// Package compress stores a data set as a container of chunks, each of which is compressed without
// loss and decodes on its own. A Writer makes a container, a Reader reads any range of one, and a
// Stream reads one from start to end. The package knows nothing of DICOM: the caller says where the
// pixels are. docs/compression-format.md specifies the bytes.
package compress

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"osteon/erasure/compress/gradient"
	"osteon/erasure/plant"
)

var (
	// ErrCorrupt means that a container is damaged, or holds another data set than the expected one.
	ErrCorrupt = errors.New("the compressed copy is damaged")
	// ErrVersion means that a newer release wrote the container.
	ErrVersion = errors.New("the compressed copy has a newer format: upgrade Osteon to read it")
	// ErrChanged means that bytes changed between their arrival and their compression.
	ErrChanged = errors.New("the data changed in memory before it was stored: test this node's memory")
)

// MaxChunk is the most bytes of a data set that one chunk holds.
const MaxChunk = 128 << 10

const (
	// mark begins and ends a container: the magic, the version and the version's complement.
	mark        = "OSTZ\x00\x01\xff\xfe"
	markSize    = 8
	headerSize  = 24
	trailerBody = 8 + 32 + 8 + 4 + markSize
	trailerSize = headerSize + trailerBody
)

// The kinds of record. The first three are chunks.
const (
	kindRaw      = 1
	kindZstd     = 2
	kindGradient = 3
	kindIndex    = 16
	kindPadding  = 17
	kindTrailer  = 18
)

var (
	be         = binary.BigEndian
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
)

func corrupt(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrCorrupt, fmt.Sprintf(format, args...))
}

func checkMark(b []byte) error {
	if string(b) == mark {
		return nil
	}
	if version := be.Uint16(b[4:]); string(b[:4]) == mark[:4] && version > 1 && version == ^be.Uint16(b[6:]) {
		return fmt.Errorf("%w (version %d)", ErrVersion, version)
	}
	return corrupt("the format's mark is missing")
}

// checksum returns the CRC32C of at, as eight bytes, followed by b. Bytes that are intact but in
// the wrong place therefore fail their check. The loop avoids a slice that would escape to the heap.
func checksum(at int64, b []byte) uint32 {
	sum := ^uint32(0)
	for shift := 56; shift >= 0; shift -= 8 {
		sum = castagnoli[byte(sum)^byte(at>>shift)] ^ sum>>8
	}
	return crc32.Update(^sum, castagnoli, b)
}

// header begins every record. Its body follows it.
type header [headerSize]byte

func (h *header) kind() byte         { return h[0] }
func (h *header) level() int         { return int(h[1]) }
func (h *header) isChunk() bool      { return h[0] >= kindRaw && h[0] <= kindGradient }
func (h *header) decodedLen() int    { return int(be.Uint32(h[8:])) }
func (h *header) bodyLen() int       { return int(be.Uint32(h[12:])) }
func (h *header) contentSum() uint32 { return be.Uint32(h[16:]) }

func (h *header) layout() gradient.Layout {
	return gradient.Layout{SampleBytes: int(h[1]), Samples: int(h[2]), BigEndian: h[3] == 1, RowBytes: int(be.Uint32(h[4:]))}
}

func (h *header) setLayout(l gradient.Layout) {
	h[1], h[2], h[3] = byte(l.SampleBytes), byte(l.Samples), 0
	if l.BigEndian {
		h[3] = 1
	}
	be.PutUint32(h[4:], uint32(l.RowBytes))
}

// setContent describes data, which begins at offset in the data set.
func (h *header) setContent(offset int64, data []byte) {
	be.PutUint32(h[8:], uint32(len(data)))
	be.PutUint32(h[16:], checksum(offset, data))
}

// seal completes the header of a record that begins at position in the container.
func (h *header) seal(position int64, body []byte) {
	be.PutUint32(h[12:], uint32(len(body)))
	be.PutUint32(h[20:], h.recordSum(position, body))
}

// recordSum leaves out the body of a raw chunk, which the content checksum covers.
func (h *header) recordSum(position int64, body []byte) uint32 {
	sum := checksum(position, h[:20])
	if h.kind() == kindRaw {
		return sum
	}
	return crc32.Update(sum, castagnoli, body)
}

// checkShape bounds the lengths, which a reader needs before it can verify a checksum.
func (h *header) checkShape(position int64) error {
	decoded, body := h.decodedLen(), h.bodyLen()
	ok := false
	switch h.kind() {
	case kindRaw:
		ok = decoded > 0 && body == decoded
	case kindZstd:
		ok = body > 0 && body < decoded
	case kindGradient:
		ok = body > 0 && body < decoded && h[3] <= 1 && h.layout().Valid()
	case kindIndex:
		ok = decoded == 0 && body%entrySize == 0 && h.level() < maxLevels
	case kindPadding:
		ok = decoded == 0 && body == 0
	case kindTrailer:
		ok = decoded == 0 && body == trailerBody
	}
	if !ok || uint(decoded) > MaxChunk || uint(body) > MaxChunk {
		return corrupt("the record at stored byte %d has an invalid header", position)
	}
	return nil
}

// verify checks every stored byte of a record without decoding it.
func (h *header) verify(position, offset int64, body []byte) error {
	if plant.Is(plant.ChunkSumSkipped) {
		return nil
	}
	if be.Uint32(h[20:]) != h.recordSum(position, body) || h.kind() == kindRaw && h.contentSum() != checksum(offset, body) {
		return corrupt("the record at stored byte %d fails its checksum", position)
	}
	return nil
}

// identity is the data set that a reader expects. A zero digest matches any.
type identity struct {
	size   int64
	digest [32]byte
}

func appendTrailer(b []byte, id identity, root entry) []byte {
	b = append(be.AppendUint64(b, uint64(id.size)), id.digest[:]...)
	b = be.AppendUint32(be.AppendUint64(b, uint64(root.position)), uint32(root.length))
	return append(b, mark...)
}

// checkTrailer compares the body of a trailer with id, and returns where the root of the index is.
func (id identity) checkTrailer(body []byte) (root entry, err error) {
	if err := checkMark(body[trailerBody-markSize:]); err != nil {
		return entry{}, err
	}
	if size := int64(be.Uint64(body)); size != id.size {
		return entry{}, corrupt("it holds %d bytes, but %d are expected", size, id.size)
	}
	if id.digest != [32]byte{} && id.digest != [32]byte(body[8:]) && !plant.Is(plant.TrailerNotCompared) {
		return entry{}, corrupt("its SHA-256 is not the expected one")
	}
	return entry{position: int64(be.Uint64(body[40:])), length: int64(be.Uint32(body[48:]))}, nil
}

// cursor is a reader's place in a container. It holds the rules for the order of records.
type cursor struct {
	identity
	head     header // of the record at position
	position int64  // in the container
	offset   int64  // in the data set
	ended    bool   // the trailer has been checked
}

// begin checks head before the record's body is read.
func (c *cursor) begin() error {
	if err := c.head.checkShape(c.position); err != nil {
		return err
	}
	if int64(c.head.decodedLen()) > c.size-c.offset {
		return corrupt("it holds more than the expected %d bytes", c.size)
	}
	return nil
}

// pass verifies the record and moves past it. If dst is not nil, pass decodes the chunk into it. A
// raw chunk needs no dst, because its body is its content.
func (c *cursor) pass(dst, body []byte) error {
	h := &c.head
	if err := h.verify(c.position, c.offset, body); err != nil {
		return err
	}
	if dst != nil {
		if err := h.decode(dst, body); err != nil {
			return corrupt("the chunk at stored byte %d does not decode: %v", c.position, err)
		}
		if h.contentSum() != checksum(c.offset, dst) && !plant.Is(plant.DecodedSumSkipped) {
			return corrupt("the chunk at stored byte %d decodes to the wrong bytes", c.position)
		}
	}
	if h.kind() == kindTrailer {
		if _, err := c.checkTrailer(body); err != nil {
			return err
		}
		if c.offset != c.size {
			return corrupt("its chunks hold %d of %d bytes", c.offset, c.size)
		}
		c.ended = true
	}
	c.position += int64(headerSize + len(body))
	c.offset += int64(h.decodedLen())
	return nil
}

var (
	errCutShort = corrupt("it is cut short")
	errSurplus  = corrupt("bytes follow its trailer")
)
