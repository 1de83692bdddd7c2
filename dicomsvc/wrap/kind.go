package wrap

import (
	"bytes"
	"slices"

	"osteon/dicomsvc/wrap/internal/bmp"
	"osteon/dicomsvc/wrap/internal/tiff"
)

// Kind is a format of file that can be wrapped.
type Kind string

// The kinds of file.
const (
	PDF  Kind = "PDF"
	JPEG Kind = "JPEG"
	PNG  Kind = "PNG"
	MP4  Kind = "MP4"
	CDA  Kind = "CDA"
	TIFF Kind = "TIFF"
	BMP  Kind = "BMP"
	HEIC Kind = "HEIC"
	AVIF Kind = "AVIF"
	MOV  Kind = "MOV"
)

var formats = map[Kind]struct {
	media      string
	extensions []string
}{
	PDF:  {"application/pdf", []string{".pdf"}},
	JPEG: {"image/jpeg", []string{".jpg", ".jpeg", ".jpe", ".jfif"}},
	PNG:  {"image/png", []string{".png"}},
	MP4:  {"video/mp4", []string{".mp4", ".m4v"}},
	CDA:  {"text/xml", []string{".xml", ".cda"}},
	TIFF: {"image/tiff", []string{".tif", ".tiff", ".dng", ".nef", ".cr2", ".arw", ".svs"}},
	BMP:  {"image/bmp", []string{".bmp", ".dib"}},
	HEIC: {"image/heic", []string{".heic", ".heif", ".hif"}},
	AVIF: {"image/avif", []string{".avif"}},
	MOV:  {"video/quicktime", []string{".mov", ".qt"}},
}

// MediaType returns the kind's media type, or "" for an unknown kind.
func (k Kind) MediaType() string { return formats[k].media }

// Sniff returns the kind of a file from its first SniffBytes bytes, or "" for any other file. A
// DICOM file is never a document, whatever its preamble holds.
func Sniff(head []byte) Kind {
	head = head[:min(len(head), SniffBytes)]
	switch {
	case len(head) >= 132 && string(head[128:132]) == "DICM":
		return ""
	case bytes.HasPrefix(head, []byte("\xFF\xD8\xFF")):
		return JPEG
	case bytes.HasPrefix(head, []byte("\x89PNG\r\n\x1A\n")):
		return PNG
	case tiff.Is(head):
		return TIFF
	case bmp.Is(head):
		return BMP
	case len(head) >= 12 && string(head[4:8]) == "ftyp":
		return kindOfBrand(string(head[8:12]))
	case isOldQuickTime(head):
		return MOV
	case isPDF(head):
		return PDF
	case isCDA(head):
		return CDA
	}
	return ""
}

// kindOfBrand tells apart the formats that share MP4's boxes.
func kindOfBrand(brand string) Kind {
	switch brand {
	case "qt  ":
		return MOV
	case "heic", "heix", "heim", "heis", "hevc", "hevx", "mif1", "msf1":
		return HEIC
	case "avif", "avis":
		return AVIF
	case "crx ", "M4A ", "M4B ", "M4P ": // Canon's raw pictures, and sound
		return ""
	}
	return MP4
}

// isOldQuickTime recognises a movie without a brand. The size of its first box is not text.
func isOldQuickTime(head []byte) bool {
	return len(head) >= 8 && head[0] < '\t' &&
		slices.Contains([]string{"moov", "mdat", "wide"}, string(head[4:8]))
}

// isPDF allows text before the signature, as PDF readers do. It allows no binary data there, because
// a ZIP archive or a DICOM data set may hold a PDF near its start.
func isPDF(head []byte) bool {
	before, _, found := bytes.Cut(head[:min(len(head), 1024)], []byte("%PDF-"))
	return found && bytes.IndexByte(before, 0) < 0 && bytes.IndexByte(before, '<') < 0
}
