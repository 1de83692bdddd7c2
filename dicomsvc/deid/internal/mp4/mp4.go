// Package mp4 blanks the metadata of an MP4 or QuickTime file (ISO 14496-12) without recompression.
//
// Cameras write positions, dates and serial numbers into boxes, into tracks of their own, between
// the samples and after the last box. So the package lists the bytes that a player needs, and turns
// all others into zeros. No length changes, and every offset stays right.
package mp4

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
)

const (
	// indexBytesMax and chunksMax allow for four hours with a chunk for each of 60 frames a second.
	indexBytesMax = 64 << 20
	chunksMax     = 1 << 21
	// boxesMax bounds the boxes at the top of a file, each of which costs a read. Cameras write ten.
	boxesMax = 1000
)

// ErrUnreadable means that a file's metadata cannot be told from its pictures and sound.
var ErrUnreadable = errors.New("the metadata of its video cannot be removed")

var (
	errDamaged    = fmt.Errorf("%w, because the index is damaged or missing", ErrUnreadable)
	errFragmented = fmt.Errorf("%w, because the MP4 file is fragmented", ErrUnreadable)
	errLarge      = fmt.Errorf("%w, because the index is too large", ErrUnreadable)
)

// A Plan says which bytes of one file stay.
type Plan struct {
	spans    []span // in the order of the file
	boxes    []byte // the new bytes of all spans that are boxes, in the same order
	hasVideo bool
}

// A span is a range of the file that is not blanked: a box, the head of one, or a chunk of samples.
type span struct {
	start, end int64
	isBox      bool
	format     nalFormat // of a chunk of H.264 or HEVC
}

// Inspect reads the index of a file. It returns nil for a file in another format. It fails with
// ErrUnreadable, or with the error of a read.
func Inspect(file io.ReaderAt, size int64) (*Plan, error) {
	p := new(Plan)
	for at, count := int64(0), 0; size-at >= 8; count++ {
		front := make([]byte, min(16, size-at))
		if _, err := file.ReadAt(front, at); err != nil {
			return nil, err
		}
		if at == 0 && !among("ftyp moov mdat wide free skip pnot uuid", string(front[4:8])) {
			return nil, nil
		} else if count == boxesMax {
			return nil, errLarge
		}
		head, length, ok := measure(front, size-at)
		if !ok { // some cameras append bytes that are no box
			front, head, length = make([]byte, 8), 8, size-at
		}
		if err := p.addBox(file, front[:head], at, length); err != nil {
			return nil, err
		}
		at += length
	}
	slices.SortFunc(p.spans, func(a, b span) int { return cmp.Compare(a.start, b.start) })
	end := int64(0)
	for _, s := range p.spans {
		if s.start < end || s.end < s.start || s.end > size {
			return nil, errDamaged
		}
		end = s.end
	}
	if !p.hasVideo {
		return nil, errDamaged
	}
	return p, nil
}

// addBox plans a box at the top of the file.
func (p *Plan) addBox(file io.ReaderAt, head []byte, at, length int64) error {
	kept := head
	switch name := string(head[4:8]); {
	case name == "moof":
		return errFragmented
	case name == "ftyp" && at == 0, name == "moov" && !p.hasVideo:
		if length > indexBytesMax-int64(len(p.boxes)) {
			return errLarge
		}
		kept = make([]byte, length)
		if _, err := file.ReadAt(kept, at); err != nil {
			return err
		}
		if name == "moov" {
			if err := p.addMovie(box{kept[4:8], kept[len(head):]}); err != nil {
				return err
			}
		}
	case name != "mdat":
		copy(head[4:], "free")
	}
	p.spans = append(p.spans, span{start: at, end: at + int64(len(kept)), isBox: true})
	p.boxes = append(p.boxes, kept...)
	return nil
}

// measure returns the lengths of a box's head and of the whole box, which must fit into left bytes.
func measure(front []byte, left int64) (head, length int64, ok bool) {
	head, length = 8, int64(binary.BigEndian.Uint32(front))
	switch length {
	case 0:
		length = left
	case 1:
		head, length = 16, number(front, 8, 8)
	}
	return head, length, head <= length && length <= left
}

// Filter returns a function that cleans the file in place. It takes the file from its start, in
// pieces of any size.
func (p *Plan) Filter() func([]byte) {
	spans, boxes, at := p.spans, p.boxes, int64(0)
	var units nalUnits
	return func(piece []byte) {
		for len(piece) > 0 && len(spans) > 0 {
			s := spans[0]
			if at == s.start {
				units = nalUnits{format: s.format}
			}
			n := min(int64(len(piece)), s.end-at)
			switch {
			case at < s.start:
				n = min(n, s.start-at)
				clear(piece[:n])
			case s.isBox:
				boxes = boxes[copy(piece[:n], boxes):]
			case s.format != nalFormat{}:
				units.clean(piece[:n])
			}
			if piece, at = piece[n:], at+n; at == s.end {
				spans = spans[1:]
			}
		}
		clear(piece)
	}
}
