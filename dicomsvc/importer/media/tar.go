package media

import (
	"archive/tar"
	"bytes"
	"errors"
	"io"
	"path"
	"strings"
)

const tarBlockBytes = 512

func isTar(head []byte) bool {
	if hasAt(head, 257, "ustar\x00") || hasAt(head, 257, "ustar  \x00") {
		return true
	}
	_, err := tar.NewReader(bytes.NewReader(head)).Next() // the oldest form has only a checksum
	return err == nil
}

// A tarSource is the input of archive/tar. It notes whether the input ended, because that package
// takes an archive that was cut between two files for a whole one.
type tarSource struct {
	io.Reader
	inPlace  *io.SectionReader // the same input, or nil if it has no random access
	hasEnded bool
	ahead    bytes.Reader // the header that skipPadding has found
}

func (s *tarSource) Read(p []byte) (int, error) {
	if s.ahead.Len() > 0 {
		return s.ahead.Read(p)
	}
	n, err := s.Reader.Read(p)
	s.hasEnded = s.hasEnded || err == io.EOF && n < len(p)
	return n, err
}

// skipPadding skips the zeros after an archive. It returns io.EOF if nothing else follows.
func (s *tarSource) skipPadding() error {
	var block bytes.Buffer
	for {
		block.Reset()
		_, err := io.CopyN(&block, s.Reader, tarBlockBytes)
		if bytes.Count(block.Bytes(), []byte{0}) < block.Len() {
			s.ahead.Reset(block.Bytes())
			return nil
		}
		if err != nil {
			return err
		}
	}
}

// Seek lets archive/tar skip the content of files.
func (s *tarSource) Seek(offset int64, whence int) (int64, error) {
	if s.inPlace == nil {
		return 0, errors.ErrUnsupported
	}
	return s.inPlace.Seek(offset, whence)
}

// listTar reads to the end of the input. That finds archives that were joined, and lets a
// decompressor compare its checksum.
func (u *unpacker) listTar(source *tarSource) (files []File, err error) {
	byName := map[string]File{}
	archive := tar.NewReader(source)
	for err == nil {
		var header *tar.Header
		switch header, err = archive.Next(); {
		case err == nil, errors.Is(err, tar.ErrInsecurePath): // names are only labels
			var f File
			if f, err = u.tarEntry(source, archive, header, byName); err == nil && f.Open != nil {
				files, byName[f.Name] = append(files, f), f
			}
		case err == io.EOF && !source.hasEnded:
			if err = source.skipPadding(); err == io.EOF {
				return files, nil
			}
			archive = tar.NewReader(source)
		case err == io.EOF:
			err = io.ErrUnexpectedEOF
		}
	}
	// Nothing is taken from a compressed stream whose checksum was not reached.
	if err = damaged("tar archive", err); source.inPlace == nil || errors.Is(err, ErrLimit) {
		return nil, err
	}
	return append(files, unreadable("(rest of the archive)", err)), nil
}

// tarEntry returns the current entry, or a File without Open if the entry has no content.
func (u *unpacker) tarEntry(source *tarSource, archive io.Reader, h *tar.Header, byName map[string]File) (File, error) {
	name := tarName(h.Name)
	if h.Typeflag == tar.TypeLink {
		f, ok := byName[tarName(h.Linkname)]
		if f.Name = name; !ok {
			f = unreadable(name, errors.New("it is a link to a file that the archive lacks; ask for a complete copy"))
		}
		return f, u.budget.spend(uint64(f.Size))
	}
	if err := u.budget.spend(uint64(h.Size)); err != nil {
		return File{}, err
	}
	switch h.Typeflag {
	case tar.TypeDir, tar.TypeXGlobalHeader:
		return File{}, nil
	case tar.TypeSymlink, tar.TypeChar, tar.TypeBlock, tar.TypeFifo:
		return sectionFile(name, io.NewSectionReader(u.scratch, 0, 0)), nil
	}
	if source.inPlace == nil || isSparse(h) {
		content, err := u.keep(archive)
		return sectionFile(name, content), err
	}
	offset, err := source.Seek(0, io.SeekCurrent)
	if offset+h.Size > source.inPlace.Size() {
		return unreadable(name, damaged("tar archive", io.ErrUnexpectedEOF)), err
	}
	return sectionFile(name, io.NewSectionReader(source.inPlace, offset, h.Size)), err
}

// tarName copies the name, which may be a part of a large extended header.
func tarName(name string) string { return strings.Clone(label(path.Clean(name))) }

func isSparse(h *tar.Header) bool {
	for key := range h.PAXRecords {
		if strings.HasPrefix(key, "GNU.sparse.") {
			return true
		}
	}
	return h.Typeflag == tar.TypeGNUSparse
}
