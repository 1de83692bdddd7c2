package media

import (
	"bufio"
	"bytes"
	"compress/bzip2"
	"compress/gzip"
	"errors"
	"io"
	"path"
	"strings"

	"github.com/klauspost/compress/zstd"
	"github.com/mikelolasagasti/xz"
)

// A decoder decompresses a stream. The caller closes the result.
type decoder func(io.Reader) (io.ReadCloser, error)

// decoderOf returns the decoder of a compressed file, or nil for any other file.
func decoderOf(head []byte) decoder {
	switch {
	case hasAt(head, 0, "\x1F\x8B\x08"):
		return decodeGzip
	case hasAt(head, 0, "BZh") && hasAt(head, 4, "1AY&SY"):
		return decodeBzip2
	case hasAt(head, 0, "\xFD7zXZ\x00"):
		return decodeXZ
	case hasAt(head, 0, "\x28\xB5\x2F\xFD"), hasAt(head, 0, "\x50\x2A\x4D\x18"): // pzstd writes the second
		return decodeZstd
	}
	return nil
}

func decodeBzip2(r io.Reader) (io.ReadCloser, error) { return io.NopCloser(bzip2.NewReader(r)), nil }

func decodeXZ(r io.Reader) (io.ReadCloser, error) {
	content, err := xz.NewReader(r, dictionaryBytesMax)
	return io.NopCloser(content), err
}

func decodeZstd(r io.Reader) (io.ReadCloser, error) {
	content, err := zstd.NewReader(r, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(dictionaryBytesMax))
	if err != nil {
		return nil, err
	}
	return content.IOReadCloser(), nil
}

func decodeGzip(r io.Reader) (io.ReadCloser, error) {
	source := bufio.NewReader(r)
	content, err := gzip.NewReader(source)
	return paddedGzip{content, source}, err
}

// paddedGzip allows zeros after a gzip member. bsdtar adds them when it writes to a pipe.
type paddedGzip struct {
	*gzip.Reader
	source *bufio.Reader
}

func (g paddedGzip) Read(p []byte) (n int, err error) {
	for n == 0 && err == nil && len(p) > 0 {
		g.Multistream(false)
		if n, err = g.Reader.Read(p); err == io.EOF {
			err = g.nextMember()
		}
	}
	return n, err
}

func (g paddedGzip) nextMember() error {
	for {
		b, err := g.source.ReadByte()
		if err != nil {
			return err
		}
		if b != 0 {
			g.source.UnreadByte()
			return g.Reset(g.source)
		}
	}
}

// listCompressed lists a compressed tar archive, disc image or single file.
func (u *unpacker) listCompressed(name string, archive io.Reader, decode decoder) ([]File, error) {
	decoded, err := decode(bufio.NewReaderSize(archive, len(u.buffer)))
	if err != nil {
		return nil, damaged("compressed file", asLimit(err))
	}
	defer decoded.Close()
	budgetBefore := u.budget.bytes
	stream := &boundedReader{source: decoded, limit: min(budgetBefore, ArchiveBytesMax)}
	// Padding, and the bytes before an error, cost time as well.
	defer func() { u.budget.bytes = max(0, min(u.budget.bytes, budgetBefore-stream.read)) }()
	head, err := ReadHead(stream)
	if err != nil {
		return nil, damaged("compressed file", err)
	}
	whole := io.MultiReader(bytes.NewReader(head), stream)
	if isTar(head) {
		return u.listTar(&tarSource{Reader: whole})
	}
	content, err := u.keep(whole)
	if err != nil {
		return nil, damaged("compressed file", err)
	}
	if isDiscImage(head) {
		return listDisc(content, u.budget)
	}
	name = strings.TrimSuffix(path.Base(name), path.Ext(name))
	return []File{sectionFile(name, content)}, u.budget.spend(uint64(content.Size()))
}

// A boundedReader fails once a decoder has produced more than the limit.
type boundedReader struct {
	source      io.Reader
	read, limit int64
	err         error
}

func (b *boundedReader) Read(p []byte) (n int, err error) {
	if b.err == nil {
		n, err = b.source.Read(p)
		if b.read, b.err = b.read+int64(n), asLimit(err); b.read > b.limit {
			b.err = errExpansion(b.limit)
		}
	}
	return n, b.err
}

func asLimit(err error) error {
	for _, limit := range []error{xz.ErrMemlimit, zstd.ErrWindowSizeExceeded, zstd.ErrDecoderSizeExceeded} {
		if errors.Is(err, limit) {
			return errDictionary
		}
	}
	return err
}
