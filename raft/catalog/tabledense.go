package catalog

import (
	"bytes"
	"cmp"
	"fmt"
	"sync"
	"time"

	"github.com/klauspost/compress/zstd"

	"osteon/erasure/place"
)

// denseVersion is the second layout of an instance table, written from EditionCompressed on. It
// holds the same fields as the first in less space.
//
//	version u8 | length of the body | zstd(body), with densePreset as raw dictionary 1
//
// The body has six sections. A column holds one value for each of the n versions. A delta is the
// difference from the version before, or from zero.
//
//	head        study | series | n | dictionary of strings | column: length of the attributes |
//	            the first attribute set of each length
//	numbers     columns: UID bytes shared with the UID before, UID bytes that follow, instance
//	            number (delta), flags, class, syntax, calling AE, node, issuer, patient ID, frames,
//	            size (delta), pixel offset (delta), gap in the pack, pixel offset in the pack less
//	            pixel offset
//	UIDs        the bytes that follow the shared ones
//	attributes  the other attribute sets; see eachAttributeByte
//	noise       columns: stored size less size (delta), arrival in nanoseconds (delta)
//	digests     column: SHA-256 | the versions that VersionOf does not give
//
// Each large section ends a zstd block, and so gets its own Huffman table. A decoder need not know.
const denseVersion = 2

// densePreset holds byte strings that most tables contain. It is part of the layout: never change it.
const densePreset = "1.2.276.0.7230010.3.1.1.2.392.200036.9116.1.2.826.0.1.3680043.1.2.840.113619.2.1.2.840.113704.1.3.46.670589." +
	"1.3.12.2.1107.5.1.3.6.1.4.1.1.2.840.10008.1.2.4.DERIVED\\SECONDARY\\LOCALIZER\\OTHER" +
	"\x191.2.840.10008.5.1.4.1.1.2\x131.2.840.10008.1.2.1" +
	"\x08\x00\x05\x00CS\x0a\x00ISO_IR 192\x08\x00\x08\x00CS\x16\x00ORIGINAL\\PRIMARY\\AXIAL" +
	"\x08\x00\x12\x00DA\x08\x0020\x08\x00\x13\x00TM\x0a\x00\x08\x00\x22\x00DA\x08\x0020\x08\x00\x23\x00DA\x08\x0020" +
	"\x08\x00\x32\x00TM\x0a\x00\x08\x00\x33\x00TM\x0a\x00\x20\x00\x12\x00IS\x02\x001 \x20\x00\x13\x00IS\x02\x001 " +
	"\x28\x00\x04\x00CS\x0c\x00MONOCHROME2 \x28\x00\x10\x00US\x02\x00\x00\x02\x28\x00\x11\x00US\x02\x00\x00\x02" +
	"\x28\x00\x00\x01US\x02\x00\x10\x00"

const (
	densePresetID = 1
	// denseBlockMin is the size from which a block of its own repays its header and Huffman table.
	denseBlockMin = 128
)

// denseCompressor compresses the sections of a body into one zstd frame. Safe for concurrent use.
type denseCompressor struct {
	level zstd.EncoderLevel // zero means zstd.SpeedDefault

	mu  sync.Mutex
	enc *zstd.Encoder // nil until first use
}

func (c *denseCompressor) compress(row []byte, sections [][]byte) (_ []byte, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.enc == nil {
		level := cmp.Or(c.level, zstd.SpeedDefault)
		c.enc, err = zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithEncoderLevel(level),
			zstd.WithAllLitEntropyCompression(true), zstd.WithWindowSize(1<<18), zstd.WithEncoderCRC(true),
			zstd.WithLowerEncoderMem(true), zstd.WithEncoderDictRaw(densePresetID, []byte(densePreset)))
		if err != nil {
			return nil, err
		}
	}
	out := bytes.NewBuffer(row)
	c.enc.Reset(out)
	for i, section := range sections {
		if _, err := c.enc.Write(section); err != nil {
			return nil, err
		}
		if i+1 < len(sections) && len(sections[i+1]) >= denseBlockMin {
			if err := c.enc.Flush(); err != nil {
				return nil, err
			}
		}
	}
	err = c.enc.Close()
	return out.Bytes(), err
}

// setTable writes an instance table in the newest layout that every node of the ring can read.
func (s *state) setTable(seq, first uint32, t *instanceTable) error {
	dense, err := s.reached(EditionCompressed)
	if err != nil {
		return err
	}
	if !dense {
		s.set(keyInstances(seq, first), s.sealed.tables.encode(t))
		return nil
	}
	row, err := s.sealed.tables.encodeDense(t)
	if err != nil {
		return s.fault(err)
	}
	s.set(keyInstances(seq, first), row)
	return nil
}

