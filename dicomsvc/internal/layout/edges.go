package layout

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"osteon/dicomsvc/dicom"
)

// Edges are the patient's directions at the edges of a picture, such as "L" or "PF"
// (PS3.3 §C.7.6.1.1.1). An unknown direction is empty.
type Edges struct{ Top, Right, Bottom, Left string }

const (
	// obliqueMin is the smallest direction cosine that adds a letter: a tilt of about 6 degrees.
	obliqueMin = 0.1
	// cosineTolerance allows for direction cosines that were written with few digits.
	cosineTolerance = 0.05
	// directionBytesMax allows for three abbreviations of two letters.
	directionBytesMax = 6
)

// axes has the letters for the negative and the positive end of x, y and z (PS3.3 §C.7.6.2.1.1).
var axes = [3]string{"RL", "AP", "FH"}

var opposites = strings.NewReplacer("R", "L", "L", "R", "A", "P", "P", "A", "F", "H", "H", "F")

func (f Frame) edges() Edges {
	if f.hasSeveralViews() {
		return Edges{}
	}
	right, bottom := f.namedDirections()
	if f.header.String(dicom.AnatomicalOrientationType) == "QUADRUPED" {
		// The axes and the opposites of an animal's directions depend on the part of its body.
		return Edges{Right: right, Bottom: bottom}
	}
	if c := f.cosines(); len(c) == 6 && isOrthonormal(c[:3], c[3:]) {
		right, bottom = letters(c[:3]), letters(c[3:])
	}
	parallel := right == bottom || right == opposites.Replace(bottom)
	if !isDirection(right) || !isDirection(bottom) || parallel {
		return Edges{}
	}
	return Edges{opposites.Replace(bottom), right, bottom, opposites.Replace(right)}
}

// hasSeveralViews reports whether the frames of a nuclear medicine image look from several sides
// (PS3.3 §C.8.4.8). The view from behind is the mirror image of that from the front, so one
// orientation cannot be true of both.
func (f Frame) hasSeveralViews() bool {
	frames, _ := f.header.Int(dicom.NumberOfFrames)
	detectors, isNuclear := f.header.Int(dicom.NumberOfDetectors)
	turning := isNuclear && (f.hasType("TOMO") || f.hasType("GATED TOMO"))
	return frames > 1 && !f.isReconstructed() && (detectors > 1 || turning)
}

// isReconstructed reports whether the frames of a nuclear medicine image are parallel slices.
func (f Frame) isReconstructed() bool {
	return f.hasType("RECON TOMO") || f.hasType("RECON GATED TOMO")
}

func (f Frame) hasType(value string) bool {
	return slices.Contains(f.header.Strings(dicom.ImageType), value)
}

func (f Frame) namedDirections() (right, bottom string) {
	source := f.group(dicom.PatientOrientationInFrameSequence)
	moved := source == f.header && f.index > 0 && source.String(dicom.PositionerMotion) == "DYNAMIC"
	named := source.Strings(dicom.PatientOrientation)
	if moved || len(named) != 2 || max(len(named[0]), len(named[1])) > directionBytesMax {
		return "", ""
	}
	return strings.ToUpper(named[0]), strings.ToUpper(named[1])
}

func (f Frame) cosines() []float64 {
	source := f.group(dicom.PlaneOrientationSequence)
	if f.isReconstructed() && !source.Has(dicom.ImageOrientationPatient) {
		source = first(f.header, dicom.DetectorInformationSequence)
	}
	return decimals(source, dicom.ImageOrientationPatient)
}

func isOrthonormal(row, column []float64) bool {
	dotIs := func(a, b []float64, want float64) bool {
		return math.Abs(a[0]*b[0]+a[1]*b[1]+a[2]*b[2]-want) < cosineTolerance
	}
	return dotIs(row, row, 1) && dotIs(column, column, 1) && dotIs(row, column, 0)
}

// letters names a direction, with its main axis first.
func letters(v []float64) (name string) {
	order := []int{0, 1, 2}
	slices.SortStableFunc(order, func(a, b int) int {
		return cmp.Compare(math.Abs(v[b]), math.Abs(v[a]))
	})
	for _, axis := range order {
		switch {
		case v[axis] <= -obliqueMin:
			name += axes[axis][:1]
		case v[axis] >= obliqueMin:
			name += axes[axis][1:]
		}
	}
	return name
}

// isDirection reports whether each letter of s names another axis.
func isDirection(s string) bool {
	named := 0
	for _, ends := range axes {
		if strings.ContainsAny(s, ends) {
			named++
		}
	}
	return named > 0 && named == len(s)
}
