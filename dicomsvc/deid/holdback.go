package deid

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/status"
	"osteon/dicomsvc/wrap"
)

// A Cause is the kind of reason for which an object is held back.
type Cause string

// The causes.
const (
	InPixels     Cause = "pixels"     // the pixels may show text or a face
	InDocument   Cause = "document"   // the object embeds a document
	InContent    Cause = "content"    // video, sound or raw data
	Unreadable   Cause = "unreadable" // a part of the object cannot be inspected or masked
	OtherPatient Cause = "patient"    // the object names another patient than its study
)

// HeldBack is the error for an object that may identify the patient in a way that the profile
// cannot remove. Trying again does not help. It wraps status.ErrUnsupported.
type HeldBack struct {
	Cause Cause
	// Reason is a sentence for the user, with the next step. It quotes no patient data.
	Reason string
	// IsAwaited marks an image of the exam itself, as opposed to a saved screen or a document.
	IsAwaited bool
}

func (h *HeldBack) Error() string { return "held back: " + h.Reason }

// Unwrap returns status.ErrUnsupported.
func (h *HeldBack) Unwrap() error { return status.ErrUnsupported }

func heldBack(cause Cause, format string, args ...any) error {
	return &HeldBack{Cause: cause, Reason: fmt.Sprintf(format, args...)}
}

// pixelPlan says what must happen to the pixels of an object that may leave.
type pixelPlan struct {
	regions   []Region
	spareBits bool // an overlay lies in the unused bits of the pixel cells
	allowed   bool // the object leaves only because the profile allows it
}

func (p pixelPlan) changes() bool { return len(p.regions) > 0 || p.spareBits }

const storageRoot = "1.2.840.10008.5.1.4.1.1."

// under reports whether a SOP class is one of the branches below storageRoot, or lies in one.
func under(class string, branches ...string) bool {
	rest, ok := strings.CutPrefix(class, storageRoot)
	return ok && slices.ContainsFunc(branches, func(b string) bool { return strings.HasPrefix(rest+".", b+".") })
}

func (c *Cleaner) allows(kind, class string) bool {
	return slices.Contains(c.profile.Allow, kind) || slices.Contains(c.profile.Allow, class)
}

// Check returns the *HeldBack that Header would return for the pixels, document or content of an
// object, or nil. It does not change d.
func (c *Cleaner) Check(d *dicom.Dataset) error {
	_, err := c.judge(d)
	return err
}

// judge decides from the original header whether an object may leave.
func (c *Cleaner) judge(d *dicom.Dataset) (pixelPlan, error) {
	class := d.String(dicom.SOPClassUID)
	image := d.Has(dicom.Rows) || d.Has(dicom.PixelData)
	plan := pixelPlan{regions: c.regions(d), spareBits: hasEmbeddedOverlay(d) && c.treatmentOf(dicom.OverlayData, dicom.OW, place{}) != kept}
	var held error
	kind := class
	switch doubt := c.doubtAboutPixels(d, class); {
	case d.Has(dicom.PixelDataProviderURL):
		return plan, heldBack(Unreadable, "its pixels are on another server; store the image with its pixels")
	case d.Has(dicom.EncapsulatedDocument) || under(class, "104"):
		kind, held = AllowDocuments, heldBack(InDocument, "it embeds a document, which may name the patient; allow %q in the profile to send it as it is", AllowDocuments)
	case class == storageRoot+"66" && c.removesImportedFile(d):
		return plan, heldBack(Unreadable, "it holds an imported file whose metadata cannot be removed; "+
			"convert the file to JPEG or to MP4 with H.264, and import that")
	case class == storageRoot+"66", under(class, "9.4"), !image && dicom.SOPClassName(class) == "":
		held = heldBack(InContent, "it holds sound, raw data or content of an unknown kind; allow its SOP class in the profile to send it with a clean header")
	case !image:
	case under(class, "77.1.1.1", "77.1.2.1", "77.1.4.1"):
		kind, held = AllowPixels, errVideo()
	case is(d, dicom.RecognizableVisualFeatures, "YES"):
		kind, held = AllowPixels, heldBack(InPixels, "its header says that the patient can be recognised in it; allow %q in the profile to send it as it is", AllowPixels)
	case doubt != "" && len(plan.regions) == 0:
		kind, held = AllowPixels, &HeldBack{Cause: InPixels, Reason: doubt, IsAwaited: !isCapture(d, class) && !isLabel(d, class)}
	}
	if held != nil && !c.allows(kind, class) {
		return plan, held
	}
	plan.allowed = held != nil
	return plan, nil
}

