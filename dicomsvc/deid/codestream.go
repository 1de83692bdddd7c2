package deid

import (
	"bytes"
	"encoding/binary"
	"math"
	"strings"

	"osteon/dicomsvc/dicom"
)

// CleanFrame blanks the comments, EXIF data, thumbnails and other metadata of a compressed frame in
// place. The frame keeps its length and its pixels.
func CleanFrame(syntax string, frame []byte) {
	if hasMetadata(dicom.SyntaxOf(syntax)) {
		new(codestream).clean(frame)
	}
}

// hasMetadata reports whether frames are in one of the JPEG formats.
func hasMetadata(s dicom.Syntax) bool {
	return s.Encapsulated && !s.Video && strings.HasPrefix(s.UID, "1.2.840.10008.1.2.4.")
}

// fragments passes the fragments of an encapsulated value (PS3.5 §A.4) to a stream. No length
// changes, so the offset tables stay right.
type fragments struct {
	stream interface {
		clean([]byte)
		nextFragment()
	}
	head  []byte // of the next item
	items int
	left  int64 // bytes of the current item
}

func (f *fragments) clean(p []byte) {
	for len(p) > 0 {
		if f.left > 0 {
			n := min(f.left, int64(len(p)))
			if f.items > 1 { // the first item is the Basic Offset Table
				f.stream.clean(p[:n])
			}
			p, f.left = p[n:], f.left-n
			continue
		}
		if f.head, p = append(f.head, p[0]), p[1:]; len(f.head) == 8 {
			f.left, f.head = int64(binary.LittleEndian.Uint32(f.head[4:])), f.head[:0]
			f.items++
			f.stream.nextFragment()
		}
	}
}

type streamState uint8

const (
	atStart    streamState = iota // before the first two bytes of a frame
	inData                        // looking for 0xFF
	atMarker                      // after 0xFF
	atLength                      // in the length of a marker segment
	inSegment                     // in its content
	atBox                         // in the head of a box of JP2 or JPEG XL
	inBox                         // in its content
	afterImage                    // after the marker that ends an image
	inUnknown                     // in a frame without metadata, or of an unknown form
)

// codestream blanks metadata in frames of JPEG, JPEG-LS, JPEG 2000 and JPEG XL. It takes them in
// pieces of any size.
type codestream struct {
	// crowded says that a frame may begin inside a fragment, against PS3.5 §A.4.
	crowded bool

	state   streamState
	j2k     bool
	inTile  bool // in the packets of a JPEG 2000 tile
	marker  byte
	head    []byte // the bytes read of a signature, a length, a box's head or a segment's name
	at      int64  // bytes read of a segment, or of a fragment that follows the end of an image
	length  int64  // of a segment's or box's content
	keepBox bool
}

// nextFragment is called between fragments, where a new frame may begin.
func (c *codestream) nextFragment() {
	switch {
	case c.state == afterImage:
		c.at = 0
	case c.state == inUnknown, c.state == inBox && c.length > math.MaxUint32:
		c.enter(atStart)
	}
}

func (c *codestream) enter(s streamState) { c.state, c.head, c.at = s, c.head[:0], 0 }

func (c *codestream) clean(p []byte) {
	for len(p) > 0 {
		n := 1
		switch c.state {
		case inUnknown:
			return
		case inData:
			i := bytes.IndexByte(p, 0xFF)
			if i < 0 {
				return
			}
			n, c.state = i+1, atMarker
		case atMarker:
			c.readMarker(p[0])
		case inSegment:
			p[0] = c.segmentByte(p[0])
			if c.at++; c.at == c.length {
				c.enter(inData)
			}
		case inBox:
			if n = int(min(int64(len(p)), c.length)); !c.keepBox {
				clear(p[:n])
			}
			if c.length -= int64(n); c.length == 0 {
				c.enter(atBox)
			}
		case afterImage:
			p[0] = c.trailingByte(p[0])
		default:
			c.head = append(c.head, p[0])
			c.readHead()
		}
		p = p[n:]
	}
}

