package deid

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math"
	"slices"
	"strings"
	"testing"

	"osteon/dicomsvc/dicom"
)

func words32(values ...int) string {
	var b []byte
	for _, v := range values {
		b = binary.BigEndian.AppendUint32(b, uint32(v))
	}
	return string(b)
}

func mp4Box(name string, parts ...string) string {
	body := strings.Join(parts, "")
	return words32(8+len(body)) + name + body
}

// phoneVideo returns a file with MARK in each place for metadata, and five times KEEP.
func phoneVideo(codec string) string {
	zeros := func(n int) string { return string(make([]byte, n)) }
	unit := func(s string) string { return words32(len(s)) + s }
	const messages = "\x05\x0BMARK\x00\x00\x03\x01MARK" + "\x06\x04KEEP" + "\x04\x04MARK\x80"
	sei, config := "\x06"+messages, zeros(4)+"\xFF"
	if codec == "hvcC" {
		sei = "\x4E\x01" + messages
		config = zeros(21) + "\x03\x01\x27\x00\x01\x00\x09\x4E\x01\x05\x04MARK\x80"
	}
	front := mp4Box("ftyp", "qt  ") + mp4Box("uuid", "MARK")
	data := "MARK"
	track := func(handler, entry, chunk string, samples int, sizes string) string {
		offset := len(front) + 8 + len(data)
		data += chunk + "MARK"
		table := mp4Box("stbl", mp4Box("stsd", words32(0, 1), entry), mp4Box("stsz", sizes),
			mp4Box("stsc", words32(0, 1, 1, samples, 1)), mp4Box("stco", words32(0, 1, offset)))
		paths := mp4Box("dinf", mp4Box("dref", words32(0, 1), mp4Box("url ", zeros(4), "MARK")))
		return mp4Box("trak", mp4Box("tkhd", zeros(4), "MARKMARK"), mp4Box("meta", "MARK"),
			mp4Box("mdia", mp4Box("mdhd", "\x01", zeros(15), "MARK"),
				mp4Box("hdlr", zeros(8), handler, "MARK"), mp4Box("minf", paths, table)))
	}
	visual := mp4Box("avc1", zeros(43), "MARK", zeros(31), mp4Box(codec, config), mp4Box("uuid", "MARK"))
	stereo := mp4Box("sowt", zeros(16), "\x00\x02\x00\x10")
	frame := unit(sei) + unit("\x01\x01KEEP")
	index := mp4Box("moov", mp4Box("mvhd", zeros(4), "MARKMARKKEEP"), mp4Box("udta", "MARK"),
		track("vide", visual, frame, 1, words32(0, 0, 1, len(frame))),
		track("soun", stereo, "KEEPKEEP", 2, words32(0, 1, 2)),
		track("meta", mp4Box("gpmd", "MARK"), "MARK", 1, words32(0, 4, 1)),
		track("vide", mp4Box("jpeg"), "MARK", 1, words32(0, 4, 1)), "MARK")
	return front + mp4Box("mdat", data) + index + "MARKMARKMARK"
}

// cleanVideo passes a file through a profile that allows pixels, in fragments of a size.
func cleanVideo(t *testing.T, file string, size int) (string, error) {
	file += "\x00"[:len(file)%2]
	o := encoded(ct(), dicom.MPEG4HP41)
	o.body = dicom.AppendElementHeader(o.body, true, false, dicom.PixelData, dicom.OB, math.MaxUint32)
	o.body = append(append(o.body, itemTag...), 0, 0, 0, 0)
	header := len(o.body)
	for fragment := range slices.Chunk([]byte(file), size) {
		o.body = binary.LittleEndian.AppendUint32(append(o.body, itemTag...), uint32(len(fragment)))
		o.body = append(o.body, fragment...)
	}
	o.body = append(o.body, 0xFE, 0xFF, 0xDD, 0xE0, 0, 0, 0, 0)
	out, err := clean(t, cleaner(Profile{Allow: []string{AllowPixels}}), o, "")
	if err != nil {
		return "", err
	}
	var joined bytes.Buffer
	for item := range slices.Chunk(out[len(out)-len(o.body)+header:len(out)-8], 8+size) {
		joined.Write(item[8:])
	}
	return joined.String(), nil
}

func TestAnAllowedVideoLosesItsMetadata(t *testing.T) {
	for _, codec := range []string{"avcC", "hvcC"} {
		got, err := cleanVideo(t, phoneVideo(codec), 1<<20)
		if err != nil || strings.Contains(got, "MA") || strings.Count(got, "KEEP") != 5 {
			t.Errorf("%s: got %q, %v", codec, got, err)
		}
		if again, err := cleanVideo(t, got, 1<<20); again != got {
			t.Errorf("%s: the clean file becomes %q, %v", codec, again, err)
		}
	}
	const mpeg2 = "\x00\x00\x01\xB3 no container "
	if got, err := cleanVideo(t, mpeg2, 4); got != mpeg2 {
		t.Errorf("an elementary stream becomes %q, %v", got, err)
	}
}

func TestAVideoThatCannotBeCleanedIsHeldBack(t *testing.T) {
	file := phoneVideo("avcC")
	for name, file := range map[string]string{
		"fragmented":     strings.Replace(file, "uuid", "moof", 1),
		"without sizes":  strings.Replace(file, "stsz", "stz2", 1),
		"cut short":      file[:len(file)/2],
		"too many boxes": strings.TrimRight(file, "MARK") + "MARK" + strings.Repeat(mp4Box("free"), 1000),
	} {
		if _, err := cleanVideo(t, file, 1<<20); !errors.As(err, new(*HeldBack)) {
			t.Errorf("%s: got %v, want it held back", name, err)
		}
	}
}

func TestAnImportedFileDoesNotLeaveAsAnEmptyObject(t *testing.T) {
	const raw = storageRoot + "66"
	d := ct(dicom.SOPClassUID, raw)
	put(d, 0x7FD10010, dicom.LO, "OSTEON ORIGINAL 1")
	put(d, 0x7FD11002, dicom.CS, "MP4")
	put(d, 0x7FD11003, dicom.UL, "\x04\x00\x00\x00")
	put(d, 0x7FD11004, dicom.OB, "MARK")
	if err := cleaner(Profile{Allow: []string{raw}}).Check(d); !errors.As(err, new(*HeldBack)) {
		t.Errorf("got %v, want it held back", err)
	}
}

func FuzzVideo(f *testing.F) {
	for size := range uint8(8) {
		f.Add(phoneVideo("avcC"), size)
		f.Add(phoneVideo("hvcC"), size)
	}
	f.Fuzz(func(t *testing.T, file string, size uint8) {
		want, _ := cleanVideo(t, file, 1<<20)
		if got, err := cleanVideo(t, file, 2+2*int(size)); got != want {
			t.Errorf("small fragments give %q, %v; want %q", got, err, want)
		}
	})
}
