package pixel

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"osteon/dicomsvc/dicom"
)

// Behaviour 64. Native cells of every width, with bits around the sample that are not its own.
func TestNativeCells(t *testing.T) {
	tests := []struct {
		name string
		f    Format
		src  Source
		data []byte
		want []int32
	}{
		{"1 bit, inside a byte", Format{Rows: 1, Columns: 10, Samples: 1, BitsAllocated: 1, BitsStored: 1}, Source{Bit: 3}, []byte{0b10101000, 0b00010110}, []int32{1, 0, 1, 0, 1, 0, 1, 1, 0, 1}},
		{"8 bits signed", Format{Rows: 1, Columns: 2, Samples: 1, BitsAllocated: 8, BitsStored: 8, HighBit: 7, Signed: true}, Source{}, []byte{0xFF, 0x7F}, []int32{-1, 127}},
		{"12 of 16 bits, overlay above", Format{Rows: 1, Columns: 2, Samples: 1, BitsAllocated: 16, BitsStored: 12, HighBit: 11}, Source{}, []byte{0x34, 0xF2, 0xFF, 0x0F}, []int32{0x234, 0xFFF}},
		{"12 of 16 bits, signed", Format{Rows: 1, Columns: 2, Samples: 1, BitsAllocated: 16, BitsStored: 12, HighBit: 11, Signed: true}, Source{}, []byte{0x00, 0x08, 0xFF, 0xF7}, []int32{-2048, 2047}},
		{"12 of 16 bits at the top", Format{Rows: 1, Columns: 1, Samples: 1, BitsAllocated: 16, BitsStored: 12, HighBit: 15}, Source{}, []byte{0x3F, 0x12}, []int32{0x123}},
		{"16 bits, Big Endian", Format{Rows: 1, Columns: 1, Samples: 1, BitsAllocated: 16, BitsStored: 16, HighBit: 15}, Source{Word: 2}, []byte{0x12, 0x34}, []int32{0x1234}},
		{"8 bits in words of Big Endian", Format{Rows: 1, Columns: 3, Samples: 1, BitsAllocated: 8, BitsStored: 8, HighBit: 7}, Source{Word: 2}, []byte{2, 1, 0, 3}, []int32{1, 2, 3}},
		{"32 bits", Format{Rows: 1, Columns: 1, Samples: 1, BitsAllocated: 32, BitsStored: 32, HighBit: 31}, Source{}, []byte{1, 0, 0, 0x80}, []int32{-1<<31 + 1}},
		{"planes", Format{Rows: 1, Columns: 2, Samples: 3, BitsAllocated: 8, BitsStored: 8, HighBit: 7, Planar: true, Photometric: RGB}, Source{}, []byte{1, 2, 3, 4, 5, 6}, []int32{1, 3, 5, 2, 4, 6}},
		{"shared chrominance", Format{Rows: 1, Columns: 3, Samples: 3, BitsAllocated: 8, BitsStored: 8, HighBit: 7, Photometric: YBRFull422}, Source{}, []byte{1, 2, 8, 9, 3, 0, 6, 7}, []int32{1, 8, 9, 2, 8, 9, 3, 6, 7}},
		{"High Bit of nonsense", Format{Rows: 1, Columns: 1, Samples: 1, BitsAllocated: 16, BitsStored: 12, HighBit: 3}, Source{}, []byte{0x34, 0xF2}, []int32{0x234}},
	}
	for _, tt := range tests {
		tt.src.Syntax = dicom.ExplicitVRLittleEndian
		got, err := plain.Decode(t.Context(), tt.src, tt.f, tt.data)
		if err != nil {
			t.Errorf("%s: %v", tt.name, err)
		} else if fmt.Sprint(got.Samples) != fmt.Sprint(tt.want) {
			t.Errorf("%s: %v, want %v", tt.name, got.Samples, tt.want)
		}
		if _, err := plain.Decode(t.Context(), tt.src, tt.f, tt.data[:len(tt.data)-1]); !errors.Is(err, ErrMalformed) && tt.src.Word != 2 {
			t.Errorf("%s: a byte too few: %v", tt.name, err)
		}
	}
}

// raw is a made up image of native pixels.
type raw struct {
	Format
	frames int
	value  func(frame, i int) int32 // of the i-th sample
}

