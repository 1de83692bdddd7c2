package deid

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/transform"
	"osteon/raft/catalog"
)

// TestKeyedValuesNeverChange pins the derivation, because recipients keep these values.
func TestKeyedValuesNeverChange(t *testing.T) {
	t.Parallel()
	p := PatientKey{ID: "P1", Issuer: "A"}
	values := func(c *Cleaner) []string { return []string{c.UID("1.2.3"), c.Pseudonym(p), fmt.Sprint(c.Shift(p))} }
	c, other := cleaner(Profile{}), must(New(Basic(), bytes.Repeat([]byte{8}, KeyBytes)))
	if got, want := values(c), []string{"2.25.59732710253521629587385149367233945069", "ANONV6NWUS4QODB6C3UO", "-3557"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	for i, v := range values(other) {
		if v == values(c)[i] {
			t.Errorf("two projects share %s", v)
		}
	}
	seen := map[string]bool{}
	for _, p := range []PatientKey{p, {ID: "P1"}, {ID: "P1A"}, {Study: "1.2"}, {Study: "1.3"}} {
		if name := c.Pseudonym(p); seen[name] {
			t.Errorf("%v shares a pseudonym", p)
		} else {
			seen[name] = true
		}
	}
	if c.Pseudonym(p) != c.Pseudonym(PatientKey{"P1", "A", "1.2"}) {
		t.Error("the pseudonym of a patient with an ID depends on the study")
	}
	for uid, stays := range map[string]bool{"1.2.840.10008.1.4.1.1": true, ctClass: true, "1.2.840.10008.20200101.5": false} {
		if got := c.UID(uid); (got == uid) != stays || !dicom.ValidUID(got) {
			t.Errorf("UID(%s) = %s", uid, got)
		}
	}
}

func TestDatesAndDateTimesShiftTogether(t *testing.T) {
	t.Parallel()
	c, random := cleaner(Profile{Options: []Option{RetainModifiedDates}}), rand.New(rand.NewPCG(1, 2))
	for range 200 {
		id := fmt.Sprint(random.Int())
		scan := time.Unix(random.Int64N(2e9), 0).UTC()
		dose := scan.Add(-time.Duration(random.IntN(90000)) * time.Second)
		d := ct(dicom.PatientID, id, dicom.SeriesDate, scan.Format("20060102"), dicom.SeriesTime, scan.Format("150405"), dicom.PatientBirthDate, "19500101")
		dicom.SetItems(d, dicom.RadiopharmaceuticalInformationSequence, dicom.ItemWith(dicom.RadiopharmaceuticalStartDateTime, dose.Format("20060102150405.000-0700")))
		must(c.Header(d, PatientKey{}))
		newScan := must(time.Parse("20060102150405", d.String(dicom.SeriesDate)+d.String(dicom.SeriesTime)))
		newDose := must(time.Parse("20060102150405.000-0700", dicom.ItemsOf(d, dicom.RadiopharmaceuticalInformationSequence)[0].String(dicom.RadiopharmaceuticalStartDateTime)))
		days := c.Shift(PatientKey{ID: id})
		if days > -shiftDaysMin || days < -shiftDaysMax || !newScan.Equal(scan.AddDate(0, 0, days)) || newScan.Sub(newDose) != scan.Sub(dose) || d.Has(dicom.PatientBirthDate) {
			t.Fatalf("%v and %v became %v and %v with a shift of %d days", dose, scan, newDose, newScan, days)
		}
	}
	w := walk{days: -366}
	for in, want := range map[string]string{"2020.03.01": "20190301", "202003": "201903", "2021": "2020", "20201341": "19000101", "00010101": "19000101"} {
		if got := w.date(in, dicom.DT, shifted); got != want {
			t.Errorf("date(%s) = %s, want %s", in, got, want)
		}
	}
}

func TestABirthDateInAReportIsRemoved(t *testing.T) {
	t.Parallel()
	dated := func(code, scheme string, tag dicom.Tag) *dicom.Dataset {
		item := dicom.ItemWith(tag, "19500607")
		dicom.SetItems(item, dicom.ConceptNameCodeSequence, dicom.ItemWith(dicom.CodeValue, code, dicom.CodingSchemeDesignator, scheme))
		return item
	}
	for _, options := range [][]Option{nil, {RetainFullDates}, {RetainModifiedDates}} {
		d := ct(dicom.SOPClassUID, storageRoot+"88.33")
		dicom.SetItems(d, dicom.ContentSequence, dated("121031", "DCM", dicom.Date), dated("21112-8", "LN", dicom.DateTime), dated("111060", "DCM", dicom.Date))
		items := dicom.ItemsOf(cleaned(t, cleaner(Profile{Options: options}), encoded(d, implicit)).set(), dicom.ContentSequence)
		dummy := dummyOf(dicom.DA)
		if a, b, study := items[0].String(dicom.Date), items[1].String(dicom.DateTime), items[2].String(dicom.Date); a != dummy || b != dummy || study == dummy {
			t.Errorf("with %v, the birth dates are %s and %s, and the study's date is %s", options, a, b, study)
		}
	}
}

func TestHeaderRecordsTheMethodAndTheOutcome(t *testing.T) {
	t.Parallel()
	c := cleaner(Profile{Options: []Option{RetainPatientCharacteristics}})
	d := ct(dicom.PatientAge, "097Y", dicom.FrameOfReferenceUID, "1.9.4", dicom.StudyDate, "20200301", dicom.StudyTime, "101010")
	out := must(c.Header(d, PatientKey{}))
	for tag, want := range map[dicom.Tag]string{
		dicom.PatientIdentityRemoved: "YES", dicom.LongitudinalTemporalInformationModified: "MODIFIED", dicom.PatientAge: "090Y",
		dicom.PatientID: out.Pseudonym, dicom.PatientName: c.Pseudonym(PatientKey{ID: "P1"}), dicom.SOPInstanceUID: out.Instance.New,
		dicom.StudyInstanceUID: c.UID("1.9.1"), dicom.StudyTime: "",
		dicom.StudyDate: time.Date(2020, 3, 1+c.Shift(out.Patient), 0, 0, 0, 0, time.UTC).Format("20060102"),
	} {
		if got := d.String(tag); got != want {
			t.Errorf("%s = %q, want %q", tag.Keyword(), got, want)
		}
	}
	var codes []string
	for _, item := range dicom.ItemsOf(d, dicom.DeidentificationMethodCodeSequence) {
		codes = append(codes, item.String(dicom.CodeValue))
	}
	if !slices.Equal(codes, []string{"113100", "113108"}) || len(out.UIDs) != 4 || !slices.Contains(out.UIDs, Pair{"1.9.4", d.String(dicom.FrameOfReferenceUID)}) {
		t.Errorf("codes %v, UIDs %v", codes, out.UIDs)
	}
}

// TestReferencesFollowTheImage builds the reference paths of SEG, RTSTRUCT, SR and key objects.
func TestReferencesFollowTheImage(t *testing.T) {
	t.Parallel()
	c := cleaner(Profile{})
	image := cleaned(t, c, encoded(ct(dicom.FrameOfReferenceUID, "1.9.4"), explicit)).set()
	for _, path := range [][]dicom.Tag{
		{dicom.PerFrameFunctionalGroupsSequence, dicom.DerivationImageSequence, dicom.SourceImageSequence},
		{dicom.ReferencedSeriesSequence, dicom.ReferencedInstanceSequence},
		{dicom.ReferencedFrameOfReferenceSequence, dicom.RTReferencedStudySequence, dicom.RTReferencedSeriesSequence, dicom.ContourImageSequence},
		{dicom.ROIContourSequence, dicom.ContourSequence, dicom.ContourImageSequence},
		{dicom.ContentSequence, dicom.ContentSequence, dicom.ReferencedSOPSequence},
		{dicom.CurrentRequestedProcedureEvidenceSequence, dicom.ReferencedSeriesSequence, dicom.ReferencedSOPSequence},
	} {
		d := dicom.ItemWith(dicom.ReferencedSOPClassUID, ctClass, dicom.ReferencedSOPInstanceUID, "1.9.3", dicom.SeriesInstanceUID, "1.9.2", dicom.ReferencedFrameOfReferenceUID, "1.9.4")
		for _, tag := range slices.Backward(path) {
			outer := new(dicom.Dataset)
			dicom.SetItems(outer, tag, d)
			d = outer
		}
		d.SetStrings(dicom.SOPClassUID, storageRoot+"88.59")
		d = cleaned(t, c, encoded(d, implicit)).set()
		for _, tag := range path {
			d = dicom.ItemsOf(d, tag)[0]
		}
		for reference, target := range map[dicom.Tag]dicom.Tag{
			dicom.ReferencedSOPClassUID: dicom.SOPClassUID, dicom.ReferencedSOPInstanceUID: dicom.SOPInstanceUID,
			dicom.SeriesInstanceUID: dicom.SeriesInstanceUID, dicom.ReferencedFrameOfReferenceUID: dicom.FrameOfReferenceUID,
		} {
			if got, want := d.String(reference), image.String(target); got != want {
				t.Errorf("%v %s = %s, want %s", path, reference.Keyword(), got, want)
			}
		}
	}
}

func TestExceptionsAndPrivateAttributes(t *testing.T) {
	t.Parallel()
	c := cleaner(Profile{Options: []Option{RetainSafePrivate}, Exceptions: []Exception{
		{Attribute: "SeriesDescription", Action: Keep}, {Attribute: "Manufacturer", Action: Remove}, {Attribute: "KVP", Action: Empty},
		{Attribute: "(0008,0080)", Action: Replace, Value: "Site 4"}, {Attribute: "00111005", Creator: "ACME", Action: Keep},
		{Attribute: "OverlayData", Action: Keep},
	}})
	d := ct(dicom.SeriesDescription, "axial", dicom.Manufacturer, "MARK", dicom.KVP, "120", dicom.InstitutionName, "MARK")
	for tag, value := range map[dicom.Tag]string{
		0x00110010: "OTHER", 0x00111005: "MARK", 0x00110012: "ACME", 0x00111206: "MARK",
		0x00190010: "SIEMENS MR HEADER", 0x0019100C: "1000", 0x00191008: "MARK",
		0x00210010: "DECLARED", 0x00211001: "safe", 0x00211002: "MARK", 0x60020022: "grid", 0x60024000: "note",
	} {
		put(d, tag, dicom.LO, value)
	}
	put(d, 0x00111205, dicom.UN, string(encoded(nested(leaf(), 1), implicit).body[8:]))
	declaration := dicom.ItemWith(dicom.PrivateCreatorReference, "DECLARED", dicom.BlockIdentifyingInformationStatus, "MIXED")
	declaration.SetInt(dicom.PrivateGroupReference, 0x21)
	declaration.SetInt(dicom.NonidentifyingPrivateElements, 1)
	dicom.SetItems(d, dicom.PrivateDataElementCharacteristicsSequence, declaration)
	o := cleaned(t, c, encoded(d, explicit))
	d = o.set()
	for tag, want := range map[dicom.Tag]string{
		dicom.SeriesDescription: "axial", dicom.KVP: "", dicom.InstitutionName: "Site 4", 0x00110010: "", 0x00110012: "ACME",
		0x0019100C: "1000", 0x00211001: "safe", 0x60020022: "grid", 0x60024000: "",
	} {
		if got := d.String(tag); got != want {
			t.Errorf("%v = %q, want %q", tag, got, want)
		}
	}
	if markers.Match(o.body) || len(dicom.ItemsOf(d, 0x00111205)) != 1 {
		t.Errorf("a marker survived, or the kept private sequence did not: %q", o.body)
	}
}

func TestValidateNamesTheFault(t *testing.T) {
	t.Parallel()
	except := func(e ...Exception) Profile { return Profile{Name: "p", Exceptions: e} }
	keep := Exception{Attribute: "StudyID", Action: Keep}
	for want, p := range map[string]Profile{
		"the name must":     {Name: "a/b"},
		`option "all"`:      {Name: "p", Options: []Option{"all"}},
		"choose either":     {Name: "p", Options: []Option{RetainFullDates, RetainModifiedDates}},
		"cannot be allowed": {Name: "p", Allow: []string{"US"}},
		"name the device":   {Name: "p", Masks: []Mask{{}}},
		"trusted device 1":  {Name: "p", Trusted: []Device{{}}},
		"columns and rows":  {Name: "p", Masks: []Mask{{Model: "m"}}},
		"lie inside":        {Name: "p", Masks: []Mask{{Model: "m", Rows: 4, Columns: 4, Regions: []Region{{2, 0, 3, 1}}}}},
		"no attribute":      except(Exception{Attribute: "Nonsense", Action: Keep}),
		`action ""`:         except(Exception{Attribute: "StudyID"}),
		"two exceptions":    except(keep, keep),
		"needs its creator": except(Exception{Attribute: "00191001", Action: Keep}),
		"cannot change":     except(Exception{Attribute: "Rows", Action: Remove}),
		"retain-uids":       except(Exception{Attribute: "SOPInstanceUID", Action: Keep}),
		"the value must be": except(Exception{Attribute: "StudyDate", Action: Replace, Value: "May"}),
		"takes only ASCII":  except(Exception{Attribute: "StationAETitle", Action: Replace, Value: "é"}),
	} {
		if err := p.Validate(); !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("Validate(%+v) = %v, want %q", p, err, want)
		}
	}
	if _, err := New(Basic(), []byte("short")); !errors.Is(err, ErrInvalid) {
		t.Errorf("New with a short key: %v", err)
	}
}

