package deid

import (
	"maps"
	"strings"
	"testing"

	"osteon/dicomsvc/dicom"
)

func TestDictionaryIsNotNewerThanTheTable(t *testing.T) {
	editions := map[int]string{5147: "2024e"} // by the number of keywords, which only grows
	n := len(maps.Collect(dicom.Keywords()))
	if edition, known := editions[n]; !known {
		t.Errorf("the dictionary now has %d keywords: enter its edition in this test", n)
	} else if edition > tableEdition {
		t.Errorf("the dictionary is of %s and table E.1-1 of %s: update the table", edition, tableEdition)
	}
}

func TestDeviceIDsAndWaveformLabelsAreRemoved(t *testing.T) {
	d := ct(dicom.SecondaryCaptureDeviceID, "MARK", dicom.HardcopyCreationDeviceID, "MARK")
	group := dicom.ItemWith(dicom.MultiplexGroupLabel, "MARK")
	dicom.SetItems(group, dicom.ChannelDefinitionSequence,
		dicom.ItemWith(dicom.ChannelLabel, "MARK", dicom.ChannelDerivationDescription, "MARK"))
	dicom.SetItems(d, dicom.WaveformSequence, group)
	dicom.SetItems(d, dicom.WaveformAnnotationSequence, dicom.ItemWith(dicom.CodeMeaning, "MARK"))
	wantNoMarker(t, "newer rows", encoded(d, explicit))
}

func TestPrivateValuesAgreeWithPublicOnes(t *testing.T) {
	const at, uid = "19870605134759.00", "1.9.8.7.6"
	d := ct(dicom.RadiopharmaceuticalStartDateTime, at, dicom.SeriesInstanceUID, uid)
	for tag, value := range map[dicom.Tag]string{
		0x00090010: "GEMS_PETD_01", 0x0009100D: at, 0x00091002: "MARK",
		0x00710011: "SIEMENS MED PT", 0x00711122: at, 0x0040A034: at,
		0x00990010: "NQHeader", 0x00991002: uid, 0x00E10010: "ELSCINT1", 0x00E11021: "412.5",
		0x20010010: "Philips Imaging DD 001", 0x2001107D: "MARK",
	} {
		put(d, tag, dicom.LO, value)
	}
	stack := dicom.ItemWith(dicom.PatientName, "MARK", dicom.Manufacturer, "in the stack")
	put(stack, dicom.PixelData, dicom.OW, "MARK")
	dicom.SetItems(d, 0x2001105F, stack)
	for _, syntax := range []string{explicit, implicit} {
		for _, option := range []Option{RetainModifiedDates, RetainFullDates, RetainUIDs} {
			o := cleaned(t, cleaner(Profile{Options: []Option{RetainSafePrivate, option}}), encoded(d, syntax))
			out := o.set()
			public := out.String(dicom.RadiopharmaceuticalStartDateTime)
			for tag, want := range map[dicom.Tag]string{
				0x0009100D: public, 0x00711122: public, 0x0040A034: public,
				0x00991002: out.String(dicom.SeriesInstanceUID), 0x00E11021: "412.5",
			} {
				if el := out.Get(tag); (el == nil) != (want == "") || el != nil && text(el) != want {
					t.Errorf("%s in %s: %v = %v, want %q", option, syntax, tag, el, want)
				}
			}
			if body := string(o.body); strings.Contains(body, "MARK") || !strings.Contains(body, "in the stack") {
				t.Errorf("%s in %s: a marker survived, or the sequence did not: %q", option, syntax, body)
			}
		}
	}
}

func TestAReplacementBeyondASCIIKeepsOtherTextReadable(t *testing.T) {
	const site = "Zürich 東"
	c := cleaner(Profile{Exceptions: []Exception{{Attribute: "InstitutionName", Action: Replace, Value: site}}})
	item, d := new(dicom.Dataset), ct(dicom.SpecificCharacterSet, "ISO_IR 144")
	for _, set := range []*dicom.Dataset{item, d} {
		put(set, dicom.InstitutionName, dicom.LO, "MARK")
		put(set, dicom.Manufacturer, dicom.LO, "\xB0\xB1")
	}
	hidden := new(dicom.Dataset)
	dicom.SetItems(hidden, dicom.ReferencedSeriesSequence, item.Clone())
	put(d, dicom.ReferencedSeriesSequence, dicom.OB, string(encoded(hidden, implicit).body[8:]))
	for range 300 { // so many items are streamed
		dicom.AddItem(d, dicom.PerFrameFunctionalGroupsSequence, item.Clone())
	}
	out := cleaned(t, c, encoded(d, explicit)).set()
	for i, set := range []*dicom.Dataset{
		out, dicom.ItemsOf(out, dicom.ReferencedSeriesSequence)[0],
		dicom.ItemsOf(out, dicom.PerFrameFunctionalGroupsSequence)[299],
	} {
		if got := set.String(dicom.InstitutionName) + set.String(dicom.Manufacturer); got != site+"АБ" {
			t.Errorf("data set %d reads %q", i, got)
		}
	}
}

var typedAttributes = []string{
	"0008,103e", "(0008, 103E)", "0x0008,0x103e", "0008|103e", "x0008103e",
	"seriesdescription", " Series Description", "SERIES_DESCRIPTION",
}

func TestTypedAttributes(t *testing.T) {
	check := func(typed string, want dicom.Tag) {
		if got, ok := (Exception{Attribute: typed}).Tag(); !ok || got != want {
			t.Errorf("%q = %v, want %v", typed, got, want)
		}
	}
	for _, typed := range typedAttributes {
		check(typed, dicom.SeriesDescription)
	}
	check("Patient's Sex", dicom.PatientSex)
	for keyword, tag := range dicom.Keywords() {
		check(strings.ToLower(keyword), tag)
	}
}

func FuzzTypedAttribute(f *testing.F) {
	for _, typed := range typedAttributes {
		f.Add(typed)
	}
	f.Fuzz(func(t *testing.T, typed string) {
		want, known := Exception{Attribute: typed}.Tag()
		if got, ok := (Exception{Attribute: " " + typed}).Tag(); got != want || ok != known {
			t.Errorf("%q names %v, and %v after a space", typed, want, got)
		}
	})
}
