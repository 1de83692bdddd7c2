package deid

import (
	"errors"
	"fmt"
	"math"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/transform"
)

// ErrInvalid is wrapped by the errors about a profile or a key.
var ErrInvalid = errors.New("the profile is not valid")

// A Profile is the basic profile of PS3.15 Annex E with options, exceptions and masks.
type Profile struct {
	Name       string      `json:"name"`
	Options    []Option    `json:"options,omitempty"`
	Exceptions []Exception `json:"exceptions,omitempty"`
	Masks      []Mask      `json:"masks,omitempty"`
	// Trusted lists the devices that write no text into their images. It does not cover their saved screens.
	Trusted []Device `json:"trusted,omitempty"`
	// Allow lists what leaves although it would be held back: AllowPixels, AllowDocuments, or the
	// UID of a SOP class. The pixels and documents of these objects leave unchanged.
	Allow []string `json:"allow,omitempty"`
}

// Values of Profile.Allow.
const (
	AllowPixels    = "pixels"    // images that may show text or a face
	AllowDocuments = "documents" // embedded documents, such as PDF
)

// Basic returns the basic profile without options.
func Basic() Profile { return Profile{Name: "basic"} }

// An Option is one of the retain options of PS3.15 §E.3.
type Option string

// The retain options.
const (
	RetainFullDates              Option = "retain-full-dates"
	RetainModifiedDates          Option = "retain-modified-dates"
	RetainPatientCharacteristics Option = "retain-patient-characteristics"
	RetainDeviceIdentity         Option = "retain-device-identity"
	RetainUIDs                   Option = "retain-uids"
	RetainSafePrivate            Option = "retain-safe-private"
	RetainInstitutionIdentity    Option = "retain-institution-identity"
)

// optionSet has one bit for each option, in the order of options.
type optionSet uint8

const (
	optFullDates optionSet = 1 << iota
	optShiftedDates
	optPatient
	optDevice
	optUIDs
	optSafePrivate
	optInstitution
)

// options holds the code of each option in PS3.16 CID 7050.
var options = []struct {
	name          Option
	code, meaning string
}{
	{RetainFullDates, "113106", "Retain Longitudinal Temporal Information Full Dates Option"},
	{RetainModifiedDates, "113107", "Retain Longitudinal Temporal Information Modified Dates Option"},
	{RetainPatientCharacteristics, "113108", "Retain Patient Characteristics Option"},
	{RetainDeviceIdentity, "113109", "Retain Device Identity Option"},
	{RetainUIDs, "113110", "Retain UIDs Option"},
	{RetainSafePrivate, "113111", "Retain Safe Private Option"},
	{RetainInstitutionIdentity, "113112", "Retain Institution Identity Option"},
}

// Options lists all options.
func Options() []Option {
	var names []Option
	for _, o := range options {
		names = append(names, o.name)
	}
	return names
}

// An Action is what an exception does to its attribute.
type Action string

// The actions. Keep still cleans the attributes inside a sequence.
const (
	Keep    Action = "keep"
	Remove  Action = "remove"
	Empty   Action = "empty"
	Replace Action = "replace"
)

// An Exception overrides the profile for one attribute, wherever an object has it.
type Exception struct {
	// Attribute is a keyword or a tag: "SeriesDescription", "0008103E" or "(0008,103E)".
	Attribute string `json:"attribute"`
	// Creator is the private creator of a private attribute. The block number in the tag is ignored.
	Creator string `json:"creator,omitempty"`
	Action  Action `json:"action"`
	// Value is the new value for Replace. If it is not ASCII, objects leave in UTF-8.
	Value string `json:"value,omitempty"`
}

// A Device names the source of images. Its values must equal an image's, apart from case. An empty one
// matches every image.
type Device struct {
	Manufacturer string `json:"manufacturer,omitempty"`
	Model        string `json:"model,omitempty"`
	Station      string `json:"station,omitempty"`
}

func (v Device) check() error {
	if name := strings.TrimSpace(v.Manufacturer + v.Model + v.Station); name == "" || len(name) > valueBytesMax {
		return fmt.Errorf("name the device by manufacturer, model or station, in at most %d bytes", valueBytesMax)
	}
	return nil
}

// A Mask blanks the regions where a Device writes text into images of one size.
type Mask struct {
	Manufacturer string   `json:"manufacturer,omitempty"`
	Model        string   `json:"model,omitempty"`
	Station      string   `json:"station,omitempty"`
	Columns      int      `json:"columns"`
	Rows         int      `json:"rows"`
	Regions      []Region `json:"regions"`
}

