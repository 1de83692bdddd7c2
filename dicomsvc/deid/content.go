package deid

import (
	"slices"
	"strconv"

	"osteon/dicomsvc/dicom"
)

// This file treats the content items that describe the patient like their twins in the header
// (PS3.15 §E.3.4 and §E.3.7). Such an item loses its value and keeps its place, because other items
// refer to it by its position.

// twins has the attribute for each concept name, by its scheme and its code.
var twins = func() map[string]dicom.Tag {
	all := map[string]dicom.Tag{}
	for tag, codes := range map[dicom.Tag][]string{
		dicom.PatientBirthDate: {"DCM 121031", "LN 21112-8", "SCT 184099003"},
		dicom.PatientAge:       {"DCM 121033", "LN 30525-0", "LN 29553-5", "LN 21612-7", "SCT 424144002", "SCT 397669002"},
		dicom.PatientSex:       {"DCM 121032", "LN 46098-0", "LN 76689-9", "LN 76691-5", "SCT 263495000", "SCT 184100006", "SCT 734000001"},
		dicom.PatientWeight:    {"LN 29463-7", "LN 3141-9", "SCT 27113001"},
		dicom.PatientSize:      {"LN 8302-2", "LN 3137-7", "SCT 50373000"},
		dicom.EthnicGroup:      {"SCT 415229000", "SRT S-0004D", "SCT 372148003", "SCT 103579009", "LN 32624-9", "LN 69490-1"},
		dicom.SmokingStatus:    {"LN 72166-2", "SCT 365981007"},
		dicom.PregnancyStatus:  {"DCM 111532", "LN 82810-3", "SCT 364320009"},
	} {
		for _, code := range codes {
			all[code] = tag
		}
	}
	return all
}()

// perYear has the units of age.
var perYear = map[string]float64{"a": 1, "mo": 12, "wk": 52.18, "d": 365.25, "h": 365.25 * 24, "min": 365.25 * 24 * 60}

func codeOf(d *dicom.Dataset, sequence dicom.Tag) (scheme, value string) {
	for _, item := range dicom.ItemsOf(d, sequence) {
		return item.String(dicom.CodingSchemeDesignator), item.String(dicom.CodeValue)
	}
	return "", ""
}

// hidesValueOf reports whether d is a content item whose value must go. It lowers a high age that may stay.
// A number of years that equals the patient's age counts as that age, whatever its concept is.
func (w *walk) hidesValueOf(d *dicom.Dataset) bool {
	if !d.Has(dicom.ConceptNameCodeSequence) {
		return false
	}
	scheme, code := codeOf(d, dicom.ConceptNameCodeSequence)
	twin := twins[scheme+" "+code]
	for _, number := range append([]*dicom.Dataset{d}, dicom.ItemsOf(d, dicom.MeasuredValueSequence)...) {
		_, unit := codeOf(number, dicom.MeasurementUnitsCodeSequence)
		value, err := strconv.ParseFloat(number.String(dicom.NumericValue), 64)
		if err == nil && unit == "a" && slices.Contains(w.ages, int(value)) {
			twin = dicom.PatientAge
		}
		if limit := ageYearsMax * max(1, perYear[unit]); err == nil && twin == dicom.PatientAge && value > limit {
			number.SetStrings(dicom.NumericValue, strconv.Itoa(int(limit)))
			for _, tag := range exactValues {
				number.Remove(tag)
			}
		}
	}
	return twin != 0 && w.treatmentOf(twin, vrOf(twin), place{}) != kept
}

// exactValues repeat a Numeric Value.
var exactValues = []dicom.Tag{dicom.FloatingPointValue, dicom.RationalNumeratorValue, dicom.RationalDenominatorValue}

// hideValue replaces el if it is the value of a content item, and returns what is still to be done with it.
func hideValue(el *dicom.Element, vr dicom.VR, t treatment) treatment {
	switch el.Tag {
	case dicom.MeasuredValueSequence:
		return emptied
	case dicom.ConceptCodeSequence:
		unknown := dicom.ItemWith(dicom.CodeValue, "261665006", dicom.CodingSchemeDesignator, "SCT", dicom.CodeMeaning, "Unknown")
		*el = dicom.Element{Tag: el.Tag, VR: dicom.SQ, Items: []*dicom.Dataset{unknown}}
		return kept
	case dicom.Date, dicom.DateTime, dicom.NumericValue, dicom.TextValue:
		setText(el, vr, dummyOf(vr))
		return kept
	}
	if slices.Contains(exactValues, el.Tag) {
		return removed
	}
	return t
}
