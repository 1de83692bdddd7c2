// Package udf lists the files of a UDF volume (ECMA-167; UDF 1.02 to 2.60).
//
// It reads all four kinds of partition: physical (DVD), sparable (rewritable discs), virtual
// (write-once discs that are used like a flash drive) and metadata (Blu-ray). A file is returned as
// extents of the image, and its content is not read. A limit bounds every structure that is
// followed, so loops in an image end with an error.
package udf

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"sort"
	"strings"
)

const (
	// descriptorsMax bounds a volume descriptor sequence. A usual one has 6.
	descriptorsMax = 256
	// mapsMax bounds the partition maps. UDF needs 2.
	mapsMax = 4
	// tableBytesMax bounds a virtual allocation table, which has 4 bytes for a file.
	tableBytesMax = 4 << 20
	// tableSearchBlocks is how many written blocks may follow that table.
	tableSearchBlocks = 1 << 14
	// readBytesMax bounds all structures that are read. A file needs one block.
	readBytesMax = 1 << 30
	// extentsMax bounds the extents of all files and folders.
	extentsMax = 2 << 20
	// folderBytesMax bounds the sum of all folders.
	folderBytesMax = 64 << 20
	depthMax       = 64
	// chainMax bounds the continuations of one file entry.
	chainMax = 4096
)

// The tag identifiers of ECMA-167 3/7.2.1 and 4/7.2.1.
const (
	tagSparing       = 0
	tagAnchor        = 2
	tagPointer       = 3
	tagPartition     = 5
	tagLogicalVolume = 6
	tagTerminator    = 8
	tagFileSet       = 0x100
	tagIdentifier    = 0x101
	tagAllocation    = 0x102
	tagIndirect      = 0x103
	tagEntry         = 0x105
	tagExtendedEntry = 0x10A
)

// ErrLimit is returned for a volume whose structures are too many or too large.
var ErrLimit = errors.New("the UDF volume has too many entries")

var errCut = errors.New("a part of the UDF volume cannot be read")

func u16(b []byte, at int) int64 { return int64(binary.LittleEndian.Uint16(b[at:])) }
func u32(b []byte, at int) int64 { return int64(binary.LittleEndian.Uint32(b[at:])) }

// tagOf returns the identifier of a descriptor, or -1 if the checksum of its tag is wrong.
func tagOf(b []byte) int64 {
	var sum byte
	for _, c := range b[:16] {
		sum += c
	}
	if sum-b[4] != b[4] || u16(b, 2) == 0 {
		return -1
	}
	return u16(b, 0)
}

// An Extent is a run of bytes in the image. Its Offset may be Hole.
type Extent struct{ Offset, Size int64 }

// Hole is the Offset of an extent that was not recorded, and reads as zeros.
const Hole = -1

// A partition maps logical bytes to the image. Its runs are in order, and have no gaps.
type partition []run

type run struct {
	Extent
	end int64 // the logical offset after the run
}

func newPartition(extents ...Extent) (p partition) {
	var end int64
	for _, e := range extents {
		if end += e.Size; e.Size > 0 {
			p = append(p, run{e, end})
		}
	}
	return p
}

// An address names a logical block.
type address struct{ block, partition int64 }

// addressAt reads the address of a long allocation descriptor.
func addressAt(b []byte, at int) address { return address{u32(b, at+4), u16(b, at+8)} }

// A Volume is an open file system. It is not safe for concurrent use.
type Volume struct {
	// End is the offset in the image at which the last partition ends.
	End int64

	image      *io.SectionReader
	blockBytes int64
	partitions []partition
	root       address

	readBytes, folderBytes, extents int64 // counted against the limits
}

// Open reads the volume of the session that begins at the offset start.
func Open(image *io.SectionReader, start int64) (*Volume, error) {
	v := &Volume{image: image}
	for _, v.blockBytes = range []int64{2048, 512, 4096, 1024} {
		first, last := start/v.blockBytes, image.Size()/v.blockBytes-1
		places := []int64{first + 256, first + 512} // an open disc has only the second
		if start == 0 {
			places = append(places, last, last-256)
		}
		for _, at := range places {
			anchor, err := v.sector(at)
			if err != nil || tagOf(anchor) != tagAnchor || u32(anchor, 12) != at {
				continue
			}
			if err := v.mount(anchor[16:]); err != nil && v.mount(anchor[24:]) != nil { // the reserve copy
				return nil, err
			}
			return v, nil
		}
	}
	return nil, errors.New("the UDF volume has no anchor")
}

