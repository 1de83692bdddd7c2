package dicom

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"hash"
	"io"
)

// ContentDigest reads a data set to its end and returns a SHA-256 of what it says: the same for all data sets whose elements have the same tags and
// values, in sequences too. How lengths are encoded makes no difference, nor do group lengths, Data Set Trailing Padding (FFFC,FFFC), VRs, byte order,
// spaces and NULs at the end of strings, and which of the native transfer syntaxes is used. Fragments of encapsulated pixel data count byte by byte, with
// their offset table and transfer syntax. Long values flow by. Errors as for Scanner.Header.
func ContentDigest(r io.Reader, syntax string) (digest [sha256.Size]byte, err error) {
	var s Scanner
	s.Reset(r, syntax, Limits{ValueBytes: growStep}) // longer than strings that end with spaces are
	s.p.sum = sha256.New()
	if err := s.p.run(nil); err != nil {
		return digest, err
	}
	if s.inflate != nil {
		if err := s.inflate.drain(); err != nil {
			return digest, err
		}
	}
	c := content{hash: sha256.New()}
	if !IsNative(syntax) && !s.p.isGE && !misnamed(s.syn, s.p.root, s.p.root.Get(PixelData)) {
		c.bytes([]byte(syntax))
	}
	c.dataset(s.p.root)
	c.hash.Sum(digest[:0])
	return digest, nil
}

// content writes data sets to a hash: a number before everything whose length varies.
type content struct {
	hash   hash.Hash
	number [8]byte
}

func (c *content) uint(n uint64) {
	binary.LittleEndian.PutUint64(c.number[:], n)
	c.hash.Write(c.number[:])
}

func (c *content) bytes(b []byte) {
	c.uint(uint64(len(b)))
	c.hash.Write(b)
}

const (
	contentEnd = iota // of a data set
	contentValue
	contentLong
	contentItems
)

func (c *content) dataset(d *Dataset) {
	for i := range d.Elements {
		el := &d.Elements[i]
		switch {
		case el.Tag.IsGroupLength():
			continue
		case len(el.Items) > 0:
			c.uint(contentItems)
			c.uint(uint64(len(el.Items)))
			for _, item := range el.Items {
				c.dataset(item)
			}
		case el.Bulk != nil:
			c.uint(contentLong)
			c.bytes(el.Value)
		default:
			c.uint(contentValue)
			c.bytes(evened(el.Value, el.effectiveVR()))
		}
		c.uint(uint64(el.Tag))
	}
	c.uint(contentEnd)
}

// evened returns a value of even length: a string without the spaces and NULs at its end, which say nothing, save for its VR's own pad byte (PS3.5 6.2).
func evened(v []byte, vr VR) []byte {
	if vr.IsString() {
		v = bytes.TrimRight(v, " \x00")
	}
	if len(v)%2 == 1 {
		v = append(v[:len(v):len(v)], vr.pad())
	}
	return v
}

// pass lets a long value flow by, into sum where there is one: as evened has it, numbers in Little Endian, and its length after it.
func (p *parser) pass(h header, big bool) error {
	if p.sum == nil {
		return p.skip(h.tag, int64(h.length))
	}
	vr := (&Element{Tag: h.tag, VR: h.vr}).effectiveVR()
	left, n := int64(h.length), 0
	for buf := make([]byte, min(left, growStep)); left > 0; {
		buf = buf[:min(left, growStep)]
		if p.src.copyTo(buf) > 0 {
			return p.short(h.tag, "value is cut off")
		}
		if big {
			swapped(buf, h.vr, false)
		}
		part := buf
		if left -= int64(len(buf)); left == 0 {
			part = evened(buf, vr)
		}
		p.sum.Write(part)
		n += len(part)
	}
	p.sum.Write(binary.LittleEndian.AppendUint64(nil, uint64(n)))
	return nil
}

// passed returns the digest of what pass let by since it was called last, nil without sum.
func (p *parser) passed() []byte {
	if p.sum == nil {
		return nil
	}
	defer p.sum.Reset()
	return p.sum.Sum(nil)
}

// hidesItems reports whether a value of VR UN and defined length is a sequence, which ContentDigest has to see: so writers leave private ones that come
// from or go to Implicit VR (PS3.5 6.2.2 Note 2).
func (p *parser) hidesItems(h header) bool {
	return p.sum != nil && h.vr == UN && h.length >= 8 && p.src.need(8) && binary.LittleEndian.Uint32(p.src.ahead()) == 0xE000FFFE
}
