package phantom

import (
	"math"

	"github.com/suyashkumar/dicom/pkg/tag"
)

const (
	ctClass = "1.2.840.10008.5.1.4.1.1.2"
	mrClass = "1.2.840.10008.5.1.4.1.1.4"

	sliceSide    = 256 // rows and columns
	sliceSpacing = 0.9 // millimetres between pixels
	ctIntercept  = -1024
)

// These tables give each tissue's Hounsfield value and its signal in the two MR sequences.
var (
	hounsfield = [tissues]float64{
		air: -1000, fat: -90, muscle: 50, bone: 1300, marrow: 650, fluid: 6, grey: 39, white: 27,
		vitreous: 10, lens: 75, blood: 70, oedema: 17, calcium: 160,
	}
	signalT1 = [tissues]float64{
		fat: 950, muscle: 360, bone: 50, marrow: 620, fluid: 110, grey: 430, white: 620,
		vitreous: 140, lens: 400, blood: 500, oedema: 350, calcium: 300,
	}
	signalT2 = [tissues]float64{
		fat: 640, muscle: 190, bone: 35, marrow: 330, fluid: 1000, grey: 480, white: 320,
		vitreous: 980, lens: 170, blood: 250, oedema: 750, calcium: 300,
	}
)

// A plane is a square slice, given by its centre and the directions of its rows and columns.
type plane struct {
	centre, across, down point
	thickness            float64
}

func axial(z, thickness float64) plane {
	return plane{point{0, -3, z}, point{1, 0, 0}, point{0, 1, 0}, thickness}
}

func sagittal(x, thickness float64) plane {
	return plane{point{x, -3, -8}, point{0, 1, 0}, point{0, 0, -1}, thickness}
}

// corner returns the centre of the first pixel.
func (p plane) corner() point {
	const half = (sliceSide - 1) * sliceSpacing / 2
	return p.centre.plus(p.across, -half).plus(p.down, -half)
}

func (p plane) cut(h *head, values *[tissues]float64) *picture {
	corner := p.corner()
	return paint(sliceSide, sliceSide, func(column, row float64) float64 {
		return values[h.at(corner.plus(p.across, column*sliceSpacing).plus(p.down, row*sliceSpacing))]
	})
}

// geometry returns the attributes that place the slice in the patient.
func (p plane) geometry(st study) attributes {
	corner := p.corner()
	return attributes{
		tag.FrameOfReferenceUID:        newUID(st.folder + " frame of reference"),
		tag.PositionReferenceIndicator: "",
		tag.PatientPosition:            "HFS",
		tag.BodyPartExamined:           "HEAD",
		tag.ImagePositionPatient:       decimals(corner.x, corner.y, corner.z),
		tag.ImageOrientationPatient:    decimals(p.across.x, p.across.y, p.across.z, p.down.x, p.down.y, p.down.z),
		tag.PixelSpacing:               decimals(sliceSpacing, sliceSpacing),
		tag.SliceThickness:             decimals(p.thickness),
	}
}

func ctSlices(st study) series { return series{st, 1, ctClass, "CT", "Head axial"} }

// ctSeries returns contiguous axial slices from the upper jaw to the top of the head.
func ctSeries(st study, h *head, count int, thickness float64) []Object {
	s := ctSlices(st)
	var objects []Object
	for number := 1; number <= count; number++ {
		objects = append(objects, s.object(number, func(a attributes) {
			p := axial(-78+thickness*float64(number-1), thickness)
			image := p.cut(h, &hounsfield)
			image.addNoise(s.random(number), 6/math.Sqrt(thickness))
			image.blur()
			for i := range image.values {
				image.values[i] -= ctIntercept
			}
			a.add(greyImage(12, image))
			a.add(p.geometry(st))
			a.add(attributes{
				tag.ImageType:                    []string{"ORIGINAL", "PRIMARY", "AXIAL"},
				tag.SliceLocation:                decimals(p.centre.z),
				tag.KVP:                          "120",
				tag.AcquisitionNumber:            "1",
				tag.RescaleIntercept:             decimals(ctIntercept),
				tag.RescaleSlope:                 "1",
				tag.RescaleType:                  "HU",
				tag.WindowCenter:                 decimals(40, 50, 600),
				tag.WindowWidth:                  decimals(80, 350, 2800),
				tag.WindowCenterWidthExplanation: []string{"BRAIN", "SOFT TISSUE", "BONE"},
			})
		}))
	}
	return objects
}

// mrSeries returns an axial T2-weighted series and a sagittal T1-weighted series.
func mrSeries(st study, h *head) []Object {
	var objects []Object
	add := func(s series, number int, p plane, signal *[tissues]float64, repetition, echo, train string) {
		objects = append(objects, s.object(number, func(a attributes) {
			image := p.cut(h, signal)
			image.blur()
			image.addNoise(s.random(number), 13)
			for i, v := range image.values {
				image.values[i] = math.Abs(v) // a magnitude image
			}
			a.add(greyImage(12, image))
			a.add(p.geometry(st))
			a.add(attributes{
				tag.ImageType:             []string{"ORIGINAL", "PRIMARY", "OTHER"},
				tag.ScanningSequence:      "SE",
				tag.SequenceVariant:       "NONE",
				tag.ScanOptions:           "",
				tag.MRAcquisitionType:     "2D",
				tag.RepetitionTime:        repetition,
				tag.EchoTime:              echo,
				tag.EchoTrainLength:       train,
				tag.MagneticFieldStrength: "1.5",
				tag.WindowCenter:          "500",
				tag.WindowWidth:           "1000",
			})
		}))
	}
	for i := range 24 {
		add(series{st, 1, mrClass, "MR", "T2 axial"}, i+1, axial(float64(5*i-42), 5), &signalT2, "4500", "100", "16")
	}
	for i := range 16 {
		add(series{st, 2, mrClass, "MR", "T1 sagittal"}, i+1, sagittal(float64(7*i-53), 7), &signalT1, "550", "12", "1")
	}
	return objects
}
