package dense

import (
	"cmp"
	"context"
	"errors"
	"io"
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
	d, err := load(c, cacheKey{p.ID, cachedDirectory, 0}, func() (*directory, int, error) {
		d, err := readDirectory(ctx, p.Stored, p.DataBytes)
		if err != nil {
			return nil, 0, err
		}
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
	r := &read{Pack: p, cache: c, directory: d, w: w, from: off, to: off + n, next: d.find(off)}
	for r.from < r.to && err == nil {
		err = r.step(ctx)
	}
	return err
}

// find returns the piece that holds an offset.
func (d *directory) find(offset int64) int {
	return sort.Search(len(d.pieces), func(i int) bool { return d.pieces[i].offset > offset }) - 1
}

// step delivers the next piece if it needs no body. Otherwise it fetches all bodies up to the next
// header with one request.
func (r *read) step(ctx context.Context) error {
	pieces := r.directory.pieces
	first := pieces[r.next]
	if first.kind == kindHeader {
		return r.header(ctx, first)
	}
	if content, ok := r.cache.get(cacheKey{r.ID, cachedContent, r.next}).([]byte); ok {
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
	err := r.Stored.CopyRange(ctx, r, from, to-from)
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
		if b, r.body = b[n:], append(r.body, b[:n]...); len(r.body) == p.stored {
			r.err, r.body = r.decode(p), r.body[:0]
		}
	}
	return total - len(b), r.err
}

func (r *read) decode(p piece) (err error) {
	var content []byte
	if p.kind == kindImage {
		var d *decoder
		if d, err = r.decoder(p.number); err == nil {
			content, err = d.image(r.body, p.size)
		}
	} else if content, err = unpack(r.body[sumBytes:], p.size); err == nil && (len(content) != p.size || checksum(content) != le.Uint32(r.body)) {
		err = corrupt("a piece decodes to the wrong bytes")
	}
	if err != nil {
		return err
	}
	if r.to < p.offset+int64(p.size) { // the next read is likely to go on here
		r.cache.put(cacheKey{r.ID, cachedContent, r.next}, content, len(content))
	}
	return r.deliver(content)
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
	return load(r.cache, cacheKey{r.ID, cachedModel, number}, func() (*decoder, int, error) {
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

func (r *read) header(ctx context.Context, p piece) error {
	headers, err := load(r.cache, cacheKey{r.ID, cachedGroup, p.group}, func() ([][]byte, int, error) {
		g := r.directory.groups[p.group]
		b, err := readRange(ctx, r.Stored, r.DataBytes+int64(g.Offset), int64(g.Bytes))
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
	return headers, cap(plain), err
}
