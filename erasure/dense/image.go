package dense

import (
	"slices"
	"sync"
)

// A Form says how a frame's bytes follow from its samples.
type Form int

// The forms. Their numbers are stored.
const (
	Interleaved Form = iota
	Planar
	JPEGLossless
	RLE
)

// A Layout describes a frame. It is only a hint: a wrong one costs space, but changes no byte.
type Layout struct {
	Form                  Form
	Width, Height, Planes int
	SampleBytes           int
	BigEndian             bool
}

// IsValid reports whether one image piece can hold such a frame.
func (l Layout) IsValid() bool {
	within := func(n, most int) bool { return n >= 1 && n <= most }
	return within(l.Width, sideMax) && within(l.Height, sideMax) && within(l.Planes, planesMax) &&
		within(l.SampleBytes, 2) && l.Width*l.Height*l.Planes <= samplesMax
}

// An Extent is a run of bytes in a frame's content.
type Extent struct{ Offset, Length int }

// An image is a frame on its way into a piece.
type image struct {
	Layout
	picture *picture
	// recipe is what the form needs besides the samples. With it they give the bytes at generated.
	recipe    []byte
	generated []Extent
}

// readImage finds the samples of a frame. It returns nil if it cannot. fragments are the parts of
// content that hold an encoded frame.
func (w *Writer) readImage(content []byte, l Layout, fragments []Extent) *image {
	if !l.IsValid() || len(content) > FrameBytesMax {
		return nil
	}
	m := &image{Layout: l, picture: new(picture)}
	if l.Form == Interleaved || l.Form == Planar {
		if len(content) != l.Width*l.Height*l.Planes*l.SampleBytes {
			return nil
		}
		m.generated = []Extent{{0, len(content)}}
		m.eachNativeRow(m.picture.reset(l.Width, l.Height, l.Planes), content, l.readRow)
		return m
	}
	var encoded []byte
	for _, f := range fragments {
		if f.Offset < len(encoded) || f.Length < 0 || f.Length > len(content)-f.Offset {
			return nil
		}
		encoded = append(encoded, content[f.Offset:][:f.Length]...)
	}
	read := m.readJPEG
	if l.Form == RLE {
		read = func(frame []byte) []Extent { return m.readRLE(frame, w.packer) }
	}
	runs, at := read(encoded), 0
	for _, f := range fragments {
		for _, run := range runs {
			if from, to := max(run.Offset, at), min(run.Offset+run.Length, at+f.Length); from < to {
				m.generated = append(m.generated, Extent{f.Offset + from - at, to - from})
			}
		}
		at += f.Length
	}
	if len(m.generated) == 0 || !slices.IsSortedFunc(m.generated, func(a, b Extent) int { return a.Offset - b.Offset }) {
		return nil
	}
	return m
}

// eachNativeRow visits each row with the bytes that begin at its first sample, and their step.
func (l Layout) eachNativeRow(p *picture, b []byte, visit func(row []uint16, b []byte, step int)) {
	for plane := range p.planes {
		for y := range p.height {
			at, step := y*p.width*p.planes+plane, p.planes
			if l.Form == Planar {
				at, step = (plane*p.height+y)*p.width, 1
			}
			visit(p.row(plane, y), b[at*l.SampleBytes:], step*l.SampleBytes)
		}
	}
}

func (l Layout) readRow(row []uint16, b []byte, step int) {
	for x := range row {
		switch {
		case l.SampleBytes == 1:
			row[x] = uint16(b[x*step])
		case l.BigEndian:
			row[x] = uint16(b[x*step])<<8 | uint16(b[x*step+1])
		default:
			row[x] = le.Uint16(b[x*step:])
		}
	}
}

