package compress

import (
	"errors"
	"runtime"
	"sync"

	"github.com/klauspost/compress/zstd"

	"osteon/erasure/compress/gradient"
)

// All writers and readers share these, so zstd's memory does not grow with the number of senders.
// They are made at start because they hold channels, and a channel that is made under a test's
// virtual clock cannot be used outside that test.
var zstdEncoder, zstdDecoder = newZstd()

func newZstd() (*zstd.Encoder, *zstd.Decoder) {
	n := min(runtime.GOMAXPROCS(0), 8)
	e, errEncoder := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(n),
		zstd.WithWindowSize(MaxChunk), zstd.WithLowerEncoderMem(true), zstd.WithEncoderCRC(false),
		zstd.WithAllLitEntropyCompression(true))
	d, errDecoder := zstd.NewReader(nil, zstd.WithDecoderConcurrency(2*n), zstd.WithDecoderLowmem(true),
		zstd.WithDecoderMaxMemory(2*MaxChunk), zstd.WithDecodeAllCapLimit(true))
	if err := errors.Join(errEncoder, errDecoder); err != nil {
		panic(err) // only invalid options fail
	}
	e.EncodeAll(nil, nil) // the encoder makes its channel on first use
	return e, d
}

// pool lends buffers of one size.
type pool struct {
	size int
	free sync.Pool
}

func (p *pool) get() *[]byte {
	if b, ok := p.free.Get().(*[]byte); ok {
		return b
	}
	b := make([]byte, p.size)
	return &b
}

// put takes back *b, which may be nil, and clears it.
func (p *pool) put(b **[]byte) {
	if *b != nil {
		p.free.Put(*b)
		*b = nil
	}
}

// chunks holds buffers with room for one chunk, encoded or decoded.
var chunks = pool{size: max(gradient.Bound(MaxChunk), MaxChunk+1024)}

// borrow returns n bytes of *b, which it takes from chunks on first use.
func borrow(b **[]byte, n int) []byte {
	if *b == nil {
		*b = chunks.get()
	}
	return (**b)[:n]
}

// decode fills dst from the body of a zstd or gradient chunk.
func (h *header) decode(dst, body []byte) error {
	if h.kind() == kindGradient {
		return gradient.Decode(dst, body, h.layout())
	}
	out, err := zstdDecoder.DecodeAll(body, dst[:0:len(dst)])
	if err != nil {
		return err
	}
	if len(out) != len(dst) {
		return errors.New("zstd returns the wrong length")
	}
	if &out[0] != &dst[0] {
		copy(dst, out)
	}
	return nil
}

// encode picks a method for data and sets it in h. It returns the chunk's body, which is data itself
// or lies in room.
func encode(h *header, room, data []byte, r Region) []byte {
	if !r.Opaque {
		if r.Pixels.Valid() && pixelsMayShrink(room, data, r.Pixels) {
			if n := gradient.Encode(room, data, r.Pixels); shrinks(n, len(data)) {
				h[0] = kindGradient
				h.setLayout(r.Pixels)
				return room[:n]
			}
		}
		if bytesMayShrink(data) {
			if body := zstdEncoder.EncodeAll(data, room[:0]); shrinks(len(body), len(data)) {
				h[0] = kindZstd
				return body
			}
		}
	}
	h[0] = kindRaw
	return data
}

// shrinks reports whether an encoding saves enough, about 3 %, to be worth decoding on every read.
func shrinks(encoded, plain int) bool { return encoded < plain-plain/32 }

// probeAbove is the length above which samples of a chunk are tried before the whole.
const probeAbove = 16 << 10

// pixelsMayShrink encodes up to three small samples, so that noise costs little time.
func pixelsMayShrink(room, data []byte, l gradient.Layout) bool {
	if len(data) <= probeAbove {
		return true
	}
	pixel := l.SampleBytes * l.Samples
	n := min(max(1024, 2*min(l.RowBytes, MaxChunk)), len(data)/16)
	for _, at := range [...]int{0, len(data) / 2, len(data) - n} {
		at -= at % pixel
		if shrinks(gradient.Encode(room, data[at:at+n], l), n) {
			return true
		}
	}
	return false
}

// bytesMayShrink reports whether a sample of data has more pairs of equal bytes than noise has.
func bytesMayShrink(data []byte) bool {
	if len(data) <= probeAbove {
		return true
	}
	const spots, each = 16, 64
	const noise = spots * each * (spots*each - 1) / 2 / 256
	var seen [256]int32
	pairs := int32(0)
	for i := range spots {
		for _, b := range data[i*(len(data)-each)/(spots-1):][:each] {
			pairs += seen[b]
			seen[b]++
		}
	}
	return pairs > noise+noise/8
}
