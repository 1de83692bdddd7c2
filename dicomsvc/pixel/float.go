package pixel

import (
	"encoding/binary"
	"fmt"
	"math"

	"osteon/dicomsvc/dicom"
)

var errFloat = fmt.Errorf("%w: floating point pixels", ErrUnsupportedSyntax)

// floatBytes returns the size of a floating point pixel (PS3.3 §C.7.6.24, §C.7.6.25), or 0.
func floatBytes(header *dicom.Dataset) int {
	switch {
	case header.Get(dicom.FloatPixelData) != nil:
		return 4
	case header.Get(dicom.DoubleFloatPixelData) != nil:
		return 8
	}
	return 0
}

// floatRows returns the rows of a floating point frame. A double does not fit a sample, so each
// sample is the position of its pixel, and rows.float looks the value up.
func (im *Image) floatRows(data []byte) (*rows, error) {
	f, size := im.Format, im.floatBytes
	if len(data) < f.SamplesPerFrame()*size {
		return nil, fmt.Errorf("%w: a frame of %d bytes in %d", ErrMalformed, f.SamplesPerFrame()*size, len(data))
	}
	if im.big {
		data = swapped(data, size)
	}
	value := func(at int32) float64 {
		return float64(math.Float32frombits(binary.LittleEndian.Uint32(data[4*int(at):])))
	}
	from, to := floats(im.header, dicom.FloatPixelPaddingValue), floats(im.header, dicom.FloatPixelPaddingRangeLimit)
	if size == 8 {
		value = func(at int32) float64 { return math.Float64frombits(binary.LittleEndian.Uint64(data[8*int(at):])) }
		from, to = floats(im.header, dicom.DoubleFloatPixelPaddingValue), floats(im.header, dicom.DoubleFloatPixelPaddingRangeLimit)
	}
	low, high := math.Inf(1), math.Inf(-1) // of the padding
	for _, v := range append(from, to...) {
		if size == 4 {
			v = float64(float32(v)) // the attribute was read as the shortest decimal of a float32
		}
		low, high = min(low, v), max(high, v)
	}
	row := make([]int32, f.Columns)
	return &rows{
		Format: f,
		float:  value,
		row: func(y int) []int32 {
			for x := range row {
				row[x] = int32(y*f.Columns + x)
			}
			return row
		},
		ignored: func(at int32) bool {
			v := value(at)
			return math.IsInf(v, 0) || v >= low && v <= high
		},
	}, nil
}
