package export

import (
	"context"
	"io"
	"strings"
	"time"

	"osteon/dicomsvc/query"
	"osteon/dicomsvc/retrieve"
)

// A FileSet is a ZIP with a DICOMDIR that is being written (PS3.12 Annex V).
type FileSet struct {
	out     *archive
	created map[string]placed // by SOP Instance UID
}

// A placed file is in the ZIP, and waits for its record in the DICOMDIR.
type placed struct {
	name   []string
	syntax string
}

// NewFileSet begins a FileSet.
func NewFileSet(w io.Writer, now time.Time) *FileSet {
	return &FileSet{newArchive(ZIP, w, now), map[string]placed{}}
}

// Create begins the Part 10 file of an instance. Call List for it later.
func (s *FileSet) Create(in *retrieve.Instance, syntax string) (io.Writer, error) {
	s.out.files++
	name := s.out.nextName(in.StudyInstanceUID + "/" + in.SeriesInstanceUID)
	s.created[in.SOPInstanceUID] = placed{name, syntax}
	return s.out.create(strings.Join(name, "/"))
}

// List adds an instance to the DICOMDIR. It ignores one that has no file.
func (s *FileSet) List(ctx context.Context, issuers *query.Issuers, found *retrieve.Described) error {
	in := found.Instance
	at, ok := s.created[in.SOPInstanceUID]
	if !ok {
		return nil
	}
	header, err := issuers.Complete(ctx, in, found.Header)
	if err == nil {
		s.out.list(file{header: header, class: in.SOPClassUID, instance: in.SOPInstanceUID, syntax: at.syntax, stray: in.Whose().Stray}, at.name)
	}
	return err
}

// Attach begins a file that the DICOMDIR does not list.
func (s *FileSet) Attach(name string) (io.Writer, error) { return s.out.create(name) }

// Close writes the DICOMDIR, if an instance has a file, and ends the ZIP.
func (s *FileSet) Close() error { return s.out.close(nil) }
