// Package sevenz reads 7z archives within limits.
//
// The library bodgit/sevenzip decodes the data, but it never sees an archive's own index: it sizes
// allocations by the counts in an index, so that a few bytes could end the process, and its time
// grows with the square of the number of blocks. This package reads the index, and presents each
// block to the library as an archive of one file.
package sevenz

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"

	"github.com/bodgit/sevenzip"
)

// Signature begins every 7z archive.
const Signature = "7z\xBC\xAF\x27\x1C"

const (
	startBytes = 32
	// streamsMax bounds the coders of a block, and their inputs. 7-Zip uses up to 5 and 11.
	streamsMax = 16
)

// The errors that callers tell apart. All others describe damage.
var (
	ErrPassword = errors.New("the archive has a password")
	ErrEntries  = errors.New("the index is too large")
	ErrMemory   = errors.New("the dictionary is too large")
)

var (
	errIndex = errors.New("its index is not valid")
	le       = binary.LittleEndian
)

// Limits bound the memory that an archive can demand.
type Limits struct {
	Entries    int
	IndexBytes uint64
	// DictionaryBytes bounds the sum of the dictionaries of a block.
	DictionaryBytes uint64
}

// An Entry is a file in an archive.
type Entry struct {
	Name   string
	Size   uint64
	CRC    uint32
	HasCRC bool
}

// A Block is a run of files that were compressed together.
type Block struct {
	Entries []Entry

	coders  []byte   // the description of the coders, as the index has it
	methods []method // their properties point into coders
	packed  []uint64 // the size of each input
	sizes   []uint64 // the size of each coder's output
	main    int      // the coder whose output is the block's
	data    *io.SectionReader
}

type method struct {
	id         string
	properties []byte
}

// Read returns the blocks of an archive, and the names of its empty files.
func Read(archive *io.SectionReader, limits Limits) (blocks []Block, empty []string, err error) {
	start := make([]byte, startBytes)
	if n, _ := archive.ReadAt(start, 0); n < startBytes || crc32.ChecksumIEEE(start[12:]) != le.Uint32(start[8:]) {
		return nil, nil, errIndex
	}
	offset, size, rest := le.Uint64(start[12:]), le.Uint64(start[20:]), uint64(archive.Size()-startBytes)
	if offset > rest || size > rest-offset {
		return nil, nil, errors.New("it ends early, or is one part of a split archive")
	}
	if size == 0 {
		return nil, nil, nil
	}
	p := &parser{archive: archive, limits: limits}
	index := io.NewSectionReader(archive, startBytes+int64(offset), int64(size))
	p.load(index, Entry{Size: size, CRC: le.Uint32(start[28:]), HasCRC: true})
	if p.accept(idEncodedHeader) {
		p.unpackIndex()
	}
	p.expect(idHeader)
	if p.accept(idMainStreams) {
		blocks = p.streams()
	}
	if p.accept(idFiles) {
		empty = p.files(blocks)
	}
	if p.expect(idEnd); p.err != nil {
		return nil, nil, p.err
	}
	return blocks, empty, nil
}

// fit shrinks each dictionary to the size of its data, and refuses a block that cannot be decoded.
func (b *Block) fit(limits Limits) error {
	var total uint64
	for i, m := range b.methods {
		// No stage of a real block is much larger than the result, which the caller bounds.
		if b.sizes[i]/2 > b.sizes[b.main]+1<<10 {
			return errIndex
		}
		needed := max(b.sizes[i], 1<<12)
		switch p := m.properties; {
		case m.id == "\x06\xF1\x07\x01": // AES
			return ErrPassword
		case m.id == "\x21" && len(p) == 1 && p[0] <= 40: // LZMA2
			size := func(code byte) uint64 { return uint64(2|code&1) << (code/2 + 11) }
			for p[0] > 0 && size(p[0]-1) >= needed {
				p[0]--
			}
			total += size(p[0])
		case m.id == "\x03\x01\x01", m.id == "\x03\x04\x01": // LZMA and PPMd
			if len(p) != 5 {
				return errIndex
			}
			if m.id == "\x03\x01\x01" && needed < uint64(le.Uint32(p[1:])) {
				le.PutUint32(p[1:], uint32(needed))
			}
			total += uint64(le.Uint32(p[1:]))
		case m.id == "\x04\xF7\x11\x01": // Zstandard states its window only in the data
			total += limits.DictionaryBytes
		}
	}
	if total > limits.DictionaryBytes {
		return ErrMemory
	}
	return nil
}

// Open returns the content of the block's entries, one after the other. The caller checks their
// sizes and checksums, and closes the reader.
func (b *Block) Open() (_ io.ReadCloser, err error) {
	defer catch(&err)
	index := slices.Concat(
		[]byte{idHeader, idMainStreams, idPackInfo, 0, byte(len(b.packed)), idSize}, numbers(b.packed),
		[]byte{idEnd, idUnpackInfo, idFolder, 1, 0}, b.coders,
		[]byte{idUnpackSize}, numbers(b.sizes),
		[]byte{idEnd, idEnd, idFiles, 1, idEnd, idEnd})
	alone := framed{startHeader(b.data.Size(), index), b.data, index}
	archive, err := sevenzip.NewReader(alone, startBytes+b.data.Size()+int64(len(index)))
	if err != nil {
		return nil, err
	}
	content, err := archive.File[0].Open()
	if err != nil {
		return nil, err
	}
	return guarded{content}, nil
}

func startHeader(dataBytes int64, index []byte) []byte {
	b := append([]byte(Signature), 0, 4, 0, 0, 0, 0)
	b = le.AppendUint64(le.AppendUint64(b, uint64(dataBytes)), uint64(len(index)))
	b = le.AppendUint32(b, crc32.ChecksumIEEE(index))
	le.PutUint32(b[8:], crc32.ChecksumIEEE(b[12:]))
	return b
}

func numbers(values []uint64) (b []byte) {
	for _, value := range values {
		b = le.AppendUint64(append(b, 0xFF), value)
	}
	return b
}

// framed is packed data between a start header and an index.
type framed struct {
	start []byte
	data  *io.SectionReader
	index []byte
}

func (f framed) ReadAt(p []byte, off int64) (n int, err error) {
	type part interface {
		io.ReaderAt
		Size() int64
	}
	for _, part := range []part{bytes.NewReader(f.start), f.data, bytes.NewReader(f.index)} {
		if want := int(min(int64(len(p)-n), part.Size()-off)); want > 0 {
			got, err := part.ReadAt(p[n:n+want], off)
			if n += got; got < want {
				return n, err
			}
		}
		off = max(0, off-part.Size())
	}
	if n < len(p) {
		return n, io.EOF
	}
	return n, nil
}

// guarded turns the panic of a decoder on damaged data into an error.
type guarded struct{ io.ReadCloser }

func (g guarded) Read(p []byte) (n int, err error) {
	defer catch(&err)
	return g.ReadCloser.Read(p)
}

func catch(err *error) {
	if cause := recover(); cause != nil {
		*err = fmt.Errorf("decode a block: %v", cause)
	}
}
