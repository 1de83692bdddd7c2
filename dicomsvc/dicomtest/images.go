package dicomtest

import (
	"math/rand/v2"

	"osteon/dicomsvc/dicom"
)

// An Image describes native pixel data. The samples are slopes with two bits of noise, so a
// predictor compresses them and a general compressor does so poorly.
type Image struct {
	Name          string
	Syntax        string // the transfer syntax to encode it in
	Rows, Columns int
	Frames        int // default 1
	Bits          int // Bits Allocated: 1, 8, 16 or 32
	// Photometric is the Photometric Interpretation. The default is MONOCHROME2. Any other value
	// means three samples for each pixel, of which YBR_FULL_422 stores two.
	Photometric string
	Planar      bool
	Noise       bool // all bits are random
	// ClaimedColumns, if not 0, is written to the header in place of Columns.
	ClaimedColumns int
	// Ratio is the least compression ratio that a predictor reaches on the whole data set.
	Ratio float64
}

// Images returns one image of each kind that compression must handle.
func Images() []Image {
	const implicit, big = dicom.ImplicitVRLittleEndian, dicom.ExplicitVRBigEndian
	return []Image{
		{Name: "16 bits", Syntax: explicit, Rows: 384, Columns: 384, Bits: 16, Ratio: 3},
		{Name: "16 bits, odd width", Syntax: implicit, Rows: 301, Columns: 257, Bits: 16, Ratio: 3},
		{Name: "16 bits, big endian", Syntax: big, Rows: 200, Columns: 333, Bits: 16, Ratio: 3},
		{Name: "16 bits, large frames", Syntax: explicit, Rows: 300, Columns: 250, Frames: 3, Bits: 16, Ratio: 3},
		{Name: "16 bits, tiny frames", Syntax: explicit, Rows: 8, Columns: 8, Frames: 2000, Bits: 16, Ratio: 1.5},
		{Name: "16 bits, one row", Syntax: explicit, Rows: 1, Columns: 65535, Bits: 16, Ratio: 3},
		{Name: "16 bits, one column", Syntax: explicit, Rows: 40000, Columns: 1, Bits: 16, Ratio: 1.5},
		{Name: "16 bits, colour", Syntax: explicit, Rows: 150, Columns: 201, Bits: 16, Photometric: "RGB", Ratio: 3},
		{Name: "16 bits, noise", Syntax: explicit, Rows: 300, Columns: 300, Bits: 16, Noise: true, Ratio: 0.99},
		{Name: "16 bits, wrong width", Syntax: explicit, Rows: 300, Columns: 300, Bits: 16, ClaimedColumns: 299, Ratio: 1},
		{Name: "8 bits, odd length", Syntax: explicit, Rows: 401, Columns: 399, Bits: 8, Ratio: 1.6},
		{Name: "8 bits, frames", Syntax: implicit, Rows: 99, Columns: 101, Frames: 30, Bits: 8, Ratio: 1.6},
		{Name: "8 bits, big endian", Syntax: big, Rows: 200, Columns: 200, Bits: 8, Ratio: 1.6},
		{Name: "8 bits, colour", Syntax: explicit, Rows: 240, Columns: 321, Frames: 2, Bits: 8, Photometric: "RGB", Ratio: 1.6},
		{Name: "8 bits, colour planes", Syntax: explicit, Rows: 240, Columns: 321, Bits: 8, Photometric: "RGB", Planar: true, Ratio: 1.6},
		{Name: "8 bits, YBR 4:2:2", Syntax: explicit, Rows: 240, Columns: 320, Bits: 8, Photometric: "YBR_FULL_422", Ratio: 1.3},
		{Name: "1 bit", Syntax: explicit, Rows: 400, Columns: 400, Frames: 8, Bits: 1, Ratio: 3},
		{Name: "32 bits", Syntax: explicit, Rows: 200, Columns: 200, Bits: 32, Ratio: 1.5},
		{Name: "deflated", Syntax: dicom.DeflatedExplicitVRLittleEndian, Rows: 300, Columns: 300, Bits: 16, Ratio: 0.99},
		{Name: "one pixel", Syntax: explicit, Rows: 1, Columns: 1, Bits: 8, Ratio: 0.3},
		{Name: "no pixels", Syntax: explicit, Bits: 16, Ratio: 0.3},
	}
}

// AddTo sets the Image Pixel module and the Pixel Data in d. The same seed gives the same pixels.
func (m Image) AddTo(d *dicom.Dataset, seed uint64) {
	describePixels(d, m.Rows, m.Columns, m.Bits, "MONOCHROME2")
	if m.ClaimedColumns != 0 {
		d.SetInt(dicom.Columns, m.ClaimedColumns)
	}
	if m.Frames > 1 {
		d.SetInt(dicom.NumberOfFrames, m.Frames)
	}
	if m.Photometric != "" {
		d.SetStrings(dicom.PhotometricInterpretation, m.Photometric)
		d.SetInt(dicom.SamplesPerPixel, 3)
		d.SetInt(dicom.PlanarConfiguration, 0)
		if m.Planar {
			d.SetInt(dicom.PlanarConfiguration, 1)
		}
	}
	pixels := dicom.Element{Tag: dicom.PixelData, VR: dicom.OW, Value: m.Pixels(seed)}
	if m.Bits <= 8 {
		pixels.VR = dicom.OB
	}
	pixels.Value = append(pixels.Value, make([]byte, len(pixels.Value)%2)...)
	d.Set(pixels)
}

// Pixels returns all frames in Little Endian, without padding.
func (m Image) Pixels(seed uint64) []byte {
	rng := rand.New(rand.NewPCG(seed, 0x706978))
	samples := 3
	switch m.Photometric {
	case "":
		samples = 1
	case "YBR_FULL_422":
		samples = 2
	}
	area := m.Rows * m.Columns
	count := max(m.Frames, 1) * area * samples
	b := make([]byte, (count*m.Bits+7)/8)
	for i := range count {
		frame, within := i/(area*samples), i%(area*samples)
		pixel, sample := within/samples, within%samples
		if m.Planar {
			pixel, sample = within%area, within/area
		}
		v := rng.Uint32()
		if !m.Noise {
			v = v&3 + uint32(3*(pixel%m.Columns)+2*(pixel/m.Columns)+frame+70*sample) + uint32(seed%500)
		}
		if m.Bits == 1 {
			b[i/8] |= byte((pixel%m.Columns+frame+int(seed%64))>>6&1) << (i % 8)
		}
		for j := range m.Bits / 8 {
			b[i*m.Bits/8+j] = byte(v >> (8 * j))
		}
	}
	return b
}
