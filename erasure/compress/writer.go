package compress

import (
	"bytes"
	"errors"
	"hash/crc32"
	"io"

	"osteon/erasure/plant"
)

// holdBack is how many of the latest bytes stay unencoded while no region covers them.
const holdBack = 64 << 10

var (
	pending   = pool{size: MaxChunk + holdBack}
	errClosed = errors.New("compress: the writer is finished or closed")
)

// Summary describes a finished container.
type Summary struct {
	// Size is the length of the data set and Stored that of the container. They always differ.
	Size, Stored int64
	// Mismatches counts chunks that did not decode to their input and were stored raw instead. The
	// container is sound, but any count above zero points to faulty memory or a bug.
	Mismatches int
}

// Writer makes a container. It decodes each chunk and compares it with the input before it writes
// the chunk. One goroutine uses it. After an error, every call returns that error.
//
// Finish fails with ErrChanged if the chunks do not hold the bytes that Write and Take were given.
// The caller must hash bytes after the writer has them: in see, or after Write. Then no bit can change
// unnoticed between the SHA-256 and the chunks' checksums.
type Writer struct {
	w       io.Writer
	buffer  *[]byte
	held    int // bytes at the start of buffer that are in no chunk yet
	regions regions
	head    header
	levels  [][]byte // the index entries that are in no page yet, lowest level first
	fanOut  int
	encode  func(h *header, room, data []byte, r Region) []byte
	given   uint32 // CRC32C of the input, taken as it arrives
	chunked uint32 // CRC32C of the chunks so far, derived from their checksums
	done    Summary
	err     error
}

// NewWriter starts a container that goes to w. The caller ends it with Finish, or drops it with Close.
func NewWriter(w io.Writer) *Writer {
	return &Writer{w: w, buffer: pending.get(), levels: make([][]byte, 1), fanOut: fanOut, encode: encode}
}

// Expect says what a part of the data set holds. Give regions in the order of their offsets. A region
// is only a hint: a wrong, late or overlong one costs compression, but never changes the data set.
func (w *Writer) Expect(r Region) { w.regions.add(r) }

// Write appends p to the data set. Outside regions it holds back the last 64 KiB, so Expect may come
// after a parser has read that far ahead.
func (w *Writer) Write(p []byte) (int, error) {
	total := len(p)
	w.given = crc32.Update(w.given, castagnoli, p)
	for len(p) > 0 && w.drain(false) == nil {
		if n, r, settled := w.regions.next(w.done.Size); settled && w.held == 0 && len(p) >= n {
			w.chunk(p[:n], r)
			p = p[n:]
			continue
		}
		n := copy(w.room(), p)
		w.held += n
		p = p[n:]
	}
	return total - len(p), w.drain(false)
}

// Take is Write without the copy. fill puts up to n bytes into the writer's memory and returns how
// many; it may be offered room for fewer. see is then shown those bytes and may call Expect. Neither
// keeps its argument. Take returns what fill returned.
func (w *Writer) Take(n int64, fill func([]byte) int, see func([]byte)) (int, error) {
	if err := w.drain(false); err != nil {
		return 0, err
	}
	room := w.room()
	room = room[:fill(room[:min(int64(len(room)), n)])]
	w.held += len(room)
	w.given = crc32.Update(w.given, castagnoli, room)
	see(room)
	return len(room), w.drain(false)
}

// room returns where the next bytes go, which after drain is never empty. Inside a region it ends
// with the chunk, so that drain has no bytes left over to move.
func (w *Writer) room() []byte {
	if n, _, settled := w.regions.next(w.done.Size); settled {
		return (*w.buffer)[w.held:n]
	}
	return (*w.buffer)[w.held:]
}

