package dense

import (
	"bytes"
	"io"

	"github.com/klauspost/compress/zstd"
)

// zstdWindow is the largest window of a frame that the package writes. It reads eight times that.
const zstdWindow = 1 << 20

// packer returns an encoder for a few calls. A shared one would hold channels, which must not outlive
// a test's virtual clock.
func packer() *zstd.Encoder {
	e, _ := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithEncoderCRC(false), // only wrong options fail
		zstd.WithWindowSize(zstdWindow), zstd.WithLowerEncoderMem(true), zstd.WithAllLitEntropyCompression(true))
	return e
}

// unpack decompresses a frame of at most limit bytes. Its memory grows with what really comes out.
func unpack(frame []byte, limit int) ([]byte, error) {
	z, err := zstd.NewReader(bytes.NewReader(frame), zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true),
		zstd.WithDecoderMaxWindow(8*zstdWindow))
	if err != nil {
		return nil, err
	}
	defer z.Close()
	b, err := io.ReadAll(io.LimitReader(z, int64(limit)+1))
	if err != nil || len(b) > limit {
		return nil, corrupt("a Zstandard frame does not decode")
	}
	return b, nil
}
