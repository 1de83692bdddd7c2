package deid

import (
	"bytes"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"osteon/dicomsvc/dicom"
)

// markers finds what markerFor plants. A text marker names its attribute.
var markers = regexp.MustCompile(`MARK[0-9A-F]*|1\.9\.8\.7\.6|19870605|134759|087Y|8765\.432|\xAB\xCD\xAB`)

func markerFor(tag dicom.Tag, vr dicom.VR) string {
	switch vr {
	case dicom.UI:
		return fmt.Sprintf("1.9.8.7.6.%d", tag)
	case dicom.DA:
		return "19870605"
	case dicom.DT:
		return "19870605134759"
	case dicom.TM:
		return "134759"
	case dicom.AS:
		return "087Y"
	case dicom.DS, dicom.IS:
		return "8765.432"
	}
	if vr.IsString() {
		return "MARK" + tag.Hex()
	}
	return strings.Repeat("\xAB\xCD", 4)
}

// marked returns a data set with a marker in every attribute of the table, and in private elements,
// an overlay and a curve. Each sequence of the table holds a copy of inner.
func marked(inner *dicom.Dataset) *dicom.Dataset {
	d := new(dicom.Dataset)
	for tag := range table {
		if vr := vrOf(tag); vr == dicom.SQ {
			dicom.SetItems(d, tag, inner.Clone())
		} else if tag.Group() > 2 {
			put(d, tag, vr, markerFor(tag, vr))
		}
	}
	for _, tag := range []dicom.Tag{
		0x00090010, 0x00091001, 0x7FE10010, 0x7FE11001, 0x60023000, 0x60024000, 0x60001500, 0x50023000, 0x0018FFF0,
		dicom.TextValue, dicom.UnformattedTextValue, dicom.RetrieveURL, dicom.EvaluatorName, dicom.TrackingID,
		dicom.SOPInstanceUIDOfConcatenationSource, dicom.ExpiryDate,
	} {
		put(d, tag, dicom.VROf(tag), markerFor(tag, dicom.VROf(tag)))
	}
	dicom.SetItems(d, 0x00091002, inner.Clone())
	return d
}

func leaf() *dicom.Dataset {
	return dicom.ItemWith(dicom.PatientName, "MARKED", dicom.ReferencedSOPInstanceUID, "1.9.8.7.6", dicom.TextValue, "MARK", dicom.Date, "19870605")
}

// nested puts item at the given depth, inside sequences that the profile keeps.
func nested(item *dicom.Dataset, depth int) *dicom.Dataset {
	carriers := []dicom.Tag{dicom.ReferencedSeriesSequence, dicom.ContentSequence, dicom.SourceImageSequence}
	for i := range depth {
		outer := new(dicom.Dataset)
		dicom.SetItems(outer, carriers[i%len(carriers)], item)
		item = outer
	}
	return item
}

func wantNoMarker(t *testing.T, what string, o object) object {
	t.Helper()
	file, err := clean(t, cleaner(Profile{}), o, "")
	if err != nil {
		t.Fatalf("%s: %v", what, err)
	}
	if found := markers.FindAll(file, 10); found != nil {
		t.Errorf("%s: the output holds %q", what, found)
	}
	return fromFile(file)
}

func TestNoMarkerSurvivesAtAnyDepth(t *testing.T) {
	t.Parallel()
	all := marked(leaf())
	for depth := range 64 {
		syntaxes := []string{explicit, implicit, dicom.ExplicitVRBigEndian}
		d := nested(all.Clone(), depth)
		d.SetStrings(dicom.SOPClassUID, ctClass)
		d.Remove(dicom.EncapsulatedDocument) // it would hold the object back
		if depth > 3 {
			syntaxes = syntaxes[depth%3:][:1]
		}
		for _, syntax := range syntaxes {
			o := encoded(d, syntax)
			if depth == 0 && len(markers.FindAll(o.body, -1)) < len(table) {
				t.Fatalf("the input in %s holds too few markers", syntax)
			}
			out := wantNoMarker(t, fmt.Sprintf("depth %d in %s", depth, syntax), o)
			if !bytes.Contains(out.body, []byte("ANONYMIZED")) {
				t.Errorf("depth %d in %s: the sequences that should stay were dropped", depth, syntax)
			}
		}
	}
}