func (v *Volume) sector(n int64) ([]byte, error) {
	return v.read(Extent{n * v.blockBytes, v.blockBytes})
}

// read returns the content of extents whose size the caller has bounded.
func (v *Volume) read(extents ...Extent) (b []byte, err error) {
	for _, e := range extents {
		if v.readBytes += e.Size; v.readBytes > readBytesMax {
			return nil, ErrLimit
		}
		if e.Offset < 0 || e.Offset+e.Size > v.image.Size() {
			return nil, errCut
		}
		b = append(b, make([]byte, e.Size)...)
		if n, _ := v.image.ReadAt(b[len(b)-int(e.Size):], e.Offset); int64(n) < e.Size {
			return nil, errCut
		}
	}
	return b, nil
}

// locate returns the extents of size bytes from an address.
func (v *Volume) locate(a address, size int64) (extents []Extent, err error) {
	if a.partition >= int64(len(v.partitions)) {
		return nil, errors.New("a UDF partition is missing")
	}
	p, at := v.partitions[a.partition], a.block*v.blockBytes
	for i := sort.Search(len(p), func(i int) bool { return p[i].end > at }); size > 0; i++ {
		if i == len(p) || p[i].Offset == Hole {
			return nil, errors.New("an address lies outside its UDF partition")
		}
		if v.extents++; v.extents > extentsMax {
			return nil, ErrLimit
		}
		left := p[i].end - at
		extents = append(extents, Extent{p[i].Offset + p[i].Size - left, min(left, size)})
		at, size = at+left, size-left
	}
	return extents, nil
}

// descriptor reads a block that must have one of the tags, and returns its offset in the image too.
func (v *Volume) descriptor(a address, tags ...int64) (b []byte, offset int64, err error) {
	extents, err := v.locate(a, v.blockBytes)
	if err != nil {
		return nil, 0, err
	}
	if b, err = v.read(extents...); err != nil {
		return nil, 0, err
	}
	if !slices.Contains(tags, tagOf(b)) {
		return nil, 0, errors.New("a UDF descriptor is not valid")
	}
	return b, extents[0].Offset, nil
}

// mount reads a volume descriptor sequence (3/8.4), and finds the root folder.
func (v *Volume) mount(sequence []byte) error {
	var logical []byte
	physical := map[int64][]byte{}
	newer := func(old, b []byte) []byte {
		if old != nil && u32(old, 16) > u32(b, 16) {
			return old
		}
		return b
	}
	left, at := u32(sequence, 0), u32(sequence, 4)
	for i := 0; i < descriptorsMax && left > 0; i++ {
		b, err := v.sector(at)
		if err != nil {
			return err
		}
		left, at = left-v.blockBytes, at+1
		switch tagOf(b) {
		case tagPointer:
			left, at = u32(b, 20), u32(b, 24)
		case tagPartition:
			physical[u16(b, 22)] = newer(physical[u16(b, 22)], b)
		case tagLogicalVolume:
			next, _ := v.sector(at) // the maps may pass the end of a small block
			logical = newer(logical, append(b, next...))
		case tagTerminator, -1:
			left = 0
		}
	}
	if logical == nil || u32(logical, 212) != v.blockBytes || u32(logical, 268) > mapsMax {
		return errors.New("the UDF volume has no valid description")
	}
	if err := v.mapPartitions(logical[440:], u32(logical, 268), physical); err != nil {
		return err
	}
	set, _, err := v.descriptor(addressAt(logical, 248), tagFileSet)
	if err == nil {
		v.root = addressAt(set, 400)
	}
	return err
}