// readHead acts on a signature, a length or the head of a box once it is complete.
func (c *codestream) readHead() {
	switch h := c.head; {
	case len(h) < 2:
	case c.state == atLength:
		c.length = int64(binary.BigEndian.Uint16(h)) - 2
		if c.enter(inSegment); c.length <= 0 {
			c.enter(inData)
		}
	case len(h) == 2 && h[0] == 0xFF && (h[1] == 0xD8 || h[1] == 0x4F):
		c.begin(h[1])
	case c.state == atStart && h[0] == 0 && h[1] == 0:
		c.state = atBox
	case c.state == atStart:
		c.enter(inUnknown)
	case len(h) == 8 && binary.BigEndian.Uint32(h) != 1:
		c.openBox(int64(binary.BigEndian.Uint32(h)))
	case len(h) == 16:
		c.openBox(int64(binary.BigEndian.Uint64(h[8:]) & math.MaxInt64))
	}
}

// begin starts an image whose first marker is SOI or SOC.
func (c *codestream) begin(marker byte) {
	c.j2k, c.inTile = marker == 0x4F, false
	c.enter(inData)
}

func (c *codestream) openBox(size int64) {
	kind := string(c.head[4:8])
	if c.length = size - int64(len(c.head)); c.length < 0 {
		c.length = math.MaxInt64 // the box ends with the frame
	}
	switch kind {
	case "jP  ", "JXL ", "ftyp", "jp2h", "rreq", "jxll", "jxli", "jxlc", "jxlp":
		c.keepBox = true
	default:
		c.keepBox = false
	}
	switch {
	case kind == "jp2c":
		c.enter(atStart)
	case c.length == 0:
		c.enter(atBox)
	default:
		c.enter(inBox)
	}
}

func (c *codestream) readMarker(m byte) {
	c.marker = m
	switch {
	case m == 0xFF: // a fill byte
	case m == 0xD9:
		c.enter(afterImage)
		c.at = math.MaxInt32 // far from the start of a fragment
	case c.j2k && m == 0x93: // SOD
		c.inTile, c.state = true, inData
	case c.j2k && m == 0x90: // SOT
		c.inTile = false
		c.enter(atLength)
	case c.j2k && c.inTile && m == 0x91: // SOP, whose counter may look like a marker
		c.enter(atLength)
	case c.j2k && (c.inTile || m < 0x50), !c.j2k && (m < 0xC0 || m >= 0xD0 && m <= 0xD8):
		c.state = inData // coded data, or a marker without a segment
	default:
		c.enter(atLength)
	}
}

// decoderSegments are the application segments that decoders need for colours, with the number of
// bytes that stay. The rest of JFIF is a thumbnail.
var decoderSegments = []struct {
	marker byte
	name   string
	keep   int64
}{{0xE0, "JFIF\x00", 12}, {0xE8, "mrfx", 5}, {0xE8, "SPIFF\x00", 30}, {0xE8, "\x00\x00\x00\x01\xFF\xD8", 6}, {0xEE, "Adobe", 12}}

// segmentByte returns what replaces the next byte of a marker segment.
func (c *codestream) segmentByte(b byte) byte {
	switch {
	case c.j2k && c.marker == 0x64 && c.at >= 2, !c.j2k && c.marker == 0xFE: // comments
		return ' '
	case c.j2k || c.marker&0xF0 != 0xE0:
		return b
	}
	if len(c.head) < 8 {
		c.head = append(c.head, b)
	}
	for _, s := range decoderSegments {
		if n := min(len(c.head), len(s.name)); s.marker == c.marker && c.at < s.keep && string(c.head[:n]) == s.name[:n] {
			return b
		}
	}
	return 0
}

// trailingByte returns what replaces a byte after the end of an image. Cameras append previews
// and notes there. Only the start of another frame stays.
func (c *codestream) trailingByte(b byte) byte {
	afterFF := c.marker == 0xFF
	c.marker = b
	c.at++
	switch {
	case afterFF && (b == 0xD8 || b == 0x4F) && (c.crowded || c.at == 2):
		c.begin(b)
	case c.at == 4 && b == 12 && c.j2k: // the length of the signature box of JP2
		c.enter(atBox)
		c.head = append(c.head, 0, 0, 0, 12)
	case b != 0xFF:
		return 0
	}
	return b
}
