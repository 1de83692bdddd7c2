package dicom

import (
	"io"
	"strings"
	"sync"
)

var scanners = sync.Pool{New: func() any { return new(Scanner) }}

// TakeScanner is NewScanner with reused memory. The caller passes the scanner to ReturnScanner.
func TakeScanner(r io.Reader, syntax string, lim Limits) *Scanner {
	s := scanners.Get().(*Scanner)
	s.Reset(r, syntax, lim)
	return s
}

// ReturnScanner frees a scanner for reuse. The scanner drops its reader.
func ReturnScanner(s *Scanner) {
	s.Reset(strings.NewReader(""), ExplicitVRLittleEndian, Limits{})
	scanners.Put(s)
}
