package media

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"

	"osteon/dicomsvc/importer/media/internal/udf"
)

// A session is the file system that one burning of a disc wrote. Offsets count from the start of
// the image.
type session struct {
	files []discFile
	// used is the end of the last file, and end is the end that the volume declares.
	used, end int64
	// replaced names the files of earlier sessions that this one has deleted or overwritten.
	replaced []string
}

type discFile struct {
	name    string
	extents []extent
	err     error
}

func (f discFile) size() (size int64) {
	for _, e := range f.extents {
		size += e.size
	}
	return size
}

func (s *session) add(f discFile) error {
	if s.files = append(s.files, f); len(s.files) > FilesMax {
		return errTooManyFiles
	}
	for _, e := range f.extents {
		if e.size > 0 && e.offset != udf.Hole {
			s.used = max(s.used, e.offset+e.size)
		}
	}
	return nil
}

// firstOffset returns where the earliest file of the session lies.
func (s session) firstOffset() int64 {
	first := s.used
	for _, f := range s.files {
		for _, e := range f.extents {
			if e.size > 0 && e.offset != udf.Hole {
				first = min(first, e.offset)
			}
		}
	}
	return first
}

var errReplaced = errors.New("a later session of the disc has deleted or overwritten this file; " +
	"to import it, mount the earlier session")

// replace notes the files of an earlier session whose content s lacks.
func (s *session) replace(earlier session) {
	has := map[extent]bool{}
	for _, f := range s.files {
		if f.size() > 0 {
			has[f.extents[0]] = true
		}
	}
	s.replaced = append(s.replaced, earlier.replaced...)
	for _, f := range earlier.files {
		if f.size() > 0 && !has[f.extents[0]] && foldName(path.Base(f.name)) != "dicomdir" {
			s.replaced = append(s.replaced, f.name)
		}
	}
}

// listDisc returns the files of all sessions of a disc image.
func listDisc(image *io.SectionReader, budget *Budget) (files []File, err error) {
	sessions, unread, err := readSessions(image)
	if err != nil {
		return nil, err
	}
	for i, s := range sessions {
		for _, f := range s.files {
			if err := budget.spend(uint64(f.size())); err != nil {
				return nil, err
			}
			if len(sessions) > 1 {
				f.name = fmt.Sprintf("session %d/%s", i+1, f.name)
			}
			files = append(files, f.file(image))
		}
		for _, name := range s.replaced {
			if err := budget.spend(0); err != nil {
				return nil, err
			}
			files = append(files, unreadable("(earlier session)/"+name, errReplaced))
		}
	}
	if unread != nil {
		files = append(files, unreadable("(later session)", unread))
	}
	return files, nil
}

// readSessions searches the image for sessions, because an image lacks the disc's table of them. A
// session that includes files of earlier ones replaces those, as it does in a drive. Independent
// sessions are all returned. unread says why a later part of the image could not be read.
func readSessions(image *io.SectionReader) (sessions []session, unread, err error) {
	last, err := readSession(image, 0)
	if err != nil {
		return nil, nil, err
	}
	sessions = []session{last}
	from, entries := last.used, len(last.files)
	for range sessionsMax {
		at, hasStrays, err := findVolume(image, from, last.end)
		if hasStrays {
			unread = damagedISO("it has DICOM files that no session lists")
		}
		if err != nil || at < 0 {
			return sessions, unread, err
		}
		next, err := readSession(image, at-descriptorsAt)
		if err != nil && at >= last.end && !errors.Is(err, ErrLimit) {
			next, err = readAppended(image, at-descriptorsAt)
		}
		if entries += len(next.files); entries > sessionEntriesMax || errors.Is(err, ErrLimit) {
			return nil, nil, errTooManyFiles
		}
		if from = at + sectorBytes; err != nil {
			if at >= last.end { // free space inside a volume may hold anything
				unread = err
			}
			continue
		}
		first := next.firstOffset()
		sessions = slices.DeleteFunc(sessions, func(s session) bool {
			isReplaced := s.used > first || len(s.files) == 0
			if isReplaced {
				next.replace(s)
			}
			return isReplaced
		})
		sessions, last, from = append(sessions, next), next, max(from, next.used)
	}
	return nil, nil, fmt.Errorf("%w: it has more than %d sessions; mount it and import the folder", ErrLimit, sessionsMax)
}

