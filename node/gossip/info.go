package gossip

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math/bits"

	"github.com/hashicorp/memberlist"

	"osteon/erasure/place"
)

// DisksMax is how many disks of one node fit into an Info beside four long texts.
const DisksMax = 24

// Info is what a node tells the others about itself. It is a hint: the catalog holds the truth about members.
//
// On the wire it is at most 512 bytes:
//
//	0 version u8 = 1 | flags u8 (1: leaving) | free u8 (see FreeBucket)
//	3 node 16 bytes
//	19 applied uvarint
//	   site, name, dimse, http: each length u8 and bytes
//	   of a node with several disks: n u8, n * (start of the disk's ID 4, free u8)
//	   crc32c u32 of everything before
type Info struct {
	Node  place.NodeID
	Site  place.SiteID
	Name  string
	DIMSE string // host:port, empty when not served
	HTTP  string
	// Free is the free space for shards in bytes, rounded down to a quarter of a power of two; 0 when not known.
	Free int64
	// Applied is the index of the last catalog entry applied there, a few seconds old.
	Applied uint64
	// Disks tells the free space of each disk where the node has several; the zero value ends the list.
	Disks [DisksMax]DiskRoom

	leaving bool // goes away on purpose: not to be doubted
}

// DiskRoom is the free space for shards on one disk.
type DiskRoom struct {
	ID   [4]byte // the start of its DiskID
	Free uint8   // see FreeBucket
}

// roomOn returns what was said about a disk; 0 when nothing was.
func (i *Info) roomOn(id place.DiskID) int64 {
	for _, d := range i.Disks {
		if d.ID == [4]byte(id[:4]) {
			return BucketFree(d.Free)
		}
	}
	return 0
}

// FreeBucket rounds free bytes down to a quarter of a power of two, in one byte; 0 is "not known".
func FreeBucket(free int64) uint8 {
	if free <= 0 {
		return 0
	}
	exp := bits.Len64(uint64(free)) // 1 to 63
	return uint8(exp*4 + int(uint64(free)<<(64-exp)>>61&3))
}

// BucketFree returns the least number of free bytes in a bucket.
func BucketFree(b uint8) int64 {
	if b < 4 {
		return 0
	}
	return int64((4 | uint64(b&3)) << 61 >> (64 - b/4))
}

// encode writes the metadata. The error says which text is too long.
func (i Info) encode() ([]byte, error) {
	b := make([]byte, 0, memberlist.MetaMaxSize)
	var flags byte
	if i.leaving {
		flags = 1
	}
	b = append(b, gossipInfoVersion, flags, FreeBucket(i.Free))
	b = append(b, i.Node[:]...)
	b = binary.AppendUvarint(b, i.Applied)
	for _, text := range []string{string(i.Site), i.Name, i.DIMSE, i.HTTP} {
		if len(text) > gossipTextMax {
			return nil, fmt.Errorf("gossip: %.20q... has %d bytes, at most %d are allowed", text, len(text), gossipTextMax)
		}
		b = append(b, byte(len(text)))
		b = append(b, text...)
	}
	disks := i.Disks[:]
	for len(disks) > 0 && disks[len(disks)-1] == (DiskRoom{}) {
		disks = disks[:len(disks)-1]
	}
	if len(disks) > 0 {
		b = append(b, byte(len(disks)))
	}
	for _, d := range disks {
		b = append(append(b, d.ID[:]...), d.Free)
	}
	return binary.LittleEndian.AppendUint32(b, crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli))), nil
}

var errGossipInfo = errors.New("gossip: metadata cannot be read")

// decodeGossipInfo reads what encode wrote.
func decodeGossipInfo(b []byte) (Info, error) {
	end := len(b) - 4
	if end < 19 || b[0] != gossipInfoVersion || b[1] > 1 ||
		binary.LittleEndian.Uint32(b[end:]) != crc32.Checksum(b[:end], crc32.MakeTable(crc32.Castagnoli)) {
		return Info{}, errGossipInfo
	}
	i := Info{Free: BucketFree(b[2]), leaving: b[1] == 1}
	copy(i.Node[:], b[3:19])
	rest := b[19:end]
	applied, n := binary.Uvarint(rest)
	if n <= 0 {
		return Info{}, errGossipInfo
	}
	i.Applied, rest = applied, rest[n:]
	var site string
	for _, text := range []*string{&site, &i.Name, &i.DIMSE, &i.HTTP} {
		if len(rest) == 0 || int(rest[0]) > gossipTextMax || len(rest) < 1+int(rest[0]) {
			return Info{}, errGossipInfo
		}
		*text = string(rest[1 : 1+rest[0]])
		rest = rest[1+rest[0]:]
	}
	if len(rest) > 0 {
		n := int(rest[0])
		if rest = rest[1:]; n == 0 || n > DisksMax || len(rest) != 5*n {
			return Info{}, errGossipInfo
		}
		for d := range n {
			i.Disks[d] = DiskRoom{ID: [4]byte(rest[5*d:]), Free: rest[5*d+4]}
		}
	}
	i.Site = place.SiteID(site)
	return i, nil
}
