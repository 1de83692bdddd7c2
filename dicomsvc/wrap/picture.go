package wrap

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"image"
	"image/color"
	"image/png"
	"io"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/wrap/internal/bmp"
)

const (
	secondaryCapture = "1.2.840.10008.5.1.4.1.1.7"
	rawData          = "1.2.840.10008.5.1.4.1.1.66"
)

// The next steps that warnings name.
const (
	convertPicture = "save the picture as JPEG or PNG, and import that too"
	shrinkPicture  = "save a smaller copy, and import that too"
	convertVideo   = "save the video as MP4 with H.264 at up to 1080p, and import that too"
)

// raster is the shape of Pixel Data.
type raster struct{ columns, rows, samples, bits int }

func (r raster) decodable() bool {
	return max(r.columns, r.rows) <= sideMax && int64(r.columns)*int64(r.rows) <= decodedPixelsMax
}

// excess says why a raster is not decodable.
func (r raster) excess() string {
	return fmt.Sprintf("it has %d x %d pixels, and the limits are %d million in all and %d on a side",
		r.columns, r.rows, decodedPixelsMax/1_000_000, sideMax)
}

func (r raster) bytes() int64 { return int64(r.columns * r.rows * r.samples * r.bits / 8) }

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
// become Pixel Data. The cause and the advice make up its warning.
func describeRaw(d *dicom.Dataset, cause, advice string) content {
	if d.String(dicom.ContentDate) == "" { // required, although nobody knows it
		d.SetStrings(dicom.ContentDate, "19000101")
		d.SetStrings(dicom.ContentTime, "000000")
	}
	d.SetStrings(dicom.CreatorVersionUID, dicom.DeriveUID(creator))
	d.SetStrings(dicom.Laterality)
	dicom.SetItems(d, dicom.AcquisitionContextSequence)
	return content{
		class: rawData, syntax: dicom.ExplicitVRLittleEndian, modality: "OT", place: InPrivate,
		warning: "viewers cannot show it, because " + cause + "; the original can be downloaded; " + advice,
	}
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
		return describeRaw(d, r.excess(), shrinkPicture), nil
	}
	turn, isAnimated := readPNGChunks(bufio.NewReaderSize(whole(file), exifBytesMax))
	c := describeDecoded(d, r, turn, decodeWith(png.Decode, file))
	if isAnimated {
		c.warning = "viewers show only the first frame of the animation; " + convertVideo
	}
	return c, nil
}

// readPNGChunks reads the chunks before the pixels. It leaves damage for the decoder to report.
func readPNGChunks(in *bufio.Reader) (turn orientation, isAnimated bool) {
	const signatureBytes, checksumBytes = 8, 4
	turn = upright
	var head [8]byte
	for skip := signatureBytes; ; {
		in.Discard(skip)
		if _, err := io.ReadFull(in, head[:]); err != nil || string(head[4:]) == "IDAT" {
			return turn, isAnimated
		}
		size := int(binary.BigEndian.Uint32(head[:]))
		switch string(head[4:]) {
		case "acTL":
			isAnimated = true
		case "eXIf":
			body, _ := in.Peek(min(size, exifBytesMax))
			turn = parseEXIF(body).turn
		}
		skip = size + checksumBytes
	}
}

// describeBMP decodes a Windows bitmap.
func describeBMP(d *dicom.Dataset, file *io.SectionReader) (content, error) {
	b, err := bmp.Open(file)
	if errors.Is(err, errors.ErrUnsupported) {
		return describeRaw(d, "Osteon does not decode this kind of BMP", convertPicture), nil
	}
	if err != nil {
		return content{}, damaged(BMP, err.Error())
	}
	r := raster{b.Width, b.Height, 3, 8}
	if b.IsGray() {
		r.samples = 1
	}
	if !r.decodable() {
		return describeRaw(d, r.excess(), shrinkPicture), nil
	}
	return describeDecoded(d, r, upright, func() (image.Image, string, error) {
		m, err := b.Decode()
		return m, "", err
	}), nil
}

// A decodeFunc decodes a picture. flaw is a warning about damage that it has concealed.
type decodeFunc func() (m image.Image, flaw string, err error)

func decodeWith(decode func(io.Reader) (image.Image, error), file *io.SectionReader) decodeFunc {
	return func() (image.Image, string, error) {
		m, err := decode(bufio.NewReader(whole(file)))
		return m, "", err
	}
}

// describeDecoded describes a picture as native pixels, with its file in the private block. The
// picture is stretched to the size of r, and then turned.
func describeDecoded(d *dicom.Dataset, r raster, turn orientation, decode decodeFunc) content {
	size := image.Pt(r.columns, r.rows)
	if r.samples == 3 && r.columns*r.rows > deepPixelsMax {
		r.bits = 8
	}
	if turn.swapsSides() {
		r.columns, r.rows = r.rows, r.columns
	}
	describeCapture(d, r, "RGB")
	return content{
		class: secondaryCapture, syntax: dicom.ExplicitVRLittleEndian, modality: "OT", place: InPrivate,
		pixelBytes: r.bytes(),
		pixels: func() (io.Reader, string, error) {
			decoded, flaw, err := decode()
			picture, ok := decoded.(pixelSource)
			if err != nil || !ok {
				return nil, "", errors.Join(ErrDamaged, err)
			}
			if from := decoded.Bounds().Size(); from != size {
				picture = &stretched{picture, from, size}
			}
			return &rowReader{picture: picture, raster: r, turn: turn}, flaw, nil
		},
	}
}

// pixelSource is the part of a picture that a rowReader needs.
type pixelSource interface {
	RGBA64At(x, y int) color.RGBA64
}

// stretched repeats rows or columns of a picture.
type stretched struct {
	picture  pixelSource
	from, to image.Point
}

func (s *stretched) RGBA64At(x, y int) color.RGBA64 {
	return s.picture.RGBA64At(x*s.from.X/s.to.X, y*s.from.Y/s.to.Y)
}

// rowReader reads a picture as native Pixel Data. Transparent parts lie on white.
type rowReader struct {
	picture pixelSource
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
	if gray, ok := r.picture.(*image.Gray); ok && r.turn == upright && r.samples*r.bits == 8 {
		r.unread = gray.Pix[r.y*gray.Stride:][:r.columns]
		r.y++
		return
	}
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
