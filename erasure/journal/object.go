package journal

import (
	"errors"
	"fmt"
	"io"
	"sort"
	"sync"

	"osteon/erasure/direct"
)

// Object is an open object. Its segments stay on the disk until Close. It is safe for concurrent use;
// reads take turns.
type Object struct {
	j       *Journal
	key     Key
	entry   entry
	object  uint64
	extents []extent
	before  []int64 // chunks before each extent

	// mu is held over the read of a chunk, so that small reads of one chunk decrypt it once.
	mu     sync.Mutex
	buf    *direct.Buffer
	ahead  []byte // in buf: the frames of the chunks from next on, as they were read
	next   int64
	plain  []byte // in buf: the chunk before next; nil: none
	closed bool
}

var (
	_ io.ReaderAt = (*Object)(nil)
	_ io.WriterTo = (*Object)(nil)
)

// OpenObject opens a visible object for reading. It fails with ErrNotFound, or ErrCorrupt when its
// commit record is damaged or the key is listed by Corrupt. The caller closes it.
func (j *Journal) OpenObject(key Key) (*Object, error) {
	for {
		if o, err := j.openRecord(key); !errors.Is(err, errRecordChanged) {
			return o, err
		}
	}
}

// errRecordChanged means that a record was dropped or replaced while it was being opened.
var errRecordChanged = errors.New("record changed")

