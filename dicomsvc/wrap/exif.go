package wrap

import (
	"bytes"
	"encoding/binary"
	"time"
)

// orientation is the value of EXIF's Orientation, from 1 to 8.
type orientation int

const upright orientation = 1

func (o orientation) swapsSides() bool { return o >= 5 }

// source returns which stored pixel shows at (x, y) of an upright picture of the given size.
func (o orientation) source(x, y, columns, rows int) (int, int) {
	if o == 2 || o == 3 || o == 6 || o == 7 {
		x = columns - 1 - x
	}
	if o == 3 || o == 4 || o == 7 || o == 8 {
		y = rows - 1 - y
	}
	if o.swapsSides() {
		return y, x
	}
	return x, y
}

// exif is what a camera noted about a picture.
type exif struct {
	turn  orientation
	taken time.Time
}

const (
	exifOrientation = 0x0112
	exifDirectory   = 0x8769
	exifTaken       = 0x9003
	exifEntryBytes  = 12
	exifLayout      = "2006:01:02 15:04:05"
)

// parseEXIF reads the TIFF structure of an APP1 segment. It ignores what it cannot read, as picture
// viewers do.
func parseEXIF(tiff []byte) exif {
	e := exif{turn: upright}
	if len(tiff) < 8 {
		return e
	}
	var order binary.ByteOrder = binary.BigEndian
	if bytes.HasPrefix(tiff, []byte("II")) {
		order = binary.LittleEndian
	}
	// follow returns the bytes from the offset that a field holds.
	follow := func(field []byte) []byte {
		if field == nil {
			return nil
		}
		return tiff[min(int64(order.Uint32(field)), int64(len(tiff))):]
	}
	// find returns the value field of a tag in a directory.
	find := func(directory []byte, tag uint16) []byte {
		if len(directory) < 2 {
			return nil
		}
		entries := directory[2:]
		for n := order.Uint16(directory); n > 0 && len(entries) >= exifEntryBytes; n-- {
			if order.Uint16(entries) == tag {
				return entries[8:exifEntryBytes]
			}
			entries = entries[exifEntryBytes:]
		}
		return nil
	}
	first := follow(tiff[4:])
	if field := find(first, exifOrientation); field != nil && order.Uint16(field) >= 1 && order.Uint16(field) <= 8 {
		e.turn = orientation(order.Uint16(field))
	}
	if text := follow(find(follow(find(first, exifDirectory)), exifTaken)); len(text) >= len(exifLayout) {
		e.taken, _ = time.Parse(exifLayout, string(text[:len(exifLayout)]))
	}
	return e
}
