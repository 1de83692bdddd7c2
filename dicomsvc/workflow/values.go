package workflow

import (
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/transform"
)

// checkValues returns a fault for the first date, time or UID in set, its items included, that is none: nobody would find what is planned by it,
// and modalities refuse a whole answer for it.
func checkValues(set *dicom.Dataset) error {
	for i := range set.Elements {
		el := &set.Elements[i]
		for _, item := range el.Items {
			if err := checkValues(item); err != nil {
				return err
			}
		}
		vr := dicom.VROf(el.Tag)
		if vr != dicom.DA && vr != dicom.TM && vr != dicom.DT && vr != dicom.UI {
			continue
		}
		for _, value := range set.Strings(el.Tag) {
			if want := transform.WrongValue(vr, value); value != "" && want != "" {
				return &AttributeFault{Tag: el.Tag, Text: el.Tag.Keyword() + " is not " + want}
			}
		}
	}
	return nil
}
