package wrap

import (
	"bytes"
	"slices"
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
}

// MediaType returns the kind's media type, or "" for an unknown kind.
func (k Kind) MediaType() string { return formats[k].media }

// notMP4 are the brands of other formats that share MP4's boxes: QuickTime, pictures and sound.
var notMP4 = []string{"qt  ", "heic", "heix", "hevc", "mif1", "msf1", "avif", "avis", "crx ", "M4A ", "M4B ", "M4P "}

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
	case len(head) >= 12 && string(head[4:8]) == "ftyp" && !slices.Contains(notMP4, string(head[8:12])):
		return MP4
	case isPDF(head):
		return PDF
	case isCDA(head):
		return CDA
	}
	return ""
}

// isPDF allows text before the signature, as PDF readers do. It allows no binary data there, because
// a ZIP archive or a DICOM data set may hold a PDF near its start.
func isPDF(head []byte) bool {
	before, _, found := bytes.Cut(head[:min(len(head), 1024)], []byte("%PDF-"))
	return found && bytes.IndexByte(before, 0) < 0 && bytes.IndexByte(before, '<') < 0
}
