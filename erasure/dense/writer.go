package dense

import (
	"bytes"
	"cmp"
	"errors"
	"io"

	"github.com/klauspost/compress/zstd"
)

const (
	// A batch is the pieces that wait for one model. It ends at batchBytes, which counts their
	// content and their samples.
	batchBytes = 24 << 20
	// waitingBytes is about the memory of a piece in a batch, without its content.
	waitingBytes = 256
	// stripSamples is how many samples a piece of native pixels should have, and frameSamplesMin the
	// fewest for which a frame gets a piece of its own.
	stripSamples    = 1 << 19
	frameSamplesMin = 1 << 12
)

// ErrTooLarge means that the data needs a larger directory than a reader takes.
var ErrTooLarge = errors.New("the pack has too many frames for the dense format")

// A Writer appends content and writes its pieces. It holds one batch, however long the content is.
// One goroutine uses it. After an error, every call returns that error.
type Writer struct {
	w        io.Writer
	packer   *zstd.Encoder
	size     int64
	pieces   []piece
	models   [][]byte
	inModels int // bytes
	batch    []waiting
	held     int
	kindred  kindred // of the images in batch
	err      error
}

// Images share a model only if they are kindred.
type kindred struct {
	series              string
	planes, sampleBytes int
}

// waiting is a piece of the batch. An image's kind is the one that it gets if it cannot be coded.
type waiting struct {
	piece
	content []byte
	image   *image
}

// NewWriter starts the data of a dense pack in w.
func NewWriter(w io.Writer) *Writer { return &Writer{w: w, packer: packer()} }

// Size returns the length of the content so far.
func (w *Writer) Size() int64 { return w.size }

// Header appends n bytes that the caller stores itself, from the offset skip on in a header of the
// pack's manifest. Finish asks where the header with this key lies.
func (w *Writer) Header(key, skip, n int) {
	if n > 0 {
		w.add(waiting{piece: piece{kind: kindHeader, size: n, number: key, skip: skip}})
	}
}

// Bytes appends n bytes of r. isOpaque says that they are compressed already.
func (w *Writer) Bytes(r io.Reader, n int64, isOpaque bool) error {
	kind := kindZstd
	if isOpaque {
		kind = kindRaw
	}
	for ; n > 0 && w.err == nil; n -= zstdBytesMax {
		w.addContent(w.read(r, int(min(n, zstdBytesMax))), kind, nil)
	}
	return w.err
}

// Native appends frames of uncompressed pixels from r. It cuts large frames into strips of rows, and
// stacks tiny ones.
func (w *Writer) Native(r io.Reader, series string, l Layout, frames int) error {
	if l.Form == Planar && (!l.IsValid() || l.Width*l.Height*l.Planes < frameSamplesMin/16) {
		l.Form, l.Height, l.Planes = Interleaved, l.Height*l.Planes, 1
	}
	row := l.Width * l.Planes
	if l.Form == Interleaved && row*l.Height < frameSamplesMin {
		l.Height, frames = l.Height*frames, 1
	}
	strips := 1
	if l.Form == Interleaved {
		strips = max((row*l.Height-1)/stripSamples, (l.Height-1)/sideMax) + 1
	}
	for i := 0; i < frames*strips && w.err == nil; i++ {
		strip := l
		strip.Height = l.Height*(i%strips+1)/strips - l.Height*(i%strips)/strips
		if size := row * strip.Height * l.SampleBytes; strip.IsValid() {
			w.addImage(w.read(r, size), series, strip, nil)
		} else {
			w.err = w.Bytes(r, int64(size), false)
		}
	}
	return w.err
}

// Encoded appends n bytes of r whose fragments hold one frame of JPEG Lossless or RLE.
func (w *Writer) Encoded(r io.Reader, n int64, series string, l Layout, fragments []Extent) error {
	if n > FrameBytesMax {
		return w.Bytes(r, n, true)
	}
	w.addImage(w.read(r, int(n)), series, l, fragments)
	return w.err
}

func (w *Writer) read(r io.Reader, n int) []byte {
	b := make([]byte, n)
	if w.err == nil {
		_, w.err = io.ReadFull(r, b)
	}
	return b
}

func (w *Writer) addImage(content []byte, series string, l Layout, fragments []Extent) {
	m := w.readImage(content, l, fragments)
	if m != nil {
		if kindred := (kindred{series, m.Planes, m.SampleBytes}); kindred != w.kindred {
			w.flush()
			w.kindred = kindred
		}
		w.held += 4 * len(m.picture.pix)
	}
	w.addContent(content, kindZstd, m)
}

