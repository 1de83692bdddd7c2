package audit

import (
	"crypto/sha256"
	"math/bits"
	"slices"
	"time"

	"golang.org/x/mod/sumdb/tlog"
)

// Hash is a hash in a log's Merkle tree.
type Hash = tlog.Hash

const (
	leafBytes = 8 + sha256.Size
	// sizeMax bounds the size of a log, so that sums of indexes cannot overflow.
	sizeMax = 1 << 60
	// startBytesMax is the length of the longest start.
	startBytesMax = 60*tlog.HashSize + leafBytes
)

// A tree is the right edge of a Merkle tree, which is all that appending needs. It has one peak for
// each set bit of its size: the hash of a complete subtree. The largest subtree comes first.
type tree struct {
	size  int64
	peaks []Hash
	// newest is the latest time in any entry.
	newest time.Time
}

// leafOf returns the leaf of the next entry, whose last request was at the given time.
func (t tree) leafOf(entry []byte, last time.Time) []byte {
	sum := sha256.Sum256(entry)
	return append(appendTime(make([]byte, 0, leafBytes), later(t.newest, last)), sum[:]...)
}

// add appends a leaf to the tree, and the hashes that it completes to b.
func (t *tree) add(b, leaf []byte) []byte {
	h := tlog.RecordHash(leaf)
	b = append(b, h[:]...)
	for n := t.size; n&1 == 1; n >>= 1 {
		last := len(t.peaks) - 1
		h, t.peaks = tlog.NodeHash(t.peaks[last], h), t.peaks[:last]
		b = append(b, h[:]...)
	}
	t.size, t.newest = t.size+1, timeOf(leaf)
	t.peaks = append(t.peaks, h)
	return b
}

// hashBytes returns the length of the hashes that the entry at index completes.
func hashBytes(index int64) int { return (1 + bits.TrailingZeros64(^uint64(index))) * tlog.HashSize }

func (t tree) root() Hash {
	if t.size == 0 {
		return sha256.Sum256(nil)
	}
	h := t.peaks[len(t.peaks)-1]
	for _, peak := range slices.Backward(t.peaks[:len(t.peaks)-1]) {
		h = tlog.NodeHash(peak, h)
	}
	return h
}

func (t tree) appendPeaks(b []byte) []byte {
	for _, peak := range t.peaks {
		b = append(b, peak[:]...)
	}
	return b
}

func (d *decoder) tree(size int64) tree {
	t := tree{size: size}
	for range bits.OnesCount64(uint64(size)) {
		if b := d.take(tlog.HashSize); !d.bad {
			t.peaks = append(t.peaks, Hash(b))
		}
	}
	return t
}

// decodeStart returns the tree of the first entries of a log, which have expired.
func decodeStart(start []byte, first int64) (t tree, ok bool) {
	if first <= 0 {
		return tree{}, first == 0 && len(start) == 0
	}
	d := decoder{rest: start}
	t = d.tree(first - 1)
	leaf := d.take(leafBytes)
	if !d.whole() {
		return tree{}, false
	}
	t.add(nil, leaf)
	return t, true
}
