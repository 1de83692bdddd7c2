package deid

import (
	"strconv"

	"osteon/dicomsvc/dicom"
)

// A privateRule says what happens to a private element.
type privateRule struct {
	treatment treatment
	vr        dicom.VR // of a value that changes
	listed    bool     // safePrivate has decided
}

// privateToKeep returns the private elements of d that stay, with their creators.
func (w *walk) privateToKeep(d *dicom.Dataset) map[dicom.Tag]privateRule {
	safe := w.options&optSafePrivate != 0
	if !safe && len(w.exceptions) == 0 {
		return nil
	}
	if declarations := dicom.ItemsOf(d, dicom.PrivateDataElementCharacteristicsSequence); safe && w.declared == nil {
		w.declared = declaredSafe(declarations) // the first data set of a walk is the header
	}
	keep := map[dicom.Tag]privateRule{}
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
		if rule := w.privateRuleOf(privateAttribute(tag, text(creator))); rule.treatment != removed {
			keep[tag], keep[block] = rule, privateRule{treatment: kept}
		}
	}
	return keep
}

// privateRuleOf decides about a private attribute. A listed UID or date follows the same options as
// a public one, so that the two still agree.
func (w *walk) privateRuleOf(a attribute) privateRule {
	if e, ok := w.exceptions[a]; ok {
		return privateRule{treatment: e.Action.treatment()}
	}
	switch vr, listed := safePrivate[a]; {
	case w.options&optSafePrivate == 0:
	case vr == dicom.UI:
		return privateRule{mapped, vr, listed}
	case vr == dicom.DT && w.options&optShiftedDates != 0:
		return privateRule{shifted, vr, listed}
	case vr == dicom.DT && w.options&optFullDates == 0:
	case listed, w.declared[a], w.declared[wholeBlock(a)]:
		return privateRule{treatment: kept, listed: listed}
	}
	return privateRule{treatment: removed}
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
