package compress

import (
	"math"

	"osteon/erasure/compress/gradient"
)

// Region says what a part of a data set holds. Bytes outside every region go through zstd.
type Region struct {
	// Offset and Length place the region in the data set. A negative Length reaches to the end.
	Offset, Length int64
	// Pixels describes native pixels. If it is not valid, the region goes through zstd.
	Pixels gradient.Layout
	// FrameBytes, if positive, aligns chunks with frames.
	FrameBytes int64
	// Opaque marks bytes that are compressed already. They are stored as they are.
	Opaque bool
}

const (
	// minRegion is the shortest region that is worth a chunk of its own.
	minRegion = 512
	// maxRegions is the most regions that may lie ahead of a writer. Further ones are ignored.
	maxRegions = 256
	// opaqueChunk is the length of chunks that are compressed already. Their frames are often small
	// tiles, and a read fetches whole chunks.
	opaqueChunk = MaxChunk / 2
)

// regions are the hints that lie ahead, in order and without overlap.
type regions []Region

func (r *Region) end() int64 { return r.Offset + r.Length }

// add records r. It replaces whatever earlier hints said about the bytes from r.Offset on.
func (rs *regions) add(r Region) {
	if r.Offset < 0 || r.Length >= 0 && r.Length < minRegion {
		return
	}
	if r.Length < 0 || r.Length > math.MaxInt64-r.Offset {
		r.Length = math.MaxInt64 - r.Offset
	}
	var h header
	if h.setLayout(r.Pixels); h.layout() != r.Pixels || !r.Pixels.Valid() {
		r.Pixels = gradient.Layout{}
	}
	list := *rs
	for len(list) > 0 && list[len(list)-1].Offset >= r.Offset {
		list = list[:len(list)-1]
	}
	if len(list) > 0 {
		last := &list[len(list)-1]
		last.Length = min(last.Length, r.Offset-last.Offset)
	}
	if len(list) < maxRegions {
		list = append(list, r)
	}
	*rs = list
}

// next returns the length of the chunk that begins at offset, and its region, if it has one. settled
// is false if a hint that is still to come could change the chunk. Offsets must not go back.
func (rs *regions) next(offset int64) (n int, r Region, settled bool) {
	for len(*rs) > 0 && (*rs)[0].end() <= offset {
		*rs = (*rs)[1:]
	}
	if len(*rs) == 0 {
		return MaxChunk, Region{}, false
	}
	r = (*rs)[0]
	if gap := r.Offset - offset; gap > 0 {
		return int(min(gap, MaxChunk)), Region{}, gap <= MaxChunk
	}
	return int(min(r.toBoundary(offset-r.Offset), r.end()-offset)), r, true
}

// toBoundary returns the distance from byte at of the region to the end of its chunk. A chunk holds
// whole frames if they are small, and otherwise an even share of one frame's rows.
func (r *Region) toBoundary(at int64) int64 {
	if r.Opaque {
		return opaqueChunk - at%opaqueChunk
	}
	unit := int64(1)
	if r.Pixels.Valid() {
		if unit = int64(r.Pixels.RowBytes); unit > MaxChunk {
			unit = int64(r.Pixels.SampleBytes * r.Pixels.Samples)
		}
	}
	frame := r.FrameBytes
	if frame > 0 && frame <= MaxChunk {
		unit = frame
	}
	step := MaxChunk / unit * unit
	if frame <= MaxChunk {
		return step - at%step
	}
	parts := (frame-1)/step + 1
	step = ((frame-1)/parts/unit + 1) * unit
	at %= frame
	return min(step-at%step, frame-at)
}