// mapPartitions reads n partition maps (3/10.7; UDF §2.2.8 to §2.2.10).
func (v *Volume) mapPartitions(table []byte, n int64, physical map[int64][]byte) (err error) {
	v.partitions = make([]partition, n)
	bases := map[int64]partition{} // the sparable partitions, by number
	for i := range n {
		var kind string
		var number int64
		switch {
		case len(table) >= 6 && table[0] == 1 && table[1] == 6:
			number = u16(table, 4)
		case len(table) >= 64 && table[0] == 2 && table[1] == 64:
			kind, number = strings.TrimRight(string(table[5:28]), "\x00"), u16(table, 38)
		default:
			return errors.New("a UDF partition map is not valid")
		}
		d := physical[number]
		if d == nil {
			return errors.New("a UDF partition is missing")
		}
		whole := Extent{u32(d, 188) * v.blockBytes, u32(d, 192) * v.blockBytes}
		v.End = max(v.End, whole.Offset+whole.Size)
		// The file that defines a virtual or a metadata partition lies in the partition below it.
		if v.partitions[i] = bases[number]; v.partitions[i] == nil {
			v.partitions[i] = newPartition(whole)
		}
		switch kind {
		case "":
		case "*UDF Sparable Partition":
			v.partitions[i], err = v.sparable(table, whole)
			bases[number] = v.partitions[i]
		case "*UDF Virtual Partition":
			v.partitions[i], err = v.virtual(i, whole)
		case "*UDF Metadata Partition":
			v.partitions[i], err = v.metadata(address{u32(table, 40), i}, address{u32(table, 44), i})
		default:
			err = fmt.Errorf("the UDF partition type %q is unknown", kind)
		}
		if err != nil {
			return err
		}
		table = table[table[1]:]
	}
	return nil
}

// metadata returns the partition that is the content of a file, or of its mirror (UDF §2.2.13).
func (v *Volume) metadata(main, mirror address) (partition, error) {
	e, err := v.entry(main)
	if err != nil {
		e, err = v.entry(mirror)
	}
	return newPartition(e.extents...), err
}

// sparable returns a partition whose worn packets have moved (UDF §2.2.12).
func (v *Volume) sparable(m []byte, whole Extent) (partition, error) {
	packet := u16(m, 40) * v.blockBytes
	for i := range min(int(m[42]), 4) {
		at := u32(m, 48+4*i)
		b, err := v.sector(at)
		if err != nil || tagOf(b) != tagSparing {
			continue
		}
		if b, err = v.read(Extent{at*v.blockBytes + 56, 8 * u16(b, 48)}); err != nil {
			continue
		}
		moved := map[int64]int64{}
		for pair := range slices.Chunk(b, 8) {
			moved[u32(pair, 0)*v.blockBytes] = u32(pair, 4) * v.blockBytes
		}
		var extents []Extent
		var done int64
		for _, from := range slices.Sorted(maps.Keys(moved)) {
			if from >= done && from < whole.Size { // unused entries have very high addresses
				extents = append(extents, Extent{whole.Offset + done, from - done}, Extent{moved[from], packet})
				done = from + packet
			}
		}
		return newPartition(append(extents, Extent{whole.Offset + done, whole.Size - done})...), nil
	}
	return nil, errors.New("the UDF sparing table is missing")
}

// virtual returns the partition of the newest virtual allocation table (UDF §2.2.11). Its entry is
// the last block that was written, but an image may have padding after it.
func (v *Volume) virtual(below int64, whole Extent) (partition, error) {
	b := make([]byte, v.blockBytes)
	block := min(whole.Size, v.image.Size()-whole.Offset)/v.blockBytes - 1
	for written := 0; block >= 0 && written < tableSearchBlocks; block-- {
		if n, _ := v.image.ReadAt(b, whole.Offset+block*v.blockBytes); n < len(b) {
			return nil, errCut
		}
		if u32(b, 0) != 0 {
			written++
		}
		if tag := tagOf(b); tag != tagEntry && tag != tagExtendedEntry {
			continue
		}
		// If the last entry is not a table, an older table would hide the newest files.
		table, err := v.virtualTable(address{block, below})
		var extents []Extent
		for ; len(table) >= 4; table = table[4:] {
			extents = append(extents, Extent{whole.Offset + u32(table, 0)*v.blockBytes, v.blockBytes})
		}
		return newPartition(extents...), err
	}
	return nil, errNoTable
}

var errNoTable = errors.New("the UDF allocation table is missing")

func (v *Volume) virtualTable(a address) ([]byte, error) {
	const trailerBytes = 36 // UDF 1.50 has a trailer, and later versions have a header
	e, err := v.entry(a)
	if err != nil || e.size > tableBytesMax || e.size < trailerBytes {
		return nil, cmp.Or(err, errNoTable)
	}
	b, err := v.read(e.extents...)
	switch end := e.size - trailerBytes; {
	case err != nil:
		return nil, err
	case e.kind == kindTable && u16(b, 0) <= e.size:
		return b[u16(b, 0):], nil
	case strings.HasPrefix(string(b[end+1:]), "*UDF Virtual Alloc Tbl"):
		return b[:end], nil
	}
	return nil, errNoTable
}