// findVolume returns the offset of the next volume descriptor, or -1. hasStrays is set if a DICOM
// file lies between end and that descriptor.
func findVolume(image *io.SectionReader, from, end int64) (at int64, hasStrays bool, err error) {
	b := make([]byte, 64*sectorBytes)
	for at = (from + sectorBytes - 1) / sectorBytes * sectorBytes; err == nil; {
		var n int
		n, err = image.ReadAt(b, at)
		for sector := range slices.Chunk(b[:n], sectorBytes) {
			if hasAt(sector, 0, "\x01CD001\x01") || hasAt(sector, 0, "\x00BEA01\x01") {
				return at, hasStrays, nil
			}
			hasStrays = hasStrays || at >= end && hasAt(sector, 128, "DICM")
			at += sectorBytes
		}
	}
	if err == io.EOF {
		err = nil
	}
	return -1, hasStrays, err
}

// readAppended reads a session whose addresses count from its own start.
func readAppended(image *io.SectionReader, start int64) (session, error) {
	s, err := readSession(io.NewSectionReader(image, start, image.Size()-start), 0)
	s.used, s.end = s.used+start, s.end+start
	for _, f := range s.files {
		for i, e := range f.extents {
			if e.offset != udf.Hole {
				f.extents[i].offset += start
			}
		}
	}
	return s, err
}

// readSession reads one session. If it has both file systems, the one with more files counts.
func readSession(image *io.SectionReader, start int64) (session, error) {
	iso, hasUDF, err := readISO(image, start)
	if !hasUDF || errors.Is(err, ErrLimit) {
		return iso, err
	}
	other, otherErr := readUDF(image, start)
	other.used = max(other.used, start+descriptorsAt+descriptorsMax*sectorBytes)
	// Windows writes only a note that says "this disc needs UDF" to ISO 9660.
	isNote := len(iso.files) == 0 || len(iso.files) == 1 && strings.EqualFold(iso.files[0].name, "README.TXT")
	if err != nil || isNote || len(other.files) > len(iso.files) {
		return other, otherErr
	}
	return iso, nil
}

func readUDF(image *io.SectionReader, start int64) (s session, err error) {
	volume, err := udf.Open(image, start)
	if err == nil {
		s.end = volume.End
		err = volume.Walk(func(f udf.File) error {
			file := discFile{name: label(cmp.Or(f.Name, "(root folder)")), err: f.Err}
			for _, e := range f.Extents {
				file.extents = append(file.extents, extent{e.Offset, e.Size})
			}
			return s.add(file)
		})
	}
	switch {
	case errors.Is(err, udf.ErrLimit), errors.Is(err, ErrLimit):
		return s, errTooManyFiles
	case err != nil:
		return s, damagedISO(err.Error())
	}
	return s, nil
}

func (f discFile) file(image *io.SectionReader) File {
	if f.err != nil {
		return unreadable(f.name, damagedISO(f.err.Error()))
	}
	return File{Name: f.name, Size: f.size(), Open: func() (io.ReadCloser, error) {
		parts := make([]io.Reader, len(f.extents))
		for i, e := range f.extents {
			switch {
			case e.offset == udf.Hole:
				parts[i] = io.LimitReader(zeros{}, e.size)
			case e.size > 0 && e.offset+e.size > image.Size():
				return nil, damagedISO("it ends before this file does")
			default:
				parts[i] = io.NewSectionReader(image, e.offset, e.size)
			}
		}
		return io.NopCloser(io.MultiReader(parts...)), nil
	}}
}

type zeros struct{}

func (zeros) Read(p []byte) (int, error) {
	clear(p)
	return len(p), nil
}
