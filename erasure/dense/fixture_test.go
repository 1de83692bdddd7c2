package dense

import (
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
)

// memory is a pack's plaintext. It hands out its bytes in small parts.
type memory []byte

func (m memory) CopyRange(_ context.Context, w io.Writer, off, n int64) error {
	if off > int64(len(m)) || n > int64(len(m))-off {
		return io.ErrUnexpectedEOF
	}
	for part := range slices.Chunk(m[off:off+n], 777) {
		if _, err := w.Write(part); err != nil {
			return err
		}
	}
	return nil
}

// scene returns a picture with a flat border, smooth shapes and noise. Its samples are offset plus
// multiples of step.
func scene(r *rand.Rand, l Layout, height, offset, step int) *picture {
	p := new(picture).reset(l.Width, l.Height, l.Planes)
	for plane := range l.Planes {
		for y := range l.Height {
			for x := range l.Width {
				v := 0.0
				if x > l.Width/5 {
					v = float64(height) * (0.5 + 0.4*math.Sin(float64(x+plane)/7)*math.Cos(float64(y)/5) + 0.02*r.Float64())
				}
				p.row(plane, y)[x] = uint16(offset+step*int(v)) & (1<<(8*l.SampleBytes) - 1)
			}
		}
	}
	return p
}

func nativeOf(p *picture, l Layout) []byte {
	b := make([]byte, p.samples()*l.SampleBytes)
	l.eachNativeRow(p, b, l.writeRow)
	return b
}

// jpegOf returns a frame in which every category has a code of five bits.
func jpegOf(p *picture, predictor, restartRows int) []byte {
	segment := func(b []byte, marker byte, body ...byte) []byte {
		return append(binary.BigEndian.AppendUint16(append(b, 0xff, marker), uint16(len(body)+2)), body...)
	}
	table := make([]byte, codeBitsMax)
	for table[4] = wholeRange + 1; len(table) <= codeBitsMax+wholeRange; {
		table = append(table, byte(len(table)-codeBitsMax))
	}
	frame := []byte{16, byte(p.height >> 8), byte(p.height), byte(p.width >> 8), byte(p.width), byte(p.planes)}
	scan, recipe := []byte{byte(p.planes)}, appendNumbers(nil, predictor, 16, restartRows)
	for plane := range byte(p.planes) {
		frame, scan, recipe = append(frame, plane, 0x11, 0), append(scan, plane, 0), append(recipe, table...)
	}
	b := segment(segment([]byte{0xff, 0xd8}, markerSOF3, frame...), markerDHT, append([]byte{0}, table...)...)
	b = segment(b, markerDRI, binary.BigEndian.AppendUint16(nil, uint16(restartRows*p.width))...)
	b = segment(b, markerSOS, append(scan, byte(predictor), 0, 0)...)
	return append(appendJPEG(slices.Grow(b, 8*p.samples()), p, &parser{b: recipe}), 0x7f, 0xff, 0xd9)
}

// rleOf returns a frame that follows a rule, but for some control bytes.
func rleOf(p *picture, l Layout, rule rleRule) []byte {
	b := make([]byte, rleHeaderBytes)
	b[0] = byte(l.Planes * l.SampleBytes)
	for segment := range int(b[0]) {
		le.PutUint32(b[4+4*segment:], uint32(len(b)))
		plane := segmentOf(p, l.SampleBytes, segment)
		for at := 0; at < len(plane); {
			control := rule.guess(plane, at, p.width)
			if len(b)%97 == 0 {
				b, control = append(b, rleNothing), 0
			}
			plain, stored := rleCounts(control)
			b, at = append(append(b, control), plane[at:at+stored]...), at+plain
		}
		b = append(b, make([]byte, len(b)%2)...)
	}
	return b
}

// A sample is a pack under construction, with the content that it must give.
type sample struct {
	testing.TB
	*Writer
	stored  bytes.Buffer
	content []byte
	headers []byte
	count   int
}

func newSample(t testing.TB) *sample {
	s := &sample{TB: t}
	s.Writer = NewWriter(&s.stored)
	return s
}

