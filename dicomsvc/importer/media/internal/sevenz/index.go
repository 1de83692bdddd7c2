package sevenz

import (
	"hash/crc32"
	"io"
	"math/bits"
	"slices"
	"unicode/utf16"
)

// The property IDs of the index. The format calls a block a folder.
const (
	idEnd           = 0
	idHeader        = 1
	idMainStreams   = 4
	idFiles         = 5
	idPackInfo      = 6
	idUnpackInfo    = 7
	idSubStreams    = 8
	idSize          = 9
	idCRC           = 10
	idFolder        = 11
	idUnpackSize    = 12
	idEntryCount    = 13
	idEmptyStream   = 14
	idEmptyFile     = 15
	idName          = 17
	idEncodedHeader = 23
)

// A parser reads an index. After the first error, all reads return zero.
type parser struct {
	archive *io.SectionReader
	limits  Limits
	rest    []byte
	err     error
}

func (p *parser) fail(err error) {
	if p.err == nil && err != nil {
		p.err, p.rest = err, nil
	}
}

func (p *parser) require(ok bool) bool {
	if !ok {
		p.fail(errIndex)
	}
	return p.err == nil
}

// load makes the content of r the input.
func (p *parser) load(r io.Reader, want Entry) {
	if want.Size > p.limits.IndexBytes {
		p.fail(ErrEntries)
		return
	}
	p.rest, p.err = io.ReadAll(io.LimitReader(r, int64(want.Size)))
	p.require(!want.HasCRC || crc32.ChecksumIEEE(p.rest) == want.CRC)
}

func (p *parser) unpackIndex() {
	blocks := p.streams()
	if !p.require(len(blocks) == 1 && len(blocks[0].Entries) == 1) {
		return
	}
	r, err := blocks[0].Open()
	if p.fail(err); err == nil {
		defer r.Close()
		p.load(r, blocks[0].Entries[0])
	}
}

func (p *parser) take(n uint64) (b []byte) {
	if p.require(n <= uint64(len(p.rest))) {
		b, p.rest = p.rest[:n], p.rest[n:]
	}
	return b
}

// fixed reads an integer of n bytes.
func (p *parser) fixed(n int) uint64 {
	var b [8]byte
	copy(b[:], p.take(uint64(n)))
	return le.Uint64(b[:])
}

// number reads an integer whose first byte has a leading one for each further byte.
func (p *parser) number() uint64 {
	first := p.fixed(1)
	n := bits.LeadingZeros8(^uint8(first))
	return first&(0x7F>>n)<<(8*n) | p.fixed(n)
}

func (p *parser) count(limit int) int {
	n := p.number()
	if n > uint64(limit) {
		p.fail(ErrEntries)
		return 0
	}
	return int(n)
}

func (p *parser) accept(id byte) bool {
	return len(p.rest) > 0 && p.rest[0] == id && p.take(1) != nil
}

func (p *parser) expect(id byte) { p.require(p.accept(id)) }

func isSet(vector []byte, i int) bool { return i/8 < len(vector) && vector[i/8]&(0x80>>(i%8)) != 0 }

// checksums reads the optional checksums of n streams.
func (p *parser) checksums(n int, set func(i int, crc uint32)) {
	if !p.accept(idCRC) {
		return
	}
	var defined []byte
	hasAll := p.fixed(1) != 0
	if !hasAll {
		defined = p.take(uint64(n+7) / 8)
	}
	for i := range n {
		if hasAll || isSet(defined, i) {
			set(i, uint32(p.fixed(4)))
		}
	}
}

// entryChecksums reads the checksums of the entries that have none yet.
func (p *parser) entryChecksums(blocks []Block) {
	open := slices.DeleteFunc(entriesOf(blocks), func(e *Entry) bool { return e.HasCRC })
	p.checksums(len(open), func(i int, crc uint32) { open[i].CRC, open[i].HasCRC = crc, true })
}

func entriesOf(blocks []Block) (entries []*Entry) {
	for _, b := range blocks {
		for i := range b.Entries {
			entries = append(entries, &b.Entries[i])
		}
	}
	return entries
}

