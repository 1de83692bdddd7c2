package layout

import "osteon/dicomsvc/dicom"

// A Frame holds the attributes of one frame.
type Frame struct {
	header *dicom.Dataset
	own    *dicom.Dataset // the per-frame functional groups, or nil
	index  int
}

// FrameOf returns frame i, from 0. It reads streamed functional groups through from.
func FrameOf(header *dicom.Dataset, i int, from dicom.Sections) (f Frame, err error) {
	f = Frame{header: header, index: i}
	if el := header.Get(dicom.PerFrameFunctionalGroupsSequence); el != nil {
		f.own, err = header.ItemAt(el, i, from)
	}
	return f, err
}

// group returns the item of a functional group macro (PS3.3 §C.7.6.16), or else the header.
func (f Frame) group(macro dicom.Tag) *dicom.Dataset {
	shared := first(f.header, dicom.SharedFunctionalGroupsSequence)
	for _, groups := range []*dicom.Dataset{f.own, shared} {
		if list := items(groups, macro); len(list) > 0 {
			return list[0]
		}
	}
	return f.header
}

func items(d *dicom.Dataset, tag dicom.Tag) []*dicom.Dataset {
	if d == nil || d.Get(tag) == nil {
		return nil
	}
	return d.Get(tag).Items
}

// first returns the first item of a sequence, or an empty data set.
func first(d *dicom.Dataset, tag dicom.Tag) *dicom.Dataset {
	if list := items(d, tag); len(list) > 0 {
		return list[0]
	}
	return &dicom.Dataset{}
}

// decimals returns nil unless all values of the attribute are numbers.
func decimals(d *dicom.Dataset, tag dicom.Tag) (values []float64) {
	for _, s := range d.Strings(tag) {
		v, ok := dicom.ParseDecimal(s)
		if !ok {
			return nil
		}
		values = append(values, v)
	}
	return values
}
