package udf

import (
	"encoding/binary"
	"errors"
	"unicode/utf16"
)

// The file types of ECMA-167 4/14.6.6 and of UDF.
const (
	kindFolder = 4
	kindLink   = 12
	kindTable  = 0xF8
)

var (
	errEntry  = errors.New("a UDF file entry is not valid")
	errFolder = errors.New("a UDF folder is not valid")
)

// A File is a file of a volume, or a file or folder that cannot be read.
type File struct {
	Name    string
	Extents []Extent
	Err     error
}

// Walk calls visit for each file. Errors: ErrLimit, and that of visit.
func (v *Volume) Walk(visit func(File) error) error {
	w := walker{v, visit, map[address]bool{}}
	return w.walk("", v.root, 0)
}

type walker struct {
	*Volume
	visit   func(File) error
	folders map[address]bool
}

func (w walker) walk(name string, a address, depth int) error {
	e, err := w.entry(a)
	switch {
	case err != nil:
		return w.damaged(name, err)
	case e.kind == kindLink:
		return nil
	case e.kind != kindFolder:
		return w.visit(File{Name: name, Extents: e.extents})
	case depth > depthMax || w.folders[a]:
		return w.damaged(name, errors.New("its folders form a loop"))
	case e.size > folderBytesMax-w.folderBytes:
		return ErrLimit
	}
	w.folders[a], w.folderBytes = true, w.folderBytes+e.size
	b, err := w.read(e.extents...)
	if err != nil {
		return w.damaged(name, err)
	}
	if depth > 0 {
		name += "/"
	}
	return w.folder(name, b, depth)
}

func (w walker) damaged(name string, err error) error {
	if errors.Is(err, ErrLimit) {
		return err
	}
	return w.visit(File{Name: name, Err: err})
}

// folder follows the file identifiers in b (4/14.4).
func (w walker) folder(path string, b []byte, depth int) error {
	const fixedBytes, isDeleted, isParent = 38, 0x04, 0x08
	for len(b) > 0 {
		if len(b) < fixedBytes || tagOf(b) != tagIdentifier {
			return w.damaged(path, errFolder)
		}
		nameAt := fixedBytes + int(u16(b, 36))
		end := nameAt + int(b[19])
		if end > len(b) {
			return w.damaged(path, errFolder)
		}
		if b[18]&(isDeleted|isParent) == 0 {
			if err := w.walk(path+decodeName(b[nameAt:end]), addressAt(b, 20), depth+1); err != nil {
				return err
			}
		}
		b = b[min(len(b), (end+3)&^3):]
	}
	return nil
}

// decodeName decodes a name whose first byte gives the bits of a character (UDF §2.1.1).
func decodeName(b []byte) string {
	var units []uint16
	for i := 1; i < len(b); i++ {
		unit := uint16(b[i])
		if b[0] == 16 && i+1 < len(b) {
			unit = binary.BigEndian.Uint16(b[i:])
			i++
		}
		units = append(units, unit)
	}
	return string(utf16.Decode(units))
}

// An entry describes a file or a folder. Its extents add up to its size.
type entry struct {
	kind    byte
	size    int64
	extents []Extent
}

// entry reads a file entry or an extended file entry (4/14.9, 4/14.17).
func (v *Volume) entry(a address) (e entry, err error) {
	const chainedStrategy = 4096 // the next block may point to a newer entry
	b, offset, err := v.descriptor(a, tagEntry, tagExtendedEntry)
	for i := 0; err == nil && u16(b, 20) == chainedStrategy; i++ {
		link, _, missing := v.descriptor(address{a.block + 1, a.partition}, tagIndirect)
		if missing != nil || u32(link, 36) == 0 {
			break
		}
		if i == chainMax {
			return e, ErrLimit
		}
		a = addressAt(link, 36)
		b, offset, err = v.descriptor(a, tagEntry, tagExtendedEntry)
	}
	if err != nil {
		return e, err
	}
	fixed := 176
	if tagOf(b) == tagExtendedEntry {
		fixed = 216
	}
	e = entry{kind: b[27], size: int64(binary.LittleEndian.Uint64(b[56:]))}
	at, length := int64(fixed)+u32(b, fixed-8), u32(b, fixed-4)
	const short, long, embedded = 0, 1, 3
	switch form := b[34] & 7; {
	case e.size < 0 || at+length > v.blockBytes:
		err = errEntry
	case form == short, form == long:
		e.extents, err = v.allocation(b[at:at+length], 8<<form, a.partition, e.size)
	case form == embedded && e.size <= length:
		e.extents = []Extent{{offset + at, e.size}}
	default:
		err = errEntry
	}
	return e, err
}

// allocation follows allocation descriptors of width bytes until they cover size bytes (4/14.14).
// Short descriptors refer to the partition home.
func (v *Volume) allocation(b []byte, width int, home, size int64) (extents []Extent, err error) {
	const recorded, continued = 0, 3
	for links := 0; size > 0; {
		if len(b) < width {
			return nil, errEntry
		}
		if v.extents++; v.extents > extentsMax || links > chainMax {
			return nil, ErrLimit
		}
		kind, length, a := u32(b, 0)>>30, min(u32(b, 0)&(1<<30-1), size), address{u32(b, 4), home}
		if width > 8 {
			a = addressAt(b, 0)
		}
		switch b = b[width:]; {
		case length == 0:
			return nil, errEntry
		case kind == continued:
			if b, _, err = v.descriptor(a, tagAllocation); err != nil {
				return nil, err
			}
			b, links = b[24:min(v.blockBytes, 24+u32(b, 20))], links+1
		case kind == recorded:
			more, err := v.locate(a, length)
			if err != nil {
				return nil, err
			}
			extents, size = append(extents, more...), size-length
		default:
			extents, size = append(extents, Extent{Hole, length}), size-length
		}
	}
	return extents, nil
}
