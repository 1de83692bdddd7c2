package dicomweb

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"image"
	"image/png"
	"runtime"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/dicomsvc"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/ingest"
)

const slideURL = "/studies/1.2/series/1.2.3/instances/1.2.3.4"

func groupOf(tag dicom.Tag, values map[dicom.Tag]string) dicom.Element {
	item := &dicom.Dataset{}
	for tag, v := range values {
		item.SetStrings(tag, v)
	}
	return dicom.Element{Tag: tag, VR: dicom.SQ, Items: []*dicom.Dataset{item}}
}

// slideOf encodes an image whose frames of two pixels have per-frame groups. Frame i, from 0, has the
// pixels i%200 and 200. Only the last frame has a window, which shows both as black, and a long
// private value.
func slideOf(t testing.TB, frames int, syntax string) []byte {
	t.Helper()
	d := &dicom.Dataset{}
	for tag, v := range map[dicom.Tag]string{
		dicom.SOPClassUID: "1.2.840.10008.5.1.4.1.1.77.1.6", dicom.StudyInstanceUID: "1.2", dicom.SeriesInstanceUID: "1.2.3",
		dicom.SOPInstanceUID: "1.2.3.4", dicom.NumberOfFrames: strconv.Itoa(frames),
	} {
		d.SetStrings(tag, v)
	}
	d.SetInt(dicom.Rows, 1)
	d.SetInt(dicom.Columns, 2)
	d.SetInt(dicom.BitsAllocated, 8)
	tile := &dicom.Dataset{}
	tile.Set(groupOf(dicom.OpticalPathIdentificationSequence, map[dicom.Tag]string{dicom.OpticalPathIdentifier: "1"}))
	tile.Set(groupOf(dicom.PlanePositionSlideSequence, map[dicom.Tag]string{dicom.XOffsetInSlideCoordinateSystem: "1.5", dicom.YOffsetInSlideCoordinateSystem: "2.5"}))
	last := tile.Clone()
	last.Set(groupOf(dicom.FrameVOILUTSequence, map[dicom.Tag]string{dicom.WindowCenter: "1000", dicom.WindowWidth: "10"}))
	last.Set(dicom.Element{Tag: 0x00091001, VR: dicom.OB, Value: bytes.Repeat([]byte{7}, 2000)})
	groups := make([]*dicom.Dataset, frames)
	for i := range groups {
		groups[i] = tile
	}
	groups[frames-1] = last
	d.Set(dicom.Element{Tag: dicom.PerFrameFunctionalGroupsSequence, VR: dicom.SQ, Items: groups})
	b, err := d.Encode(nil, dicom.ExplicitVRLittleEndian)
	if err != nil {
		t.Fatal(err)
	}
	if syntax != dicom.RLELossless {
		b = dicom.AppendElementHeader(b, true, false, dicom.PixelData, dicom.OB, uint32(2*frames))
		for i := range frames {
			b = append(b, byte(i%200), 200)
		}
		return b
	}
	b = dicom.AppendElementHeader(b, true, false, dicom.PixelData, dicom.OB, 0xFFFFFFFF)
	b = dicom.AppendElementHeader(b, true, false, dicom.Item, 0, 0)
	for i := range frames {
		b = dicom.AppendElementHeader(b, true, false, dicom.Item, 0, 68)
		b = binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint32(b, 1), 64)
		b = append(append(b, make([]byte, 56)...), 1, byte(i%200), 200, 0)
	}
	return dicom.AppendElementHeader(b, true, false, dicom.SequenceDelimitationItem, 0, 0)
}

func putSlide(t testing.TB, a *dicomsvc.Archive, slide []byte, syntax string) {
	t.Helper()
	if _, err := a.Put(t.Context(), ingest.PutRequest{TransferSyntaxUID: syntax, Body: bytes.NewReader(slide)}); err != nil {
		t.Fatal(err)
	}
}

func allocatedBy(f func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}

