package compress

import (
	"bytes"
	"context"
)

// DataSetSize returns the size of the data set in a stored copy, for a caller that has no record of
// it. A copy with the format's mark at neither end is plain. Any other must have an intact trailer.
func DataSetSize(ctx context.Context, s Stored) (int64, error) {
	at := s.Size() - trailerSize
	if at < markSize {
		return s.Size(), nil
	}
	var b bytes.Buffer
	if err := s.CopyRange(ctx, &b, 0, markSize); err != nil {
		return 0, err
	}
	if err := s.CopyRange(ctx, &b, at, trailerSize); err != nil {
		return 0, err
	}
	ends := b.Bytes()
	head, body := (*header)(ends[markSize:]), ends[markSize+headerSize:]
	if !bytes.HasPrefix(ends, []byte(mark[:4])) && !bytes.HasSuffix(ends, []byte(mark)) {
		return s.Size(), nil
	}
	if err := checkMark(body[trailerBody-markSize:]); err != nil {
		return 0, err
	}
	size := int64(be.Uint64(body))
	if head.kind() != kindTrailer || size < 0 || size == s.Size() {
		return 0, corrupt("its trailer is invalid")
	}
	return size, head.verify(at, size, body)
}
