package main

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
	"strconv"
	"strings"
	"unicode/utf8"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/phantom"
)

const dicomdirClass = "1.2.840.10008.1.3.10"

// sample is one DICOM file that the demonstration stores.
type sample struct {
	path                  string
	class, instance       string
	study, series, syntax string
	offset                int64 // where the data set begins in the file
	digest                [sha256.Size]byte
}

// A skippedFile is a file that the demo did not store.
type skippedFile struct {
	Path   string `json:"path"`
	Kind   string `json:"kind"`
	Reason string `json:"reason,omitempty"`
}

// The kinds of skipped files.
const (
	skipNotDICOM   = "not DICOM"
	skipDICOMDIR   = "DICOMDIR"
	skipDuplicate  = "duplicate"
	skipLink       = "linked directory"
	skipUnreadable = "unreadable"
	skipRefused    = "refused"
)

func (f skippedFile) String() string {
	if f.Reason == "" {
		return fmt.Sprintf("%s (%s)", terminalSafe(f.Path), f.Kind)
	}
	return fmt.Sprintf("%s (%s: %s)", terminalSafe(f.Path), f.Kind, terminalSafe(f.Reason))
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
	for _, kind := range []string{skipNotDICOM, skipDICOMDIR, skipDuplicate, skipLink, skipUnreadable, skipRefused} {
		if counts[kind] > 0 {
			parts = append(parts, fmt.Sprint(counts[kind], " ", kind))
		}
	}
	return strings.Join(parts, ", ")
}

// A sampleSet accounts for every file under a directory. No two samples share a SOP Instance UID.
type sampleSet struct {
	samples []sample
	skipped []skippedFile
}

// findFiles scans a directory and reports what it found.
func (r *devRing) findFiles(ctx context.Context, dir string) (sampleSet, error) {
	r.say("Looking for DICOM files in %s.", terminalSafe(dir))
	set, err := scanSamples(ctx, dir)
	if ctx.Err() != nil {
		return set, errDemoInterrupted
	}
	r.saySkipped(set.skipped)
	if err == nil {
		r.say("   Found %s in %s.", numberOf(len(set.samples), "instance", "instances"), numberOf(len(byStudy(set.samples)), "study", "studies"))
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
		var s sample
		if err == nil {
			s, err = readSample(path)
		}
		if err != nil {
			set.skipped = append(set.skipped, skipFor(path, err))
		} else if i, seen := first[s.instance]; !seen {
			first[s.instance] = len(set.samples)
			set.samples = append(set.samples, s)
		} else if set.samples[i].digest == s.digest {
			set.skipped = append(set.skipped, skippedFile{path, skipDuplicate, "a copy of " + set.samples[i].path})
		} else {
			set.skipped = append(set.skipped, skippedFile{path, skipDuplicate, "other bytes under the SOP Instance UID of " + set.samples[i].path})
		}
		return ctx.Err()
	})
	if err == nil && len(set.samples) == 0 {
		found := "it has no files"
		if len(set.skipped) > 0 {
			found = "skipped: " + countSkipped(set.skipped)
		}
		err = fmt.Errorf("%w: no DICOM file to store in %s (%s); choose a directory with DICOM files, and unpack any archives first", errUsage, terminalSafe(dir), found)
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
		return skippedFile{Path: path, Kind: skipNotDICOM}
	case errors.Is(err, errDICOMDIR):
		return skippedFile{Path: path, Kind: skipDICOMDIR}
	case errors.Is(err, errLinkedDirectory):
		return skippedFile{path, skipLink, err.Error()}
	case errors.As(err, &pathError):
		err = pathError.Err // the path is printed anyway
	}
	return skippedFile{path, skipUnreadable, err.Error()}
}

// readSample reads a file's identifiers and digests its data set. It keeps only the header in memory.
func readSample(path string) (sample, error) {
	s := sample{path: path}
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
	if meta.String(dicom.MediaStorageSOPClassUID) == dicomdirClass {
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
	s.class, s.instance, s.study, s.series = facts.SOPClassUID, facts.SOPInstanceUID, facts.StudyInstanceUID, facts.SeriesInstanceUID
	s.syntax, s.offset = syntax, info.Size()-digest.size
	if dicom.SyntaxOf(syntax).Deflated && digest.size%2 == 1 {
		digest.Write([]byte{0}) // DIMSE carries an even number of bytes: the pad of PS3.5 §A.5
	}
	digest.Sum(s.digest[:0])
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
	defer bar.done()
	for _, o := range objects {
		if err := errors.Join(ctx.Err(), writePhantom(o, filepath.Join(dir, filepath.FromSlash(o.Name)))); err != nil {
			return sampleSet{}, err
		}
		bar.step()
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

func byStudy(samples []sample) map[string][]sample {
	out := map[string][]sample{}
	for _, s := range samples {
		out[s.study] = append(out[s.study], s)
	}
	return out
}

// numberOf returns a count with its noun, such as "1 study" or "2 studies".
func numberOf(n int, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return fmt.Sprint(n, " ", many)
}

// terminalSafe quotes text that holds control characters or is not UTF-8.
func terminalSafe(s string) string {
	if !utf8.ValidString(s) || strings.ContainsFunc(s, func(c rune) bool { return !strconv.IsPrint(c) }) {
		return strconv.Quote(s)
	}
	return s
}
