package dense

import (
	"bytes"

	"github.com/klauspost/compress/zstd"
)

// This file rebuilds the segments of an RLE frame (PS3.5 annex G). It guesses each control byte by a
// rule, and stores by how much the real ones differ.

const (
	rleHeaderBytes = 64
	rleRunMax      = 128
	rleControlsMax = 4 << 20 // in a frame; each is guessed by every rule
	rleNothing     = 128     // the control byte that outputs nothing
)

// An rleRule describes an encoder.
type rleRule int

const (
	crossesRows rleRule = 1 << iota
	endsAtThree         // a literal goes on through a run of two
	needsThree          // a run of two does not start a replicate run

	rleRules = 8
)

// guess returns the control byte that the rule gives at a position of a segment's bytes.
func (r rleRule) guess(plane []byte, at, width int) byte {
	rest := plane[at:]
	if r&crossesRows == 0 {
		rest = rest[:width-at%width]
	}
	run := func(from, most int) (n int) {
		for n = 1; n < most && from+n < len(rest) && rest[from+n] == rest[from]; n++ {
		}
		return n
	}
	if n := run(0, rleRunMax); n >= 2+bit(r&needsThree != 0) {
		return byte(257 - n)
	}
	n, ends := 1, 2+bit(r&endsAtThree != 0)
	for n < min(len(rest), rleRunMax) && run(n, ends) < ends {
		n++
	}
	return byte(n - 1)
}

// rleCounts returns how many bytes a control byte stands for, and how many follow it.
func rleCounts(control byte) (plain, stored int) {
	switch {
	case control == rleNothing:
		return 0, 0
	case control < rleNothing:
		return int(control) + 1, int(control) + 1
	}
	return 257 - int(control), 1
}

// segmentOf returns one byte of each sample of a plane. The most significant byte comes first.
func segmentOf(p *picture, sampleBytes, segment int) []byte {
	b, shift := make([]byte, 0, p.width*p.height), 8*(sampleBytes-1-segment%sampleBytes)
	for y := range p.height {
		for _, v := range p.row(segment/sampleBytes, y) {
			b = append(b, byte(v>>shift))
		}
	}
	return b
}

// appendRLE writes the segments one after the other, without their padding.
func appendRLE(out []byte, p *picture, sampleBytes int, recipe *parser) []byte {
	rule := rleRule(recipe.number(0, rleRules-1))
	differences, err := unpack(recipe.b, cap(out))
	for segment := 0; segment < p.planes*sampleBytes && err == nil; segment++ {
		plane := segmentOf(p, sampleBytes, segment)
		for at := 0; at < len(plane); differences = differences[1:] {
			if len(differences) == 0 {
				return nil
			}
			control := rule.guess(plane, at, p.width) + differences[0]
			plain, stored := rleCounts(control)
			if plain > len(plane)-at {
				return nil
			}
			out, at = append(append(out, control), plane[at:at+stored]...), at+plain
		}
	}
	return out
}

// readRLE reads the samples of a frame, and returns where the bytes lie that they generate.
func (m *image) readRLE(frame []byte, packer *zstd.Encoder) (runs []Extent) {
	segments, size := m.Planes*m.SampleBytes, m.Width*m.Height
	if len(frame) < rleHeaderBytes || le.Uint32(frame) != uint32(segments) || segments*size > 64*len(frame) {
		return nil
	}
	p := m.picture.reset(m.Width, m.Height, m.Planes)
	var differences [rleRules][]byte
	end, controlsLeft := rleHeaderBytes, rleControlsMax
	for segment := range segments {
		start := int(le.Uint32(frame[4+4*segment:]))
		if start < end || start > len(frame) {
			return nil
		}
		plane, controls, used := unpackSegment(frame[start:], size)
		if controlsLeft -= len(controls); len(plane) != size || controlsLeft < 0 {
			return nil
		}
		end, runs = start+used, append(runs, Extent{start, used})
		for y := range p.height {
			row := p.row(segment/m.SampleBytes, y)
			for x := range row {
				row[x] = row[x]<<8 | uint16(plane[y*p.width+x])
			}
		}
		at := 0
		for _, control := range controls {
			for rule := range rleRule(rleRules) {
				differences[rule] = append(differences[rule], control-rule.guess(plane, at, p.width))
			}
			plain, _ := rleCounts(control)
			at += plain
		}
	}
	best := 0
	for rule := range differences {
		if bytes.Count(differences[rule], []byte{0}) > bytes.Count(differences[best], []byte{0}) {
			best = rule
		}
	}
	m.recipe = packer.EncodeAll(differences[best], appendNumbers(nil, best))
	return runs
}

// unpackSegment decodes b until it has size bytes or more.
func unpackSegment(b []byte, size int) (plane, controls []byte, used int) {
	for plane = make([]byte, 0, size); len(plane) < size && used < len(b) && len(controls) < size; {
		plain, stored := rleCounts(b[used])
		if stored >= len(b)-used {
			break
		}
		controls, plane = append(controls, b[used]), append(plane, b[used+1:][:stored]...)
		for range plain - stored {
			plane = append(plane, b[used+1])
		}
		used += 1 + stored
	}
	return plane, controls, used
}
