package pixel

import (
	"strings"

	"osteon/dicomsvc/dicom"
)

// monochrome returns the painter of frame i of a monochrome image. With a supplemental palette (PS3.3
// §C.8.16.2.1.1.1), stored values from the palette's first value up are colours; lower ones are gray.
func (im *Image) monochrome(f *rows, i int, w *Window) (*painter, error) {
	coloured, err := im.supplemented(i)
	if err != nil {
		return nil, err
	}
	if !coloured {
		return im.gray(f, i, w)
	}
	colours, err := im.palette()
	if err != nil {
		return nil, err
	}
	first, padding := colours[0].first, im.padding()
	f.ignored = func(v int32) bool { return int(v) >= first || padding(v) }
	gray, err := im.gray(f, i, w)
	if err != nil {
		return nil, err
	}
	grays := make([]uint8, f.Format.Columns)
	return &painter{channels: 3, samples: func(to []uint8, from []int32) {
		gray.samples(grays[:len(from)], from)
		colours.paint(to, from)
		for x, v := range from {
			if int(v) < first {
				to[3*x], to[3*x+1], to[3*x+2] = grays[x], grays[x], grays[x]
			}
		}
	}}, nil
}

// supplemented reports whether frame i is shown with a supplemental palette.
func (im *Image) supplemented(i int) (bool, error) {
	descriptor := im.header.Get(dicom.RedPaletteColorLookupTableDescriptor)
	hasData := im.header.Has(dicom.RedPaletteColorLookupTableData) || im.header.Has(dicom.SegmentedRedPaletteColorLookupTableData)
	if descriptor == nil || len(descriptor.Value) < 6 || !hasData || im.floatBytes > 0 {
		return false, nil
	}
	switch strings.ToUpper(im.header.String(dicom.PixelPresentation)) {
	case "COLOR":
		return true, nil
	case "": // a palette that leaves no gray values is a leftover of a conversion
		return describedTable(descriptor, im.Format.Signed).first > 0, nil
	case "MIXED":
		if err := im.loadGroups(i); err != nil {
			return false, err
		}
		for _, frameType := range []dicom.Tag{dicom.MRImageFrameTypeSequence, dicom.CTImageFrameTypeSequence} {
			if strings.EqualFold(im.group(i, frameType).String(dicom.PixelPresentation), "MONOCHROME") {
				return false, nil
			}
		}
		return true, nil
	}
	return false, nil
}