func (s *sample) add(content []byte, write func(io.Reader) error) {
	s.content = append(s.content, content...)
	if err := write(bytes.NewReader(content)); err != nil {
		s.Fatal(err)
	}
}

func (s *sample) header(text string) {
	s.Header(s.count, 2, len(text))
	s.content, s.headers, s.count = append(s.content, text...), appendBytes(s.headers, []byte("--"+text+"--")), s.count+1
}

func (s *sample) bytes(b []byte) {
	s.add(b, func(r io.Reader) error { return s.Bytes(r, int64(len(b)), false) })
}

// frame adds a picture in the layout's form. variant chooses among the encoders of that form.
func (s *sample) frame(series string, p *picture, l Layout, variant int) {
	var b []byte
	switch l.Form {
	case JPEGLossless:
		b = jpegOf(p, 1+variant%7, variant%3)
	case RLE:
		b = rleOf(p, l, rleRule(variant%rleRules))
	default:
		s.add(nativeOf(p, l), func(r io.Reader) error { return s.Native(r, series, l, 1) })
		return
	}
	half := len(b) / 2
	content := slices.Concat([]byte("fragment"), b[:half], []byte("fragment"), b[half:])
	s.add(content, func(r io.Reader) error {
		return s.Encoded(r, int64(len(content)), series, l, []Extent{{8, half}, {16 + half, len(b) - half}})
	})
}

// finish returns the pack in the layout of the golden file.
func (s *sample) finish() []byte {
	group := packer().EncodeAll(s.headers, nil)
	group = le.AppendUint32(group, checksum(group))
	if err := s.Finish([]Group{{3, len(group)}}, func(key int) (int, int) { return 0, key }); err != nil {
		s.Fatal(err)
	}
	return slices.Concat(le.AppendUint32(nil, uint32(s.stored.Len())), s.stored.Bytes(), []byte("..."), group)
}

func packOf(file []byte) Pack {
	return Pack{Stored: memory(file[4:]), DataBytes: int64(le.Uint32(file))}
}

// contentOf reads all of a pack, unless it claims over a megabyte.
func contentOf(ctx context.Context, file []byte) ([]byte, error) {
	p := packOf(file)
	d, err := readDirectory(ctx, p.Stored, p.DataBytes)
	if err != nil {
		return nil, err
	}
	var b bytes.Buffer
	err = new(Cache).CopyRange(ctx, p, &b, 0, min(d.size, 1<<20))
	return b.Bytes(), err
}

// everyForm returns the sample from which the golden file was made.
func everyForm(t testing.TB) *sample {
	s, r := newSample(t), rand.New(rand.NewPCG(1, 2))
	add := func(series string, l Layout, height, offset, step, variants int) {
		s.header("the header of " + series)
		for variant := range variants {
			p := scene(r, l, height, offset, step)
			if l.Planes > 1 { // the largest difference of JPEG, where the next plane is flat
				p.row(0, 5)[2] ^= 1 << (8*l.SampleBytes - 1)
			}
			s.frame(series, p, l, variant)
		}
	}
	add("signed", Layout{Interleaved, 90, 70, 1, 2, false}, 3000, -1000, 1, 1)
	add("gaps", Layout{Interleaved, 70, 60, 1, 2, true}, 200, -2000, 7, 1)
	add("whole range", Layout{Interleaved, 70, 60, 1, 2, false}, 65000, 0, 1, 1)
	add("colour", Layout{Interleaved, 50, 40, 3, 1, false}, 250, 0, 1, 1)
	add("planar", Layout{Planar, 50, 40, 3, 1, false}, 250, 0, 1, 1)
	add("JPEG", Layout{JPEGLossless, 30, 21, 2, 2, false}, 4000, 30000, 1, 7)
	add("RLE", Layout{RLE, 30, 21, 2, 2, false}, 600, 0, 1, rleRules)
	s.bytes(bytes.Repeat([]byte("a report "), 40))
	s.bytes([]byte{9, 4, 7})
	return s
}
