// Package dense stores many data sets as one run of pieces, in less space than package compress
// takes and for much more CPU time. A Writer makes the pieces, and a Cache reads any range of their
// content. The package knows the layouts of pixels but no DICOM: the caller says where frames lie.
// docs/dense-format.md specifies the bytes.
//
// # Invariants
//
//   - Decoding uses only integers. The vector code and the portable code give the same bytes.
//   - The writer decodes each image piece before it writes it. What does not come back exactly is
//     stored in another form.
//   - Nothing that was decoded leaves the package before its checksum has been compared.
package dense

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
)

// Base is the pack address at which the content of a dense pack begins. No pack has that many bytes.
const Base = 1 << 45

var (
	// ErrCorrupt means that the stored bytes are damaged.
	ErrCorrupt = errors.New("the dense pack is damaged")
	// errVersion means that a newer release wrote them.
	errVersion = errors.New("the dense pack has a newer format: upgrade Osteon to read it")
)

const (
	// mark ends the data. Its last byte is the version.
	mark         = "OSTDENS\x01"
	trailerBytes = 4 + 4 + len(mark)
	sumBytes     = 4

	// FrameBytesMax bounds the content of an image piece, and samplesMax its samples.
	FrameBytesMax = 64 << 20
	samplesMax    = 24 << 20
	sideMax       = 65535
	planesMax     = 4
	// zstdBytesMax bounds the content of a Zstandard piece.
	zstdBytesMax = 256 << 10
	// groupBytesMax bounds a group of headers, both as it is stored and decompressed.
	groupBytesMax = 2 << 20
	// directoryBytesMax does the same for the directory.
	directoryBytesMax = 32 << 20
	piecesMax         = 1 << 20
)

// The kinds of piece.
const (
	kindRaw = iota
	kindZstd
	kindImage
	kindHeader
)

var (
	le         = binary.LittleEndian
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
)

func checksum(b []byte) uint32 { return crc32.Checksum(b, castagnoli) }

func corrupt(what string) error { return fmt.Errorf("%w: %s", ErrCorrupt, what) }

func appendNumbers(b []byte, numbers ...int) []byte {
	for _, n := range numbers {
		b = binary.AppendUvarint(b, uint64(n))
	}
	return b
}

func appendBytes(b, more []byte) []byte { return append(appendNumbers(b, len(more)), more...) }

// A parser reads fields. After the first fault, bad is set and each number is its lower limit.
type parser struct {
	b   []byte
	bad bool
}

func (p *parser) fail() { p.b, p.bad = nil, true }

func (p *parser) number(least, most int) int {
	v, n := binary.Uvarint(p.b)
	if n <= 0 || most < least || v < uint64(least) || v > uint64(most) {
		p.fail()
		return least
	}
	p.b = p.b[n:]
	return int(v)
}

func (p *parser) take(n int) []byte {
	if n > len(p.b) {
		p.fail()
		return nil
	}
	b := p.b[:n:n]
	p.b = p.b[n:]
	return b
}

func (p *parser) bytes() []byte { return p.take(p.number(0, len(p.b))) }

func bit(yes bool) int {
	if yes {
		return 1
	}
	return 0
}