func (w *Writer) addContent(content []byte, kind int, m *image) {
	w.add(waiting{piece{kind: kind, size: len(content)}, content, m})
}

func (w *Writer) add(p waiting) {
	w.size, w.batch = w.size+int64(p.size), append(w.batch, p)
	if w.held += waitingBytes + len(p.content); w.held >= batchBytes {
		w.flush()
	}
}

// flush writes the batch.
func (w *Writer) flush() {
	bodies := w.codeImages()
	for i, p := range w.batch {
		switch {
		case p.kind == kindHeader:
			w.put(p.piece, nil)
		case bodies[i] != nil:
			w.put(piece{kind: kindImage, size: p.size, number: len(w.models) - 1}, bodies[i])
		default:
			w.putBytes(p.content, p.kind)
		}
	}
	w.batch, w.held = nil, 0
}

// codeImages returns the bodies of the batch's images that come back exactly and shrink, by their
// place in the batch. It adds their model if they pay for it.
func (w *Writer) codeImages() map[int][]byte {
	var pictures []*picture
	var places []int
	for i, p := range w.batch {
		if p.image != nil {
			pictures, places = append(pictures, p.image.picture), append(places, i)
			p.image.picture = nil
		}
	}
	if len(pictures) == 0 || w.err != nil || w.inModels > directoryBytesMax/2 {
		return nil
	}
	fitted, all := fitModel(pictures)
	stored := fitted.append(nil)
	m, err := parseModel(stored)
	if err != nil {
		return nil
	}
	d, bodies, saved := newDecoder(m), map[int][]byte{}, 0
	for i, place := range places {
		content := w.batch[place].content
		body := all[i].append(w.batch[place].image.appendHead(nil, content), d.coders)
		all[i] = residuals{}
		// Drawings and screen captures repeat themselves, which Zstandard finds and a predictor does not.
		rival := min(len(content), len(w.packer.EncodeAll(content, nil)))
		if again, err := d.image(body, len(content)); err == nil && bytes.Equal(again, content) && len(body) < rival {
			bodies[place], saved = body, saved+rival-len(body)
		}
	}
	if saved <= len(w.packer.EncodeAll(stored, nil)) {
		return nil
	}
	w.models, w.inModels = append(w.models, stored), w.inModels+len(stored)
	return bodies
}

func (w *Writer) putBytes(content []byte, kind int) {
	for len(content) > 0 {
		part := content[:min(len(content), zstdBytesMax)]
		content = content[len(part):]
		if kind == kindZstd {
			if body := w.packer.EncodeAll(part, le.AppendUint32(nil, checksum(part))); len(body) < len(part)-len(part)/64 {
				w.put(piece{kind: kindZstd, size: len(part)}, body)
				continue
			}
		}
		w.put(piece{kind: kindRaw, size: len(part)}, part)
	}
}

func (w *Writer) put(p piece, body []byte) {
	if w.err == nil && len(body) > 0 {
		_, w.err = w.w.Write(body)
	}
	p.stored = len(body)
	if last := len(w.pieces) - 1; last >= 0 && p.kind == kindRaw && w.pieces[last].kind == kindRaw {
		w.pieces[last].size += p.size
	} else if w.pieces = append(w.pieces, p); len(w.pieces) > piecesMax {
		w.pieces, w.err = nil, cmp.Or(w.err, ErrTooLarge)
	}
}

// A Group is a run of headers in the manifest, which follows the data. Offset counts from its start.
type Group struct{ Offset, Bytes int }

// Finish writes the remaining pieces and the directory. locate returns the place in groups of the
// header with a key, and its place in that group.
func (w *Writer) Finish(groups []Group, locate func(key int) (group, number int)) error {
	w.flush()
	for i, p := range w.pieces {
		if p.kind == kindHeader {
			w.pieces[i].group, w.pieces[i].number = locate(p.number)
		}
	}
	plain := (&directory{models: w.models, groups: groups, pieces: w.pieces}).append(nil)
	b := w.packer.EncodeAll(plain, nil)
	if w.err == nil && max(len(plain), len(b)) > directoryBytesMax {
		w.err = ErrTooLarge
	}
	if w.err == nil {
		_, w.err = w.w.Write(append(le.AppendUint32(le.AppendUint32(b, uint32(len(b))), checksum(b)), mark...))
	}
	return w.err
}