func TestHoldingBack(t *testing.T) {
	t.Parallel()
	class := func(branch string, more ...any) []any {
		return append([]any{dicom.SOPClassUID, storageRoot + branch}, more...)
	}
	for _, test := range []struct {
		pairs []any
		cause Cause
		allow string
	}{
		{class("2", dicom.ImageType, `ORIGINAL\PRIMARY\AXIAL`), "", ""},
		{class("4.1", dicom.ImageType, `ORIGINAL\PRIMARY`), "", ""},
		{class("6.1", dicom.BurnedInAnnotation, "NO"), "", ""},
		{class("66.4", dicom.Modality, "SEG"), "", ""},
		{class("481.2"), "", ""},
		{class("1.1", dicom.ManufacturerModelName, "trusted"), "", ""},
		{class("2", dicom.ImageType, `DERIVED\SECONDARY`, dicom.ImageOrientationPatient, `1\0\0\0\1\0`, dicom.ManufacturerModelName, "trusted"), "", ""},
		{class("2", dicom.ImageType, ""), InPixels, AllowPixels},
		{class("1.1", dicom.ImageType, `ORIGINAL\PRIMARY`), InPixels, AllowPixels},
		{class("20", dicom.ImageType, `ORIGINAL\PRIMARY`), InPixels, AllowPixels},
		{class("2", dicom.ImageType, `DERIVED\SECONDARY`, dicom.ImageOrientationPatient, `1\0\0\0\1\0`), InPixels, AllowPixels},
		{class("2", dicom.ImageType, `ORIGINAL\PRIMARY`, dicom.BurnedInAnnotation, "yes", dicom.ManufacturerModelName, "trusted"), InPixels, AllowPixels},
		{class("2", dicom.ImageType, `DERIVED\SECONDARY\SCREEN SAVE`, dicom.ManufacturerModelName, "trusted"), InPixels, ctClass},
		{class("2", dicom.ImageType, `ORIGINAL\SECONDARY`, dicom.ManufacturerModelName, "trusted"), InPixels, AllowPixels},
		{class("2", dicom.ImageType, `DERIVED\SECONDARY\DOSE_INFO`, dicom.ImageOrientationPatient, `1\0\0\0\1\0`, dicom.ManufacturerModelName, "trusted"), InPixels, AllowPixels},
		{class("7", dicom.ManufacturerModelName, "trusted"), InPixels, AllowPixels},
		{class("2", dicom.ImageType, `ORIGINAL\PRIMARY`, dicom.RecognizableVisualFeatures, "YES"), InPixels, AllowPixels},
		{class("77.1.6", dicom.ImageType, `ORIGINAL\PRIMARY\OVERVIEW`, dicom.SpecimenLabelInImage, "NO", dicom.BurnedInAnnotation, "NO"), InPixels, AllowPixels},
		{class("6.1"), InPixels, AllowPixels},
		{class("7.4"), InPixels, AllowPixels},
		{class("77.1.4"), InPixels, AllowPixels},
		{class("77.1.6", dicom.ImageType, `ORIGINAL\PRIMARY\LABEL`), InPixels, AllowPixels},
		{[]any{dicom.SOPClassUID, "1.9.9"}, InPixels, "1.9.9"},
		{class("77.1.4.1", dicom.BurnedInAnnotation, "NO"), InContent, AllowPixels},
		{class("104.1", dicom.BurnedInAnnotation, "NO", dicom.EncapsulatedDocument, "%PDF"), InDocument, AllowDocuments},
		{class("66"), InContent, storageRoot + "66"},
		{class("9.4.1"), InContent, storageRoot + "9.4.1"},
	} {
		d := ct(test.pairs...)
		d.SetInt(dicom.Rows, 4)
		held := new(HeldBack)
		if _, err := cleaner(Profile{Allow: []string{"1.9.1"}, Trusted: []Device{{Model: "TRUSTED"}}}).Header(d.Clone(), PatientKey{}); errors.As(err, &held) != (err != nil) || held.Cause != test.cause {
			t.Errorf("%v: got %v, want cause %q", test.pairs, err, test.cause)
		}
		if test.allow == "" {
			continue
		}
		document := d.String(dicom.EncapsulatedDocument)
		_, err := cleaner(Profile{Allow: []string{test.allow}}).Header(d, PatientKey{})
		if err != nil || d.String(dicom.EncapsulatedDocument) != document || !slices.Contains(d.Strings(dicom.DeidentificationMethod), "Pixels or document not cleaned") {
			t.Errorf("%v with %s allowed: %v, method %q", test.pairs, test.allow, err, d.Strings(dicom.DeidentificationMethod))
		}
	}
	video := encoded(ct(dicom.BurnedInAnnotation, "NO"), dicom.MPEG4HP41)
	if _, err := clean(t, cleaner(Profile{}), video, ""); !errors.As(err, new(*HeldBack)) {
		t.Errorf("video: %v", err)
	}
}