// A slide with more elements and more header bytes than the archive holds is stored, sealed and read.
func TestSlideBeyondWhatIsHeld(t *testing.T) {
	const frames = 220_000
	s, a := newRealService(t)
	slide := slideOf(t, frames, dicom.ExplicitVRLittleEndian)
	stored := allocatedBy(func() { putSlide(t, a, slide, dicom.ExplicitVRLittleEndian) })
	sealed := allocatedBy(func() {
		if err := a.Sealer().SealNow(t.Context(), "1.2"); err != nil {
			t.Fatal(err)
		}
	})
	if most := 2 * uint64(len(slide)); stored > most || sealed > most { // parsed, the header has ten times its length
		t.Errorf("storing %d bytes allocated %d, and sealing %d", len(slide), stored, sealed)
	}
	if got, _ := dataset(t, s.get(t, slideURL, "Accept", mediaDICOM).want(t, 200).body); !bytes.Equal(got, slide) {
		t.Error("the slide is not returned as received")
	}
	if got := s.get(t, fmt.Sprint(slideURL, "/frames/", frames), "Accept", mediaOctets).want(t, 200).body; !bytes.Equal(got, []byte{199, 200}) {
		t.Errorf("the last frame is %v", got)
	}
	if n := bytes.Count(s.get(t, slideURL+"/metadata").want(t, 200).body, []byte(`"0048021A"`)); n != frames {
		t.Errorf("the metadata have %d positions", n)
	}
}

// Every reader of per-frame groups sees the streamed ones: out of the journal, a manifest or a pack.
func TestStreamedGroupsAreServed(t *testing.T) {
	for _, frames := range []int{500, 5000} {
		s, a := newRealService(t)
		slide := slideOf(t, frames, dicom.ExplicitVRLittleEndian)
		putSlide(t, a, slide, dicom.ExplicitVRLittleEndian)
		if frames == 500 {
			if err := a.Sealer().SealNow(t.Context(), "1.2"); err != nil {
				t.Fatal(err)
			}
		}
		for frame, want := range map[int][]byte{1: {0, 255}, frames: {0, 0}} {
			m, err := png.Decode(bytes.NewReader(s.get(t, fmt.Sprint(slideURL, "/frames/", frame, "/rendered"), "Accept", mediaPNG).want(t, 200).body))
			if err != nil || !bytes.Equal(m.(*image.Gray).Pix, want) {
				t.Errorf("frame %d is rendered as %v, %v", frame, m, err)
			}
		}
		groups := s.get(t, slideURL+"/metadata").want(t, 200).list(t)[0].items(t, "52009230")
		if len(groups) != frames {
			t.Fatalf("%d groups in JSON, want %d", len(groups), frames)
		}
		if got := s.get(t, groups[frames-1]["00091001"].BulkDataURI, "Accept", mediaOctets).want(t, 200).body; len(got) != 2000 || got[0] != 7 {
			t.Errorf("the value in the last item has %d bytes", len(got))
		}
		if parts := s.get(t, slideURL+"/bulkdata").want(t, 200).pieces(t); len(parts) != 2 || parts[0].header.Get("Content-Location") != groups[frames-1]["00091001"].BulkDataURI {
			t.Errorf("%d bulk values, or the first is not the one in the last item", len(parts))
		}
		xml := s.get(t, slideURL+"/metadata", "Accept", `multipart/related; type="application/dicom+xml"`).want(t, 200).pieces(t)[0].body
		if n := bytes.Count(xml, []byte(`tag="0048021A"`)); n != frames || !bytes.HasSuffix(xml, []byte("</NativeDicomModel>\n")) {
			t.Errorf("%d groups in XML, want %d", n, frames)
		}
	}
}

