// Package save writes the tar stream of an export to this machine, as a directory or a ZIP file.
// Only the user can read what it creates. Only [All] replaces or removes files.
package save

import (
	"archive/tar"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
	"time"

	"osteon/dicomsvc/export"
)

// A Result says what was written, also after an error.
type Result struct {
	Files    int // whole DICOM objects; the DICOMDIR does not count
	HeldBack []export.Held
	// Missing says why the export is a part. It is empty for a whole one.
	Missing string
}

// A Source is the node that exports. *admin.Client is one.
type Source interface {
	Download(context.Context, export.Request) (io.ReadCloser, error)
	Revision(context.Context, export.Request) (export.Revision, error)
	ExportPosition(context.Context) (export.Position, error)
	ExportList(ctx context.Context, profile, after string, since uint64) ([]export.Listed, error)
}

// Study writes one study to a directory or a ZIP file, which is created only if the study exists.
func Study(ctx context.Context, from Source, r export.Request, to string) (Result, error) {
	write := Dir
	if r.Format == export.ZIP { // packed here, so that the list of held-back objects can be read
		r.Format, write = export.DICOMDIR, ZIP
	}
	body, err := from.Download(ctx, r)
	if err != nil {
		return Result{}, err
	}
	defer body.Close()
	return write(body, to)
}

// Dir writes the files of a tar stream into dir, which it creates if needed.
func Dir(r io.Reader, dir string) (Result, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return Result{}, err
	}
	return each(r, func(name string, content io.Reader) error {
		file := filepath.Join(dir, filepath.FromSlash(name))
		if path.Dir(name) != "." {
			if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
				return err
			}
		}
		return NewFile(file, func(w io.Writer) error { _, err := io.Copy(w, content); return err })
	})
}

var errEmpty = errors.New("every object was held back")

// ZIP writes the files of a tar stream into a new ZIP file. It leaves no file after an error, or if
// there is nothing to put in it.
func ZIP(r io.Reader, file string) (result Result, err error) {
	if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		return result, err
	}
	err = NewFile(file, func(w io.Writer) (err error) {
		out := export.NewFileSet(w, time.Now())
		result, err = each(r, func(name string, content io.Reader) error {
			w, err := out.Attach(name)
			if err == nil {
				_, err = io.Copy(w, content)
			}
			return err
		})
		switch {
		case err != nil:
			return err
		case result.Files == 0:
			return errEmpty
		}
		return out.Close()
	})
	if err != nil && !errors.Is(err, errEmpty) {
		return Result{}, err
	}
	return result, nil
}

// missingBytesMax is enough for the reasons of all studies of a disc.
const missingBytesMax = 1 << 20

// each passes on the files of a tar stream. It accepts only the names that an export has.
func each(r io.Reader, write func(name string, content io.Reader) error) (result Result, err error) {
	for in := tar.NewReader(r); ; {
		header, err := in.Next()
		switch {
		case errors.Is(err, io.EOF):
			return result, nil
		case err != nil:
			return result, err
		case header.Typeflag != tar.TypeReg || !expected(header.Name):
			return result, errors.New("unexpected entry in the export")
		case header.Name == export.HeldBackJSON:
			if err := json.NewDecoder(in).Decode(&result.HeldBack); err != nil {
				return result, fmt.Errorf("read the list of held-back objects: %w", err)
			}
			continue
		}
		var content io.Reader = in
		var missing strings.Builder
		if header.Name == export.MissingText {
			content = io.TeeReader(io.LimitReader(in, missingBytesMax), &missing)
		}
		if err := write(header.Name, content); err != nil {
			return result, err
		}
		if header.Name == export.MissingText {
			result.Missing = strings.Join(strings.Fields(missing.String()), " ")
		} else if header.Name != "DICOMDIR" && !isOfDisc(header.Name) {
			result.Files++
		}
	}
}

func expected(name string) bool {
	inSet := strings.HasPrefix(name, "DICOM/") && strings.Count(name, "/") == 2
	return fs.ValidPath(name) && name != "." && filepath.IsLocal(name) && !strings.Contains(name, `\`) && (inSet || path.Dir(name) == "." || isOfDisc(name))
}

// isOfDisc reports whether a file is one that a disc has for people.
func isOfDisc(name string) bool {
	return name == export.DiscReadme || name == export.DiscIndex || path.Dir(name) == export.DiscPreviews || path.Dir(name) == export.DiscDocuments
}

// NewFile creates a file that must not exist, and removes it again unless fill succeeds.
func NewFile(name string, fill func(io.Writer) error) error {
	f, err := os.OpenFile(name, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	err = fill(f)
	if cerr := f.Close(); err == nil {
		err = cerr
	}
	if err != nil {
		os.Remove(name)
	}
	return err
}