// corrected is a stored object whose header is corrected when it is served.
type corrected struct {
	*memory
	correction *transform.Correction
}

func (c corrected) Uncorrected() (transform.Stored, *transform.Correction) {
	return c.memory, c.correction
}

func TestCorrectionsApplyFirstAndLeaveNoTrace(t *testing.T) {
	t.Parallel()
	c, o := cleaner(Profile{}), encoded(ct(dicom.StudyInstanceUID, "1.9.8.7.6"), explicit)
	stored := corrected{&memory{b: o.body}, &transform.Correction{Change: new(catalog.Amendment), Study: "1.9.5", Instance: "1.9.6"}}
	out := must(c.Object(t.Context(), stored, Request{From: explicit}))
	var b bytes.Buffer
	must(out.WriteTo(&b))
	if out.Study != (Pair{"1.9.5", c.UID("1.9.5")}) || out.Header.String(dicom.SOPInstanceUID) != c.UID("1.9.6") ||
		markers.Match(b.Bytes()) || out.Header.Has(dicom.OriginalAttributesSequence) {
		t.Errorf("got %+v and %q", out.Outcome, b.Bytes())
	}
}

func TestAReceiversEditsCannotCopyANameIntoACleanObject(t *testing.T) {
	t.Parallel()
	o, edits := encoded(ct(dicom.PatientName, "SECRET^ANN"), explicit), []dicom.Edit{{Action: dicom.EditCopy, Attribute: "Manufacturer", From: "PatientName"}}
	stored := corrected{&memory{b: o.body}, &transform.Correction{Change: new(catalog.Amendment), Study: "1.9.5", Instance: "1.9.6", Rules: &edits}}
	if got := must(cleaner(Profile{}).Object(t.Context(), stored, Request{From: explicit})).Header.String(dicom.Manufacturer); strings.Contains(got, "SECRET") {
		t.Errorf("the manufacturer is %q", got)
	}
}
