package deid

import (
	"bytes"
	"testing"

	"osteon/dicomsvc/dicom"
)

// olga returns a header of a patient of 97 years.
func olga(pairs ...any) *dicom.Dataset {
	return ct(append([]any{
		dicom.SpecificCharacterSet, "ISO_IR 192", dicom.PatientName, "OKAPI-MÜLLER^OLGA^HU=山田^花子", dicom.PatientID, "0077881",
		dicom.PatientBirthDate, "19290607", dicom.StudyDate, "20260801", dicom.AccessionNumber, "A5531",
	}, pairs...)...)
}

func TestTextWithThePatientsOwnValuesIsBlanked(t *testing.T) {
	t.Parallel()
	c := cleaner(Profile{Exceptions: []Exception{{Attribute: "SeriesDescription", Action: Keep}}})
	known := dicom.ItemWith(dicom.PatientName, "MAIDEN^OLGA", dicom.PatientID, "W-6002")
	for text, stays := range map[string]bool{
		"Okapi liver": false, "liver_OKAPI01": false, "Olga's liver": false, "mueller": false, "Muller": false, "Hu": false, "山田様の肝臓": false,
		"ID77881": false, "a5531": false, "7.6.1929": false, "06/07/29": false, "1929-06-07": false, "June 7, 1929": false,
		"97yo": false, "Age: 97": false, "097Y": false, "Maiden": false, "w6002": false, "Former": false,
		"liver": true, "Okapisaurus": true, "Hund": true, "778812": true, "97 slices": true, "1929": true, "山": true,
	} {
		for _, charset := range []string{"ISO_IR 192", "GB18030"} {
			d := olga(dicom.SeriesDescription, text, dicom.RescaleType, "HU")
			dicom.SetItems(d, dicom.SegmentSequence, dicom.ItemWith(dicom.SegmentLabel, text))
			former := new(dicom.Dataset)
			dicom.SetItems(former, dicom.ModifiedAttributesSequence, dicom.ItemWith(dicom.PatientName, "FORMER"))
			dicom.SetItems(d, dicom.OriginalAttributesSequence, former)
			must(0, d.SetCharset(charset))
			out := must(c.Object(t.Context(), &memory{b: encoded(d, implicit).body}, Request{From: implicit, Known: []*dicom.Dataset{known}})).Header
			label := dicom.ItemsOf(out, dicom.SegmentSequence)[0].String(dicom.SegmentLabel)
			if (label == text) != stays || out.String(dicom.SeriesDescription) != label || out.String(dicom.RescaleType) != "HU" {
				t.Errorf("%q in %s becomes %q and %q, with the unit %q", text, charset, label, out.String(dicom.SeriesDescription), out.String(dicom.RescaleType))
			}
		}
	}
}

func TestAValueThatTheProfileKeepsIsNoClue(t *testing.T) {
	t.Parallel()
	d := olga(dicom.Manufacturer, "for 0077881", dicom.ManufacturerModelName, "for Olga")
	must(cleaner(Profile{Exceptions: []Exception{{Attribute: "PatientID", Action: Keep}}}).Header(d, PatientKey{}))
	if d.String(dicom.PatientID) != "0077881" || d.String(dicom.Manufacturer) != "for 0077881" || d.String(dicom.ManufacturerModelName) == "for Olga" {
		t.Errorf("got %q", encoded(d, explicit).body)
	}
}

func TestANameLeavesTheMakerAndOtherTermsAlone(t *testing.T) {
	t.Parallel()
	for _, maker := range []string{"Philips Medical Systems", "GE MEDICAL SYSTEMS"} {
		d := ct(dicom.PatientName, "GE^PHILIP^LONG", dicom.Manufacturer, maker, dicom.ImageType, `ORIGINAL\PRIMARY\LONG`)
		must(cleaner(Profile{}).Header(d, PatientKey{}))
		if types := d.Strings(dicom.ImageType); d.String(dicom.Manufacturer) != maker || len(types) != 3 || types[0] != "ORIGINAL" || types[2] == "LONG" {
			t.Errorf("got %q", encoded(d, explicit).body)
		}
	}
}

func code(scheme, value, meaning string) *dicom.Dataset {
	return dicom.ItemWith(dicom.CodeValue, value, dicom.CodingSchemeDesignator, scheme, dicom.CodeMeaning, meaning)
}

func numberItem(name *dicom.Dataset, value, unit string) *dicom.Dataset {
	item, number := dicom.ItemWith(dicom.ValueType, "NUM"), dicom.ItemWith(dicom.NumericValue, value)
	dicom.SetItems(number, dicom.MeasurementUnitsCodeSequence, code("UCUM", unit, unit))
	dicom.SetItems(item, dicom.ConceptNameCodeSequence, name)
	dicom.SetItems(item, dicom.MeasuredValueSequence, number)
	return item
}

func TestAReportLosesWhatItsHeaderLoses(t *testing.T) {
	t.Parallel()
	sex := dicom.ItemWith(dicom.ValueType, "CODE")
	dicom.SetItems(sex, dicom.ConceptNameCodeSequence, code("DCM", "121032", "Subject Sex"))
	dicom.SetItems(sex, dicom.ConceptCodeSequence, code("DCM", "F", "Female"))
	d := olga(dicom.SOPClassUID, storageRoot+"88.33")
	dicom.SetItems(d, dicom.ContentSequence, sex,
		numberItem(code("DCM", "121033", "Subject Age"), "1166", "mo"), numberItem(code("99VENDOR", "A1", "Years"), "97.1", "a"),
		numberItem(code("LN", "29463-7", "Patient Weight"), "58.5", "kg"), numberItem(code("LN", "18043-0", "Ejection Fraction"), "61.5", "%"))
	for option, want := range map[Option]map[string]bool{
		RetainFullDates:              {"Female": false, "1166": false, "1080": false, "97.1": false, "58.5": false, "61.5": true},
		RetainPatientCharacteristics: {"Female": true, "1166": false, "1080": true, "97.1": false, "58.5": true, "61.5": true},
	} {
		out := cleaned(t, cleaner(Profile{Options: []Option{option}}), encoded(d, explicit)).set()
		content := new(dicom.Dataset)
		content.Set(*out.Get(dicom.ContentSequence))
		for text, stays := range want {
			if bytes.Contains(encoded(content, explicit).body, []byte(text)) != stays || len(dicom.ItemsOf(out, dicom.ContentSequence)) != 5 {
				t.Errorf("with %s, %q stays: %t", option, text, !stays)
			}
		}
	}
}
