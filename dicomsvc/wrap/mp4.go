package wrap

import (
	"encoding/binary"
	"fmt"
	"io"
	"math"
	"strconv"

	"osteon/dicomsvc/dicom"
)

const (
	videoPhotographic = "1.2.840.10008.5.1.4.1.1.77.1.4.1"
	mpeg4HP42         = "1.2.840.10008.1.2.4.104"
	hevcMain10        = "1.2.840.10008.1.2.4.108"

	// visualEntryBytes is the fixed part of a VisualSampleEntry (ISO 14496-12 §12.1.3).
	visualEntryBytes = 78
)

// movie is what the boxes of an MP4 or MOV file say about its first video track.
type movie struct {
	raster
	video bool
	// fragmented says that the sample table does not list all frames.
	fragmented bool
	syntax     string // empty unless DICOM has a transfer syntax for the video
	method     string // the Lossy Image Compression Method
	frames     uint32
	seconds    float64
}

// describeMP4 completes a Video Photographic Image (PS3.3 §A.32.7), with the file as its Pixel Data.
func describeMP4(d *dicom.Dataset, kind Kind, file *io.SectionReader) (content, error) {
	m, err := readMP4(kind, file)
	if err != nil {
		return content{}, err
	}
	if m.syntax == "" {
		return describeRaw(d, "Osteon knows no DICOM transfer syntax for its codec, profile or level", convertVideo), nil
	}
	if m.fragmented || m.frames == 0 || m.frames > math.MaxInt32 || m.seconds == 0 || m.rows == 0 || m.columns == 0 {
		return describeRaw(d, "it is fragmented, or its index lists no frames", convertVideo), nil
	}
	m.describe(d, "YBR_PARTIAL_420")
	markLossy(d, m.method)
	d.SetStrings(dicom.ImageType, "ORIGINAL", "PRIMARY")
	d.SetInt(dicom.NumberOfFrames, int(m.frames))
	d.SetStrings(dicom.FrameTime, strconv.FormatFloat(1000*m.seconds/float64(m.frames), 'g', 8, 64))
	d.SetInt(dicom.CineRate, int(min(max(1, math.Round(float64(m.frames)/m.seconds)), math.MaxInt32)))
	frameTime := binary.LittleEndian.AppendUint16(nil, uint16(dicom.FrameTime>>16))
	frameTime = binary.LittleEndian.AppendUint16(frameTime, uint16(dicom.FrameTime&0xFFFF))
	d.Set(dicom.Element{Tag: dicom.FrameIncrementPointer, VR: dicom.AT, Value: frameTime})
	dicom.SetItems(d, dicom.AcquisitionContextSequence)
	dicom.SetItems(d, dicom.AnatomicRegionSequence,
		dicom.ItemWith(dicom.CodeValue, "261665006", dicom.CodingSchemeDesignator, "SCT", dicom.CodeMeaning, "Unknown"))
	if d.String(dicom.ContentTime) == "" {
		d.Remove(dicom.ContentTime) // the VL Image Module forbids an empty one
	}
	return content{class: videoPhotographic, syntax: m.syntax, modality: "XC", place: InPixelData}, nil
}

// box is the content of an MP4 box, as a range of the file.
type box struct {
	name       string
	start, end int64
}

// boxReader reads boxes in place. After an error it returns only empty boxes and zeros.
type boxReader struct {
	kind Kind
	file *io.SectionReader
	seen int
	err  error
}

func readMP4(kind Kind, file *io.SectionReader) (movie, error) {
	var m movie
	r := &boxReader{kind: kind, file: file}
	var index box
	hasData := false
	for _, b := range r.children(box{end: file.Size()}) {
		m.fragmented = m.fragmented || b.name == "moof"
		hasData = hasData || b.name == "mdat"
		if b.name == "moov" {
			index = b
		}
	}
	for _, track := range r.children(index) {
		if track.name != "trak" {
			continue
		}
		media := r.find(track, "mdia")
		if handler := string(r.front(r.find(media, "hdlr"), 12)[8:]); handler == "vide" && !m.video {
			m.readTrack(r, media)
		}
	}
	switch {
	case r.err != nil:
		return m, r.err
	case index.name == "":
		return m, damaged(kind, "it has no index, as when a recording was interrupted")
	case !m.video:
		return m, fmt.Errorf("%w: this %s file holds no video", ErrUnknown, kind)
	case !hasData && !m.fragmented:
		return m, damaged(kind, "it was cut short, or its frames lie in another file")
	}
	return m, nil
}

