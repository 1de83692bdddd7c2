package dense

import (
	"bytes"
	"context"
	"errors"
	"io"
)

// tailBytes is how much of the data's end usually holds the whole directory.
const tailBytes = 32 << 10

// A piece is a run of the content.
type piece struct {
	kind         int
	size, stored int // of its content and of its body
	// number is an image's model, or a header's place in its group. skip is where a header's bytes begin.
	number, group, skip int
	// offset is where its content begins, and position where its body does. They are not stored.
	offset, position int64
}

// A directory lists the pieces and what they share. It never changes.
type directory struct {
	models [][]byte
	groups []Group
	pieces []piece
	size   int64 // of the content
}

func (d *directory) append(b []byte) []byte {
	b = appendNumbers(b, len(d.models))
	for _, m := range d.models {
		b = appendBytes(b, m)
	}
	b = appendNumbers(b, len(d.groups))
	for _, g := range d.groups {
		b = appendNumbers(b, g.Offset, g.Bytes)
	}
	for _, p := range d.pieces {
		switch b = appendNumbers(b, p.kind, p.size); p.kind {
		case kindZstd:
			b = appendNumbers(b, p.stored)
		case kindImage:
			b = appendNumbers(b, p.stored, p.number)
		case kindHeader:
			b = appendNumbers(b, p.group, p.number, p.skip)
		}
	}
	return b
}

// parseDirectory reads a directory whose pieces must have bodies of that many bytes in all.
func parseDirectory(b []byte, bodies int64) (*directory, error) {
	in, d := &parser{b: b}, new(directory)
	for n := in.number(0, piecesMax); n > 0 && !in.bad; n-- {
		d.models = append(d.models, in.bytes())
	}
	for n := in.number(0, piecesMax); n > 0 && !in.bad; n-- {
		d.groups = append(d.groups, Group{in.number(0, Base), in.number(sumBytes, groupBytesMax)})
	}
	position := int64(0)
	for len(in.b) > 0 && len(d.pieces) < piecesMax && d.size < Base {
		p := piece{kind: in.number(0, kindHeader), offset: d.size, position: position}
		p.size = in.number(1, [...]int{Base, zstdBytesMax, FrameBytesMax, groupBytesMax}[p.kind])
		switch p.kind {
		case kindRaw:
			p.stored = p.size
		case kindZstd:
			p.stored = in.number(sumBytes, p.size)
		case kindImage:
			p.stored, p.number = in.number(sumBytes, p.size), in.number(0, len(d.models)-1)
		case kindHeader:
			p.group, p.number, p.skip = in.number(0, len(d.groups)-1), in.number(0, groupBytesMax), in.number(0, groupBytesMax)
		}
		d.pieces, d.size, position = append(d.pieces, p), d.size+int64(p.size), position+int64(p.stored)
	}
	if in.bad || len(in.b) > 0 || position != bodies {
		return nil, corrupt("its directory is invalid")
	}
	return d, nil
}

// Stored gives the plaintext of a pack: the data, and then the manifest.
type Stored interface {
	CopyRange(ctx context.Context, w io.Writer, off, n int64) error
}

func readRange(ctx context.Context, from Stored, off, n int64) ([]byte, error) {
	b := bytes.NewBuffer(make([]byte, 0, n))
	if err := from.CopyRange(ctx, b, off, n); err != nil {
		return nil, err
	}
	if int64(b.Len()) != n {
		return nil, corrupt("it is cut short")
	}
	return b.Bytes(), nil
}

func readDirectory(ctx context.Context, from Stored, dataBytes int64) (*directory, error) {
	n := min(dataBytes, tailBytes)
	tail, err := readRange(ctx, from, dataBytes-n, n)
	if err != nil {
		return nil, err
	}
	if len(tail) < trailerBytes || !bytes.HasSuffix(tail[:n-1], []byte(mark[:len(mark)-1])) {
		return nil, errors.Join(ErrRange, corrupt("the format's mark is missing")) // any other pack has no content
	}
	if !bytes.HasSuffix(tail, []byte(mark)) {
		return nil, errVersion
	}
	tail, trailer := tail[:len(tail)-trailerBytes], tail[len(tail)-trailerBytes:]
	size := int64(le.Uint32(trailer))
	bodies := dataBytes - int64(trailerBytes) - size
	if size > directoryBytesMax || bodies < 0 {
		return nil, corrupt("its trailer is invalid")
	}
	if size > int64(len(tail)) {
		if tail, err = readRange(ctx, from, bodies, size); err != nil {
			return nil, err
		}
	}
	if tail = tail[int64(len(tail))-size:]; checksum(tail) != le.Uint32(trailer[4:]) {
		return nil, corrupt("its directory fails its checksum")
	}
	plain, err := unpack(tail, directoryBytesMax)
	if err != nil {
		return nil, err
	}
	return parseDirectory(plain, bodies)
}
