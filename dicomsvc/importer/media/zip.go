package media

import (
	"archive/zip"
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/ulikunitz/xz/lzma"

	"osteon/dicomsvc/importer/media/internal/deflate64"
)

const zipEncrypted = 1 // a bit of the general purpose flags

// zipSplit begins an archive that was allowed to have several parts, even if it has only one.
const zipSplit = "PK\x07\x08PK\x03\x04"

func isZIP(head []byte) bool {
	return hasAt(head, 0, "PK\x03\x04") || hasAt(head, 0, "PK\x05\x06") || hasAt(head, 0, zipSplit)
}

func listZIP(r io.ReaderAt, size int64, budget *Budget) ([]File, error) {
	index := &indexReader{r: r, left: indexBytesMax}
	archive, err := zip.NewReader(index, size)
	switch {
	case errors.Is(err, ErrLimit):
		return nil, err
	case err != nil && !errors.Is(err, zip.ErrInsecurePath): // names are only labels
		return nil, damaged("ZIP archive", err)
	}
	index.done = true
	var files []File
	var unsupported error
	hasContent := false
	for _, entry := range archive.File {
		if err := budget.spend(entry.UncompressedSize64); err != nil {
			return nil, err
		}
		if entry.UncompressedSize64 == 0 && strings.HasSuffix(strings.ReplaceAll(entry.Name, `\`, "/"), "/") {
			continue
		}
		if entry.Flags&zipEncrypted != 0 {
			return nil, errors.New("the ZIP archive has a password; unpack it yourself and import the folder")
		}
		open, err := zipOpener(entry)
		if err != nil {
			files, unsupported = append(files, unreadable(entry.Name, err)), err
			continue
		}
		hasContent = hasContent || entry.UncompressedSize64 > 0
		files = append(files, File{Name: entry.Name, Size: int64(entry.UncompressedSize64), Open: open})
	}
	if unsupported != nil && !hasContent {
		return nil, unsupported
	}
	return files, nil
}

// zipOpener returns the Open of an entry. Its readers check the stated size and the checksum.
func zipOpener(entry *zip.File) (func() (io.ReadCloser, error), error) {
	var decode decoder
	switch entry.Method {
	case zip.Store, zip.Deflate:
		return entry.Open, nil
	case 9:
		decode = func(r io.Reader) (io.ReadCloser, error) { return io.NopCloser(deflate64.NewReader(r)), nil }
	case 12:
		decode = decodeBzip2
	case 14:
		decode = func(r io.Reader) (io.ReadCloser, error) { return decodeZipLZMA(r, entry.UncompressedSize64) }
	case 93:
		decode = decodeZstd
	case 95:
		decode = decodeXZ
	default:
		return nil, fmt.Errorf("ZIP compression method %d is not supported; unpack the archive yourself and import the folder", entry.Method)
	}
	return func() (io.ReadCloser, error) {
		raw, err := entry.OpenRaw()
		if err != nil {
			return nil, damaged("ZIP archive", err)
		}
		content, err := decode(raw)
		if err != nil {
			return nil, damaged("ZIP archive", asLimit(err))
		}
		return &checkedReader{ReadCloser: content, left: int64(entry.UncompressedSize64), want: entry.CRC32}, nil
	}, nil
}

// decodeZipLZMA replaces the header that ZIP gives an LZMA stream by the usual one.
func decodeZipLZMA(r io.Reader, size uint64) (io.ReadCloser, error) {
	var b [9]byte // version (2), length (2), properties (1), size of the dictionary (4)
	if _, err := io.ReadFull(r, b[:]); err != nil {
		return nil, err
	}
	le := binary.LittleEndian
	dictionary := min(uint64(le.Uint32(b[5:])), max(size, lzma.MinDictCap))
	if dictionary > dictionaryBytesMax {
		return nil, errDictionary
	}
	header := le.AppendUint64(le.AppendUint32([]byte{b[4]}, uint32(dictionary)), size)
	content, err := lzma.NewReader(bufio.NewReader(io.MultiReader(bytes.NewReader(header), r)))
	return io.NopCloser(content), err
}

// An indexReader bounds what archive/zip reads, and so keeps in memory, until done is set.
type indexReader struct {
	r    io.ReaderAt
	left int
	done bool
}

func (x *indexReader) ReadAt(p []byte, off int64) (int, error) {
	if !x.done {
		if x.left -= len(p); x.left < 0 {
			return 0, errTooManyFiles
		}
	}
	return x.r.ReadAt(p, off)
}
