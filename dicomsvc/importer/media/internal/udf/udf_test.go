package udf

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
)

const block = 512

func words(values ...int) (b []byte) {
	for _, value := range values {
		b = binary.LittleEndian.AppendUint32(b, uint32(value))
	}
	return b
}

// fields are the bytes of a descriptor, by their offset.
type fields map[int][]byte

func tagged(tag int, f fields) []byte {
	b := append(words(tag|2<<16), make([]byte, 12)...)
	for at, value := range f {
		b = append(b, make([]byte, max(0, at+len(value)-len(b)))...)
		copy(b[at:], value)
	}
	var sum byte
	for _, c := range b[:16] {
		sum += c
	}
	b[4] = sum
	return b
}

func fileEntry(kind, form byte, size int, content []byte) []byte {
	return tagged(tagExtendedEntry, fields{27: {kind}, 34: {form}, 56: words(size), 212: words(len(content)), 216: content})
}

func identifier(flags byte, at int) []byte {
	return tagged(tagIdentifier, fields{18: {flags, 5}, 20: words(block, at, 1), 38: []byte("\x10\x5C\x71\x00x\x00")})
}

var layouts = []string{"Metadata", "Metadata mirror", "Virtual", "Virtual 1.50", "Sparable"}

// image builds a volume whose session begins at the block start. The second partition has its
// blocks 0 to 3 at the blocks 6, 7, 2 and 3 of the first. The root lists the block child.
func image(layout string, start, child int) []byte {
	b, base := make([]byte, (start+280)*block), start+264
	put := func(at int, content []byte) { copy(b[at*block:], content) }
	second := make([]byte, 64)
	copy(second, "\x02\x40\x00\x00\x00*UDF "+strings.Fields(layout)[0]+" Partition")
	switch layout {
	case "Metadata", "Metadata mirror":
		copy(second[40:], words(12, 13))
		put(base+12+strings.Count(layout, "mirror"), fileEntry(0xFA, 0, 4*block, words(2*block, 6, 2*block, 2)))
	case "Virtual":
		put(base+12, fileEntry(kindTable, 3, 168, slices.Concat(words(152), make([]byte, 148), words(6, 7, 2, 3))))
	case "Virtual 1.50":
		put(base+12, fileEntry(0, 3, 52, slices.Concat(words(6, 7, 2, 3), []byte("\x00*UDF Virtual Alloc Tbl"), make([]byte, 13))))
	case "Sparable":
		copy(second[40:], words(2|1<<16, block, base+12))
		put(base+12, tagged(tagSparing, fields{48: words(2), 56: words(0, base+6, -1, 0)}))
	}
	put(start+256, tagged(tagAnchor, fields{12: words(start+256, 2*block, start+257)}))
	put(start+257, tagged(tagPartition, fields{188: words(base, 16)}))
	put(start+258, tagged(tagLogicalVolume, fields{212: words(block), 248: words(block, 0, 1), 268: words(2), 440: {1, 6}, 446: second}))
	put(base+6, tagged(tagFileSet, fields{400: words(block, 1, 1)}))
	folder := slices.Concat(identifier(8, 1), identifier(4, 99), identifier(0, child))
	put(base+7, fileEntry(kindFolder, 3, len(folder), folder))
	put(base+2, fileEntry(5, 1, 8, words(3, 9, 0, 0, 3<<30|block, 3, 1, 0)))
	put(base+3, tagged(tagAllocation, fields{20: words(32), 24: words(1<<30|2, 0, 0, 0, block, 8, 0, 0)}))
	put(base+9, []byte("one"))
	put(base+8, []byte("two"))
	return b
}

func walk(b []byte, start int, visit func(File)) error {
	v, err := Open(io.NewSectionReader(bytes.NewReader(b), 0, int64(len(b))), int64(start*block))
	if err != nil {
		return err
	}
	return v.Walk(func(f File) error {
		visit(f)
		return nil
	})
}

func TestPartitions(t *testing.T) {
	for _, layout := range layouts {
		for _, c := range []struct {
			start, child int
			want         string
		}{
			{0, 2, "山x <nil> one__two"}, {40, 2, "山x <nil> one__two"},
			{0, 1, "山x its folders form a loop "}, {0, 99, "山x an address lies outside its UDF partition "},
		} {
			b, got := image(layout, c.start, c.child), ""
			err := walk(b, c.start, func(f File) {
				got += fmt.Sprintf("%s %v ", f.Name, f.Err)
				for _, e := range f.Extents {
					if e.Offset == Hole {
						got += strings.Repeat("_", int(e.Size))
					} else {
						got += string(b[e.Offset:][:e.Size])
					}
				}
			})
			if err != nil || got != c.want {
				t.Errorf("%s: got %q, %v; want %q", layout, got, err, c.want)
			}
		}
	}
}

func TestEndlessAllocationIsRefused(t *testing.T) {
	b := image("Metadata", 0, 2)
	copy(b[267*block+24:], words(3<<30|block, 3, 1))
	if err := walk(b, 0, func(File) {}); err != ErrLimit {
		t.Errorf("got %v", err)
	}
}

func FuzzWalk(f *testing.F) {
	for _, layout := range layouts {
		f.Add(image(layout, 0, 2)[256*block:])
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		walk(append(make([]byte, 256*block), b...), 0, func(f File) {
			if slices.ContainsFunc(f.Extents, func(e Extent) bool { return e.Size < 0 || e.Offset < Hole }) {
				t.Errorf("%s has the extents %v", f.Name, f.Extents)
			}
		})
	})
}