// encodeDense returns the row of t in the second layout.
func (c *tableCodec) encodeDense(t *instanceTable) ([]byte, error) {
	sections, size := denseSections(t), 0
	for _, section := range sections {
		size += len(section)
	}
	row, err := c.dense.compress(appendUint([]byte{denseVersion}, uint64(size)), sections)
	if err != nil {
		return nil, fmt.Errorf("compress an instance table: %w", err)
	}
	return row, nil
}

// column visits each version together with the one before it, which is zero for the first.
func (t *instanceTable) column(visit func(v, before *sealedVersion)) {
	before := &sealedVersion{}
	for i := range t.versions {
		visit(&t.versions[i], before)
		before = &t.versions[i]
	}
}

// attributesByLength groups the attribute sets by length, in the order of first appearance. Sets
// of equal length usually differ in a few digits at the same positions.
func (t *instanceTable) attributesByLength() (groups [][][]byte) {
	index := map[int]int{}
	for i := range t.versions {
		set := t.versions[i].in.Attributes
		at, known := index[len(set)]
		if !known {
			at, index[len(set)] = len(groups), len(groups)
			groups = append(groups, nil)
		}
		groups[at] = append(groups[at], set)
	}
	return groups
}

// eachAttributeByte visits the bytes of all sets but the first of each group: position by position,
// and within a position set by set. above is the byte at that position in the set before. The body
// holds swapZero(*b, above), so a position that never changes becomes a run of zeros.
func eachAttributeByte(groups [][][]byte, visit func(b *byte, above byte)) {
	for _, sets := range groups {
		for at := range sets[0] {
			for i := 1; i < len(sets); i++ {
				visit(&sets[i][at], sets[i-1][at])
			}
		}
	}
}

// swapZero exchanges the values 0 and above, and leaves the others. It is its own inverse.
func swapZero(b, above byte) byte {
	switch b {
	case above:
		return 0
	case 0:
		return above
	}
	return b
}

// growth is the stored size less the size: zero for a plain copy, negative for a compressed one.
func (v *sealedVersion) growth() int64 { return v.entry.Size - v.in.Size }

// denseSections returns the body of t; decodeDense reads it in the same order.
func denseSections(t *instanceTable) [][]byte {
	var numbers, rests, flags, uids, attributes, noise, digests, own []byte
	t.column(func(v, before *sealedVersion) {
		uid, last := v.in.SOPInstanceUID, before.in.SOPInstanceUID
		n := 0
		for n < len(uid) && n < len(last) && uid[n] == last[n] {
			n++
		}
		numbers, rests, uids = appendUint(numbers, uint64(n)), appendUint(rests, uint64(len(uid)-n)), append(uids, uid[n:]...)
		flags, digests = append(flags, v.flags()), append(digests, v.in.Digest[:]...)
		if flags[len(flags)-1]&versionOwnID != 0 {
			own = append(own, v.in.Version[:]...)
		}
	})
	numbers = append(numbers, rests...)
	t.column(func(v, before *sealedVersion) { numbers = appendInt(numbers, int64(v.number)-int64(before.number)) })
	numbers = append(numbers, flags...)
	words := dictionary{numbers: map[string]uint64{}}
	t.column(func(v, _ *sealedVersion) { numbers = words.ref(numbers, v.in.SOPClassUID) })
	t.column(func(v, _ *sealedVersion) { numbers = words.ref(numbers, v.in.TransferSyntaxUID) })
	t.column(func(v, _ *sealedVersion) { numbers = words.ref(numbers, v.in.CallingAE) })
	t.column(func(v, _ *sealedVersion) { numbers = words.ref(numbers, string(v.in.ReceivedBy[:])) })
	t.column(func(v, _ *sealedVersion) { numbers = words.ref(numbers, v.in.PatientKey.Issuer) })
	t.column(func(v, _ *sealedVersion) { numbers = words.ref(numbers, v.in.PatientKey.ID) })
	t.column(func(v, _ *sealedVersion) { numbers = appendUint(numbers, uint64(v.in.Frames)) })
	t.column(func(v, before *sealedVersion) { numbers = appendInt(numbers, v.in.Size-before.in.Size) })
	t.column(func(v, before *sealedVersion) { numbers = appendInt(numbers, v.in.PixelOffset-before.in.PixelOffset) })
	t.column(func(v, before *sealedVersion) {
		numbers = appendInt(numbers, v.entry.Offset-(before.entry.Offset+before.entry.Size))
	})
	t.column(func(v, _ *sealedVersion) { numbers = appendInt(numbers, v.entry.PixelOffset-v.in.PixelOffset) })
	t.column(func(v, before *sealedVersion) { noise = appendInt(noise, v.growth()-before.growth()) })
	t.column(func(v, before *sealedVersion) {
		noise = appendInt(noise, nanos(v.in.ReceivedAt)-nanos(before.in.ReceivedAt))
	})

	head := appendString(appendString(nil, t.study), t.series)
	head = appendUint(appendUint(head, uint64(len(t.versions))), uint64(len(words.numbers)))
	head = append(head, words.list...)
	t.column(func(v, _ *sealedVersion) { head = appendUint(head, uint64(len(v.in.Attributes))) })
	groups := t.attributesByLength()
	for _, sets := range groups {
		head = append(head, sets[0]...)
	}
	eachAttributeByte(groups, func(b *byte, above byte) { attributes = append(attributes, swapZero(*b, above)) })
	return [][]byte{head, numbers, uids, attributes, noise, append(digests, own...)}
}

