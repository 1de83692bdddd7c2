package pixel

import (
	"fmt"
	"slices"
)

// bandsKept covers a band and its two neighbours, from which its chrominance is interpolated. A band
// is one row of minimum coded units.
const bandsKept = 3

// blocks decodes the blocks of a sequential or progressive scan (ISO 10918-1 §A.2, §F.2, §G.2).
func (d *jpeg) blocks(h scanHeader, in *bits) error {
	s := &blockScan{scanHeader: h, in: in, progressive: d.kind == markSOF2, untilRestart: d.restart}
	s.across, s.down = divUp(d.columns, 8*d.maxH), divUp(d.rows, 8*d.maxV)
	if len(h.components) == 1 {
		s.across, s.down = divUp(h.components[0].columns, 8), divUp(h.components[0].rows, 8)
	} else if d.inBands && d.scans == 1 && !s.progressive && len(h.components) == len(d.components) {
		d.pending = s
	}
	for _, c := range h.components {
		if d.pending != nil {
			c.high = bandsKept * c.v
		}
		if c.plane == nil {
			c.plane = make([]int16, 64*c.wide*c.high)
		}
	}
	for ; d.pending == nil && s.done < s.down; s.done++ {
		if err := d.readBand(s, s.done); err != nil {
			return err
		}
	}
	return nil
}

// readBand decodes the next band of a scan into band y of the planes.
func (d *jpeg) readBand(s *blockScan, y int) error {
	for x := range s.across {
		if d.restart > 0 && s.untilRestart == 0 {
			if err := s.again(); err != nil {
				return err
			}
			s.untilRestart = d.restart
		}
		s.untilRestart--
		for _, c := range s.components {
			if len(s.components) == 1 {
				s.block(c, x, y)
				continue
			}
			for i := range c.h * c.v {
				s.block(c, x*c.h+i%c.h, y*c.v+i/c.h)
			}
		}
		if s.in.over() {
			return fmt.Errorf("%w: the scan ends early or has a code that is in no table", ErrMalformed)
		}
	}
	return d.ctx.Err()
}

// advanceTo decodes a pending scan until row y can be read. Earlier rows are then gone.
func (d *jpeg) advanceTo(y int) error {
	for s := d.pending; s != nil && s.done < min(y/(8*d.maxV)+2, s.down); s.done++ {
		slot := s.done % bandsKept
		for _, c := range s.components {
			clear(c.band(slot))
		}
		if err := d.readBand(s, slot); err != nil {
			return err
		}
		for _, c := range s.components {
			if err := d.toSamples(c, c.band(slot)); err != nil {
				return err
			}
		}
	}
	return d.ctx.Err()
}

func (c *component) band(i int) []int16 {
	size := 64 * c.wide * c.v
	return c.plane[i*size:][:size]
}

func (c *component) row(y int) []int16 { return c.plane[y%(8*c.high)*8*c.wide:][:c.columns] }

// blockScan is the state of one scan of blocks.
type blockScan struct {
	scanHeader
	in          *bits
	progressive bool
	endRun      int // blocks still to come without further coefficients (ISO 10918-1 §G.1.2.2)

	across, down int // the size of the scan, in units
	done         int // the number of decoded bands
	untilRestart int // the number of units before the next restart marker
}

func (s *blockScan) again() error {
	s.endRun = 0
	for _, c := range s.components {
		c.previous = 0
	}
	return s.in.restart()
}

func (s *blockScan) block(c *component, x, y int) {
	b := c.plane[64*(y*c.wide+x):][:64]
	switch {
	case !s.progressive:
		s.sequential(c, b)
	case s.first == 0 && s.high == 0:
		c.previous += s.in.extend(min(s.in.code(c.dc), 16))
		b[0] = int16(c.previous << s.low)
	case s.first == 0:
		b[0] |= int16(s.in.take(1) << s.low)
	case s.high == 0:
		s.firstPass(c, b)
	default:
		s.refine(c, b)
	}
}

