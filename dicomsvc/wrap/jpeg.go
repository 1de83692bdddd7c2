package wrap

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"image/jpeg"
	"io"

	"osteon/dicomsvc/dicom"
)

// Markers of ISO 10918-1 Table B.1.
const (
	markBaseline    = 0xC0
	markProgressive = 0xC2
	markEOI         = 0xD9
	markSOS         = 0xDA
	markAPP1        = 0xE1
	markAPP14       = 0xEE
)

// jpegFacts is what the segments of a JPEG file say.
type jpegFacts struct {
	raster
	exif
	process byte // the marker of the frame header
	rgb     bool // the components are not transformed to YCbCr
	scans   int
}

// describeJPEG keeps a baseline JPEG as the Pixel Data. It decodes the other kinds, which DICOM has
// retired, and the pictures that must be turned, because DICOM viewers ignore EXIF.
func describeJPEG(d *dicom.Dataset, file *io.SectionReader) (content, error) {
	f, err := readJPEG(bufio.NewReaderSize(whole(file), 64<<10))
	if err != nil {
		return content{}, err
	}
	if !f.taken.IsZero() {
		setContentDate(d, f.taken)
	}
	known := f.bits == 8 && f.rows > 0 && f.columns > 0 && f.process <= markProgressive && f.scans <= scansMax
	fits := known && f.process == markBaseline && (f.samples == 1 || f.samples == 3 && !f.rgb)
	decodable := known && f.decodable() && (f.samples == 1 || f.samples == 3 || f.samples == 4)
	if decodable && (!fits || f.turn != upright) {
		// The decoder refuses some rare samplings of colour, and says so here.
		if _, err := jpeg.DecodeConfig(whole(file)); err == nil {
			markLossy(d, "ISO_10918_1")
			f.samples = min(f.samples, 3)
			return describeDecoded(d, f.raster, f.turn, decodeWith(jpeg.Decode, file)), nil
		}
	}
	if !fits && !f.decodable() {
		return describeRaw(d, f.excess(), shrinkPicture), nil
	}
	if !fits {
		return describeRaw(d, "Osteon does not decode this kind of JPEG", convertPicture), nil
	}
	// PS3.5 Table 8.2.1-1 has this one term for YCbCr. The stream itself states its sampling.
	describeCapture(d, f.raster, "YBR_FULL_422")
	markLossy(d, "ISO_10918_1")
	c := content{class: secondaryCapture, syntax: dicom.JPEGBaseline8Bit, modality: "OT", place: InPixelData}
	if !f.decodable() {
		c.warning = "Osteon cannot render it or turn it upright, and other viewers may not show it, " +
			"because " + f.excess() + "; " + shrinkPicture
	} else if f.turn != upright {
		c.warning = "viewers cannot show it upright, because it is a rare kind of JPEG; " + convertPicture
	}
	return c, nil
}

// readJPEG reads up to the end of the first picture, so that a file that was cut short is noticed.
func readJPEG(r *bufio.Reader) (jpegFacts, error) {
	f := jpegFacts{exif: exif{turn: upright}}
	for {
		mark, body, err := nextSegment(r)
		switch {
		case errors.Is(err, io.EOF):
			return f, damaged(JPEG, "it ends before the end of the picture")
		case err != nil:
			return f, fmt.Errorf("read the file: %w", err)
		case mark == markEOI && (f.process == 0 || f.scans == 0):
			return f, damaged(JPEG, "it holds no picture")
		case mark == markEOI:
			return f, nil
		}
		f.note(mark, body)
	}
}

func (f *jpegFacts) note(mark byte, body []byte) {
	frame := mark&0xF0 == 0xC0 && mark != 0xC4 && mark != 0xC8 && mark != 0xCC || mark == 0xF7 // the last is JPEG-LS
	switch {
	case frame && f.process == 0 && len(body) >= 6 && len(body) >= 6+3*int(body[5]):
		f.process = mark
		f.raster = raster{int(binary.BigEndian.Uint16(body[3:])), int(binary.BigEndian.Uint16(body[1:])), int(body[5]), int(body[0])}
		f.rgb = f.rgb || f.samples == 3 && body[6] == 'R' && body[9] == 'G' && body[12] == 'B'
	case mark == markSOS:
		f.scans++
	case mark == markAPP1 && bytes.HasPrefix(body, []byte("Exif\x00\x00")):
		f.exif = parseEXIF(body[6:])
	case mark == markAPP14 && len(body) >= 12 && bytes.HasPrefix(body, []byte("Adobe")):
		f.rgb = f.rgb || body[11] == 0
	}
}

// nextSegment skips coded data and returns the next segment, which is valid until the next read.
// The reader must be able to buffer 64 KiB.
func nextSegment(r *bufio.Reader) (mark byte, body []byte, err error) {
	for mark < markBaseline || mark >= 0xD0 && mark < markEOI { // stuffed bytes, restarts and SOI
		if _, err = r.ReadSlice(0xFF); errors.Is(err, bufio.ErrBufferFull) {
			continue
		}
		for mark = 0xFF; mark == 0xFF && err == nil; {
			mark, err = r.ReadByte()
		}
		if err != nil {
			return 0, nil, err
		}
	}
	if mark == markEOI {
		return mark, nil, nil
	}
	if body, err = r.Peek(2); err != nil {
		return 0, nil, err
	}
	if body, err = r.Peek(max(2, int(binary.BigEndian.Uint16(body)))); err != nil {
		return 0, nil, err
	}
	_, err = r.Discard(len(body))
	return mark, body[2:], err
}