// removesImportedFile reports whether an import has put a file into a private attribute that the
// profile does not keep.
func (c *Cleaner) removesImportedFile(d *dicom.Dataset) bool {
	file, imported := wrap.Find(d, "")
	if !imported {
		return false
	}
	_, stays := (&walk{Cleaner: c}).privateToKeep(d)[file.Element.Tag]
	return !stays
}

func errVideo() error {
	return heldBack(InContent, "a video stream may hold text, sound and metadata; allow its SOP class in the profile to send it")
}

// doubtAboutPixels says why an image may show text. It returns "" only for a reason to trust its pixels.
func (c *Cleaner) doubtAboutPixels(d *dicom.Dataset, class string) string {
	const mask = "; add a mask for its device and size to the profile, or allow its SOP class"
	switch {
	case d.Has(dicom.BurnedInAnnotation) && !is(d, dicom.BurnedInAnnotation, "NO", ""):
		return "its header says that it has burned-in text" + mask
	case isLabel(d, class):
		return "it shows the label of a slide" + mask
	case is(d, dicom.BurnedInAnnotation, "NO"), under(class, "66", "481.2"): // segmentations and dose grids are no pictures
		return ""
	case isCapture(d, class):
		return "screen captures and scans often show text" + mask
	case under(class, sliceClasses...) && strings.EqualFold(d.String(dicom.ImageType), "ORIGINAL"),
		slices.ContainsFunc(c.profile.Trusted, func(device Device) bool { return device.made(d) }):
		return ""
	}
	return "its header does not rule out burned-in text; look at the images of its device, and then trust that device in the profile or add a mask"
}

// sliceClasses are those of CT, MR and PET.
var sliceClasses = []string{"2", "4", "128", "130"}

func isLabel(d *dicom.Dataset, class string) bool {
	return is(d, dicom.SpecimenLabelInImage, "YES") || under(class, "77.1.6") && is(d, dicom.ImageType, "LABEL", "OVERVIEW")
}

// isCapture reports whether an image is a saved screen or a scan. Scanners also store their dose pages
// as secondary slices, without an orientation or in pure black and white.
func isCapture(d *dicom.Dataset, class string) bool {
	hasPlace := d.Has(dicom.ImageOrientationPatient) || d.Has(dicom.SharedFunctionalGroupsSequence)
	width, _ := strconv.ParseFloat(d.String(dicom.WindowWidth), 64) // zero if there is none
	return under(class, "7") || d.Has(dicom.ConversionType) && !under(class, "481") ||
		is(d, dicom.ImageType, "SCREEN SAVE", "PROTOCOL", "CT_SOM5 PROT", "DOSE_INFO") ||
		under(class, sliceClasses...) && is(d, dicom.ImageType, "SECONDARY") && (!hasPlace || width == 1 && under(class, "2"))
}

// is reports whether one of the attribute's values is one of terms, apart from case.
func is(d *dicom.Dataset, tag dicom.Tag, terms ...string) bool {
	return slices.ContainsFunc(d.Strings(tag), func(v string) bool { return slices.Contains(terms, strings.ToUpper(v)) })
}

// made reports whether an image comes from the device.
func (v Device) made(d *dicom.Dataset) bool {
	matches := func(want string, tag dicom.Tag) bool {
		want = strings.TrimSpace(want)
		return want == "" || strings.EqualFold(want, d.String(tag))
	}
	return matches(v.Manufacturer, dicom.Manufacturer) && matches(v.Model, dicom.ManufacturerModelName) && matches(v.Station, dicom.StationName)
}

// regions returns the regions of all masks that match an image.
func (c *Cleaner) regions(d *dicom.Dataset) []Region {
	rows, _ := d.Int(dicom.Rows)
	columns, _ := d.Int(dicom.Columns)
	var regions []Region
	for _, m := range c.profile.Masks {
		if m.Rows == rows && m.Columns == columns && m.Device().made(d) {
			regions = append(regions, m.Regions...)
		}
	}
	return regions
}

// hasEmbeddedOverlay reports whether an overlay lies in the pixel cells (PS3.3 §C.9.2, retired).
func hasEmbeddedOverlay(d *dicom.Dataset) bool {
	for i := range d.Elements {
		tag := d.Elements[i].Tag
		if isOverlay(tag) && tag.Element() == dicom.OverlayBitsAllocated.Element() {
			if bits, _ := d.Int(tag); bits > 1 && !d.Has(dicom.NewTag(tag.Group(), dicom.OverlayData.Element())) {
				return d.Has(dicom.Rows)
			}
		}
	}
	return false
}
