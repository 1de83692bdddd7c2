package typed

import (
	"errors"
	"fmt"
	"regexp"
	"strings"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/parse"
	"osteon/node/config"
)

// timeRange matches a DICOM time or range of times.
var timeRange = regexp.MustCompile(`^(([01]\d|2[0-3])([0-5]\d([0-6]\d(\.\d{1,6})?)?)?)?(-(([01]\d|2[0-3])([0-5]\d([0-6]\d(\.\d{1,6})?)?)?)?)?$`)

// Key reads a typed KEYWORD=VALUE into a matching key of a C-FIND. Backslashes separate several
// values. A key without a value has none.
func Key(text string) (tag dicom.Tag, values []string, err error) {
	keyword, value, _ := strings.Cut(text, "=")
	keyword = parse.Trim(keyword)
	tag, known := dicom.LookupKeyword(keyword)
	if !known || dicom.VROf(tag) == dicom.SQ {
		return tag, nil, fmt.Errorf("%.40q is not an attribute to search by: want KEYWORD=VALUE with a keyword of PS3.6", keyword)
	}
	if value == "" {
		return tag, nil, nil
	}
	for _, v := range strings.Split(value, `\`) {
		clean, err := parseKeyValue(tag, parse.Trim(v))
		if err != nil {
			return tag, nil, fmt.Errorf("%s: %w", keyword, err)
		}
		values = append(values, clean...)
	}
	return tag, values, nil
}

func parseKeyValue(tag dicom.Tag, v string) (values []string, err error) {
	switch vr, isPattern := dicom.VROf(tag), strings.ContainsAny(v, "*?"); {
	case v == "" && tag != dicom.SpecificCharacterSet:
		err = errors.New("the value is blank, and would match every study")
	case v == "*":
	case vr == dicom.DA:
		v, err = parse.DateRange(v)
	case vr == dicom.TM:
		if v = strings.ReplaceAll(v, ":", ""); v == "-" || !timeRange.MatchString(v) {
			err = fmt.Errorf("%.40q is not a time or range of times: want HHMMSS or HHMMSS-HHMMSS", v)
		}
	case vr == dicom.UI && !isPattern:
		v, err = parse.UID(v)
	case (tag == dicom.Modality || tag == dicom.ModalitiesInStudy) && !isPattern:
		return parse.Modalities(v)
	}
	return []string{v}, err
}

// CleanViews rewrites the keys of new views in the form in which they are matched. A view grants
// access, so a date must be typed in DICOM's own form, which has one reading.
func CleanViews(views []config.AEView) error {
	for _, view := range views {
		for i, text := range view.Keys {
			_, typed, _ := strings.Cut(text, "=")
			if _, err := config.ParseViewKeys([]string{parse.Trim(text)}); err != nil {
				continue // AE.record reports this fault with all others
			}
			tag, values, err := Key(text)
			if err != nil {
				return err
			}
			clean := strings.Join(values, `\`)
			if dicom.VROf(tag) == dicom.DA && clean != parse.Trim(typed) {
				return fmt.Errorf("%s: %.40q is not a DICOM date or range of dates: write %s", tag.Keyword(), typed, clean)
			}
			view.Keys[i] = tag.Keyword() + "=" + clean
		}
	}
	return nil
}
