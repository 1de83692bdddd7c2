package importer

import (
	"errors"
	"fmt"
	"io"
	"log/slog"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/dicomsvc/status"
)

// A Scratch is a media.Scratch for a program that unpacks archives outside a node. Its temporary
// file is encrypted with a key that exists only in memory.
type Scratch struct{ spool spool }

// NewScratch returns an empty Scratch, which creates a file in dir once it needs one. random must
// be fit for keys. The caller calls Close.
func NewScratch(fs vfs.FS, dir string, random io.Reader) *Scratch {
	cfg := &Config{FS: fs, Dir: dir, Rand: random, Log: slog.New(slog.DiscardHandler)}
	return &Scratch{spool{cfg: cfg, err: io.EOF}}
}

// Write appends p.
func (s *Scratch) Write(p []byte) (int, error) {
	n, err := s.spool.Write(p)
	if errors.Is(err, status.ErrFull) {
		err = fmt.Errorf("less than %d GiB would stay free", diskFreeBytesMin>>30)
	}
	if err != nil {
		err = fmt.Errorf("unpack the archive in %s: %w; set TMPDIR to a folder with more space", s.spool.cfg.Dir, err)
	}
	return n, err
}

// ReadAt implements io.ReaderAt.
func (s *Scratch) ReadAt(p []byte, off int64) (int, error) { return s.spool.ReadAt(p, off) }

// Close removes the temporary file.
func (s *Scratch) Close() { s.spool.close() }
