package dense

const (
	// margin is how many columns lie on each side of a plane, and marginRows how many rows above it.
	margin, marginRows = 4, 3
	// slack is how many samples the vector code may touch beyond the end of a row.
	slack = 32
	// bias is added to each value in a picture, which makes it a signed number for the vector code.
	bias = 0x8000
)

// A picture is the samples of one piece, plane after plane, each with a margin.
type picture struct {
	width, height, planes int
	pix                   []uint16
}

// reset gives p a size. It keeps the memory, so the samples are arbitrary.
func (p *picture) reset(width, height, planes int) *picture {
	p.width, p.height, p.planes = width, height, planes
	if n := planes*p.planeSize() + slack; cap(p.pix) < n {
		p.pix = make([]uint16, n)
	} else {
		p.pix = p.pix[:n]
	}
	return p
}

func (p *picture) stride() int    { return p.width + 2*margin }
func (p *picture) planeSize() int { return (p.height + marginRows) * p.stride() }
func (p *picture) samples() int   { return p.width * p.height * p.planes }

// at returns the index of the first sample of a row.
func (p *picture) at(plane, y int) int {
	return plane*p.planeSize() + (y+marginRows)*p.stride() + margin
}

func (p *picture) row(plane, y int) []uint16 { return p.pix[p.at(plane, y):][:p.width] }

func (p *picture) eachRow(visit func(row []uint16)) {
	for plane := range p.planes {
		for y := range p.height {
			visit(p.row(plane, y))
		}
	}
}

// openRow sets the left margin of a row that is about to be coded.
func (p *picture) openRow(plane, y int) {
	at, left := p.at(plane, y), uint16(bias)
	if y > 0 {
		left = p.pix[at-p.stride()]
	}
	for i := range margin {
		p.pix[at-1-i] = left
	}
}

// closeRow repeats the outer samples of a finished row in the margins.
func (p *picture) closeRow(plane, y int) {
	at := p.at(plane, y)
	whole := p.pix[at-margin:][:p.stride()]
	for i := range margin {
		whole[i], whole[margin+p.width+i] = whole[margin], whole[margin+p.width-1]
	}
	for above := 1; y == 0 && above <= marginRows; above++ {
		copy(p.pix[at-margin-above*p.stride():], whole)
	}
}
