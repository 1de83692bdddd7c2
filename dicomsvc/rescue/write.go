package rescue

import (
	"bufio"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"io"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dul"
	"osteon/erasure"
	"osteon/erasure/plant"
)

// writeError is a failure to write, which ends a rescue: the next file would not fare better.
type writeError struct {
	name string
	err  error
}

func (e *writeError) Error() string { return fmt.Sprintf("write %s: %v", e.name, e.err) }
func (e *writeError) Unwrap() error { return e.err }

// endsRescue reports whether the rescue cannot go on after an attempt with this result.
func endsRescue(ctx context.Context, err error) bool {
	return errors.As(err, new(*writeError)) || ctx.Err() != nil
}

// digesting hashes what it passes on and tells errors of writing from others.
type digesting struct {
	w    io.Writer
	name string
	sum  hash.Hash
}

func (d *digesting) Write(p []byte) (int, error) {
	d.sum.Write(p)
	n, err := d.w.Write(p)
	if err != nil {
		err = &writeError{d.name, err}
	}
	return n, err
}

const writeBufBytes = 256 << 10

// write makes a file below Out that is there whole or not at all.
func (r *run) write(name string, fill func(io.Writer) error) error {
	fs := r.cfg.FS
	path := fs.PathJoin(r.cfg.Out, name)
	part := path + ".part"
	if err := fs.MkdirAll(fs.PathDir(path), 0o700); err != nil {
		return &writeError{name, err}
	}
	f, err := fs.Create(part, vfs.WriteCategoryUnspecified)
	if err != nil {
		return &writeError{name, err}
	}
	w := bufio.NewWriterSize(f, writeBufBytes)
	if err := fill(w); err != nil {
		_ = errors.Join(f.Close(), fs.Remove(part)) // the first error counts
		return err
	}
	err = errors.Join(w.Flush(), f.Sync(), f.Close())
	if err == nil {
		err = fs.Rename(part, path)
	}
	if err != nil {
		return &writeError{name, err}
	}
	return nil
}

// outcome is what became of an instance: its file was there already, and it leaves otherwise than it was received.
type outcome struct{ there, corrected bool }

// file writes a Part 10 file with the data set of from as it leaves, unless it is there.
func (r *run) file(ctx context.Context, at origin, in *erasure.ManifestInstance, from erasure.Object) (outcome, error) {
	out, err := r.leaving(ctx, at.study, in, from)
	if err != nil {
		return outcome{}, err
	}
	if r.cfg.Store != nil {
		return outcome{corrected: out.corrected}, r.give(ctx, at, in, out)
	}
	meta := dicom.AppendMeta(nil, in.SOPClassUID, out.uid, in.TransferSyntaxUID, dul.ImplementationClassUID, dul.ImplementationVersion, "")
	fs := r.cfg.FS
	base := fs.PathJoin(FileName(out.study), FileName(out.series), FileName(out.uid))
	name := base + ".dcm"
	decided, other := r.table.amended.names[out.uid]
	further := other && decided != in.Version || exists(fs, fs.PathJoin(r.cfg.Out, name)) && !r.holds(name, int64(len(meta)), out)
	if further {
		name = fmt.Sprintf("%s-%x.dcm", base, out.digest[:8])
	}
	if r.holds(name, int64(len(meta)), out) {
		return outcome{true, out.corrected}, nil
	}
	if further {
		r.report.Further++
	}
	return outcome{corrected: out.corrected}, r.write(name, func(w io.Writer) error {
		if _, err := w.Write(meta); err != nil {
			return &writeError{name, err}
		}
		return out.compared(w, name)
	})
}

// compared writes the data set and fails when it is not the one that it should be.
func (l *leaving) compared(w io.Writer, name string) error {
	to := &digesting{w: w, name: name, sum: sha256.New()}
	if err := l.copy(to); err != nil {
		return err
	}
	if [32]byte(to.sum.Sum(nil)) != l.digest && !plant.Is(plant.RescuedDigestNotCompared) {
		return errDigest
	}
	return nil
}

// holds reports whether the file is there and has the data set behind skip bytes.
func (r *run) holds(name string, skip int64, out leaving) bool {
	f, err := r.cfg.FS.Open(r.cfg.FS.PathJoin(r.cfg.Out, name))
	if err != nil {
		return false
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil || info.Size() != skip+out.size {
		return false
	}
	sum := sha256.New()
	_, err = io.Copy(sum, io.NewSectionReader(f, skip, out.size))
	return err == nil && [32]byte(sum.Sum(nil)) == out.digest
}

func exists(fs vfs.FS, path string) bool {
	_, err := fs.Stat(path)
	return err == nil
}

// FileName returns the UID as a name for a file. What is no UID, which could lead out of the directory, becomes its hash.
func FileName(uid string) string {
	if uid != "" && len(uid) <= 64 && uid[0] != '.' && strings.Trim(uid, "0123456789.") == "" {
		return uid
	}
	return fmt.Sprintf("no-uid-%x", sha256.Sum256([]byte(uid)))[:32]
}
