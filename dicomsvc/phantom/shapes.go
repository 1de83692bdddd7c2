package phantom

import (
	"math"
	"math/rand/v2"
)

// A picture is one frame, row by row.
type picture struct {
	columns, rows int
	values        []float64
}

func paint(columns, rows int, value func(column, row float64) float64) *picture {
	p := &picture{columns, rows, make([]float64, 0, columns*rows)}
	for row := range rows {
		for column := range columns {
			p.values = append(p.values, value(float64(column), float64(row)))
		}
	}
	return p
}

// blur mixes each pixel with its neighbours, as the limited resolution of a scanner does.
func (p *picture) blur() {
	v := p.values
	before := make([]float64, len(v))
	for _, step := range []int{1, p.columns} {
		copy(before, v)
		for i := step; i < len(v)-step; i++ {
			v[i] = 0.6*before[i] + 0.2*(before[i-step]+before[i+step])
		}
	}
}

// addNoise adds Gaussian noise with the given standard deviation.
func (p *picture) addNoise(random *rand.Rand, deviation float64) {
	for i := range p.values {
		p.values[i] += deviation * random.NormFloat64()
	}
}

// A point is in patient coordinates and millimetres: x runs to the patient's left, y to the back
// and z to the top of the head.
type point struct{ x, y, z float64 }

func (p point) plus(q point, times float64) point {
	return point{p.x + q.x*times, p.y + q.y*times, p.z + q.z*times}
}

func (p point) dot(q point) float64 { return p.x*q.x + p.y*q.y + p.z*q.z }

// level is below 1 inside the ellipsoid with the given centre and radii, and 1 on its surface.
func (p point) level(cx, cy, cz, rx, ry, rz float64) float64 {
	x, y, z := (p.x-cx)*(1/rx), (p.y-cy)*(1/ry), (p.z-cz)*(1/rz)
	return x*x + y*y + z*z
}

// distance estimates how far p is from the surface of an ellipsoid. It is negative inside.
func (p point) distance(cx, cy, cz, rx, ry, rz float64) float64 {
	x, y, z := p.x-cx, p.y-cy, p.z-cz
	return math.Sqrt(x*x+y*y+z*z+1e-9) * (1 - 1/math.Sqrt(p.level(cx, cy, cz, rx, ry, rz)+1e-12))
}

// union joins two shapes, given by their distances, and rounds the seam over the given width.
func union(a, b, width float64) float64 {
	if b < a {
		a, b = b, a
	}
	if h := width - (b - a); h > 0 {
		return a - h*h/(4*width)
	}
	return a
}

// A tube is a chain of points, each with a radius.
type tube []struct {
	at     point
	radius float64
}

func (t tube) contains(p point) bool {
	for i, b := range t[1:] {
		a := t[i]
		axis, from := b.at.plus(a.at, -1), p.plus(a.at, -1)
		along := min(max(from.dot(axis)/axis.dot(axis), 0), 1)
		off, radius := from.plus(axis, -along), a.radius+along*(b.radius-a.radius)
		if off.dot(off) < radius*radius {
			return true
		}
	}
	return false
}

// A texture is a sum of plane waves of about one wavelength. Its values have a standard deviation
// of 1, and its zero crossings wind like the folds of a brain.
type texture struct {
	waves  [12]point // in table steps a millimetre
	phases [12]float64
	sine   [1024]float64
}

func newTexture(random *rand.Rand, wavelength float64) *texture {
	t := new(texture)
	steps := float64(len(t.sine))
	for i := range t.sine {
		t.sine[i] = math.Sin(2*math.Pi*float64(i)/steps) * math.Sqrt(2/float64(len(t.waves)))
	}
	for i := range t.waves {
		d := point{random.NormFloat64(), random.NormFloat64(), random.NormFloat64()}
		t.waves[i] = point{}.plus(d, steps/wavelength*(0.8+0.4*random.Float64())/math.Sqrt(d.dot(d)))
		t.phases[i] = steps * random.Float64()
	}
	return t
}

func (t *texture) at(p point) (sum float64) {
	for i := range t.waves {
		sum += t.sine[int(p.dot(t.waves[i])+t.phases[i])&(len(t.sine)-1)]
	}
	return sum
}

// ramp rises smoothly from 0 to 1 as v goes from one bound to the other, in either direction.
func ramp(from, to, v float64) float64 {
	t := (v - from) / (to - from)
	switch {
	case t <= 0:
		return 0
	case t >= 1:
		return 1
	}
	return t * t * (3 - 2*t)
}

// oval is below 1 inside the ellipse with the given centre and radii, and 1 on its edge.
func oval(x, y, cx, cy, rx, ry float64) float64 {
	x, y = (x-cx)/rx, (y-cy)/ry
	return math.Sqrt(x*x + y*y)
}
