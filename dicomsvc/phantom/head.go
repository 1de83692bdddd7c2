package phantom

import (
	"math"
	"math/rand/v2"
)

type tissue int

const (
	air tissue = iota
	fat
	muscle
	bone
	marrow
	fluid
	grey
	white
	vitreous
	lens
	blood
	oedema
	calcium
	tissues
)

// A head is a model that gives the tissue at each point. The origin is near the third ventricle.
type head struct {
	folds, cells *texture
	bleeds       bool // there is a haemorrhage in the left basal ganglia
}

func newHead(seed uint64, bleeds bool) *head {
	random := rand.New(rand.NewPCG(seed, 7))
	return &head{folds: newTexture(random, 27), cells: newTexture(random, 8), bleeds: bleeds}
}

// These shapes are on the left side. The model mirrors them.
var (
	lateralVentricle = tube{
		{point{13, -35, 17}, 3.5}, {point{7, -25, 19}, 5}, {point{5, -12, 24}, 3.6}, {point{9, 6, 28}, 5},
		{point{18, 26, 23}, 5.5}, {point{24, 35, 13}, 5.5}, {point{19, 54, 9}, 1.2},
	}
	lateralFissure = tube{{point{34, -30, -4}, 2.4}, {point{41, -18, 5}, 2.2}, {point{42, 6, 12}, 1.4}, {point{56, 12, 15}, 1}}
	opticNerve     = tube{{point{30, -64, -22}, 2}, {point{16, -34, -17}, 2}}
	lateralRectus  = tube{{point{43, -68, -22}, 1}, {point{34, -51, -20}, 2.2}, {point{20, -36, -18}, 1}}
	medialRectus   = tube{{point{19, -68, -22}, 1}, {point{16, -53, -20}, 2}, {point{14, -38, -18}, 1}}
	orbit          = tube{{point{32, -68, -21}, 18}, {point{18, -38, -18}, 5}}
	brainStem      = tube{{point{0, 6, -4}, 13}, {point{0, 6, -27}, 13.5}, {point{0, 15, -46}, 7.5}, {point{0, 21, -100}, 5}}
	jaw            = tube{{point{50, -10, -42}, 5}, {point{46, -16, -70}, 6}, {point{40, -28, -92}, 6}, {point{4, -76, -104}, 8}}
)

func (h *head) at(p point) tissue {
	m := point{math.Abs(p.x), p.y, p.z} // p, mirrored to the left side
	if m.x > 86 || m.y > 102 || m.y < -110 {
		return air
	}
	egg := point{m.x * (1 - 0.0011*m.y), m.y, m.z} // the skull is narrower at the front
	vault := egg.distance(0, 4, 12, 74, 94, 74)
	skin := vault
	if p.z < 25 {
		skin = union(skin, m.distance(0, -38, -55, 60, 50, 70), 12)
		if m.y < -30 {
			skin = union(skin, m.distance(27, -60, -24, 24, 23, 28), 8) // brow, eyelid and cheek
		}
		skin = union(skin, point{m.x, m.y, 0}.distance(0, 18, 0, 54, 56, 1)+60*ramp(-40, 25, p.z), 16)
		if m.y < -70 && m.x < 30 {
			skin = union(skin, point{m.x, m.y - 0.35*(m.z+42), m.z}.distance(0, -88, -42, 10, 17, 21), 7)
		}
	}
	if skin > 0 {
		if (point{m.x - 0.35*m.y, m.y, m.z}).level(62, 10, -28, 4, 17, 27) < 1 {
			return muscle // ear
		}
		return air
	}

	// The cranial cavity is the vault above the skull base, the temporal fossae and the posterior fossa.
	cerebrum := -union(-(vault + 12), p.z+4+6*ramp(-60, 0, p.y), 10)
	cavity, dome := cerebrum, vault+12
	if p.z < 12 {
		cerebrum = union(cerebrum, max(m.distance(38, -8, -10, 21, 29, 21), vault+10), 6)
		cavity = union(cerebrum, m.distance(0, 43, -20, 50, 37, 31), 6)
		cavity = union(cavity, point{m.x, m.y, 0}.distance(0, 5+15*ramp(-20, -70, p.z), 0, 1, 1, 1)-18+8*ramp(-25, -60, p.z), 5)
	}
	if cavity < 0 {
		if p.z > -12 {
			cavity = min(cavity, max(dome, cavity-4)) // the frontal lobes rest on the skull base
		}
		return h.brain(p, m, -cavity, cerebrum > 0)
	}
	return h.face(p, m, -skin, cavity)
}