// decodeDense reads what follows the dictionary of strings. Faults are left in d.
func decodeDense(d *decoder, words *blobReader, t *instanceTable) {
	room := len(d.b) // every byte of every set is in the body, which bounds the allocations
	t.column(func(v, _ *sealedVersion) {
		v.in.Attributes = make([]byte, d.size(min(room, maxAttributesBytes)))
		room -= len(v.in.Attributes)
	})
	groups, others := t.attributesByLength(), 0
	for _, sets := range groups {
		d.fixed(sets[0])
		others += (len(sets) - 1) * len(sets[0])
	}
	n := len(t.versions)
	lengths := make([]int, 2*n) // shared bytes of each UID, then the bytes that follow
	for i := range lengths {
		lengths[i] = d.size(maxUIDBytes)
	}
	t.column(func(v, before *sealedVersion) { v.number = int32(d.int() + int64(before.number)) })
	flags := d.take(n)
	t.column(func(v, _ *sealedVersion) { v.in.SOPClassUID = words.refString(maxUIDBytes) })
	t.column(func(v, _ *sealedVersion) { v.in.TransferSyntaxUID = words.refString(maxUIDBytes) })
	t.column(func(v, _ *sealedVersion) { v.in.CallingAE = words.refString(maxStringBytes) })
	t.column(func(v, _ *sealedVersion) { copy(v.in.ReceivedBy[:], words.refString(len(place.NodeID{}))) })
	t.column(func(v, _ *sealedVersion) { v.in.PatientKey.Issuer = words.refString(maxStringBytes) })
	t.column(func(v, _ *sealedVersion) { v.in.PatientKey.ID = words.refString(maxStringBytes) })
	t.column(func(v, _ *sealedVersion) { v.in.Frames = uint32(d.uint()) })
	t.column(func(v, before *sealedVersion) { v.in.Size = d.int() + before.in.Size })
	t.column(func(v, before *sealedVersion) { v.in.PixelOffset = d.int() + before.in.PixelOffset })
	t.column(func(v, _ *sealedVersion) { v.entry.Offset = d.int() }) // made absolute below
	t.column(func(v, _ *sealedVersion) { v.entry.PixelOffset = d.int() + v.in.PixelOffset })
	uid := ""
	for i := range t.versions {
		if lengths[i] > len(uid) || lengths[i]+lengths[n+i] > maxUIDBytes {
			d.fail()
			return
		}
		uid = uid[:lengths[i]] + string(d.take(lengths[n+i]))
		t.versions[i].in.SOPInstanceUID = uid
	}
	swapped := d.take(others)
	if d.bad {
		return
	}
	eachAttributeByte(groups, func(b *byte, above byte) { *b, swapped = swapZero(swapped[0], above), swapped[1:] })
	t.column(func(v, before *sealedVersion) {
		v.entry.Size = d.int() + before.growth() + v.in.Size
		v.entry.Offset += before.entry.Offset + before.entry.Size
	})
	t.column(func(v, before *sealedVersion) { v.in.ReceivedAt = fromNanos(d.int() + nanos(before.in.ReceivedAt)) })
	t.column(func(v, _ *sealedVersion) { d.fixed(v.in.Digest[:]) })
	for i := range t.versions {
		v := &t.versions[i]
		if flags[i]&versionOwnID != 0 {
			d.fixed(v.in.Version[:])
		} else {
			v.in.Version = VersionOf(v.in.SOPInstanceUID, v.in.TransferSyntaxUID, v.in.Digest)
		}
		v.in.StudyInstanceUID, v.in.SeriesInstanceUID = t.study, t.series
		v.served, v.entry.Version = flags[i]&versionServed != 0, v.in.Version
	}
}

// nanos returns the number that appendTime writes for t.
func nanos(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixNano()
}

// fromNanos reverses nanos.
func fromNanos(n int64) time.Time {
	if n == 0 {
		return time.Time{}
	}
	return time.Unix(0, n).UTC()
}