// sequential decodes all coefficients of a block (ISO 10918-1 §F.2.2).
func (s *blockScan) sequential(c *component, b []int16) {
	c.previous += s.in.extend(min(s.in.code(c.dc), 16))
	b[0] = int16(c.previous)
	for k := 1; k < 64; k++ {
		rs := s.in.code(c.ac)
		run, size := rs>>4, rs&15
		if size == 0 {
			if run < 15 {
				return
			}
			k += 15
			continue
		}
		k += run
		v := s.in.extend(size)
		if k > 63 {
			return
		}
		b[zigzag[k]] = int16(v)
	}
}

// firstPass decodes the high bits of some coefficients (ISO 10918-1 §G.1.2.2).
func (s *blockScan) firstPass(c *component, b []int16) {
	if s.endRun > 0 {
		s.endRun--
		return
	}
	for k := s.first; k <= s.last; k++ {
		rs := s.in.code(c.ac)
		run, size := rs>>4, rs&15
		if size == 0 {
			if run < 15 {
				s.endRun = 1<<run - 1 + s.in.take(run)
				return
			}
			k += 15
			continue
		}
		k += run
		v := s.in.extend(size)
		if k > s.last {
			return
		}
		b[zigzag[k]] = int16(v << s.low)
	}
}

// refine decodes one more bit of some coefficients (ISO 10918-1 §G.1.2.3).
func (s *blockScan) refine(c *component, b []int16) {
	k, bit := s.first, int16(1)<<s.low
	for s.endRun == 0 && k <= s.last {
		rs := s.in.code(c.ac)
		run, size := rs>>4, rs&15
		value := int16(0)
		switch {
		case size > 0:
			if value = bit; s.in.take(1) == 0 {
				value = -bit
			}
		case run < 15:
			s.endRun = 1<<run + s.in.take(run)
			run = 64
		}
		if s.endRun > 0 {
			break
		}
		k = s.skip(b, k, run, bit)
		if value != 0 && k <= s.last {
			b[zigzag[k]] = value
		}
		k++
	}
	if s.endRun > 0 {
		s.endRun--
		s.skip(b, k, 64, bit)
	}
}

// skip passes over run coefficients that are zero so far, refines the others on the way, and returns where it stopped.
func (s *blockScan) skip(b []int16, k, run int, bit int16) int {
	for ; k <= s.last; k++ {
		v := &b[zigzag[k]]
		if *v == 0 {
			if run == 0 {
				return k
			}
			run--
			continue
		}
		if s.in.take(1) == 1 && *v&bit == 0 {
			if *v > 0 {
				*v += bit
			} else {
				*v -= bit
			}
		}
	}
	return k
}

// reconstruct turns coefficients into samples: dequantization, inverse transform and level shift.
func (d *jpeg) reconstruct() error {
	for i := range d.components {
		c := &d.components[i]
		if d.maxH%c.h != 0 || d.maxV%c.v != 0 {
			return fmt.Errorf("%w: unusual JPEG subsampling factors", ErrUnsupportedSyntax)
		}
		if d.pending != nil {
			continue
		}
		if err := d.toSamples(c, c.plane); err != nil {
			return err
		}
	}
	return nil
}

// toSamples transforms a part of a component's plane in place, one row of blocks at a time.
func (d *jpeg) toSamples(c *component, part []int16) error {
	pass1 := 2
	if d.precision > 8 {
		pass1 = 1
	}
	t := transform{quant: &d.quants[c.quant], pass1: pass1, center: 1 << (d.precision - 1), stride: 8 * c.wide}
	for row := range slices.Chunk(part, 64*c.wide) {
		if err := d.ctx.Err(); err != nil {
			return err
		}
		d.blockRow = append(d.blockRow[:0], row...)
		for x := range c.wide {
			t.inverse(d.blockRow[64*x:][:64], row[8*x:])
		}
	}
	return nil
}

// read computes the pixels of row y from the planes.
func (d *jpeg) read(row []int32, y int) {
	for i := range d.components {
		d.upsample(row[i:], &d.components[i], y)
	}
	if d.rgbRow != nil {
		d.decoded.ybr(d.rgbRow, row)
		for i, v := range d.rgbRow {
			row[i] = int32(v)
		}
	}
}

// transform is the inverse DCT in integers of Loeffler, Ligtenberg and Moschytz, rounded as the reference implementation of the
// Independent JPEG Group rounds it, so that samples are the same to the bit.
type transform struct {
	quant         *[64]int32
	pass1, center int
	stride        int
}

