package media

import (
	"archive/zip"
	"errors"
	"fmt"
	"io"
	"strings"
)

const zipEncrypted = 1 // a bit of the general purpose flags

func isZIP(head []byte) bool { return hasAt(head, 0, "PK\x03\x04") || hasAt(head, 0, "PK\x05\x06") }

func listZIP(r io.ReaderAt, size int64, budget *Budget) ([]File, error) {
	index := &indexReader{r: r, left: indexBytesMax}
	archive, err := zip.NewReader(index, size)
	switch {
	case errors.Is(err, ErrLimit):
		return nil, err
	case err != nil && !errors.Is(err, zip.ErrInsecurePath): // names are only labels
		return nil, fmt.Errorf("the ZIP archive is damaged or incomplete (%w); get a new copy", err)
	}
	index.done = true
	var files []File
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
		files = append(files, File{Name: entry.Name, Size: int64(entry.UncompressedSize64), Open: func() (io.ReadCloser, error) {
			content, err := entry.Open() // it checks the stated size and the checksum
			if errors.Is(err, zip.ErrAlgorithm) {
				err = fmt.Errorf("ZIP compression method %d is not supported; unpack the archive yourself and import the folder", entry.Method)
			}
			return content, err
		}})
	}
	return files, nil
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
