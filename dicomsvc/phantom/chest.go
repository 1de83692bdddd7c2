package phantom

import (
	"math"
	"math/rand/v2"

	"github.com/suyashkumar/dicom/pkg/tag"
)

const (
	dxClass      = "1.2.840.10008.5.1.4.1.1.1.1"
	chestSide    = 512
	chestSpacing = 0.75 // millimetres between pixels
)

// radiograph returns a posteroanterior view of the chest.
func radiograph(st study) Object {
	s := series{st, 1, dxClass, "DX", "Chest PA"}
	return s.object(1, func(a attributes) {
		random := s.random(1)
		vessels := lungVessels(random)
		image := paint(chestSide, chestSide, func(column, row float64) float64 {
			x, y := (column-chestSide/2)*chestSpacing, row*chestSpacing
			return 4000 * chestDensity(x, y, vessels.values[int(row)*chestSide+int(column)])
		})
		image.addNoise(random, 40)
		image.blur()
		a.add(greyImage(12, image))
		a.add(attributes{
			tag.ImageType:                      []string{"ORIGINAL", "PRIMARY"},
			tag.PresentationIntentType:         "FOR PRESENTATION",
			tag.BodyPartExamined:               "CHEST",
			tag.AnatomicRegionSequence:         code("816094009", "SCT", "Chest"),
			tag.ImageLaterality:                "U",
			tag.ViewPosition:                   "PA",
			tag.ViewCodeSequence:               code("272479007", "SCT", "postero-anterior"),
			tag.PositionerType:                 "COLUMN",
			tag.PatientOrientation:             []string{"L", "F"},
			tag.DetectorType:                   "SCINTILLATOR",
			tag.ImagerPixelSpacing:             decimals(chestSpacing, chestSpacing),
			tag.PixelIntensityRelationship:     "LOG",
			tag.PixelIntensityRelationshipSign: -1,
			tag.RescaleIntercept:               "0",
			tag.RescaleSlope:                   "1",
			tag.RescaleType:                    "US",
			tag.PresentationLUTShape:           "IDENTITY",
			tag.WindowCenter:                   "2048",
			tag.WindowWidth:                    "4096",
			tag.AcquisitionContextSequence:     []attributes{},
		})
	})
}

// chestDensity returns the brightness from 0 to 1, at x millimetres to the patient's left of the
// spine and y millimetres below the top of the image.
func chestDensity(x, y, vessels float64) float64 {
	side := math.Abs(x)
	neck := 52 + 150*ramp(5, 75, y)
	trunk := 166 - 10*ramp(200, 380, y) + 60*ramp(170, 100, y)
	body := ramp(0, 34, min(neck, trunk)-side+8*ramp(80, 40, y))
	density := 0.04 + body*(0.42+0.24*ramp(150, 20, side)*ramp(0, 120, y)+0.12*ramp(230, 330, y))

	dome := 268 + 0.0085*(side-66)*(side-66) + 14*ramp(-30, 30, x)
	wall := oval(side, min(y, 265), 42, 265, 100, 215)
	mediastinum := 19 + 5*ramp(90, 150, y) + 22*ramp(85, 45, y)
	lung := ramp(1.01, 0.9, wall) * ramp(3, -7, y-dome) * ramp(-4, 7, side-mediastinum)
	heart := max(ramp(1.04, 0.9, oval(x-0.3*(y-240), y, 22, 240, 62, 60)), ramp(1.06, 0.85, oval(x, y, -14, 232, 32, 50)),
		ramp(1.1, 0.8, oval(x, y, 19, 128, 18, 19)), ramp(1.1, 0.8, oval(x, y, 18, 178, 24, 36)))
	open := lung * (1 - 0.88*heart)
	density += (0.13 + 0.08*ramp(0.6, 1, wall) + 0.06*ramp(190, 300, y) - density) * open
	density += lung*(1-0.6*heart)*vessels + 0.07*heart*ramp(320, 270, y)
	density -= 0.2 * ramp(10, 5, side) * ramp(150, 110, y)                            // trachea
	density -= 0.22 * ramp(1.1, 0.6, oval(x, y, 72, 308, 27, 15)) * ramp(316, 310, y) // gas in the stomach
	return density + body*chestBones(side, y)*(1-0.75*density)
}