// Device returns the device of the mask.
func (m Mask) Device() Device { return Device{m.Manufacturer, m.Model, m.Station} }

// A Region is a rectangle in pixels, counted from 0 at the top left.
type Region struct {
	X      int `json:"x"`
	Y      int `json:"y"`
	Width  int `json:"width"`
	Height int `json:"height"`
}

var profileName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]*$`)

// Validate reports all faults of the profile in one error, which wraps ErrInvalid.
func (p Profile) Validate() error {
	var faults []string
	fault := func(format string, args ...any) { faults = append(faults, fmt.Sprintf(format, args...)) }
	if len(p.Name) > nameBytesMax || !profileName.MatchString(p.Name) {
		fault("the name must have 1 to %d letters, digits, dots, hyphens or underscores, and begin with a letter or digit", nameBytesMax)
	}
	if len(p.Exceptions) > exceptionsMax || len(p.Masks)+len(p.Trusted) > masksMax || len(p.Allow) > allowMax || len(p.Options) > allowMax {
		return fmt.Errorf("%w: a profile holds at most %d exceptions, %d masks and trusted devices, and %d allowed classes, and each option once",
			ErrInvalid, exceptionsMax, masksMax, allowMax)
	}
	for _, o := range p.Options {
		if !slices.Contains(Options(), o) {
			fault("option %q is unknown: choose from %v", o, Options())
		}
	}
	if slices.Contains(p.Options, RetainFullDates) && slices.Contains(p.Options, RetainModifiedDates) {
		fault("choose either %s or %s", RetainFullDates, RetainModifiedDates)
	}
	seen := map[attribute]bool{}
	for _, e := range p.Exceptions {
		a, err := e.check()
		if err != nil {
			fault("exception for %q: %v", e.Attribute, err)
		} else if seen[a] {
			fault("%q has two exceptions: remove one", e.Attribute)
		}
		seen[a] = true
	}
	for i, m := range p.Masks {
		if err := m.check(); err != nil {
			fault("mask %d: %v", i+1, err)
		}
	}
	for i, device := range p.Trusted {
		if err := device.check(); err != nil {
			fault("trusted device %d: %v", i+1, err)
		}
	}
	for _, a := range p.Allow {
		if a != AllowPixels && a != AllowDocuments && !(dicom.ValidUID(a) && strings.Contains(a, ".")) {
			fault("%q cannot be allowed: name %s, %s or the UID of a SOP class", a, AllowPixels, AllowDocuments)
		}
	}
	if faults != nil {
		return fmt.Errorf("%w: %s", ErrInvalid, strings.Join(faults, "; "))
	}
	return nil
}

// attribute identifies an attribute. The tag of a private one has no block number.
type attribute struct {
	tag     dicom.Tag
	creator string
}

func privateAttribute(tag dicom.Tag, creator string) attribute {
	return attribute{tag &^ 0xFF00, creator}
}

// check validates the exception and returns its attribute.
func (e Exception) check() (attribute, error) {
	tag, ok := e.Tag()
	a, vr := attribute{tag: tag}, vrOf(tag)
	if tag.IsPrivate() {
		a = privateAttribute(tag, strings.TrimSpace(e.Creator))
	}
	switch {
	case !ok:
		return a, errors.New("no attribute has this name: use a keyword such as SeriesDescription or a tag such as 0008103E")
	case !slices.Contains([]Action{Keep, Remove, Empty, Replace}, e.Action):
		return a, fmt.Errorf("action %q is unknown: choose keep, remove, empty or replace", e.Action)
	case len(e.Value) > valueBytesMax || len(e.Creator) > valueBytesMax:
		return a, fmt.Errorf("the value and the creator may have at most %d bytes", valueBytesMax)
	case tag.IsPrivate() != (a.creator != "" || e.Creator != ""), tag.IsPrivate() && (a.creator == "" || tag.Element() < 0x1000):
		return a, errors.New("a private attribute needs its creator and a tag such as 0019100C, and a public attribute has no creator")
	case tag.IsPrivate() && e.Action != Keep && e.Action != Remove:
		return a, errors.New("a private attribute can only be kept or removed")
	case tag.Group() < 8 || tag.Group() >= 0xFFFC || tag.IsGroupLength() || slices.Contains(fixed, tag):
		return a, errors.New("a profile cannot change how this attribute is treated")
	case slices.Contains(identifiers, tag):
		return a, fmt.Errorf("references depend on this UID: use the option %s to keep it", RetainUIDs)
	case tag == dicom.PatientID && e.Action != Keep:
		return a, errors.New("the patient ID is either the pseudonym or kept, because it tells patients apart")
	case tag == dicom.EncapsulatedDocument:
		return a, fmt.Errorf("allow %q to let documents leave", AllowDocuments)
	case isOverlay(tag) && (e.Action != Keep || tag&^0xFF0000 != dicom.OverlayData):
		return a, errors.New("overlays are removed whole: keep OverlayData to keep them")
	case (e.Action == Replace) != (e.Value != ""):
		return a, errors.New("replace needs a value, and the other actions take none")
	case e.Action != Replace:
		if isOverlay(tag) {
			a.tag = dicom.OverlayData
		}
		return a, nil
	case !vr.IsString():
		return a, errors.New("only text can be replaced")
	case e.NeedsUTF8() && !vr.IsText():
		return a, fmt.Errorf("this attribute has the VR %s, which takes only ASCII", vr)
	}
	if form := transform.WrongValue(vr, e.Value); form != "" {
		return a, fmt.Errorf("the value must be %s", form)
	}
	return a, nil
}

// fixed are the attributes without which an object cannot be read, and those that stamp writes.
var fixed = []dicom.Tag{
	dicom.SpecificCharacterSet, dicom.SOPClassUID, dicom.PixelData, dicom.FloatPixelData, dicom.DoubleFloatPixelData,
	dicom.Rows, dicom.Columns, dicom.NumberOfFrames, dicom.SamplesPerPixel, dicom.PhotometricInterpretation,
	dicom.PlanarConfiguration, dicom.BitsAllocated, dicom.BitsStored, dicom.HighBit, dicom.PixelRepresentation,
	dicom.PatientIdentityRemoved, dicom.DeidentificationMethod, dicom.DeidentificationMethodCodeSequence,
	dicom.LongitudinalTemporalInformationModified,
}

// identifiers are the UIDs that must agree with Cleaner.UID.
var identifiers = []dicom.Tag{dicom.StudyInstanceUID, dicom.SeriesInstanceUID, dicom.SOPInstanceUID, dicom.ReferencedSOPInstanceUID}

func (m Mask) check() error {
	switch err := m.Device().check(); {
	case err != nil:
		return err
	case m.Columns < 1 || m.Rows < 1 || m.Columns > math.MaxUint16 || m.Rows > math.MaxUint16:
		return errors.New("give the columns and rows of the images, because the text lies elsewhere in images of another size")
	case len(m.Regions) == 0 || len(m.Regions) > regionsMax:
		return fmt.Errorf("give 1 to %d regions", regionsMax)
	}
	for i, r := range m.Regions {
		if r.X < 0 || r.Y < 0 || r.Width < 1 || r.Height < 1 || r.Width > m.Columns-r.X || r.Height > m.Rows-r.Y {
			return fmt.Errorf("region %d must have a width and a height, and lie inside %d x %d pixels", i+1, m.Columns, m.Rows)
		}
	}
	return nil
}

// Beyond names what p lets out and old does not.
func (p Profile) Beyond(old Profile) (more []string) {
	note := func(isNew bool, text string) {
		if isNew {
			more = append(more, text)
		}
	}
	for _, o := range p.Options {
		note(!slices.Contains(old.Options, o), string(o))
	}
	for _, allowed := range p.Allow {
		note(!slices.Contains(old.Allow, allowed), allowed)
	}
	for _, e := range p.Exceptions {
		note(e.Action == Keep && !slices.Contains(old.Exceptions, e), e.Attribute)
	}
	for _, e := range old.Exceptions {
		note(e.Action != Keep && !slices.ContainsFunc(p.Exceptions, func(now Exception) bool { return now.Attribute == e.Attribute }), e.Attribute)
	}
	note(slices.ContainsFunc(p.Trusted, func(d Device) bool { return !slices.Contains(old.Trusted, d) }), "the images of a trusted device")
	note(len(p.Masks)+len(old.Masks) > 0 && !reflect.DeepEqual(p.Masks, old.Masks), "images with other masks")
	return more
}

// KeepsIdentity reports whether p keeps an attribute that names the patient.
func (p Profile) KeepsIdentity() bool {
	return slices.ContainsFunc(p.Exceptions, func(e Exception) bool {
		tag, _ := e.Tag()
		return e.Action == Keep && slices.Contains([]dicom.Tag{
			dicom.PatientName, dicom.PatientID, dicom.OtherPatientNames, dicom.OtherPatientIDsSequence, dicom.PatientBirthName,
			dicom.PatientAddress, dicom.PatientTelephoneNumbers,
		}, tag)
	})
}
