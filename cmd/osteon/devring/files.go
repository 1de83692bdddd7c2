package devring

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"osteon/cmd/osteon/term"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/phantom"
)

const DICOMDIRClass = "1.2.840.10008.1.3.10"

// Sample is one DICOM file that the demonstration stores.
type Sample struct {
	Path                  string
	Class, Instance       string
	Study, Series, Syntax string
	Offset                int64 // where the data set begins in the file
	Digest                [sha256.Size]byte
}

// A skippedFile is a file that the demo did not store.
type skippedFile struct {
	Path   string `json:"path"`
	Kind   string `json:"kind"`
	Reason string `json:"reason,omitempty"`
}

// The kinds of skipped files.
const (
	SkipNotDICOM   = "not DICOM"
	SkipDICOMDIR   = "DICOMDIR"
	SkipDuplicate  = "duplicate"
	skipLink       = "linked directory"
	skipUnreadable = "unreadable"
	skipRefused    = "refused"
)

func (f skippedFile) String() string {
	if f.Reason == "" {
		return fmt.Sprintf("%s (%s)", term.Quote(f.Path), f.Kind)
	}
	return fmt.Sprintf("%s (%s: %s)", term.Quote(f.Path), f.Kind, term.Quote(f.Reason))
}

// failedFiles returns the skipped files that may hold an instance which the archive now lacks.
func failedFiles(skipped []skippedFile) []skippedFile {
	return slices.DeleteFunc(slices.Clone(skipped), func(f skippedFile) bool { return f.Kind != skipUnreadable && f.Kind != skipRefused })
}

// countSkipped returns a summary such as "2 not DICOM, 1 duplicate".
func countSkipped(skipped []skippedFile) string {
	counts := map[string]int{}
	for _, f := range skipped {
		counts[f.Kind]++
	}
	var parts []string
	for _, kind := range []string{SkipNotDICOM, SkipDICOMDIR, SkipDuplicate, skipLink, skipUnreadable, skipRefused} {
		if counts[kind] > 0 {
			parts = append(parts, fmt.Sprint(counts[kind], " ", kind))
		}
	}
	return strings.Join(parts, ", ")
}

// A sampleSet accounts for every file under a directory. No two samples share a SOP Instance UID.
type sampleSet struct {
	Samples []Sample
	Skipped []skippedFile
}

// findFiles scans a directory and reports what it found.
func (r *devRing) findFiles(ctx context.Context, dir string) (sampleSet, error) {
	r.say("Looking for DICOM files in %s.", term.Quote(dir))
	set, err := scanSamples(ctx, dir)
	if ctx.Err() != nil {
		return set, errDemoInterrupted
	}
	r.saySkipped(set.Skipped)
	if err == nil {
		r.say("   Found %s in %s.", term.NumberOf(len(set.Samples), "instance", "instances"), term.NumberOf(len(ByStudy(set.Samples)), "study", "studies"))
	}
	return set, err
}

func (r *devRing) saySkipped(skipped []skippedFile) {
	for _, f := range skipped {
		r.say("   Skipped %s.", f)
	}
}

// scanSamples recognises the DICOM files under dir by their content. It fails if there is none.
func scanSamples(ctx context.Context, dir string) (sampleSet, error) {
	var set sampleSet
	first := map[string]int{} // index into set.samples, by SOP Instance UID
	// The trailing separator makes WalkDir follow dir itself if it is a symbolic link.
	root := dir + string(filepath.Separator)
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil && path == root {
			return err
		}
		if err == nil && d.IsDir() {
			return nil
		}
		var s Sample
		if err == nil {
			s, err = ReadSample(path)
		}
		if err != nil {
			set.Skipped = append(set.Skipped, skipFor(path, err))
		} else if i, seen := first[s.Instance]; !seen {
			first[s.Instance] = len(set.Samples)
			set.Samples = append(set.Samples, s)
		} else if set.Samples[i].Digest == s.Digest {
			set.Skipped = append(set.Skipped, skippedFile{path, SkipDuplicate, "a copy of " + set.Samples[i].Path})
		} else {
			set.Skipped = append(set.Skipped, skippedFile{path, SkipDuplicate, "other bytes under the SOP Instance UID of " + set.Samples[i].Path})
		}
		return ctx.Err()
	})
	if err == nil && len(set.Samples) == 0 {
		found := "it has no files"
		if len(set.Skipped) > 0 {
			found = "skipped: " + countSkipped(set.Skipped)
		}
		err = fmt.Errorf("%w: no DICOM file to store in %s (%s); choose a directory with DICOM files, and unpack any archives first", term.ErrUsage, term.Quote(dir), found)
	}
	return set, err
}

