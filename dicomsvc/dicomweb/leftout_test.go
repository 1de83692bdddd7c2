package dicomweb

import (
	"bytes"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/ingest"
	"osteon/dicomsvc/retrieve"
)

// putDamaged stores an instance in the study of picture.put whose frames say to be RLE; of two frames the second decodes.
func putDamaged(t *testing.T, s *service, number int) *retrieve.Instance {
	t.Helper()
	d := &dicom.Dataset{}
	uid := fmt.Sprintf("1.2.826.0.1.3680043.2.1125.9.%d", number)
	for tag, value := range map[dicom.Tag]string{
		dicom.SOPClassUID: "1.2.840.10008.5.1.4.1.1.7", dicom.SOPInstanceUID: uid, dicom.StudyInstanceUID: "1.2", dicom.SeriesInstanceUID: "1.2.3",
		dicom.NumberOfFrames: "2", dicom.PhotometricInterpretation: "MONOCHROME2", dicom.PatientName: "CANARY^DOE",
	} {
		d.SetStrings(tag, value)
	}
	for tag, n := range map[dicom.Tag]int{
		dicom.Rows: 8, dicom.Columns: 8, dicom.SamplesPerPixel: 1, dicom.BitsAllocated: 8, dicom.BitsStored: 8, dicom.HighBit: 7,
	} {
		d.SetInt(tag, n)
	}
	b, err := d.Encode(nil, dicom.RLELossless)
	if err != nil {
		t.Fatal(err)
	}
	whole := make([]byte, 66) // one segment behind the header: a run of 64 bytes
	whole[0], whole[4], whole[64], whole[65] = 1, 64, 256-63, 100
	b = dicom.AppendElementHeader(b, true, false, dicom.PixelData, dicom.OB, 0xFFFFFFFF)
	b = dicom.AppendElementHeader(b, true, false, dicom.Item, 0, 0)
	for _, frame := range [][]byte{bytes.Repeat([]byte{7}, 66), whole} {
		b = dicom.AppendElementHeader(b, true, false, dicom.Item, 0, uint32(len(frame)))
		b = append(b, frame...)
	}
	b = dicom.AppendElementHeader(b, true, false, dicom.SequenceDelimitationItem, 0, 0)
	if _, err := s.archive.Put(t.Context(), ingest.PutRequest{TransferSyntaxUID: dicom.RLELossless, Body: bytes.NewReader(b)}); err != nil {
		t.Fatal(err)
	}
	return s.archive.item(&retrieve.Instance{SOPInstanceUID: uid}).in
}

