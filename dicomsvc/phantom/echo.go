package phantom

import (
	"math"
	"strconv"

	"github.com/suyashkumar/dicom/pkg/tag"
)

const (
	usLoopClass           = "1.2.840.10008.5.1.4.1.1.3.1"
	echoColumns, echoRows = 320, 256
	echoFrames            = 24  // one heartbeat
	echoSpacing           = 0.6 // millimetres between pixels
)

// ultrasound returns one heartbeat in the apical four-chamber view.
func ultrasound(st study) Object {
	s := series{st, 1, usLoopClass, "US", "Apical four-chamber view"}
	return s.object(1, func(a attributes) {
		random := s.random(1)
		// Speckle is indexed by beam and depth, so its grains widen with depth as in a real sector scan.
		speckle := paint(128, 320, func(_, _ float64) float64 { return random.ExpFloat64() })
		speckle.blur()
		frames := make([]*picture, echoFrames)
		for i := range frames {
			squeeze := 0.5 - 0.5*math.Cos(2*math.Pi*float64(i)/echoFrames)
			frames[i] = paint(echoColumns, echoRows, func(column, row float64) float64 {
				x, y := (column-echoColumns/2)*echoSpacing, (row-4)*echoSpacing
				depth := math.Sqrt(x*x + y*y)
				if depth < 3 || depth > 148 || math.Abs(x) > 0.82*y {
					return 0
				}
				beam, sample := int(64+x/depth*(92+3*squeeze)), int(depth*(1.7+0.08*squeeze))
				grain := 0.25 + 0.6*speckle.values[sample*speckle.columns+beam] + 0.3*random.Float64()
				return 210 * heartEcho(x, y, squeeze) * grain
			})
			frames[i].blur()
		}
		a.add(greyImage(8, frames...))
		a.add(attributes{
			tag.ImageType:                   []string{"ORIGINAL", "PRIMARY"},
			tag.BodyPartExamined:            "HEART",
			tag.PatientOrientation:          "",
			tag.NumberOfFrames:              strconv.Itoa(echoFrames),
			tag.FrameIncrementPointer:       []int{int(tag.FrameTime.Group), int(tag.FrameTime.Element)},
			tag.FrameTime:                   "40",
			tag.CineRate:                    "25",
			tag.RecommendedDisplayFrameRate: "25",
			tag.WindowCenter:                "128",
			tag.WindowWidth:                 "256",
			tag.SequenceOfUltrasoundRegions: attributes{
				tag.RegionSpatialFormat:     1, // two-dimensional
				tag.RegionDataType:          1, // tissue
				tag.RegionFlags:             0,
				tag.RegionLocationMinX0:     0,
				tag.RegionLocationMinY0:     0,
				tag.RegionLocationMaxX1:     echoColumns - 1,
				tag.RegionLocationMaxY1:     echoRows - 1,
				tag.PhysicalUnitsXDirection: 3, // centimetres
				tag.PhysicalUnitsYDirection: 3,
				tag.PhysicalDeltaX:          echoSpacing / 10,
				tag.PhysicalDeltaY:          echoSpacing / 10,
			},
		})
	})
}

// heartEcho returns the strength of the echo from 0 to 1, at x millimetres beside the probe and y
// below it. The ventricles are full when squeeze is 0 and contracted when it is 1.
func heartEcho(x, y, squeeze float64) float64 {
	valves := 96 - 9*squeeze
	taper := 1 + 0.005*(70-y) // the ventricles narrow towards the apex
	chamber := min(
		oval((x-14)*taper, y, 0, 62-3*squeeze, 21-6*squeeze, 41-6*squeeze),
		oval((x+24-0.16*(70-y))*taper, y, 0, 72-3*squeeze, 13-3*squeeze, 31-6*squeeze),
		oval(x, y, 15, valves+17, 17+2*squeeze, 20+3*squeeze),
		oval(x, y, -24, valves+16, 15+2*squeeze, 19+3*squeeze),
	)
	outline := oval(x*taper, y, -1, 78, 49-4*squeeze, 65)
	echo := 0.16 + 0.3*ramp(1.05, 0.95, outline) + 0.4*ramp(0.09, 0, math.Abs(outline-1)) + 0.35*ramp(22, 4, y)
	echo += (0.04 - echo) * ramp(1.08, 0.9, chamber)

	// Each leaflet swings into its ventricle while the heart fills.
	angle := 1.15 * ramp(0.55, 0.1, squeeze)
	sin, cos := math.Sincos(angle)
	for _, leaflet := range [][3]float64{{-1, 1, 18}, {31, -1, 14}, {-11, -1, 13}, {-37, 1, 13}} {
		dx, dy := (x-leaflet[0])*leaflet[1], valves-y
		if along := dx*cos + dy*sin; along > -2 && along < leaflet[2] {
			echo = max(echo, 0.8*ramp(2.2, 0.5, math.Abs(dy*cos-dx*sin)))
		}
	}
	return echo
}
