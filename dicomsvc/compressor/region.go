package compressor

import (
	"osteon/dicomsvc/dicom"
	"osteon/erasure/compress"
	"osteon/erasure/compress/gradient"
)

// pixelRegion describes the pixel data at which the scanner's Header has stopped. It reports false
// if there are none. Pixels that the predictor cannot use get a region without a layout, so that
// a read of the header does not fetch them.
func pixelRegion(scanner *dicom.Scanner) (compress.Region, bool) {
	syntax := scanner.Syntax()
	pixels, ok := scanner.PixelsAhead()
	if !ok || syntax.Deflated || pixels.Length == 0 {
		return compress.Region{}, false
	}
	region := compress.Region{Offset: pixels.Offset, Length: pixels.Length}
	fragments := pixels.Length < 0
	if fragments && syntax.UID != dicom.EncapsulatedUncompressed {
		region.Opaque = true
		return region, true
	}
	header, _ := scanner.Header() // it has succeeded, or there would be no pixels ahead
	layout := layoutOf(header, pixels.FrameBits)
	if pixels.Tag != dicom.PixelData || !layout.Valid() {
		return region, true
	}
	region.Pixels = layout
	region.Pixels.BigEndian = syntax.HasBigEndianPixels() && region.Pixels.SampleBytes == 2
	if !fragments { // item headers lie between fragments
		region.FrameBytes = pixels.FrameBits / 8
	}
	return region, true
}

// layoutOf returns how the samples of a row lie in memory (PS3.3 C.7.6.3.1). The layout is not
// valid if the predictor cannot use it.
func layoutOf(header *dicom.Dataset, frameBits int64) gradient.Layout {
	if frameBits == 0 { // this also bounds the numbers below
		return gradient.Layout{}
	}
	rows, _ := header.Int(dicom.Rows)
	columns, _ := header.Int(dicom.Columns)
	bits, _ := header.Int(dicom.BitsAllocated)
	if bits != 8 && bits != 16 {
		return gradient.Layout{}
	}
	samples := int(frameBits / (int64(rows) * int64(columns) * int64(bits)))
	layout := gradient.Layout{SampleBytes: bits / 8, Samples: samples, RowBytes: columns * samples * bits / 8}
	declared, _ := header.Int(dicom.SamplesPerPixel)
	planar, _ := header.Int(dicom.PlanarConfiguration)
	switch {
	case declared == 3 && samples == 2:
		layout.Samples = 4 // two pixels share their chrominance: Y Y Cb Cr
	case planar == 1:
		layout.Samples, layout.RowBytes = 1, columns*bits/8
	}
	return layout
}