// openRecord opens the record that the key names now.
func (j *Journal) openRecord(key Key) (*Object, error) {
	peek := direct.Borrow(peekBytes)
	defer peek.Return() // the note is not kept
	r, object, e, err := j.readRecord(key, peek.B)
	if err != nil {
		return nil, err
	}
	o := &Object{j: j, key: key, entry: e, object: object, extents: r.extents}
	var n int64
	for _, x := range r.extents {
		o.before = append(o.before, n)
		n += int64(x.chunks)
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.unpinRangeLocked(e)
	if now, ok := j.index.entries.get(key); !ok || !now.sameRecord(e) {
		return nil, errRecordChanged
	}
	j.pinLocked(o.extents)
	j.useLocked(e, j.cfg.Now().UnixNano())
	return o, nil
}

// Note returns the note of a visible object. It fails as OpenObject does.
func (j *Journal) Note(key Key) ([]byte, error) {
	r, _, e, err := j.readRecord(key, make([]byte, peekBytes))
	if err != nil {
		return nil, err
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.unpinRangeLocked(e)
	return r.note, nil
}

// readRecord reads an object's commit record and leaves its segments pinned if it succeeds. The note may lie in peek, which has peekBytes.
func (j *Journal) readRecord(key Key, peek []byte) (record, uint64, entry, error) {
	j.mu.Lock()
	e, ok := j.index.entries.get(key)
	_, corrupt := j.index.corrupt[key]
	if j.closed {
		j.mu.Unlock()
		return record{}, 0, entry{}, ErrClosed
	}
	if corrupt || !ok {
		j.mu.Unlock()
		if corrupt {
			return record{}, 0, entry{}, ErrCorrupt
		}
		return record{}, 0, entry{}, ErrNotFound
	}
	j.pinRangeLocked(e)
	s := j.segments[uint64(e.segment)]
	j.mu.Unlock()

	r, object, err := j.readRecordAt(s, e.offset, peek)
	if err == nil && (r.key != key || r.size != e.size) {
		err = ErrCorrupt
	}
	if err == nil {
		return r, object, e, nil
	}
	if errors.Is(err, ErrCorrupt) {
		j.markCorrupt(key, e)
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.unpinRangeLocked(e)
	return record{}, 0, entry{}, err
}

func (j *Journal) pinRangeLocked(e entry)   { j.addRangePinsLocked(e, 1) }
func (j *Journal) unpinRangeLocked(e entry) { j.addRangePinsLocked(e, -1) }

func (j *Journal) addRangePinsLocked(e entry, by int) {
	for n := uint64(e.first); n <= uint64(e.segment); n++ {
		if s := j.segments[n]; s != nil {
			s.pins += by
		}
	}
}

// readRecordAt reads the commit frame at a place. Most fit in the first read.
func (j *Journal) readRecordAt(s *segment, offset uint32, peek []byte) (record, uint64, error) {
	b, err := j.read(s, peek, offset, peekBytes)
	if err != nil {
		return record{}, 0, err
	}
	h, ok := decodeFrame(b, s.number)
	if !ok || h.kind != frameCommit {
		return record{}, 0, corruptAt(s, offset)
	}
	if n := int(h.size()); n > len(b) { // the header's checksum and lengthMax vouch for it
		if b, err = j.read(s, direct.Alloc(n+direct.Slack), offset, n); err != nil {
			return record{}, 0, err
		}
		if len(b) < n {
			return record{}, 0, corruptAt(s, offset)
		}
	}
	plain, err := openFrame(b, h, s.aead, s.number)
	if err != nil {
		return record{}, 0, corruptAt(s, offset)
	}
	r, err := decodeRecord(plain)
	if err != nil || r.chunks != h.sequence {
		return record{}, 0, corruptAt(s, offset)
	}
	return r, h.object, nil
}

func corruptAt(s *segment, offset uint32) error {
	return fmt.Errorf("segment %d at %d: %w", s.number, offset, ErrCorrupt)
}

// Size returns the object's size in bytes.
func (o *Object) Size() int64 { return o.entry.size }

// MarkCorrupt lists the object under Corrupt. A reader calls it when the bytes are authentic but
// their content is damaged.
func (o *Object) MarkCorrupt() { o.j.markCorrupt(o.key, o.entry) }

// ReadAt reads authenticated bytes. It fails with ErrCorrupt, after which the key is listed by
// Corrupt, or ErrClosed.
func (o *Object) ReadAt(p []byte, off int64) (int, error) {
	if off < 0 {
		return 0, errors.New("read object: negative offset")
	}
	done := 0
	for done < len(p) {
		at := off + int64(done)
		if at >= o.Size() {
			return done, io.EOF
		}
		n, err := o.copyChunk(p[done:], at)
		done += n
		if err != nil {
			return done, err
		}
	}
	return done, nil
}

// copyChunk copies from one chunk, from offset at of the object on.
func (o *Object) copyChunk(p []byte, at int64) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	plain, err := o.chunkLocked(at/chunkBytes, at+int64(len(p)))
	if err != nil {
		return 0, err
	}
	return copy(p, plain[at%chunkBytes:]), nil
}

// WriteTo writes the whole object to dst, chunk by chunk. It fails as ReadAt does.
func (o *Object) WriteTo(dst io.Writer) (int64, error) { return o.CopyRange(dst, 0, o.Size()) }

// CopyRange writes the n bytes at off to dst, a chunk at a time without a copy between, and returns how many
// dst took. It fails as ReadAt does.
func (o *Object) CopyRange(dst io.Writer, off, n int64) (int64, error) {
	if off < 0 || n < 0 || off > o.Size() || n > o.Size()-off {
		return 0, fmt.Errorf("copy %d bytes at %d of an object of %d: %w", n, off, o.Size(), io.ErrUnexpectedEOF)
	}
	var done int64
	for done < n {
		at := off + done
		took, err := o.writeChunk(dst, at/chunkBytes, at%chunkBytes, n-done)
		done += int64(took)
		if err != nil {
			return done, err
		}
	}
	return done, nil
}

// writeChunk writes what chunk i has from skip on, at most n bytes.
func (o *Object) writeChunk(dst io.Writer, i, skip, n int64) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	plain, err := o.chunkLocked(i, i*chunkBytes+skip+n)
	if err != nil {
		return 0, err
	}
	if n >= int64(len(plain))-skip { // to its end: nobody comes back for more of it
		o.plain = nil // a Writer must not change its argument, but one that does harms only itself
		if len(o.ahead) == 0 {
			defer o.dropBuffer()
		}
	}
	plain = plain[skip:]
	return dst.Write(plain[:min(n, int64(len(plain)))])
}

// chunkLocked returns the plaintext of chunk i, which is valid until the next call. The caller means to read on up to offset until.
func (o *Object) chunkLocked(i, until int64) ([]byte, error) {
	if o.closed {
		return nil, ErrClosed
	}
	if i == o.next-1 && o.plain != nil {
		return o.plain, nil
	}
	plain, err := o.openChunk(i, until)
	if errors.Is(err, ErrCorrupt) {
		o.j.markCorrupt(o.key, o.entry)
	}
	if err != nil {
		o.ahead = nil
	}
	o.plain, o.next = plain, i+1
	return plain, err
}

// openChunk decrypts chunk i. Unless it was read ahead it is read, and with it those up to offset until that follow it in its segment.
func (o *Object) openChunk(i, until int64) ([]byte, error) {
	at := o.locate(i)
	s, err := o.j.segmentOf(at)
	if err != nil {
		return nil, err
	}
	if i != o.next || len(o.ahead) == 0 {
		chunks := min(int64(at.chunks), chunksOf(until)-i, runChunks)
		n := int(chunks-1)*fullChunk + chunkLength(o.Size(), i+chunks-1) + frameOverhead
		if o.buf == nil || len(o.buf.B) < n+direct.Slack {
			o.dropBuffer()
			o.buf = direct.Borrow(n + direct.Slack)
		}
		if o.ahead, err = o.j.read(s, o.buf.B, at.offset, n); err != nil {
			return nil, err
		}
	}
	length := chunkLength(o.Size(), i)
	plain, err := s.openChunk(o.ahead, at.offset, o.object, uint32(i), length)
	if err == nil {
		o.ahead = o.ahead[length+frameOverhead:]
	}
	return plain, err
}

// locate returns the extent from chunk i on.
func (o *Object) locate(i int64) extent {
	n := sort.Search(len(o.before), func(n int) bool { return o.before[n] > i }) - 1
	e, skip := o.extents[n], uint32(i-o.before[n])
	return extent{segment: e.segment, offset: e.offset + skip*fullChunk, chunks: e.chunks - skip}
}

// segmentOf returns the segment of an extent. It fails with ErrClosed or ErrCorrupt.
func (j *Journal) segmentOf(at extent) (*segment, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.closed {
		return nil, ErrClosed
	}
	if s := j.segments[at.segment]; s != nil {
		return s, nil
	}
	return nil, fmt.Errorf("segment %d is gone: %w", at.segment, ErrCorrupt)
}

// openChunk decrypts in place the chunk frame with which b, read at offset, begins. It fails with ErrCorrupt if that is not the one wanted.
func (s *segment) openChunk(b []byte, offset uint32, object uint64, sequence uint32, length int) ([]byte, error) {
	h, ok := decodeFrame(b, s.number)
	if !ok || h.kind != frameChunk || h.object != object || h.sequence != sequence || int(h.length) != length || h.size() > int64(len(b)) {
		return nil, corruptAt(s, offset)
	}
	plain, err := openFrame(b, h, s.aead, s.number)
	if err != nil {
		return nil, corruptAt(s, offset)
	}
	return plain, nil
}

func (o *Object) dropBuffer() {
	if o.buf != nil {
		o.buf.Return()
	}
	o.buf, o.ahead, o.plain = nil, nil, nil
}

// Close lets the object's segments go. It may be called more than once.
func (o *Object) Close() error {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.closed {
		return nil
	}
	o.closed = true
	o.dropBuffer()
	o.j.mu.Lock()
	defer o.j.mu.Unlock()
	o.j.unpinLocked(o.extents)
	return nil
}
