package curate

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/parse"
	"osteon/dicomsvc/status"
	"osteon/dicomsvc/transform"
	"osteon/raft/catalog"
)

// multiValued names the attributes of patients, studies and series that may have several values.
var multiValued = strings.Fields(`
	AdmittingDiagnosesDescription Allergies ConsultingPhysicianName DeidentificationMethod MedicalAlerts
	NameOfPhysiciansReadingStudy OperatorsName OtherPatientIDs OtherPatientNames OtherStudyNumbers
	PatientTelephoneNumbers PerformingPhysicianName PhysiciansOfRecord ReferringPhysicianTelephoneNumbers
	SoftwareVersions`)

// earliestYear lies before the birth of every patient who had an X-ray.
const earliestYear = 1800

// cleanValues returns the typed values of a correction in their DICOM form, and refuses implausible
// ones. Its errors name the attribute, never the value.
func cleanValues(values map[string]string, now time.Time) (map[string]string, error) {
	clean := make(map[string]string, len(values))
	for _, typed := range slices.Sorted(maps.Keys(values)) {
		keyword, value := parse.Trim(typed), parse.Trim(values[typed])
		if tag, known := dicom.LookupKeyword(keyword); known && value != "" {
			var err error
			if value, err = cleanValue(tag, value, now); err != nil {
				return nil, fmt.Errorf("%w: %s: %w", status.ErrMalformed, keyword, err)
			}
		}
		if first, ok := clean[keyword]; ok && first != value {
			return nil, fmt.Errorf("%w: %.64q is given twice with different values", status.ErrMalformed, keyword)
		}
		clean[keyword] = value
	}
	return clean, nil
}

var timeWithColons = regexp.MustCompile(`^\d\d:\d\d(:\d\d(\.\d+)?)?$`)

func cleanValue(tag dicom.Tag, value string, now time.Time) (string, error) {
	vr := dicom.VROf(tag)
	if vr == dicom.LT || vr == dicom.ST || vr == dicom.UT { // here a backslash is text
		return value, nil
	}
	if strings.Contains(value, `\`) && !slices.Contains(multiValued, tag.Keyword()) {
		return "", errors.New("enter one value: DICOM reads a backslash as the start of a second value, so use / instead")
	}
	switch vr {
	case dicom.DA:
		return cleanDate(value, now)
	case dicom.TM:
		if timeWithColons.MatchString(value) {
			value = strings.ReplaceAll(value, ":", "")
		}
	case dicom.DS:
		number, err := parse.Decimal(value)
		if err != nil || number < 0 || strings.Trim(value, "0123456789.,+-eE") != "" {
			return "", errors.New("enter a number such as 72.5: not negative, with a decimal point, without a unit")
		}
		value = strings.Replace(value, ",", ".", 1)
	case dicom.CS, dicom.AS:
		value = strings.ToUpper(value)
	}
	switch {
	case tag == dicom.PatientSex && !slices.Contains([]string{"M", "F", "O"}, value):
		return "", errors.New("enter M (male), F (female), O (other), or nothing if it is unknown")
	case tag == dicom.Modality && parse.CheckModality(value) != nil && len(parse.MeantModalities(value)) > 0:
		return "", errors.New("enter one DICOM modality code, such as CT, MR or MG")
	}
	return value, nil
}

func cleanDate(value string, now time.Time) (string, error) {
	date, err := parse.Date(value)
	switch {
	case err != nil:
		return "", errors.New("enter a date as YYYYMMDD or YYYY-MM-DD; with the year last, day and month can be ambiguous")
	case date.After(now.AddDate(0, 0, 1)): // another time zone may be a day ahead
		return "", errors.New("the date is in the future: check the year")
	case date.Year() < earliestYear:
		return "", fmt.Errorf("the date is before %d: check the year", earliestYear)
	}
	return date.Format(dicomDate), nil
}

// valuesOf encodes the attributes that a correction sets at a level.
func valuesOf(level catalog.Level, values map[string]string) ([]byte, error) {
	if len(values) == 0 {
		return nil, fmt.Errorf("%w: name the attributes to correct", status.ErrMalformed)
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
			return fmt.Errorf("%w: %.64q is not a DICOM attribute; use a keyword such as PatientName", status.ErrMalformed, keyword)
		}
		at := catalog.Level(dicom.CorrectableLevel(tag))
		if at == 0 || dicom.VROf(tag) == dicom.SQ {
			return fmt.Errorf("%w: %s cannot be corrected: it is an identifier, or an attribute of single instances", status.ErrMalformed, keyword)
		}
		if at != level {
			return fmt.Errorf("%w: %s belongs to the level %v; correct it at that level", status.ErrMalformed, keyword, at)
		}
		var list []string
		if value := values[keyword]; value != "" {
			list = strings.Split(value, `\`)
		}
		for _, value := range list {
			if want := transform.WrongValue(dicom.VROf(tag), value); want != "" {
				return fmt.Errorf("%w: %s: enter %s", status.ErrMalformed, keyword, want)
			}
		}
		set.SetStrings(tag, list...)
	}
	return nil
}
