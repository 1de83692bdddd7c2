package dicomweb

import (
	"io"

	"osteon/dicomsvc/transform"
)

// copySwapped copies n bytes of src to w and reverses every word of the given width on the way.
func (s *Server) copySwapped(w io.Writer, src io.Reader, n int64, width int) error {
	if width == 1 {
		return s.copyExact(w, src, n)
	}
	swap := transform.NewSwapper(w, width)
	if err := s.copyExact(swap, src, n); err != nil {
		return err
	}
	return swap.Flush()
}