// dataset writes the image as a data set in Explicit VR Little Endian.
func (r raw) dataset(t testing.TB) (*dicom.Dataset, []byte) {
	t.Helper()
	d := &dicom.Dataset{}
	for tag, value := range map[dicom.Tag]string{
		dicom.SOPClassUID: r.class(), dicom.SOPInstanceUID: "1.2.3.4.5", dicom.StudyInstanceUID: "1.2.3",
		dicom.SeriesInstanceUID: "1.2.3.4", dicom.NumberOfFrames: fmt.Sprint(r.frames), dicom.Modality: "OT", dicom.ConversionType: "SYN",
	} {
		d.SetStrings(tag, value)
	}
	d.SetInt(dicom.Rows, r.Rows)
	d.SetInt(dicom.Columns, r.Columns)
	r.Describe(d)
	var pixels []byte
	bit := 0
	for f := range r.frames {
		fr := newFrame(r.Format)
		for i := range fr.Samples {
			fr.Samples[i] = r.extend(uint32(r.value(f, i)))
		}
		if r.BitsAllocated == 1 {
			pixels = appendPacked(pixels, bit, fr.Samples)
			bit = (bit + len(fr.Samples)) % 8
		} else {
			pixels = fr.AppendNative(pixels)
		}
	}
	if len(pixels)%2 == 1 {
		pixels = append(pixels, 0)
	}
	d.Set(dicom.Element{Tag: dicom.PixelData, VR: r.NativeVR(), Value: pixels})
	b, err := d.Encode(nil, dicom.ExplicitVRLittleEndian)
	if err != nil {
		t.Fatal(err)
	}
	return d, b
}

// class is a SOP class in which such images may be: Secondary Capture has no signed ones.
func (r raw) class() string {
	if r.Signed {
		return "1.2.840.10008.5.1.4.1.1.2"
	}
	return "1.2.840.10008.5.1.4.1.1.7"
}

// file writes the image as a PS3.10 file.
func (r raw) file(t testing.TB) string {
	t.Helper()
	_, b := r.dataset(t)
	meta := &dicom.Dataset{}
	meta.Set(dicom.Element{Tag: dicom.FileMetaInformationVersion, VR: dicom.OB, Value: []byte{0, 1}})
	meta.SetStrings(dicom.MediaStorageSOPClassUID, r.class())
	meta.SetStrings(dicom.MediaStorageSOPInstanceUID, "1.2.3.4.5")
	meta.SetStrings(dicom.TransferSyntaxUID, dicom.ExplicitVRLittleEndian)
	meta.SetStrings(dicom.ImplementationClassUID, "1.2.3.4.6")
	meta.SetInt(dicom.FileMetaInformationGroupLength, 0)
	head, err := meta.Encode(append(make([]byte, 128), "DICM"...), dicom.ExplicitVRLittleEndian)
	if err != nil {
		t.Fatal(err)
	}
	name := filepath.Join(t.TempDir(), "raw.dcm")
	if err := os.WriteFile(name, append(head, b...), 0o600); err != nil {
		t.Fatal(err)
	}
	return name
}

// scene is samples with flat parts, ramps, edges and noise.
func (r raw) scene() raw {
	mask := int32(1)<<min(r.BitsStored, 30) - 1
	r.value = func(f, i int) int32 {
		p, s := i/r.Samples, i%r.Samples
		x, y := p%r.Columns, p/r.Columns
		switch {
		case y < r.Rows/4:
			return int32(40*s+f) & mask
		case y < r.Rows/2:
			return int32(x*(s+1)*int(mask)/(2*r.Columns)) & mask
		case x < r.Columns/2:
			return int32(uint32(p*2654435761+s*40503+f*97)>>7) & mask
		}
		return int32((x/5+y/7)%2*int(mask)) & mask
	}
	return r
}

// TestYBRFull422InNameOnly has all samples of each pixel, as software leaves them that decodes JPEG and does not change Photometric Interpretation.
// Behaviour 65.
func TestYBRFull422InNameOnly(t *testing.T) {
	r := raw{Format: Format{Rows: 2, Columns: 4, Samples: 3, BitsAllocated: 8, BitsStored: 8, HighBit: 7, Photometric: YBRFull}, frames: 2}
	r.value = func(f, i int) int32 { return int32(100*f + i) }
	d, _ := r.dataset(t)
	d.SetStrings(dicom.PhotometricInterpretation, YBRFull422)
	b, err := d.Encode(nil, dicom.ExplicitVRLittleEndian)
	if err != nil {
		t.Fatal(err)
	}
	im, _, err := open(plain, b, dicom.ExplicitVRLittleEndian)
	if err != nil {
		t.Fatal(err)
	}
	got, err := im.Frame(t.Context(), 1)
	if err != nil {
		t.Fatal(err)
	}
	for i, v := range got.Samples {
		if v != int32(100+i) {
			t.Fatalf("samples of the second frame: %v", got.Samples)
		}
	}
}