func (m *movie) readTrack(r *boxReader, media box) {
	m.video = true
	header := r.front(r.find(media, "mdhd"), 32)
	scale, duration := binary.BigEndian.Uint32(header[12:]), uint64(binary.BigEndian.Uint32(header[16:]))
	if header[0] == 1 {
		scale, duration = binary.BigEndian.Uint32(header[20:]), binary.BigEndian.Uint64(header[24:])
	}
	if scale > 0 {
		m.seconds = float64(duration) / float64(scale)
	}
	table := r.find(r.find(media, "minf"), "stbl")
	m.frames = binary.BigEndian.Uint32(r.front(r.find(table, "stsz"), 12)[8:])
	descriptions := r.find(table, "stsd")
	descriptions.start += 8
	entries := r.children(descriptions)
	if len(entries) == 0 {
		return
	}
	entry := entries[0]
	fixed := r.front(entry, visualEntryBytes)
	m.raster = raster{int(binary.BigEndian.Uint16(fixed[24:])), int(binary.BigEndian.Uint16(fixed[26:])), 3, 8}
	entry.start += visualEntryBytes
	switch entry.name {
	case "avc1", "avc3":
		config := r.front(r.find(entry, "avcC"), 4)
		m.syntax, m.method = avcSyntax(config[1], config[3]), "ISO_14496_10"
	case "hvc1", "hev1":
		config := r.front(r.find(entry, "hvcC"), 13)
		m.syntax, m.method = hevcSyntax(config[1]&0x1F, config[12]), "ISO_23008_2"
	}
	if m.syntax == hevcMain10 {
		m.bits = 10
	}
}

// hevcSyntax returns the transfer syntax of an HEVC stream (PS3.5 §8.2.10, §8.2.11), or "".
func hevcSyntax(profile, level byte) string {
	const main, main10, level51 = 1, 2, 153
	switch {
	case level > level51:
	case profile == main:
		return dicom.HEVCMP51
	case profile == main10:
		return hevcMain10
	}
	return ""
}

// avcSyntax returns the transfer syntax of an H.264 stream (PS3.5 §8.2.7, §8.2.8), or "".
func avcSyntax(profile, level byte) string {
	const baseline, main, high = 66, 77, 100
	switch {
	case profile != baseline && profile != main && profile != high || level > 42:
		return ""
	case level == 42:
		return mpeg4HP42
	}
	return dicom.MPEG4HP41
}

// front returns the first n bytes of a box, filled up with zeros.
func (r *boxReader) front(b box, n int64) []byte {
	p := make([]byte, n)
	if have := min(n, b.end-b.start); r.err == nil && have > 0 {
		if got, err := r.file.ReadAt(p[:have], b.start); int64(got) < have {
			r.err = fmt.Errorf("read the file: %w", err)
		}
	}
	return p
}

func (r *boxReader) find(parent box, name string) box {
	for _, b := range r.children(parent) {
		if b.name == name {
			return b
		}
	}
	return box{}
}

// children lists the boxes in a box. It stops at the first movie fragment, as there may be very many,
// and at bytes that are no box, which some cameras append.
func (r *boxReader) children(parent box) []box {
	var list []box
	for at := parent.start; r.err == nil && parent.end-at >= 8; {
		header := r.front(box{start: at, end: parent.end}, 16)
		b, size := box{name: string(header[4:8]), start: at + 8}, int64(binary.BigEndian.Uint32(header))
		switch size {
		case 0:
			size = parent.end - at
		case 1:
			b.start, size = at+16, int64(binary.BigEndian.Uint64(header[8:]))
		}
		if size < b.start-at || size > parent.end-at {
			if b.name == "mdat" || b.name == "moov" {
				r.err = damaged(r.kind, "it was cut short")
			}
			break
		}
		if r.seen++; r.seen > boxesMax {
			r.err = damaged(r.kind, "its index has more than "+strconv.Itoa(boxesMax)+" boxes")
			return nil
		}
		at += size
		b.end = at
		if list = append(list, b); b.name == "moof" {
			break
		}
	}
	return list
}