// brain returns the tissue at the given depth below the inner surface of the skull.
func (h *head) brain(p, m point, depth float64, posteriorFossa bool) tissue {
	if h.bleeds {
		if level := p.level(25, -6, 15, 9, 15, 11); level < 3 {
			switch level += 0.16 * h.folds.at(point{2 * p.x, 2 * p.y, 2 * p.z}); {
			case level < 1:
				return blood
			case level < 1.8:
				return oedema
			}
		}
	}
	switch {
	case depth < 1.6:
		return fluid
	case m.x < 7 && (m.level(0, 1, 7, 2, 14, 10) < 1 || m.level(0, 25, -26, 7, 4.5, 10) < 1):
		return fluid // third and fourth ventricles
	case p.z < 10 && m.x < 14 && brainStem.contains(m):
		return white
	case p.z < -50 || p.z < 5 && m.level(0, 2, -16, 18, 23, 17) < 1:
		return fluid // spinal canal and basal cisterns
	case posteriorFossa || m.level(0, 43, -22, 46, 33, 25) < 1:
		return cerebellum(m)
	case m.level(0, 20, 9, 2, 2.5, 2) < 1 || m.level(24, 34, 14, 1.6, 2.6, 2.5) < 1:
		return calcium // pineal gland and choroid plexus
	case m.x < 31 && p.z > 5 && p.z < 35 && lateralVentricle.contains(m):
		return fluid
	case m.x > 30 && p.z < 17 && lateralFissure.contains(m):
		return fluid
	case m.level(14, -20, 15, 5.5, 9, 10) < 1, m.level(11, 10, 11, 9, 14, 10) < 1,
		point{m.x - 0.2*m.y, m.y, m.z}.level(27, -7, 9, 6, 16, 11) < 1:
		return grey // caudate nucleus, thalamus and lentiform nucleus
	}
	// The fissure between the hemispheres is a surface of the brain too. It ends at the corpus callosum.
	if centre := m.level(0, 0, 12, 30, 41, 28); centre > 1 {
		if m.x < 0.9 {
			return fluid
		}
		depth = min(depth, 1.5*m.x+1+12*ramp(1.6, 1, centre))
	}
	if depth > 23 {
		return white
	}
	fold := math.Abs(h.folds.at(p))
	switch {
	case fold < 0.2-0.014*depth:
		return fluid
	case depth < 4.5 || fold < 0.7*ramp(23, 13, depth):
		return grey
	}
	return white
}

func cerebellum(m point) tissue {
	level := m.level(9, 32, -24, 24, 17, 11)
	if level < 1 {
		return white
	}
	if level > 2.5 && math.Sin(15*math.Sqrt(level)) > 0.93 {
		return fluid
	}
	return grey
}

// face returns the tissue outside the cranial cavity, from the distances to the skin and the cavity.
func (h *head) face(p, m point, depth, cavity float64) tissue {
	if p.z < 25 && depth > 1 {
		if t, ok := h.organ(p, m, depth, cavity); ok {
			return t
		}
	}
	switch {
	case cavity > 2.4 && cavity < 4.2:
		return marrow
	case cavity < 6.5 && depth > 3:
		return bone
	case depth < 1.6:
		return muscle // skin
	case depth < 5 || depth > 12 && math.Abs(h.folds.at(point{m.x, m.y, 0.3 * m.z})) < 0.16:
		return fat
	}
	return muscle
}

// organ returns the tissue of the eyes, sinuses, airway, ears, jaw or spine, if p is in one of them.
func (h *head) organ(p, m point, depth, cavity float64) (tissue, bool) {
	if m.y < -30 && p.z > -42 && p.z < 0 && cavity > 2 && orbit.contains(m) {
		eye := m.level(32, -70, -22, 12, 12, 12)
		switch {
		case m.level(32, -78, -22, 4.5, 2.2, 4.5) < 1:
			return lens, true
		case eye < 0.8:
			return vitreous, true
		case eye < 1 || opticNerve.contains(m) || lateralRectus.contains(m) || medialRectus.contains(m):
			return muscle, true
		}
		return fat, true
	}
	if m.y < 0 && cavity > 1.5 {
		ethmoid, nose := m.level(0, -57, -21, 12, 24, 14), m.level(0, -62, -46, 13, 39, 16)
		sinus := min(m.level(9, -81, 3, 10, 3.2, 10), m.level(7, -25, -27, 8, 10, 9), m.level(29, -55, -54, 14, 17, 14))
		switch {
		case sinus < 1 && m.x > 0.6:
			return air, true // frontal, sphenoid and maxillary sinuses
		case ethmoid < 1 && m.x > 1 && math.Abs(h.cells.at(point{0.5 * p.x, 0.6 * p.y, 0.5 * p.z})) > 0.2:
			return air, true
		case nose < 1 && (m.x < 1.5 || m.level(8, -58, -47, 3.2, 22, 8) < 1):
			return muscle, true // septum and turbinates
		case nose < 1 || m.level(0, -20, -75, 11, 7, 32) < 1:
			return air, true
		case depth > 4 && (sinus < 1.35 || ethmoid < 1.2 || m.level(0, -55, -66, 24, 27, 3.5) < 1):
			return bone, true
		case depth > 4.5 && depth < 10 && m.y < -38 && p.z > -44:
			return bone, true // orbital rim and cheekbone
		case m.level(0, -52, -76, 27, 29, 9) < 1 && m.level(0, -44, -76, 20, 29, 30) > 1:
			return bone, true // upper jaw
		}
	}
	switch {
	case m.level(66, 6, -35, 24, 3, 3.5) < 1:
		return air, true // ear canal
	case cavity > 2 && depth > 7 && m.level(52, 21, -39, 10, 10, 13) < 1 && h.cells.at(p) > 0:
		return air, true // mastoid cells
	case depth > 4 && (point{m.x, m.y - 0.4*m.x, m.z}).level(30, -2, -35, 36, 14, 13) < 1:
		return bone, true // temporal bone
	case p.z < -35 && jaw.contains(m):
		return bone, true
	case p.z < -30 && m.level(0, 0, p.z, 12, 9, 1) < 1:
		if math.Mod(-p.z, 17) > 13 {
			return muscle, true // intervertebral disc
		}
		return marrow, true
	}
	return air, false
}
