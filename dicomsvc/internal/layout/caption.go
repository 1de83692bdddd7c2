package layout

import (
	"cmp"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/pixel"
)

// A Caption holds what a viewer needs, besides the pixels, to show a rendered picture truly.
type Caption struct {
	Edges
	Aspect float64 // a pixel's height divided by its width
	Side   string  // "L", "R", "B" for both, or empty
	View   string  // such as "MLO"
	Lossy  string  // of the stored image: "yes", "maybe" or empty
	Tiles  string  // of a tiled image, how many are shown: "one", "some", "sampled" or "all"
}

// Describe returns the caption of a frame that is stored in the transfer syntax. state is the
// presentation state that shows the frame, or nil.
func Describe(f Frame, syntax string, state *dicom.Dataset) Caption {
	c := Caption{
		Edges: f.edges(), Aspect: cmp.Or(f.presentedAspect(state), f.aspect()),
		Side: f.side(), View: f.view(), Lossy: lossy(f.header, syntax),
	}
	if frames, _ := f.header.Int(dicom.NumberOfFrames); frames > 1 && IsTiled(f.header) {
		c.Tiles = "one"
	}
	return c
}

// Turned returns the caption after the rotation and the flips of a view.
func (c Caption) Turned(v pixel.View) Caption {
	for range v.Quarters {
		c.Edges, c.Aspect = Edges{c.Left, c.Top, c.Right, c.Bottom}, 1/c.Aspect
	}
	if v.Mirror {
		c.Left, c.Right = c.Right, c.Left
	}
	if v.Flip {
		c.Top, c.Bottom = c.Bottom, c.Top
	}
	return c
}

// String encodes the caption like a URL's query, without the empty fields.
func (c Caption) String() string {
	fields := url.Values{
		"top": {c.Top}, "right": {c.Right}, "bottom": {c.Bottom}, "left": {c.Left},
		"side": {c.Side}, "view": {c.View}, "lossy": {c.Lossy}, "tiles": {c.Tiles},
		"aspect": {strconv.FormatFloat(c.Aspect, 'g', 5, 64)},
	}
	maps.DeleteFunc(fields, func(_ string, values []string) bool { return values[0] == "" })
	return fields.Encode()
}

func (f Frame) aspect() float64 {
	return cmp.Or(
		ratio(f.group(dicom.PixelMeasuresSequence), dicom.PixelSpacing),
		ratio(f.header, dicom.PixelSpacing),
		ratio(f.group(dicom.FramePixelDataPropertiesSequence), dicom.ImagerPixelSpacing),
		ratio(f.header, dicom.NominalScannedPixelSpacing),
		ratio(f.header, dicom.ImagePlanePixelSpacing),
		ratio(f.header, dicom.PixelAspectRatio),
		1)
}

// presentedAspect returns the aspect that a state gives the frame (PS3.3 §C.10.4), or 0.
func (f Frame) presentedAspect(state *dicom.Dataset) float64 {
	for _, area := range items(state, dicom.DisplayedAreaSelectionSequence) {
		images := items(area, dicom.ReferencedImageSequence)
		if len(images) == 0 || slices.ContainsFunc(images, f.isNamedBy) {
			spacing := ratio(area, dicom.PresentationPixelSpacing)
			return cmp.Or(spacing, ratio(area, dicom.PresentationPixelAspectRatio))
		}
	}
	return 0
}

func (f Frame) isNamedBy(ref *dicom.Dataset) bool {
	frames := ref.Strings(dicom.ReferencedFrameNumber)
	return ref.String(dicom.ReferencedSOPInstanceUID) == f.header.String(dicom.SOPInstanceUID) &&
		(len(frames) == 0 || slices.Contains(frames, strconv.Itoa(f.index+1)))
}

// ratio divides an attribute's vertical size by its horizontal one. It returns 0 for unusable sizes.
func ratio(d *dicom.Dataset, tag dicom.Tag) float64 {
	if v := decimals(d, tag); len(v) == 2 {
		if r := v[0] / v[1]; r >= 1.0/aspectMax && r <= aspectMax {
			return r
		}
	}
	return 0
}

func (f Frame) side() string {
	side := cmp.Or(f.group(dicom.FrameAnatomySequence).String(dicom.FrameLaterality),
		f.header.String(dicom.ImageLaterality), f.header.String(dicom.Laterality))
	switch side = strings.ToUpper(side); side {
	case "L", "R", "B", "LEFT", "RIGHT", "BOTH":
		return side[:1]
	}
	return ""
}

func (f Frame) view() string {
	code := first(f.header, dicom.ViewCodeSequence)
	words := []string{cmp.Or(f.header.String(dicom.ViewPosition), code.String(dicom.CodeMeaning))}
	for _, modifier := range items(code, dicom.ViewModifierCodeSequence) {
		words = append(words, modifier.String(dicom.CodeMeaning))
	}
	name := []rune(strings.Trim(strings.Join(words, ", "), ", "))
	return string(name[:min(len(name), viewRunesMax)])
}

// lossy also asks the transfer syntax, since many writers omit Lossy Image Compression.
func lossy(header *dicom.Dataset, syntax string) string {
	said := cmp.Or(header.String(dicom.LossyImageCompression),
		header.String(dicom.LossyImageCompressionRetired))
	switch {
	case said == "01" || said == "1" || dicom.SyntaxOf(syntax).Lossy() && !mayBeExact(syntax):
		return "yes"
	case said != "00" && mayBeExact(syntax):
		return "maybe"
	}
	return ""
}

// mayBeExact reports whether a transfer syntax leaves it to the encoder to lose detail or not.
func mayBeExact(syntax string) bool {
	return syntax == dicom.JPEG2000 || syntax == dicom.HTJ2K || syntax == dicom.JPEGLSNearLossless
}
