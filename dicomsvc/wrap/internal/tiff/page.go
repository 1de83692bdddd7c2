package tiff

import (
	"cmp"
	"fmt"
	"math"
	"slices"
)

// Values of Compression.
const (
	uncompressed = 1
	huffman      = 2
	group3       = 3
	group4       = 4
	lzwCoded     = 5
	oldJPEG      = 6
	newJPEG      = 7
	deflate      = 8
	packBits     = 32773
	oldDeflate   = 32946
)

// Values of PhotometricInterpretation.
const (
	whiteIsZero = 0
	blackIsZero = 1
	rgb         = 2
	paletted    = 3
	cmyk        = 5
	yCbCr       = 6
)

// channels has the number of samples that each colour model needs.
var channels = map[int]int{whiteIsZero: 1, blackIsZero: 1, rgb: 3, paletted: 1, cmyk: 4, yCbCr: 3}

// A Page is one picture of a file.
type Page struct {
	Width, Height int
	// Bits is the size of a stored sample.
	Bits int
	// Orientation has the meaning that it has in EXIF. Decode does not apply it.
	Orientation int

	file   *file
	fields directory

	compression, photometric, samples, planes int
	// A block is a strip or a tile.
	blockWidth, blockHeight int
	offsets, lengths        []int
}

func newPage(f *file, d directory) *Page {
	p := &Page{
		Width: d.first(tagWidth, 0), Height: d.first(tagLength, 0),
		Bits: d.first(tagBits, 1), Orientation: d.first(tagOrientation, 1),
		file: f, fields: d,
		compression: d.first(tagCompression, uncompressed),
		photometric: d.first(tagPhotometric, whiteIsZero),
		samples:     d.first(tagSamples, max(1, len(d[tagBits]))), planes: 1,
		offsets: d[tagStripOffsets], lengths: d[tagStripBytes],
	}
	if d[tagPhotometric] == nil && p.samples >= 3 {
		p.photometric = rgb
	} else if d[tagPhotometric] == nil && p.Bits > 1 {
		p.photometric = blackIsZero
	}
	if p.Orientation < 1 || p.Orientation > 8 {
		p.Orientation = 1
	}
	if d.first(tagPlanar, 1) == 2 {
		p.planes = p.samples
	}
	stripRows := min(cmp.Or(d.first(tagRowsPerStrip, 0), p.Height), p.Height)
	p.blockWidth, p.blockHeight = d.first(tagTileWidth, p.Width), d.first(tagTileLength, stripRows)
	if d[tagTileOffsets] != nil {
		p.offsets, p.lengths = d[tagTileOffsets], d[tagTileBytes]
	}
	if p.compression == oldJPEG {
		p.useJPEGStream()
	}
	return p
}

// useJPEGStream replaces the strips of an old-style JPEG page with the stream that contains them.
func (p *Page) useJPEGStream() {
	start, last := p.fields.first(tagJPEGStream, 0), min(len(p.offsets), len(p.lengths))-1
	if start == 0 || last < 0 || start > p.offsets[last] {
		return
	}
	p.offsets, p.lengths = []int{start}, []int{p.offsets[last] + p.lengths[last] - start}
	p.blockWidth, p.blockHeight = p.Width, p.Height
}

// IsGray reports whether the page has no colours.
func (p *Page) IsGray() bool { return p.photometric <= blackIsZero }

// GrayChannels returns how many gray pictures the page holds, as a microscope writes them. Decode
// returns only the first.
func (p *Page) GrayChannels() int {
	switch {
	case !p.IsGray():
		return 0
	case p.fields.first(tagExtraSamples, 0) != 0: // an alpha channel
		return p.samples - 1
	}
	return p.samples
}

// IsJPEG reports whether the page was compressed with JPEG, and so with loss.
func (p *Page) IsJPEG() bool { return p.compression == oldJPEG || p.compression == newJPEG }

// IsOldJPEG reports whether the page has the JPEG format that TIFF has withdrawn. Programs wrote
// it in many ways, so a failure of Decode does not prove that the page is damaged.
func (p *Page) IsOldJPEG() bool { return p.compression == oldJPEG }

func (p *Page) isFax() bool { return p.compression >= huffman && p.compression <= group4 }

func (p *Page) isReduced() bool { return p.fields.first(tagSubfileType, 0)&1 != 0 }

func (p *Page) isMask() bool { return p.fields.first(tagSubfileType, 0)&4 != 0 }

// SquareSize returns the size of the page in pixels that are about square. A standard fax has half
// as many rows as columns to the inch.
func (p *Page) SquareSize() (width, height int) {
	x, y := p.fields[tagXResolution], p.fields[tagYResolution]
	if len(x) != 2 || len(y) != 2 {
		return p.Width, p.Height
	}
	stretch := func(side int, by float64) int {
		if whole := math.Round(by); math.Abs(by/whole-1) < stretchTolerance {
			by = whole
		}
		if by > 1 && by <= stretchMax {
			return int(math.Round(float64(side) * by))
		}
		return side
	}
	ratio := float64(x[0]) / float64(x[1]) * float64(y[1]) / float64(y[0])
	return stretch(p.Width, 1/ratio), stretch(p.Height, ratio)
}

// Unsupported names the feature of the page that Decode cannot read, or returns "".
func (p *Page) Unsupported() string {
	d, colours := p.fields, channels[p.photometric]
	known := p.compression >= uncompressed && p.compression <= deflate ||
		p.compression == packBits || p.compression == oldDeflate
	switch {
	case p.isReduced() && d[tagSubIFDs] != nil:
		return "a camera's raw data"
	case !known:
		return fmt.Sprintf("compression %d", p.compression)
	case colours == 0, p.photometric == yCbCr && !p.IsJPEG():
		return fmt.Sprintf("colour model %d", p.photometric)
	case d.first(tagSampleFormat, 1) != 1, d.first(tagPredictor, 1) > 2:
		return "signed or floating point samples"
	case p.Bits < 1, p.Bits > 16, p.samples < colours, p.samples > samplesMax,
		slices.ContainsFunc(d[tagBits], func(bits int) bool { return bits != p.Bits }),
		p.isFax() && p.Bits*p.samples != 1:
		return fmt.Sprintf("%d samples of %d bits", p.samples, p.Bits)
	case p.IsJPEG() && (p.Bits != 8 || p.samples != p.planes && p.samples != 3),
		p.photometric == yCbCr && p.planes > 1, len(d[tagJPEGTables]) > jpegTablesBytesMax:
		return "this kind of JPEG"
	case p.photometric == paletted && len(d[tagColorMap]) != 3<<p.Bits:
		return "an incomplete palette"
	case !p.hasBlocks():
		return "this layout of strips or tiles"
	}
	return ""
}

// hasBlocks reports whether the listed blocks cover the page, and not much more.
func (p *Page) hasBlocks() bool {
	sides := []int{p.Width, p.Height, p.blockWidth, p.blockHeight}
	if slices.Min(sides) < 1 || slices.Max(sides) > sideMax {
		return false
	}
	return p.blocks()*p.planes <= min(len(p.offsets), len(p.lengths)) &&
		p.StoredPixels() <= 2*p.Width*p.Height+paddingPixelsMax
}

// StoredPixels is the area of a supported page with the padding of its strips or tiles.
func (p *Page) StoredPixels() int { return p.blocks() * p.blockWidth * p.blockHeight }

// blocks is the number of blocks in one plane.
func (p *Page) blocks() int { return divUp(p.Width, p.blockWidth) * divUp(p.Height, p.blockHeight) }

func divUp(a, b int) int { return (a + b - 1) / b }