// TestDamagedFrameInStudy: a frame that does not decode is left out of the answer for its study, or comes as it is stored to who takes that; all others come.
//
// Behaviours 54, 64, 65.
func TestDamagedFrameInStudy(t *testing.T) {
	for _, first := range []bool{true, false} { // whether the damaged instance is the first that is sent
		var lines said
		s := newService(t, func(c *Config, _ *fakeArchive) { c.Log = slog.New(slog.NewTextHandler(&lines, nil)) })
		large := picture{300, 300, 1, "MONOCHROME2", "", func(_, x, y int) uint8 { return uint8(x * y * 7) }} // more than is held back of an answer
		var damaged *retrieve.Instance
		if first {
			damaged = putDamaged(t, s, 1)
		}
		sound := large.put(t, s, 2)
		if !first {
			damaged = putDamaged(t, s, 1)
		}
		const native, rle = "; transfer-syntax=" + dicom.ExplicitVRLittleEndian, "application/octet-stream; transfer-syntax=" + dicom.RLELossless
		octets := `multipart/related; type="application/octet-stream"` + native
		for _, c := range []struct {
			resource, accept string
			stored           bool // the damaged frame comes as it is stored
			tail             string
		}{
			{"/rendered", "image/png", false, "/rendered"},
			{"/pixeldata", octets, false, ""},
			{"/pixeldata", octets + `, multipart/related; type="application/octet-stream"; q=0.5; transfer-syntax=` + dicom.RLELossless, true, ""},
			{"/bulkdata", octets, false, ""},
		} {
			r := s.get(t, "/studies/1.2"+c.resource, "Accept", c.accept).want(t, 200)
			if why := r.Header.Get("X-Broken-Off"); why != "" {
				t.Errorf("%s as %s, damaged first %v: %s", c.resource, c.accept, first, why)
				continue
			}
			got := map[string]string{}
			for _, p := range r.pieces(t) {
				got[strings.TrimPrefix(p.header.Get("Content-Location"), s.root)] = p.header.Get("Content-Type")
			}
			soundAt := urlOf(sound) + "/frames/1" + c.tail
			if c.resource == "/bulkdata" {
				soundAt = urlOf(sound) + "/bulkdata/7FE00010"
			}
			damagedAt := urlOf(damaged) + "/frames/1" + c.tail
			want := 2
			if c.stored {
				want = 3
				if got[damagedAt] != rle {
					t.Errorf("%s: the damaged frame came as %q, want %s", c.resource, got[damagedAt], rle)
				}
			}
			if len(got) != want || got[soundAt] == "" || got[urlOf(damaged)+"/frames/2"+c.tail] == "" {
				t.Errorf("%s as %s, damaged first %v: parts %v", c.resource, c.accept, first, got)
			}
			if told := r.Header.Get("Warning") != ""; told != (first && !c.stored) {
				t.Errorf("%s as %s, damaged first %v: Warning %q", c.resource, c.accept, first, r.Header.Get("Warning"))
			}
		}
		if text := lines.String(); strings.Count(text, "do not decode") != 3 || strings.Contains(text, "CANARY") {
			t.Errorf("log: %s", text)
		}
	}
}

// TestUnreadableFrameInStudy: what the archive cannot read is never left out.
func TestUnreadableFrameInStudy(t *testing.T) {
	s := newService(t, nil)
	picture{300, 300, 1, "MONOCHROME2", "", func(_, x, y int) uint8 { return uint8(x * y * 7) }}.put(t, s, 1)
	picture{600, 600, 1, "MONOCHROME2", "", ramp}.put(t, s, 2)
	s.archive.cut = 100 << 10 // within the second
	for _, resource := range []string{"/rendered", "/pixeldata", "/bulkdata"} {
		if r := s.get(t, "/studies/1.2"+resource, "Accept", "*/*").want(t, 200); r.Header.Get("X-Broken-Off") == "" {
			t.Errorf("%s: %d bytes pass for the whole", resource, len(r.body))
		}
	}
}

// TestFramesNotToldApartInStudy: pixel data of which nobody knows where frames begin do not keep those of others back.
func TestFramesNotToldApartInStudy(t *testing.T) {
	s := newService(t, nil)
	putDamaged(t, s, 1)
	picture{8, 8, 1, "MONOCHROME2", "", ramp}.put(t, s, 2)
	item := s.archive.items[0]
	item.frames = &dicom.FrameTable{}
	for _, resource := range []string{"/pixeldata", "/bulkdata"} {
		r := s.get(t, "/studies/1.2"+resource, "Accept", "*/*").want(t, 200)
		if parts := r.pieces(t); len(parts) != 1 || r.Header.Get("Warning") == "" {
			t.Errorf("%s: %d parts, Warning %q", resource, len(parts), r.Header.Get("Warning"))
		}
	}
}

// TestNothingDecodes: an answer without any part is none.
func TestNothingDecodes(t *testing.T) {
	s := newService(t, nil)
	in := putDamaged(t, s, 1)
	item := s.archive.item(in)
	item.data = bytes.ReplaceAll(item.data, []byte{256 - 63, 100}, []byte{7, 7})
	for _, resource := range []string{"/rendered", "/pixeldata", "/bulkdata"} {
		accept := `multipart/related; type="application/octet-stream"`
		if resource == "/rendered" {
			accept = "*/*"
		}
		if r := s.get(t, "/studies/1.2"+resource, "Accept", accept).want(t, 406); r.Header.Get("Warning") != "" || r.Header.Get("ETag") != "" {
			t.Errorf("%s: refused with %v", resource, r.Header)
		}
	}
}