func TestNoMarkerSurvivesInOddEncodings(t *testing.T) {
	t.Parallel()
	inner := new(dicom.Dataset)
	dicom.SetItems(inner, dicom.ReferencedSeriesSequence, marked(leaf()))
	items := string(encoded(inner, implicit).body[8:])
	for name, edit := range map[string]func(*dicom.Dataset){
		"a sequence as UN":           func(d *dicom.Dataset) { put(d, dicom.ReferencedSeriesSequence, dicom.UN, items) },
		"a sequence as OB":           func(d *dicom.Dataset) { put(d, dicom.ReferencedSeriesSequence, dicom.OB, items) },
		"a cut sequence as UN":       func(d *dicom.Dataset) { put(d, dicom.ReferencedSeriesSequence, dicom.UN, items[:len(items)/4*2]) },
		"an unknown sequence":        func(d *dicom.Dataset) { put(d, 0x0018FFF2, dicom.UN, items) },
		"text in place of items":     func(d *dicom.Dataset) { put(d, dicom.ReferencedSeriesSequence, dicom.LO, "MARK") },
		"items in place of text":     func(d *dicom.Dataset) { dicom.SetItems(d, dicom.Manufacturer, leaf()) },
		"a UID as text":              func(d *dicom.Dataset) { put(d, dicom.FrameOfReferenceUID, dicom.LO, "MARK") },
		"a date that is none":        func(d *dicom.Dataset) { put(d, dicom.ContentDate, dicom.DA, "MARK") },
		"text after a date":          func(d *dicom.Dataset) { put(d, dicom.DateTime, dicom.DT, "20200101MARK") },
		"trailing padding":           func(d *dicom.Dataset) { put(d, dicom.DataSetTrailingPadding, dicom.OB, "MARK") },
		"file meta in the data set":  func(d *dicom.Dataset) { put(d, dicom.SourceApplicationEntityTitle, dicom.AE, "MARK") },
		"text too long to be loaded": func(d *dicom.Dataset) { put(d, dicom.TextValue, dicom.UT, strings.Repeat("MARK", 1<<20+1)) },
		"an attribute twice": func(d *dicom.Dataset) {
			twice := dicom.Element{Tag: dicom.PatientName, VR: dicom.PN, Value: []byte("MARK")}
			d.Elements = append(d.Elements, twice, twice)
		},
		"elements after the pixels": func(d *dicom.Dataset) {
			put(d, dicom.PixelData, dicom.OW, "1234")
			put(d, 0x7FE10010, dicom.LO, "MARK")
			dicom.SetItems(d, dicom.DigitalSignaturesSequence, leaf())
		},
		"streamed frame groups": func(d *dicom.Dataset) {
			for range 300 {
				dicom.AddItem(d, dicom.PerFrameFunctionalGroupsSequence, nested(leaf(), 2))
			}
		},
	} {
		d := ct()
		edit(d)
		out := wantNoMarker(t, name, encoded(d, explicit)).set()
		for _, tag := range []dicom.Tag{dicom.PerFrameFunctionalGroupsSequence, dicom.PixelData} {
			if d.Has(tag) != out.Has(tag) || len(dicom.ItemsOf(d, tag)) != len(dicom.ItemsOf(out, tag)) {
				t.Errorf("%s: %v was lost", name, tag)
			}
		}
	}
}

// TestOptionsKeepTheirColumnsOnly compares every attribute with its row of the table.
func TestOptionsKeepTheirColumnsOnly(t *testing.T) {
	t.Parallel()
	before := marked(leaf())
	for i, o := range options {
		after := before.Clone()
		must(cleaner(Profile{Options: []Option{o.name}}).Attributes(after, PatientKey{}))
		for tag, r := range table {
			was, is := before.Get(tag), after.Get(tag)
			if was == nil || was.VR == dicom.SQ {
				continue
			}
			want := tag.Group() >= 8 && (r.keep&(1<<i) != 0 || o.name == RetainUIDs && r.basic != "X" && was.VR == dicom.UI) ||
				o.name == RetainModifiedDates && r.clean&optShiftedDates != 0 && (was.VR == dicom.TM || was.VR == dicom.SH)
			if got := is != nil && bytes.Equal(is.Value, was.Value); got != want {
				t.Errorf("%s: %s kept = %v, want %v", o.name, tag.Keyword(), got, want)
			}
			if r.keep&(1<<i) == 0 && r.clean&(1<<i) == 0 && tag.Keyword() != "" {
				if r.basic == "X" && is != nil && removedUnlessRequired(tag, place{}) == removed || r.basic == "Z" && is == nil || r.basic == "D" && (is == nil || is.IsEmpty()) {
					t.Errorf("%s: %s does not follow action %s", o.name, tag.Keyword(), r.basic)
				}
			}
		}
	}
}

// FuzzObject checks that any stored bytes give an error or a readable object without private
// elements and without the patient's name.
func FuzzObject(f *testing.F) {
	d := ct(dicom.PatientName, "MARK", dicom.ContentDate, "20200101")
	dicom.SetItems(d, dicom.ContentSequence, nested(leaf(), 2))
	put(d, dicom.PixelData, dicom.OW, "1234")
	syntaxes := []string{explicit, implicit, dicom.ExplicitVRBigEndian, dicom.JPEGBaseline8Bit}
	for i, syntax := range syntaxes {
		f.Add(encoded(d, syntax).body, uint8(i))
	}
	c := cleaner(Profile{Options: []Option{RetainModifiedDates}, Allow: []string{AllowPixels}})
	f.Fuzz(func(t *testing.T, body []byte, syntax uint8) {
		file, err := clean(t, c, object{syntaxes[int(syntax)%len(syntaxes)], body}, "")
		if err != nil {
			return
		}
		visit(fromFile(file).set(), func(el *dicom.Element) {
			if el.Tag.IsPrivate() || el.Tag == dicom.PatientName && bytes.Contains(el.Value, []byte("MARK")) {
				t.Errorf("%v survived", el.Tag)
			}
		})
	})
}
