// Package media finds out what a folder, an archive or a disc image holds.
//
// It reads ZIP, tar, ISO 9660 and UDF in place. It decodes 7z and compressed files once, into the
// caller's Scratch. The name of an entry is only a label for reports: no file is ever opened or
// created by that name.
package media

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/wrap"
)

// A File is a file in a folder or an entry of an archive.
type File struct {
	// Name is the path for people to read, with slashes.
	Name string
	Size int64
	// Open may be called several times, also concurrently. The caller closes the reader.
	Open func() (io.ReadCloser, error)
}

// A Kind is the type of a file's content.
type Kind string

// The kinds of files.
const (
	DICOM     Kind = "dicom"
	Document  Kind = "document"  // a file that package wrap takes
	Archive   Kind = "archive"   // an archive, a compressed file or a disc image
	Directory Kind = "directory" // a DICOMDIR
	Replaced  Kind = "replaced"  // a file that a later session of its disc hides
	Other     Kind = "other"
)

const directoryClass = "1.2.840.10008.1.3.10"

// Sniff returns the kind of a file from its first HeadBytes. The file's name plays no part.
func Sniff(head []byte) Kind {
	hasPrefix := bytes.HasPrefix(head, []byte("DICM")) || hasAt(head, 128, "DICM")
	switch {
	case hasPrefix:
	case isZIP(head), isDiscImage(head), is7z(head), isTar(head), decoderOf(head) != nil:
		return Archive
	case wrap.Sniff(head) != "":
		return Document
	}
	meta, syntax, body, err := dicom.ReadPart10(bytes.NewReader(head))
	if err != nil {
		if hasPrefix {
			return DICOM // a damaged one, which the import must name
		}
		return Other
	}
	if meta.String(dicom.MediaStorageSOPClassUID) == directoryClass {
		return Directory
	}
	if hasPrefix || meta.Has(dicom.TransferSyntaxUID) {
		return DICOM
	}
	// Many binary files begin like a bare data set, so one of the UIDs must follow.
	scanner := dicom.NewScanner(body, syntax, dicom.LeanLimits)
	header, err := scanner.Header()
	if err != nil {
		header = scanner.Partial()
	}
	switch {
	case header.Has(dicom.SOPClassUID), header.Has(dicom.SOPInstanceUID), header.Has(dicom.StudyInstanceUID):
		return DICOM
	case header.Has(dicom.FileSetID):
		return Directory
	}
	return Other
}

func hasAt(b []byte, offset int, text string) bool {
	return len(b) >= offset+len(text) && string(b[offset:offset+len(text)]) == text
}

// ReadHead returns the first HeadBytes of r, or all of a shorter stream.
func ReadHead(r io.Reader) ([]byte, error) { return io.ReadAll(io.LimitReader(r, HeadBytes)) }

// ErrLimit is returned for an archive that is beyond one of the limits.
var ErrLimit = errors.New("the archive is beyond a limit")

// A Budget is what one archive, with the archives inside it, may still unpack to. It is not safe
// for concurrent use.
type Budget struct {
	files int
	bytes int64
	limit int64
}

// NewBudget returns the budget of an archive of size bytes.
func NewBudget(size int64) *Budget {
	limit := min(max(expansionFreeBytes, min(size, ArchiveBytesMax)*expansionMax), expandedBytesMax)
	return &Budget{files: FilesMax, bytes: limit, limit: limit}
}

func (b *Budget) spend(size uint64) error {
	if b.files--; b.files < 0 {
		return errTooManyFiles
	}
	if size > uint64(b.bytes) {
		return errExpansion(b.limit)
	}
	b.bytes -= int64(size)
	return nil
}

func errExpansion(limit int64) error {
	return fmt.Errorf("%w: it unpacks to more than %d MiB; unpack it yourself and import the folder", ErrLimit, limit>>20)
}

var (
	errDictionary   = fmt.Errorf("%w: it needs more than %d MiB of memory; unpack it yourself and import the folder", ErrLimit, dictionaryBytesMax>>20)
	errTooManyFiles = fmt.Errorf("%w: it has more than %d entries; unpack it yourself and import the folder", ErrLimit, FilesMax)
	// ErrTooLarge is returned for an archive of more than ArchiveBytesMax. It wraps ErrLimit.
	ErrTooLarge = fmt.Errorf("%w: it is larger than %d GiB; unpack it yourself and import the folder", ErrLimit, ArchiveBytesMax>>30)
)

// label makes the name of an entry valid text of bounded length.
func label(name string) string {
	if len(name) > nameBytesMax {
		name = "..." + name[len(name)-nameBytesMax:]
	}
	return strings.ToValidUTF8(strings.ReplaceAll(name, `\`, "/"), "\uFFFD")
}