const dctBits = 13

func (t *transform) inverse(in, out []int16) {
	var w [64]int
	for i, v := range in {
		w[i] = int(v) * int(t.quant[i])
	}
	for x := range 8 {
		butterfly(w[x:], 8, dctBits-t.pass1)
	}
	top := 2*t.center - 1
	for y := range 8 {
		row := w[8*y : 8*y+8]
		butterfly(row, 1, dctBits+t.pass1+3)
		for x, v := range row {
			out[y*t.stride+x] = int16(min(max(v+t.center, 0), top))
		}
	}
}

// butterfly transforms eight values in place and divides by 2^shift, rounding.
func butterfly(v []int, step, shift int) {
	_ = v[7*step]
	half := 1 << (shift - 1)
	z1 := (v[2*step] + v[6*step]) * 4433
	t2, t3 := z1-v[6*step]*15137, z1+v[2*step]*6270
	t0, t1 := (v[0]+v[4*step])<<dctBits, (v[0]-v[4*step])<<dctBits
	e0, e3, e1, e2 := t0+t3, t0-t3, t1+t2, t1-t2

	o0, o1, o2, o3 := v[7*step], v[5*step], v[3*step], v[step]
	z1, z2, z3, z4 := -(o0+o3)*7373, -(o1+o2)*20995, o0+o2, o1+o3
	z5 := (z3 + z4) * 9633
	z3, z4 = z5-z3*16069, z5-z4*3196
	o0, o1, o2, o3 = o0*2446+z1+z3, o1*16819+z2+z4, o2*25172+z2+z3, o3*12299+z1+z4

	v[0], v[7*step] = (e0+o3+half)>>shift, (e0-o3+half)>>shift
	v[step], v[6*step] = (e1+o2+half)>>shift, (e1-o2+half)>>shift
	v[2*step], v[5*step] = (e2+o1+half)>>shift, (e2-o1+half)>>shift
	v[3*step], v[4*step] = (e3+o0+half)>>shift, (e3-o0+half)>>shift
}

// upsample writes row y of component c into the pixels. Chrominance halved in columns, or in both directions, is interpolated
// with weights 3:1 as the reference implementation does; other proportions repeat samples.
func (d *jpeg) upsample(to []int32, c *component, y int) {
	h, v, n := d.maxH/c.h, d.maxV/c.v, d.f.Samples
	smooth := h == 2 && v <= 2 && c.columns > 2
	near := c.row(y / v)
	switch {
	case h == 1:
		for x, sample := range near {
			to[x*n] = int32(sample)
		}
	case smooth && v == 1:
		for x := range d.columns {
			to[x*n] = int32(between(near, x))
		}
	case smooth:
		other := y/v - 1 + 2*(y%v)
		far := c.row(min(max(other, 0), c.rows-1))
		for x := range d.columns {
			to[x*n] = int32(amid(near, far, x))
		}
	default:
		for x := range d.columns {
			to[x*n] = int32(near[x/h])
		}
	}
	if d.f.Signed || d.f.BitsStored < d.precision {
		for x := range d.columns {
			to[x*n] = d.f.extend(uint32(to[x*n]))
		}
	}
}

// between interpolates pixel x in a row of samples for two pixels each.
func between(row []int16, x int) int {
	i := x / 2
	v := 3 * int(row[i])
	switch {
	case x == 0 || x == 2*len(row)-1:
		return int(row[i])
	case x%2 == 0:
		return (v + int(row[i-1]) + 1) >> 2
	}
	return (v + int(row[i+1]) + 2) >> 2
}

// amid interpolates pixel x from samples for two by two pixels: near is the row that it lies in, far the next one on its side.
func amid(near, far []int16, x int) int {
	i := x / 2
	sum := func(i int) int { return 3*int(near[i]) + int(far[i]) }
	v := sum(i)
	switch {
	case x == 0:
		return (4*v + 8) >> 4
	case x == 2*len(near)-1:
		return (4*v + 7) >> 4
	case x%2 == 0:
		return (3*v + sum(i-1) + 8) >> 4
	}
	return (3*v + sum(i+1) + 7) >> 4
}
