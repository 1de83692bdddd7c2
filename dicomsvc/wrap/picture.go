package wrap

import (
	"bufio"
	"encoding/binary"
	"image"
	"image/color"
	"image/png"
	"io"

	"osteon/dicomsvc/dicom"
)

const (
	secondaryCapture = "1.2.840.10008.5.1.4.1.1.7"
	rawData          = "1.2.840.10008.5.1.4.1.1.66"
)

// raster is the shape of Pixel Data.
type raster struct{ columns, rows, samples, bits int }

func (r raster) decodable() bool {
	return max(r.columns, r.rows) <= sideMax && int64(r.columns)*int64(r.rows) <= decodedPixelsMax
}

// describe adds the Image Pixel Module. colours is the Photometric Interpretation of three samples.
func (r raster) describe(d *dicom.Dataset, colours string) {
	if r.samples == 1 {
		colours = "MONOCHROME2"
	} else {
		d.SetInt(dicom.PlanarConfiguration, 0)
	}
	d.SetStrings(dicom.PhotometricInterpretation, colours)
	for tag, n := range map[dicom.Tag]int{
		dicom.SamplesPerPixel: r.samples, dicom.Rows: r.rows, dicom.Columns: r.columns, dicom.PixelRepresentation: 0,
		dicom.BitsAllocated: (r.bits + 7) / 8 * 8, dicom.BitsStored: r.bits, dicom.HighBit: r.bits - 1,
	} {
		d.SetInt(tag, n)
	}
	d.SetStrings(dicom.PatientOrientation)
	d.SetStrings(dicom.Laterality)
	d.SetStrings(dicom.BurnedInAnnotation, "YES") // a picture may show a name or a face
}

// describeCapture completes a Secondary Capture Image (PS3.3 §A.8.1).
func describeCapture(d *dicom.Dataset, r raster, colours string) {
	r.describe(d, colours)
	d.SetStrings(dicom.ImageType, "DERIVED", "SECONDARY")
	d.SetStrings(dicom.ConversionType, "WSD")
	if r.samples == 1 && r.bits == 8 { // without a window, viewers would stretch the contrast
		d.SetStrings(dicom.WindowCenter, "128")
		d.SetStrings(dicom.WindowWidth, "256")
	}
}

func markLossy(d *dicom.Dataset, method string) {
	d.SetStrings(dicom.LossyImageCompression, "01")
	d.SetStrings(dicom.LossyImageCompressionMethod, method)
}

// describeRaw completes a Raw Data object (PS3.3 §A.37). It keeps an intact file that cannot
// become Pixel Data.
func describeRaw(d *dicom.Dataset) content {
	if d.String(dicom.ContentDate) == "" { // required, although nobody knows it
		d.SetStrings(dicom.ContentDate, "19000101")
		d.SetStrings(dicom.ContentTime, "000000")
	}
	d.SetStrings(dicom.CreatorVersionUID, dicom.DeriveUID(creator))
	d.SetStrings(dicom.Laterality)
	dicom.SetItems(d, dicom.AcquisitionContextSequence)
	return content{class: rawData, syntax: dicom.ExplicitVRLittleEndian, modality: "OT", place: InPrivate}
}

// describePNG decodes the picture, because DICOM has no transfer syntax for PNG.
func describePNG(d *dicom.Dataset, file *io.SectionReader) (content, error) {
	config, err := png.DecodeConfig(bufio.NewReader(whole(file)))
	if err != nil {
		return content{}, damaged(PNG, "its header is not valid")
	}
	r := raster{config.Width, config.Height, 3, 8}
	switch config.ColorModel {
	case color.GrayModel:
		r.samples = 1
	case color.Gray16Model:
		r.samples, r.bits = 1, 16
	case color.RGBA64Model, color.NRGBA64Model:
		r.bits = 16
	}
	if !r.decodable() {
		return describeRaw(d), nil
	}
	return describeDecoded(d, PNG, file, png.Decode, r, upright), nil
}

// describeDecoded describes a picture as native pixels, with its file in the private block.
func describeDecoded(d *dicom.Dataset, kind Kind, file *io.SectionReader, decode func(io.Reader) (image.Image, error), r raster, turn orientation) content {
	size := image.Pt(r.columns, r.rows)
	if turn.swapsSides() {
		r.columns, r.rows = r.rows, r.columns
	}
	describeCapture(d, r, "RGB")
	return content{
		class: secondaryCapture, syntax: dicom.ExplicitVRLittleEndian, modality: "OT", place: InPrivate,
		pixelBytes: int64(r.columns * r.rows * r.samples * r.bits / 8),
		pixels: func() (io.Reader, error) {
			decoded, err := decode(bufio.NewReader(whole(file)))
			picture, ok := decoded.(image.RGBA64Image)
			if err != nil || !ok || picture.Bounds() != (image.Rectangle{Max: size}) {
				return nil, damaged(kind, "its pixels do not decode")
			}
			return &rowReader{picture: picture, raster: r, turn: turn}, nil
		},
	}
}

// rowReader reads a picture as native Pixel Data. Transparent parts lie on white.
type rowReader struct {
	picture image.RGBA64Image
	raster
	turn orientation

	y           int
	row, unread []byte
}

func (r *rowReader) Read(p []byte) (int, error) {
	if len(r.unread) == 0 {
		if r.y == r.rows {
			return 0, io.EOF
		}
		r.fill()
	}
	n := copy(p, r.unread)
	r.unread = r.unread[n:]
	return n, nil
}

func (r *rowReader) fill() {
	r.row = r.row[:0]
	for x := range r.columns {
		c := r.picture.RGBA64At(r.turn.source(x, r.y, r.columns, r.rows))
		samples := [...]uint16{c.R, c.G, c.B}
		for _, v := range samples[:r.samples] {
			if v += 0xFFFF - c.A; r.bits == 8 {
				r.row = append(r.row, byte(v>>8))
			} else {
				r.row = binary.LittleEndian.AppendUint16(r.row, v)
			}
		}
	}
	r.unread = r.row
	r.y++
}
