package erasure

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/binary"
	"fmt"

	"osteon/erasure/place"
)

// A pack that replaces other packs carries a lineage between its last region and its directory.
// Whoever has the key of any pack that it replaced, directly or through earlier reseals, can compute
// its key from the lineage. That keeps a backup valid after a reseal. Little-endian:
//
//	lineage = "OSTLINE\x01" | n 4 | link * n | CRC32C 4 over (encode 16, all before)
//	link    = old encode 16 | new encode 16 | new key XOR mask 32
//	mask    = HMAC-SHA256(old key, "osteon lineage 1" | ring 16 | old encode 16 | new encode 16)
//
// The lineage takes the bytes of the stream that the regions and the directory leave over. It is
// erasure-coded with the rest, so any K shards have it. The links into an encode come before the
// link out of it.
//
// A link works in one direction: the new key reveals only the mask, and the mask does not reveal the
// old key. Every key is still random and belongs to one encode. No ring key opens a link, so once the
// keys of a study's packs are destroyed, its lineages open nothing. A lineage is not secret and not
// trusted: a wrong one yields a key under which no chunk authenticates.
const (
	lineageMagic = "OSTLINE\x01"
	lineageLabel = "osteon lineage 1"
	lineageHead  = len(lineageMagic) + 4
	lineageFixed = lineageHead + 4
	linkBytes    = 16 + 16 + 32

	// LinksMax bounds a lineage at 2 MiB. It has one link for each pack that was replaced on the way.
	// The limit is twice the number of instances that a pack can hold.
	LinksMax = 1 << 15
)

// A Link leads from the key of a replaced encode to the key of the encode that replaced it.
type Link struct {
	From, To place.EncodeID
	Masked   [32]byte
}

// NewLink returns the link from one encode and its key to another encode and its key.
func NewLink(ring place.RingID, from place.EncodeID, fromKey PackKey, to place.EncodeID, toKey PackKey) Link {
	l := Link{From: from, To: to}
	l.Masked = l.mask(ring, fromKey, toKey)
	return l
}

// mask returns value XOR the link's mask.
func (l Link) mask(ring place.RingID, fromKey PackKey, value [32]byte) [32]byte {
	mac := hmac.New(sha256.New, fromKey[:])
	for _, part := range [][]byte{[]byte(lineageLabel), ring[:], l.From[:], l.To[:]} {
		mac.Write(part)
	}
	subtle.XORBytes(value[:], value[:], mac.Sum(nil))
	return value
}

// A Lineage lists the links that lead to a pack, oldest first.
type Lineage []Link

// Key computes the key of encode from the keys of earlier encodes, which known looks up. It returns
// false if none of the known keys leads there.
func (l Lineage) Key(ring place.RingID, encode place.EncodeID, known func(place.EncodeID) (PackKey, bool)) (PackKey, bool) {
	reached := map[place.EncodeID]PackKey{}
	for _, link := range l {
		key, ok := known(link.From)
		if !ok {
			key, ok = reached[link.From]
		}
		if ok {
			reached[link.To] = link.mask(ring, key, link.Masked)
		}
	}
	key, ok := reached[encode]
	return key, ok
}

// appendLineage writes the lineage of an encode. An empty lineage takes no bytes.
func appendLineage(dst []byte, encode place.EncodeID, l Lineage) []byte {
	if len(l) == 0 {
		return dst
	}
	start := len(dst)
	dst = binary.LittleEndian.AppendUint32(append(dst, lineageMagic...), uint32(len(l)))
	for i := range l {
		dst = append(append(append(dst, l[i].From[:]...), l[i].To[:]...), l[i].Masked[:]...)
	}
	return binary.LittleEndian.AppendUint32(dst, directorySum(encode, dst[start:]))
}

// isLineageSize reports whether a lineage can take n bytes.
func isLineageSize(n int64) bool {
	links := n - int64(lineageFixed)
	return links > 0 && links%linkBytes == 0 && links/linkBytes <= LinksMax
}

func parseLineage(b []byte, encode place.EncodeID) (Lineage, error) {
	if !isLineageSize(int64(len(b))) || string(b[:len(lineageMagic)]) != lineageMagic {
		return nil, fmt.Errorf("read pack lineage: unknown header or length: %w", ErrPackCorrupt)
	}
	body, n := b[:len(b)-4], (len(b)-lineageFixed)/linkBytes
	if binary.LittleEndian.Uint32(b[len(lineageMagic):]) != uint32(n) || directorySum(encode, body) != binary.LittleEndian.Uint32(b[len(body):]) {
		return nil, fmt.Errorf("read pack lineage: checksum or count differs: %w", ErrPackCorrupt)
	}
	l := make(Lineage, 0, n)
	for rest := body[lineageHead:]; len(rest) > 0; rest = rest[linkBytes:] {
		l = append(l, Link{From: place.EncodeID(rest[:16]), To: place.EncodeID(rest[16:32]), Masked: [32]byte(rest[32:linkBytes])})
	}
	return l, nil
}

// lineageSpan returns the stream offsets between the last region and the directory.
func (r *PackReader) lineageSpan() (from, to int64) {
	for _, g := range r.regions {
		from += g.cipherBytes()
	}
	return from, r.spec.StreamBytes - int64(len(r.regions))*regionEntry - int64(directoryTail)
}

// Lineage returns the pack's lineage, or nil if it has none. It does not use the pack's key.
// Errors: [ErrTooFewShards], [ErrPackCorrupt].
func (r *PackReader) Lineage(ctx context.Context) (Lineage, error) {
	from, to := r.lineageSpan()
	if from == to {
		return nil, nil
	}
	b, err := r.cipher(ctx, from, to)
	if err != nil {
		return nil, err
	}
	l, err := parseLineage(b, r.spec.Encode)
	if err == nil {
		return l, nil
	}
	_, err = r.doubt(ctx, from, to, func(b []byte) (_ []byte, err error) {
		l, err = parseLineage(b, r.spec.Encode)
		return b, err
	})
	return l, err
}

// Lineage reads the lineage of a sealed pack from its shards. It reads nothing if the pack has none.
// Errors: ErrUnavailable, ErrPackCorrupt.
func (s *Store) Lineage(ctx context.Context, ref PackRef) (Lineage, error) {
	p, err := s.OpenSealed(ctx, ref)
	if err != nil {
		return nil, err
	}
	defer p.Close()
	l, err := p.reader.Lineage(ctx)
	return l, s.packError(err)
}