// drain writes the chunks that are ready, or with all set, everything that is held.
func (w *Writer) drain(all bool) error {
	if w.err != nil {
		return w.err
	}
	rest := (*w.buffer)[:w.held]
	for len(rest) > 0 && w.err == nil {
		n, r, settled := w.regions.next(w.done.Size)
		if !all && (len(rest) < n || !settled && len(rest) < n+holdBack) {
			break
		}
		n = min(n, len(rest))
		w.chunk(rest[:n], r)
		rest = rest[n:]
	}
	if len(rest) < w.held {
		w.held = copy(*w.buffer, rest)
	}
	return w.err
}

// chunk encodes, checks and writes the next bytes of the data set.
func (w *Writer) chunk(data []byte, r Region) {
	room := chunks.get()
	defer chunks.put(&room)
	h := &w.head
	*h = header{}
	body := w.encode(h, *room, data, r)
	if h.kind() != kindRaw && !decodesTo(h, body, data) && !plant.Is(plant.RoundTripSkipped) {
		w.done.Mismatches++
		clear(h[:8])
		h[0], body = kindRaw, data
	}
	// The checksum comes last, so that it also shows a change of data during the steps above.
	h.setContent(w.done.Size, data)
	w.chunked = h.contentSum() ^ advance(w.chunked^checksum(w.done.Size, nil), len(data))
	e := w.record(body)
	e.offset = w.done.Size
	w.done.Size += int64(len(data))
	w.index(0, e)
}

// decodesTo reports whether a reader gets data from the chunk.
func decodesTo(h *header, body, data []byte) bool {
	var room *[]byte
	defer chunks.put(&room)
	again := borrow(&room, len(data))
	return h.decode(again, body) == nil && bytes.Equal(again, data)
}

// record writes head and body, and returns where they are.
func (w *Writer) record(body []byte) entry {
	if w.done.Stored == 0 {
		w.put([]byte(mark))
	}
	e := entry{position: w.done.Stored, length: int64(headerSize + len(body))}
	w.head.seal(e.position, body)
	w.put(w.head[:])
	w.put(body)
	return e
}

func (w *Writer) put(p []byte) {
	if w.err != nil || len(p) == 0 {
		return
	}
	n, err := w.w.Write(p)
	if err == nil && n < len(p) {
		err = io.ErrShortWrite
	}
	w.done.Stored += int64(n)
	w.err = err
}

// index adds e to the open page of a level. A full page is written first.
func (w *Writer) index(level int, e entry) {
	if level == len(w.levels) {
		w.levels = append(w.levels, nil)
	}
	if len(w.levels[level]) == w.fanOut*entrySize {
		w.index(level+1, w.page(level))
	}
	w.levels[level] = e.append(w.levels[level])
}

// page writes the open page of a level, and returns its entry for the level above.
func (w *Writer) page(level int) entry {
	body := w.levels[level]
	w.head = header{kindIndex, byte(level)}
	e := w.record(body)
	if len(body) > 0 {
		e.offset = entryAt(body, 0).offset
	}
	w.levels[level] = body[:0]
	return e
}

// Finish writes the remaining chunks, the index and the trailer, and closes the writer. digest is the
// SHA-256 of the data set.
func (w *Writer) Finish(digest [32]byte) (Summary, error) {
	defer w.Close()
	if err := w.drain(true); err != nil {
		return Summary{}, err
	}
	if w.chunked != w.given {
		w.err = ErrChanged
		return Summary{}, w.err
	}
	level := 0
	for ; level < len(w.levels)-1; level++ {
		w.index(level+1, w.page(level))
	}
	root := w.page(level)
	// Readers tell a container from a plain copy by its length alone.
	if w.done.Stored+trailerSize == w.done.Size && !plant.Is(plant.ContainerNotPadded) {
		w.head = header{kindPadding}
		w.record(nil)
	}
	w.head = header{kindTrailer}
	w.record(appendTrailer(make([]byte, 0, trailerBody), identity{w.done.Size, digest}, root))
	if w.err != nil {
		return Summary{}, w.err
	}
	return w.done, nil
}

// Close releases the writer's memory and writes nothing. It may be called more than once.
func (w *Writer) Close() {
	pending.put(&w.buffer)
	if w.err == nil {
		w.err = errClosed
	}
}