func TestFrameCostDoesNotGrowWithFrames(t *testing.T) {
	const frames = 50_000
	for _, syntax := range []string{dicom.ExplicitVRLittleEndian, dicom.RLELossless} {
		var read atomic.Int64
		s, a := newRealServiceOn(t, countingFS{vfs.Default, &read})
		slide := slideOf(t, frames, syntax)
		putSlide(t, a, slide, syntax)
		for _, state := range []string{"journalled", "sealed"} {
			s.get(t, slideURL+"/frames/1/rendered").want(t, 200) // the first request may read the header
			for _, path := range []string{"/frames/25000", "/frames/50000", "/frames/30000/rendered"} {
				read.Store(0)
				s.get(t, slideURL+path).want(t, 200)
				if n := read.Load(); n > 600<<10 { // a chunk with the frame and one with its groups
					t.Errorf("%s, %s, %s: %d of %d bytes were read", syntax, state, path, n, len(slide))
				}
			}
			if state == "journalled" {
				if err := a.Sealer().SealNow(t.Context(), "1.2"); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
}

func BenchmarkOneFrame(b *testing.B) {
	for name, syntax := range map[string]string{"native": dicom.ExplicitVRLittleEndian, "RLE": dicom.RLELossless} {
		for _, frames := range []int{5000, 50_000} {
			b.Run(fmt.Sprint(name, "/", frames), func(b *testing.B) {
				s, a := newRealServiceOn(b, vfs.Default)
				putSlide(b, a, slideOf(b, frames, syntax), syntax)
				url := fmt.Sprint(slideURL, "/frames/", frames/2)
				s.get(b, url).want(b, 200)
				for b.Loop() {
					s.get(b, url).want(b, 200)
				}
			})
		}
	}
}

func TestIrregularUIDsAreStoredFoundAndRetrieved(t *testing.T) {
	s, a := newRealService(t)
	for _, end := range []string{strings.Repeat("1", 62), strings.Repeat("1", 124), "5."} {
		d := &dicom.Dataset{}
		study, series, sop := "1.1."+end, "1.2."+end, "1.3."+end
		for tag, v := range map[dicom.Tag]string{
			dicom.SOPClassUID: "1.2.840.10008.5.1.4.1.1.7", dicom.StudyInstanceUID: study, dicom.SeriesInstanceUID: series, dicom.SOPInstanceUID: sop,
		} {
			d.SetStrings(tag, v)
		}
		b, err := d.Encode(nil, dicom.ExplicitVRLittleEndian)
		if err != nil {
			t.Fatal(err)
		}
		putSlide(t, a, b, dicom.ExplicitVRLittleEndian)
		if err := a.Sealer().SealNow(t.Context(), study); err != nil {
			t.Fatal(err)
		}
		if list := s.get(t, "/series?SeriesInstanceUID="+series).want(t, 200).list(t); len(list) != 1 || list[0].first("0020000E") != series {
			t.Errorf("series %s: found %v", series, list)
		}
		url := "/studies/" + study + "/series/" + series + "/instances/" + sop
		if got, _ := dataset(t, s.get(t, url, "Accept", mediaDICOM).want(t, 200).body); !bytes.Equal(got, b) {
			t.Errorf("instance %s is not returned as received", sop)
		}
	}
}

func TestWADOURIGivesVideo(t *testing.T) {
	s := newService(t, nil)
	in := s.load(t, fileVideo)[0]
	url := "/wado?requestType=WADO&studyUID=" + in.StudyInstanceUID + "&seriesUID=" + in.SeriesInstanceUID + "&objectUID=" + in.SOPInstanceUID
	got := s.get(t, url+"&contentType=video/mp4").want(t, 200)
	if want := s.get(t, urlOf(in)+"/rendered", "Accept", "video/mp4").want(t, 200); got.Header.Get("Content-Type") != "video/mp4" || !bytes.Equal(got.body, want.body) {
		t.Errorf("%d bytes of %s are not the stream", len(got.body), got.Header.Get("Content-Type"))
	}
	s.get(t, url+"&contentType=video/mpeg").want(t, 406)
	if got := s.get(t, url+"&contentType=video/mpeg,application/dicom").want(t, 200); !strings.HasPrefix(got.Header.Get("Content-Type"), mediaDICOM) {
		t.Errorf("the second choice came as %s", got.Header.Get("Content-Type"))
	}
}
