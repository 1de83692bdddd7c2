package media

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode/utf16"
)

// This file reads ISO 9660 (ECMA-119) with Joliet names. The available libraries size allocations
// by lengths in the image and follow its links without a bound, so they do not suit uploads.

const (
	sectorBytes     = 2048
	descriptorsAt   = 16 * sectorBytes
	descriptorsMax  = 64
	recordBytesMin  = 34
	rootRecordAt    = 156
	flagFolder      = 0x02
	flagAssociated  = 0x04 // a resource fork
	flagMoreExtents = 0x80
)

func isDiscImage(head []byte) bool {
	return hasAt(head, descriptorsAt+1, "CD001") || hasAt(head, descriptorsAt+1, "BEA01")
}

func damagedISO(what string) error {
	return fmt.Errorf("the ISO image is damaged or incomplete (%s); read the disc again", what)
}

// An extent is a run of bytes in the image.
type extent struct{ offset, size int64 }

// A record is one entry of a folder.
type record struct {
	extent
	flags byte
	name  []byte
}

// parseRecord reads a directory record of at least recordBytesMin bytes.
func parseRecord(b []byte) (record, error) {
	nameEnd := 33 + int(b[32])
	if nameEnd > len(b) {
		return record{}, damagedISO("a name is longer than its record")
	}
	sector := int64(binary.LittleEndian.Uint32(b[2:])) + int64(b[1]) // extended attributes come first
	return record{extent{sector * sectorBytes, int64(binary.LittleEndian.Uint32(b[10:]))}, b[25], b[33:nameEnd]}, nil
}

type isoWalker struct {
	image  *io.SectionReader
	start  int64 // of the session
	joliet bool
	udf    bool
	// indexBytes counts the bytes of all folders, and visited holds their offsets.
	indexBytes int64
	visited    map[int64]bool
	session
}

// readISO reads the session that begins at the offset start, and reports whether it has UDF too.
func readISO(image *io.SectionReader, start int64) (s session, hasUDF bool, err error) {
	w := &isoWalker{image: image, start: start, visited: map[int64]bool{}}
	root, err := w.root()
	if err == nil {
		w.used = root.offset
		err = w.folder("", root, 0)
	}
	return w.session, w.udf, err
}

// root reads the volume descriptors. It prefers the Joliet tree, which has the long names.
func (w *isoWalker) root() (root extent, err error) {
	b := make([]byte, sectorBytes)
	for i := range int64(descriptorsMax) {
		if _, err := w.image.ReadAt(b, w.start+descriptorsAt+i*sectorBytes); err != nil {
			break
		}
		if id := string(b[1:6]); id != "CD001" {
			if id != "BEA01" && id != "NSR02" && id != "NSR03" {
				break
			}
			w.udf = true
			continue
		}
		isJoliet := b[0] == 2 && hasAt(b, 88, "%/")
		if w.joliet || b[0] != 1 && !isJoliet {
			continue
		}
		if binary.LittleEndian.Uint16(b[128:]) != sectorBytes {
			return root, errors.New("the ISO image has blocks of an unusual size; mount it and import the folder")
		}
		r, err := parseRecord(b[rootRecordAt : rootRecordAt+recordBytesMin])
		if err != nil {
			return root, err
		}
		root, w.joliet = r.extent, isJoliet
		// Some programs count the size from the start of the session, and some from that of the disc.
		if w.end = int64(binary.LittleEndian.Uint32(b[80:])) * sectorBytes; w.end <= root.offset {
			w.end += w.start
		}
	}
	if root.size > 0 && root.offset > w.start+descriptorsAt {
		return root, nil
	}
	return root, damagedISO("it has no root folder")
}

func (w *isoWalker) folder(path string, at extent, depth int) error {
	if depth > folderDepthMax || w.visited[at.offset] {
		return damagedISO("its folders form a loop")
	}
	w.visited[at.offset] = true
	if w.indexBytes += max(at.size, sectorBytes); w.indexBytes > indexBytesMax {
		return errTooManyFiles
	}
	var extents []extent
	sector := make([]byte, sectorBytes)
	for done := int64(0); done < at.size; done += sectorBytes {
		b := sector[:min(sectorBytes, at.size-done)]
		if n, _ := w.image.ReadAt(b, at.offset+done); n < len(b) {
			return damagedISO("a folder cannot be read")
		}
		if done == 0 && b[0] == 0 {
			return damagedISO("a folder is blank")
		}
		for ; len(b) > 0 && b[0] != 0; b = b[b[0]:] {
			if b[0] < recordBytesMin || int(b[0]) > len(b) {
				return damagedISO("a record has a wrong length")
			}
			r, err := parseRecord(b[:b[0]])
			if err != nil {
				return err
			}
			if len(r.name) == 1 && r.name[0] <= 1 || r.flags&flagAssociated != 0 { // "." and ".."
				continue
			}
			name := label(path + w.decode(r.name))
			if r.flags&flagFolder != 0 {
				if err := w.folder(name+"/", r.extent, depth+1); err != nil {
					return err
				}
			} else if extents = append(extents, r.extent); r.flags&flagMoreExtents == 0 {
				if err := w.add(discFile{name: name, extents: extents}); err != nil {
					return err
				}
				extents = nil
			}
		}
	}
	if extents != nil {
		return damagedISO("a file lacks its last part")
	}
	return nil
}

// decode returns a name without its version number, and without the dot of an empty extension.
func (w *isoWalker) decode(b []byte) string {
	name := string(b)
	if w.joliet {
		units := make([]uint16, len(b)/2)
		for i := range units {
			units[i] = binary.BigEndian.Uint16(b[2*i:])
		}
		name = string(utf16.Decode(units))
	}
	name, _, _ = strings.Cut(name, ";")
	return strings.TrimSuffix(name, ".")
}
