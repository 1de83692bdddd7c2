package dicomsvc

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"osteon/dicomsvc/dicom"
	"osteon/raft/catalog"
)

// valuesOf encodes the attributes that a correction sets at a level.
func valuesOf(level catalog.Level, values map[string]string) ([]byte, error) {
	if len(values) == 0 {
		return nil, fmt.Errorf("%w: name the attributes to correct", ErrMalformed)
	}
	set := &dicom.Dataset{}
	if err := setValues(set, level, values); err != nil {
		return nil, err
	}
	return set.Encode(nil, dicom.ExplicitVRLittleEndian)
}

// setValues sets attributes by keyword. Its errors name the attribute, never the value.
func setValues(set *dicom.Dataset, level catalog.Level, values map[string]string) error {
	for _, keyword := range slices.Sorted(maps.Keys(values)) {
		tag, ok := dicom.LookupKeyword(keyword)
		if !ok {
			return fmt.Errorf("%w: %.64q is no attribute; write it as PS3.6 does, for instance PatientName", ErrMalformed, keyword)
		}
		at := catalog.Level(dicom.CorrectableLevel(tag))
		if at == 0 || dicom.VROf(tag) == dicom.SQ {
			return fmt.Errorf("%w: %s cannot be corrected: it names something, or belongs to single instances", ErrMalformed, keyword)
		}
		if at != level {
			return fmt.Errorf("%w: %s belongs to the level %v", ErrMalformed, keyword, at)
		}
		var list []string
		if value := values[keyword]; value != "" {
			list = strings.Split(value, `\`)
		}
		for _, value := range list {
			if want := wrongValue(dicom.VROf(tag), value); want != "" {
				return fmt.Errorf("%w: %s: want %s", ErrMalformed, keyword, want)
			}
		}
		set.SetStrings(tag, list...)
	}
	return nil
}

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
			if want := wrongValue(vr, value); value != "" && want != "" {
				return &AttributeFault{Tag: el.Tag, Text: el.Tag.Keyword() + " is not " + want}
			}
		}
	}
	return nil
}