// chestBones returns the brightness that the spine, ribs, clavicles and shoulders add.
func chestBones(side, y float64) float64 {
	// A bone is brightest at its cortex.
	band := func(off, half float64) float64 {
		off = math.Abs(off)
		return ramp(half+1, half-0.8, off) * (0.75 + 0.25*ramp(0.3*half, 0.8*half, off))
	}
	disc := ramp(0.8, 0.97, math.Cos(2*math.Pi*y/24))
	sum := 0.17 * band(side, 17+2*ramp(0.2, 0.9, math.Cos(2*math.Pi*y/24))) * (1 - 0.8*disc)
	sum += 0.07 * ramp(1.2, 0.7, oval(side, math.Mod(y, 24), 0, 14, 3, 7))
	for rib := range 11 {
		n := float64(rib)
		top := 54 + 22.5*n
		if y < top-20 || y > top+110 {
			continue
		}
		// Each rib is a tilted ring. Its back half arches outwards, and its front half slopes inwards.
		turn := top + 22 + 1.6*n
		width := 46 + 100*math.Sqrt(1-math.Pow(max(265-turn, 0)/215, 2))
		r := oval(side, y-0.14*side, 0.3*width, turn-0.14*width+6, 0.7*width, 26+1.2*n)
		dx, dy := (side-0.3*width)/(0.49*width*width), (y-0.14*side-turn+0.14*width-6)/((26+1.2*n)*(26+1.2*n))
		off := (r - 1) * r / (math.Sqrt(dx*dx+dy*dy) + 1e-9)
		strength := 0.15 * ramp(12, 24, side)
		if dy > 0 {
			strength *= ramp(0.45*width, 1.15*width, side) * 1.2
		}
		sum += strength * band(off, 4.6)
	}
	clavicle := 92 - 0.2*side + 4*math.Sin(side/21)
	sum += 0.2 * band(y-clavicle, 5.5) * ramp(16, 24, side) * ramp(160, 148, side)
	sum += 0.2 * ramp(1.05, 0.92, min(oval(side, y, 176, 96, 23, 24), oval(side-0.2*(y-96), y, 181, 150, 12, 60)))
	return sum + 0.07*ramp(1.04, 0.94, oval(side+0.25*(y-130), y, 128, 135, 24, 58)) // scapula
}

// lungVessels draws the trees of vessels that spread from both hila.
func lungVessels(random *rand.Rand) *picture {
	p := paint(chestSide, chestSide, func(_, _ float64) float64 { return 0 })
	var grow func(x, y, angle, radius float64)
	grow = func(x, y, angle, radius float64) {
		if radius < 0.6 {
			return
		}
		for range 14 + random.IntN(18) {
			angle += 0.05 * random.NormFloat64()
			x, y = x+math.Cos(angle), y+math.Sin(angle)
			for row := max(int(y-radius), 0); row <= min(int(y+radius)+1, chestSide-1); row++ {
				for column := max(int(x-radius), 0); column <= min(int(x+radius)+1, chestSide-1); column++ {
					p.values[row*chestSide+column] += 0.022 * ramp(radius+1, 0, math.Hypot(float64(column)-x, float64(row)-y))
				}
			}
		}
		grow(x, y, angle+0.15+0.4*random.Float64(), radius*(0.62+0.2*random.Float64()))
		grow(x, y, angle-0.15-0.4*random.Float64(), radius*(0.62+0.2*random.Float64()))
	}
	for _, branch := range [][2]float64{{-1.15, 3.2}, {-0.45, 2.8}, {0.25, 3.2}, {0.85, 4.2}, {1.25, 5}} {
		grow(chestSide/2+40, 222, branch[0], branch[1])
		grow(chestSide/2-36, 234, math.Pi-branch[0], branch[1])
	}
	p.blur()
	return p
}