func (p *parser) streams() (blocks []Block) {
	var offset uint64
	var packed []uint64
	if p.accept(idPackInfo) {
		offset, packed = p.number(), make([]uint64, p.count(4*p.limits.Entries))
		p.expect(idSize)
		for i := range packed {
			packed[i] = p.number()
		}
		p.checksums(len(packed), func(int, uint32) {})
		p.expect(idEnd)
	}
	if p.accept(idUnpackInfo) {
		blocks = p.blocks()
	}
	if p.accept(idSubStreams) {
		p.split(blocks)
	}
	p.expect(idEnd)
	end := uint64(p.archive.Size() - startBytes)
	for i := range blocks {
		b, first := &blocks[i], offset
		if !p.require(len(b.packed) <= len(packed)) {
			return nil
		}
		packed = packed[copy(b.packed, packed):]
		for _, size := range b.packed {
			p.require(offset <= end && size <= end-offset)
			offset += size
		}
		b.data = io.NewSectionReader(p.archive, startBytes+int64(first), int64(offset-first))
		p.fail(b.fit(p.limits))
	}
	return blocks
}

// blocks reads the blocks, and gives each a single entry.
func (p *parser) blocks() (blocks []Block) {
	p.expect(idFolder)
	n := p.count(p.limits.Entries)
	p.expect(0) // the descriptions are not in another stream
	for range n {
		if blocks = append(blocks, p.block()); p.err != nil {
			return nil
		}
	}
	p.expect(idUnpackSize)
	for i := range blocks {
		b := &blocks[i]
		for range b.methods {
			b.sizes = append(b.sizes, p.number())
		}
		b.Entries = []Entry{{Size: b.sizes[b.main]}}
	}
	p.entryChecksums(blocks)
	p.expect(idEnd)
	return blocks
}

func (p *parser) block() (b Block) {
	const idLength, hasStreams, hasProperties = 0x0F, 0x10, 0x20
	from, inputs := p.rest, 0
	for range p.count(streamsMax) {
		flags := p.fixed(1)
		m := method{id: string(p.take(flags & idLength))}
		if inputs++; flags&hasStreams != 0 {
			inputs += p.count(streamsMax) - 1
			p.require(p.number() == 1)
		}
		if flags&hasProperties != 0 {
			m.properties = p.take(p.number())
		}
		b.methods = append(b.methods, m)
	}
	links := len(b.methods) - 1
	if !p.require(links >= 0 && links < inputs && inputs <= streamsMax) {
		return b
	}
	isLinked := make([]bool, len(b.methods))
	for range links {
		p.count(inputs - 1)
		isLinked[p.count(links)] = true
	}
	b.main, b.packed = slices.Index(isLinked, false), make([]uint64, inputs-links)
	if len(b.packed) > 1 {
		for range b.packed {
			p.count(inputs - 1)
		}
	}
	b.coders = from[:len(from)-len(p.rest)]
	return b
}

// split divides solid blocks into their entries.
func (p *parser) split(blocks []Block) {
	if p.accept(idEntryCount) {
		left := p.limits.Entries
		for i := range blocks {
			n := p.count(left)
			if left -= n; n != 1 {
				blocks[i].Entries = make([]Entry, n)
			}
		}
	}
	hasSizes := p.accept(idSize)
	for _, b := range blocks {
		left := b.sizes[b.main]
		for i := range b.Entries {
			size := left
			if i < len(b.Entries)-1 {
				size = p.number()
				p.require(hasSizes && size <= left)
			}
			b.Entries[i].Size, left = size, left-size
		}
	}
	p.entryChecksums(blocks)
	p.expect(idEnd)
}

// files names the entries of the blocks, and returns the names of the empty files.
func (p *parser) files(blocks []Block) (empty []string) {
	n := p.count(p.limits.Entries)
	var properties [256][]byte
	for id := p.fixed(1); id != idEnd; id = p.fixed(1) {
		properties[id] = p.take(p.number())
	}
	names := parser{rest: properties[idName]}
	names.expect(0) // an archive of a pipe has no names
	entries, withoutData := entriesOf(blocks), 0
	for i := range n {
		var units []uint16
		for unit := names.fixed(2); unit != 0; unit = names.fixed(2) {
			units = append(units, uint16(unit))
		}
		switch name := string(utf16.Decode(units)); {
		case isSet(properties[idEmptyStream], i):
			if isSet(properties[idEmptyFile], withoutData) { // otherwise it is a folder
				empty = append(empty, name)
			}
			withoutData++
		case p.require(len(entries) > 0):
			entries[0].Name, entries = name, entries[1:]
		}
	}
	p.require(len(entries) == 0)
	return empty
}
