package rescue

import (
	"bufio"
	"cmp"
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
	return errors.As(err, new(*writeError)) || errors.Is(err, ErrSharedIDs) || ctx.Err() != nil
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

// write makes a file that is there whole or not at all.
func (r *run) write(name string, fill func(io.Writer) error) error {
	fs, part := r.cfg.FS, name+".part"
	if err := fs.MkdirAll(fs.PathDir(name), 0o700); err != nil {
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
		err = fs.Rename(part, name)
	}
	if err != nil {
		return &writeError{name, err}
	}
	return nil
}

// outcome is what became of an instance: its file was there already, and it leaves otherwise than it was received.
type outcome struct{ there, corrected bool }

var errLateNote = errors.New("a rejection note could not be read at first, so the images that it rejects may be among the others")

// file gives back the data set of from as it leaves: to Config.Store, or as a file.
func (r *run) file(ctx context.Context, at origin, in *erasure.ManifestInstance, from erasure.Object) (outcome, error) {
	if r.look != nil {
		return outcome{}, r.look(ctx, at, in, from)
	}
	wasRead := r.rejections.read[in.Version]
	if err := r.readNote(ctx, at.study, in, from); err != nil {
		return outcome{}, err
	}
	out, err := r.leaving(ctx, at, in, from)
	if err != nil {
		return outcome{}, err
	}
	if !wasRead && r.rejections.read[in.Version] && out.rejected != 0 {
		r.scoutFault = cmp.Or(r.scoutFault, errLateNote)
	}
	done := outcome{corrected: out.corrected}
	if r.cfg.Store != nil {
		err = r.give(ctx, at, in, out)
	}
	if r.cfg.Store == nil || errors.Is(err, ErrWithheld) {
		var isShown bool
		if done.there, isShown, err = r.save(ctx, in, out); err == nil && isShown {
			r.countPatient(out)
		}
		if err == nil && r.cfg.Store != nil {
			r.report.Withheld[out.study]++
		}
	}
	if err == nil && out.rejected != 0 {
		r.report.Rejected++
		r.rejections.counted[RejectedStudy{Study: out.study, Reason: reasonWords[out.rejected]}]++
	}
	return done, err
}

// save writes a Part 10 file, unless it is there. isShown is false if the ring did not show the
// instance, which then is not in Config.Out.
func (r *run) save(ctx context.Context, in *erasure.ManifestInstance, out leaving) (there, isShown bool, err error) {
	meta := dicom.AppendMeta(nil, in.SOPClassUID, out.uid, in.TransferSyntaxUID, dul.ImplementationClassUID, dul.ImplementationVersion, "")
	fs, skip := r.cfg.FS, int64(len(meta))
	// A file keeps its name when it gets its issuer.
	bare := cmp.Or(out.bare, &out)
	base := fs.PathJoin(FileName(out.study), FileName(out.series), FileName(r.servedAs(in)))
	name, beside := base+".dcm", fmt.Sprintf("%s-%x.dcm", base, bare.digest[:8])
	isOwn := func(path string) bool { return r.holds(path, skip, out) || r.holds(path, skip, *bare) }
	isTaken := func(path string) bool { return exists(fs, path) && !isOwn(path) }
	folder, path := reasonWords[out.rejected], fs.PathJoin(r.cfg.Out, name)
	isServed, isKnown := r.served(ctx, in)
	if folder == "" && r.suspects.isInQuestion(out.study, in.SOPClassUID) && !r.cfg.Original {
		folder = questionedDir
	}
	switch {
	case folder != "":
		err = r.setApart(name, fs.PathJoin(folder, name))
		if path = fs.PathJoin(r.cfg.Rejected, folder, name); r.cfg.Rejected != "" && isTaken(path) {
			path = fs.PathJoin(r.cfg.Rejected, folder, beside)
		}
	case isKnown && !isServed && isOwn(path):
		err = r.setApart(name, fs.PathJoin(versionsDir, beside))
		fallthrough
	case isKnown && !isServed, !isKnown && isTaken(path):
		folder, path = versionsDir, fs.PathJoin(r.cfg.Rejected, versionsDir, beside)
	case isTaken(path): // by an earlier rescue, with another version or other corrections
		err = r.setApart(name, fs.PathJoin(versionsDir, fmt.Sprintf("%s-before-%x.dcm", base, bare.digest[:8])))
	}
	if err == nil { // release 1.0.0 wrote a further version beside the first
		err = r.setApart(beside, fs.PathJoin(cmp.Or(folder, versionsDir), beside))
	}
	if err != nil {
		return false, false, err
	}
	if folder == versionsDir {
		r.report.Further++
	}
	if isShown = folder == ""; !isShown && r.cfg.Rejected == "" {
		if r.report.NotWritten++; folder == questionedDir || r.mayHaveShown(ctx, in, out, isKnown) {
			r.report.NotWrittenInDoubt++
		}
		return false, false, nil
	}
	if r.holds(path, skip, out) {
		return true, isShown, nil
	}
	return false, isShown, r.write(path, func(w io.Writer) error {
		if _, err := w.Write(meta); err != nil {
			return &writeError{path, err}
		}
		return out.compared(w, path)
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
	f, err := r.cfg.FS.Open(name)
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
