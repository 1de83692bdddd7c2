package dense

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"
	"sort"
	"unsafe"
)

// ErrRange means that a range lies outside the content.
var ErrRange = errors.New("the range is outside the dense pack")

// A Pack is the dense pack that a read is about.
type Pack struct {
	// ID tells it from the other packs in a Cache.
	ID        [16]byte
	Stored    Stored
	DataBytes int64
}

// A read is one call of CopyRange. It is the writer that receives the bodies of its pieces.
type read struct {
	Pack
	ctx       context.Context
	cache     *Cache
	directory *directory
	w         io.Writer
	from, to  int64 // what is left to write

	next int    // the piece that holds from
	body []byte // what has arrived of that piece
	err  error
}

// CopyRange writes n bytes of a pack's content, from off on, to w. It decodes only the pieces that the
// range touches, one at a time. Errors of the Stored and of w are returned as they are.
func (c *Cache) CopyRange(ctx context.Context, p Pack, w io.Writer, off, n int64) error {
	d, err := c.directories.Load(ctx, directoryLimits, p.ID, func() (*directory, int, error) {
		d, err := readDirectory(ctx, p.Stored, p.DataBytes)
		if err != nil {
			return nil, 0, err
		}
		d.pieces = slices.Clone(d.pieces) // without the room to grow
		bytes := cap(d.pieces) * int(unsafe.Sizeof(piece{}))
		for _, m := range d.models {
			bytes += len(m)
		}
		return d, bytes, nil
	})
	if err != nil {
		return err
	}
	if off < 0 || n < 0 || n > d.size-off {
		return ErrRange
	}
	r := &read{Pack: p, ctx: ctx, cache: c, directory: d, w: w, from: off, to: off + n, next: d.find(off)}
	for r.from < r.to && err == nil {
		err = r.step()
	}
	return err
}

// find returns the piece that holds an offset.
func (d *directory) find(offset int64) int {
	return sort.Search(len(d.pieces), func(i int) bool { return d.pieces[i].offset > offset }) - 1
}

// step delivers the next piece if it needs no body. Otherwise it fetches all bodies up to the next
// header with one request.
func (r *read) step() error {
	pieces := r.directory.pieces
	first := pieces[r.next]
	if first.kind == kindHeader {
		return r.header(first)
	}
	if content, ok := r.cache.contents.Get(part{r.ID, r.next}); ok {
		return r.deliver(content)
	}
	last := r.next
	for last+1 < len(pieces) && pieces[last+1].offset < r.to && pieces[last+1].kind != kindHeader {
		last++
	}
	from, to := first.position, pieces[last].position+int64(pieces[last].stored)
	if first.kind == kindRaw {
		from += r.from - first.offset
	}
	if p := pieces[last]; p.kind == kindRaw {
		to = min(to, p.position+r.to-p.offset)
	}
	err := r.Stored.CopyRange(r.ctx, r, from, to-from)
	if err = cmp.Or(r.err, err); err == nil && r.next <= last && r.from < r.to {
		return corrupt("it is cut short")
	}
	return err
}

func (r *read) Write(b []byte) (int, error) {
	total := len(b)
	for len(b) > 0 && r.from < r.to && r.err == nil {
		p := r.directory.pieces[r.next]
		if p.kind == kindRaw {
			left := p.offset + int64(p.size) - r.from
			n := min(int64(len(b)), left)
			_, r.err = r.w.Write(b[:n])
			b, r.from, r.next = b[n:], r.from+n, r.next+bit(n == left)
			continue
		}
		n := min(len(b), p.stored-len(r.body))
		r.body = slices.Grow(r.body, p.stored-len(r.body))
		if b, r.body = b[n:], append(r.body, b[:n]...); len(r.body) == p.stored {
			r.err, r.body = r.decode(p), r.body[:0]
		}
	}
	return total - len(b), r.err
}

func (r *read) decode(p piece) error {
	content, err := r.content(p)
	if err != nil {
		return err
	}
	if r.to < p.offset+int64(p.size) { // the next read is likely to go on here
		r.cache.contents.Add(contentLimits, part{r.ID, r.next}, content, len(content))
	}
	return r.deliver(content)
}

// content decodes the body that has arrived.
func (r *read) content(p piece) ([]byte, error) {
	if p.kind != kindImage {
		content, err := unpack(r.body[sumBytes:], p.size)
		if err == nil && (len(content) != p.size || checksum(content) != le.Uint32(r.body)) {
			err = corrupt("a piece decodes to the wrong bytes")
		}
		return content, err
	}
	d, err := r.decoder(p.number)
	if err != nil {
		return nil, err
	}
	release, err := r.cache.reserve(r.ctx, p.size)
	if err != nil {
		return nil, err
	}
	defer release()
	return d.image(r.body, p.size)
}

// deliver writes the wanted part of the next piece.
func (r *read) deliver(content []byte) error {
	offset := r.directory.pieces[r.next].offset
	content = content[r.from-offset : min(r.to-offset, int64(len(content)))]
	r.from, r.next = r.from+int64(len(content)), r.next+1
	_, err := r.w.Write(content)
	return err
}

func (r *read) decoder(number int) (*decoder, error) {
	return r.cache.decoders.Load(r.ctx, partLimits, part{r.ID, number}, func() (*decoder, int, error) {
		m, err := parseModel(r.directory.models[number])
		if err != nil {
			return nil, 0, err
		}
		d, bytes := newDecoder(m), 2*cap(m.values.samples)
		for _, c := range d.coders {
			bytes += int(unsafe.Sizeof(*c)) + len(c.slots)
		}
		return d, bytes, nil
	})
}

func (r *read) header(p piece) error {
	headers, err := r.cache.groups.Load(r.ctx, partLimits, part{r.ID, p.group}, func() ([][]byte, int, error) {
		g := r.directory.groups[p.group]
		if r.DataBytes+int64(g.Offset) >= Base { // that address would lead back here
			return nil, 0, corrupt("a group of headers lies beyond the manifest")
		}
		b, err := readRange(r.ctx, r.Stored, r.DataBytes+int64(g.Offset), int64(g.Bytes))
		if err != nil {
			return nil, 0, err
		}
		return parseGroup(b)
	})
	if err != nil {
		return err
	}
	if p.number >= len(headers) || p.size > len(headers[p.number])-p.skip {
		return corrupt("a piece names a header that its manifest lacks")
	}
	return r.deliver(headers[p.number][p.skip:][:p.size])
}

// parseGroup returns the headers of a group, and their size.
func parseGroup(b []byte) (headers [][]byte, bytes int, _ error) {
	frame := b[:len(b)-sumBytes]
	if checksum(frame) != le.Uint32(b[len(frame):]) {
		return nil, 0, corrupt("a group of headers fails its checksum")
	}
	plain, err := unpack(frame, groupBytesMax)
	in := &parser{b: plain}
	for len(in.b) > 0 {
		headers = append(headers, in.bytes())
	}
	if in.bad {
		err = corrupt("a group of headers is invalid")
	}
	return headers, cap(plain) + cap(headers)*int(unsafe.Sizeof(b)), err
}
