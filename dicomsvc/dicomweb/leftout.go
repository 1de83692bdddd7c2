package dicomweb

import (
	"errors"
	"net/http"
	"slices"

	"osteon/dicomsvc/pixel"
)

// undecodable reports whether an error says that stored frames do not decode: not that they could not be read, nor that nothing can be decoded now.
func undecodable(err error) bool {
	return slices.ContainsFunc([]error{pixel.ErrUnsupportedSyntax, pixel.ErrMalformed, pixel.ErrLimit, pixel.ErrNoImage}, func(kind error) bool {
		return errors.Is(err, kind)
	})
}

// leftOut counts the frames that the answer for a study or series goes without, because they do not decode: one of them does not keep the others back.
type leftOut struct {
	w      http.ResponseWriter
	r      *request
	frames int
	why    error // of the first
}

// add notes a frame that is left out. The client is told while the header is not sent; an answer with a gap is not one to be kept.
func (l *leftOut) add(err error) {
	if l.frames++; l.frames == 1 {
		l.why = err
		l.w.Header().Del("ETag")
		l.r.warn(l.w.Header(), "frames that do not decode are left out; the instances can be retrieved as they are stored")
	}
}

// end tells the log, or returns why the answer has no part at all.
func (l *leftOut) end(s *Server, parts *partWriter) error {
	switch {
	case l.frames == 0:
	case parts.n == 0:
		l.w.Header().Del("Warning")
		return l.why
	default:
		s.log.Warn("frames left out of an answer: they do not decode", "route", l.r.route(), "frames", l.frames, "err", l.why)
	}
	return nil
}
