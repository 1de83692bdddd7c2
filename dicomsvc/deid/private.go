package deid

import (
	"slices"
	"strconv"

	"osteon/dicomsvc/dicom"
)

// safePrivate lists private attributes that hold only numbers or terms needed for SUV, diffusion
// and table motion. It is a short list, and not all of PS3.15 table E.3.10-1.
var safePrivate = map[string][]dicom.Tag{
	"Philips PET Private Group": {0x70530000, 0x70530009},
	"Philips Imaging DD 001":    {0x20010003, 0x20010004},
	"Philips MR Imaging DD 001": {0x2005000D, 0x2005000E, 0x200500B0, 0x200500B1, 0x200500B2},
	"GEMS_ACQU_01":              {0x00190023, 0x00190024, 0x00190027, 0x001900BB, 0x001900BC, 0x001900BD},
	"GEMS_PARM_01":              {0x00430027, 0x00430039},
	"SIEMENS MR HEADER":         {0x0019000A, 0x0019000C, 0x0019000D, 0x0019000E, 0x00190027, 0x00190029},
}

// privateToKeep returns the private elements of d that stay, with their creators.
func (w *walk) privateToKeep(d *dicom.Dataset) map[dicom.Tag]bool {
	safe := w.options&optSafePrivate != 0
	if !safe && len(w.exceptions) == 0 {
		return nil
	}
	if declarations := dicom.ItemsOf(d, dicom.PrivateDataElementCharacteristicsSequence); safe && w.declared == nil {
		w.declared = declaredSafe(declarations) // the first data set of a walk is the header
	}
	keep := map[dicom.Tag]bool{}
	for i := range d.Elements {
		tag := d.Elements[i].Tag
		if !tag.IsPrivate() || tag.Element() < 0x1000 {
			continue
		}
		block := dicom.NewTag(tag.Group(), tag.Element()>>8)
		creator := d.Get(block)
		if creator == nil {
			continue
		}
		a := privateAttribute(tag, text(creator))
		stays := safe && (slices.Contains(safePrivate[a.creator], a.tag) || w.declared[a] || w.declared[wholeBlock(a)])
		if e, ok := w.exceptions[a]; ok {
			stays = e.Action == Keep
		}
		if stays {
			keep[tag], keep[block] = true, true
		}
	}
	return keep
}

// wholeBlock returns the key that stands for all attributes in the block of a.
func wholeBlock(a attribute) attribute { return attribute{a.tag | 0xFFFF, a.creator} }

// declaredSafe returns the private attributes that the object itself declares free of identifying
// information (PS3.3 §C.12.1).
func declaredSafe(declarations []*dicom.Dataset) map[attribute]bool {
	safe := map[attribute]bool{}
	for _, item := range declarations {
		group, _ := item.Int(dicom.PrivateGroupReference)
		a := attribute{dicom.NewTag(uint16(group), 0), item.String(dicom.PrivateCreatorReference)}
		switch item.String(dicom.BlockIdentifyingInformationStatus) {
		case "SAFE":
			safe[wholeBlock(a)] = true
		case "MIXED":
			for _, element := range item.Strings(dicom.NonidentifyingPrivateElements) {
				if n, err := strconv.ParseUint(element, 10, 8); err == nil {
					safe[attribute{a.tag | dicom.Tag(n), a.creator}] = true
				}
			}
		}
	}
	return safe
}