var (
	errDICOMDIR        = errors.New("the file is a DICOMDIR")
	errLinkedDirectory = errors.New("links to directories are not followed")
)

// skipFor classifies an error of readSample.
func skipFor(path string, err error) skippedFile {
	var pathError *fs.PathError
	switch {
	case errors.Is(err, dicom.ErrNotDICOM):
		return skippedFile{Path: path, Kind: SkipNotDICOM}
	case errors.Is(err, errDICOMDIR):
		return skippedFile{Path: path, Kind: SkipDICOMDIR}
	case errors.Is(err, errLinkedDirectory):
		return skippedFile{path, skipLink, err.Error()}
	case errors.As(err, &pathError):
		err = pathError.Err // the path is printed anyway
	}
	return skippedFile{path, skipUnreadable, err.Error()}
}

// ReadSample reads a file's identifiers and digests its data set. It keeps only the header in memory.
func ReadSample(path string) (Sample, error) {
	s := Sample{Path: path}
	info, err := os.Stat(path)
	switch {
	case err != nil:
		return s, err
	case info.IsDir():
		return s, errLinkedDirectory
	case !info.Mode().IsRegular(): // opening a named pipe would block
		return s, dicom.ErrNotDICOM
	}
	f, err := os.Open(path)
	if err != nil {
		return s, err
	}
	defer f.Close()
	meta, syntax, body, err := dicom.ReadPart10(f)
	if err != nil {
		return s, err
	}
	if meta.String(dicom.MediaStorageSOPClassUID) == DICOMDIRClass {
		return s, errDICOMDIR
	}
	digest := &sizedHash{Hash: sha256.New()}
	header, err := dicom.NewScanner(io.TeeReader(body, digest), syntax, dicom.Limits{}).Header()
	if err != nil && meta.Len() == 0 {
		return s, dicom.ErrNotDICOM // the first bytes looked like a data set only by chance
	}
	if err != nil {
		return s, err
	}
	facts, err := dicom.ExtractFacts(header)
	if err != nil {
		return s, err
	}
	if _, err := io.Copy(digest, body); err != nil {
		return s, err
	}
	s.Class, s.Instance, s.Study, s.Series = facts.SOPClassUID, facts.SOPInstanceUID, facts.StudyInstanceUID, facts.SeriesInstanceUID
	s.Syntax, s.Offset = syntax, info.Size()-digest.size
	if dicom.SyntaxOf(syntax).Deflated && digest.size%2 == 1 {
		digest.Write([]byte{0}) // DIMSE carries an even number of bytes: the pad of PS3.5 §A.5
	}
	digest.Sum(s.Digest[:0])
	return s, nil
}

// sizedHash counts the bytes that it digests.
type sizedHash struct {
	hash.Hash
	size int64
}

func (h *sizedHash) Write(p []byte) (int, error) {
	h.size += int64(len(p))
	return h.Hash.Write(p)
}

// generate writes the phantom studies under dir, where the user can open them in a viewer.
func (r *devRing) generate(ctx context.Context, dir string) (sampleSet, error) {
	objects := phantom.Objects()
	bar := r.bar("generating", len(objects))
	defer bar.Done()
	for _, o := range objects {
		if err := errors.Join(ctx.Err(), writePhantom(o, filepath.Join(dir, filepath.FromSlash(o.Name)))); err != nil {
			return sampleSet{}, err
		}
		bar.Step()
	}
	return scanSamples(ctx, dir)
}

func writePhantom(o phantom.Object, path string) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	return errors.Join(o.Write(f), f.Close())
}

func ByStudy(samples []Sample) map[string][]Sample {
	out := map[string][]Sample{}
	for _, s := range samples {
		out[s.Study] = append(out[s.Study], s)
	}
	return out
}