func (l Layout) writeRow(row []uint16, b []byte, step int) {
	switch {
	case l.SampleBytes == 1:
		for x, v := range row {
			b[x*step] = byte(v)
		}
	case l.BigEndian:
		for x, v := range row {
			le.PutUint16(b[x*step:], v>>8|v<<8)
		}
	default:
		for ; step == 2 && len(row) >= 4; row, b = row[4:], b[8:] {
			le.PutUint64(b, uint64(row[0])|uint64(row[1])<<16|uint64(row[2])<<32|uint64(row[3])<<48)
		}
		for x, v := range row {
			le.PutUint16(b[x*step:], v)
		}
	}
}

// appendHead writes all of a piece that comes before its samples.
func (m *image) appendHead(b, content []byte) []byte {
	b = le.AppendUint32(b, checksum(content))
	b = appendBytes(appendNumbers(b, int(m.Form), m.Width, m.Height, m.SampleBytes, bit(m.BigEndian)), m.recipe)
	var inserts []byte
	at, since := 0, 0
	for _, e := range append(slices.Clip(m.generated), Extent{Offset: len(content)}) {
		if e.Offset > at {
			inserts, since = appendBytes(appendNumbers(inserts, since), content[at:e.Offset]), 0
		}
		at, since = e.Offset+e.Length, since+e.Length
	}
	return appendBytes(b, inserts)
}

// scratch is the memory that decoding a piece needs besides its result.
type scratch struct {
	picture
	stream []byte
}

var scratches = sync.Pool{New: func() any { return new(scratch) }}

// image returns the content of an image piece, which has size bytes.
func (d *decoder) image(body []byte, size int) ([]byte, error) {
	room := scratches.Get().(*scratch)
	defer scratches.Put(room)
	return d.imageIn(room, body, size)
}

func (d *decoder) imageIn(room *scratch, body []byte, size int) ([]byte, error) {
	in := &parser{b: body}
	sum := in.take(sumBytes)
	l := Layout{
		Form: Form(in.number(0, int(RLE))), Width: in.number(1, sideMax), Height: in.number(1, sideMax),
		Planes: len(d.coders), SampleBytes: in.number(1, 2), BigEndian: in.number(0, 1) == 1,
	}
	recipe, inserts := &parser{b: in.bytes()}, &parser{b: in.bytes()}
	samples := l.Width * l.Height * l.Planes
	// No form has more than 64 samples for a byte.
	if in.bad || !l.IsValid() || samples > 64*size || l.Form <= Planar && samples*l.SampleBytes > size {
		return nil, corrupt("an image piece has an invalid head")
	}
	p := room.reset(l.Width, l.Height, l.Planes)
	if err := d.samples(p, in, &room.stream); err != nil {
		return nil, err
	}
	out := make([]byte, 0, size)
	switch l.Form {
	case JPEGLossless:
		out = appendJPEG(out, p, recipe)
	case RLE:
		out = appendRLE(out, p, l.SampleBytes, recipe)
	default:
		out = out[:samples*l.SampleBytes]
		l.eachNativeRow(p, out, l.writeRow)
	}
	out = insert(out, inserts, size)
	if recipe.bad || inserts.bad || len(out) != size || checksum(out) != le.Uint32(sum) {
		return nil, corrupt("an image piece decodes to the wrong bytes")
	}
	return out, nil
}

// insert puts the stored bytes of a piece between its generated ones, in their memory. It returns nil
// if they do not add up to size.
func insert(generated []byte, inserts *parser, size int) []byte {
	if len(generated) > size || cap(generated) < size {
		return nil
	} else if len(inserts.b) == 0 {
		return generated
	}
	out, at := generated[:size], 0
	rest := out[size-len(generated):]
	copy(rest, generated)
	for len(inserts.b) > 0 {
		n := inserts.number(0, len(rest))
		stored := inserts.bytes()
		if len(stored) > size-at-len(rest) {
			return nil
		}
		at += copy(out[at:], rest[:n])
		at, rest = at+copy(out[at:], stored), rest[n:]
	}
	if at+len(rest) != size {
		return nil
	}
	return out
}
