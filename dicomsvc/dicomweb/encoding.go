package dicomweb

import (
	"context"
	"net"
	"net/http"
	"strings"
	"time"

	"golang.org/x/sync/semaphore"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dicomweb/internal/coding"
)

// This file decides whether uncompressed pixels get a Content-Encoding.

type lineRateKey struct{}

// WithLineRate returns the context for a connection that leads straight to its client. rate returns
// the bytes a second that the connection has been seen to carry. A fast one gets uncompressed pixels
// sooner than a Server would find out by itself.
func WithLineRate(ctx context.Context, rate func() int64) context.Context {
	return context.WithValue(ctx, lineRateKey{}, rate)
}

// isNative reports whether a transfer syntax leaves the pixels uncompressed.
func isNative(syntax string) bool {
	s := dicom.SyntaxOf(syntax)
	return !s.Encapsulated && !s.Deflated
}

// An encoder chooses the coding of a Server's answers.
type encoder struct {
	now     func() time.Time
	lines   coding.Lines        // how fast the recent clients were
	packing *semaphore.Weighted // counts the answers that hold a compressor
}

// An encodedWriter is an answer in the coding that suits its client.
type encodedWriter struct {
	http.ResponseWriter
	encoder *encoder
	line    *coding.Line // nil if the answer stays plain in any case
	choose  func() string
	body    *coding.Writer // nil until the header is written
}

// writer returns the writer for an answer with about so many uncompressed bytes. The caller defers
// free, and calls Close after a whole answer. A range stays plain, because it counts the plain bytes.
// So does HTTP/1.0, where only Content-Length shows that an answer broke off.
func (enc *encoder) writer(w http.ResponseWriter, r *request, native int64) *encodedWriter {
	e := &encodedWriter{ResponseWriter: w, encoder: enc}
	if native <= lateBytes {
		return e
	}
	gzip, zstd := gzipAccepted(r.Request), codingWeight(r.Request, coding.Zstd) > 0
	if !gzip && !zstd || r.Header.Get("Range") != "" || !r.ProtoAtLeast(1, 1) {
		return e
	}
	host, _, _ := net.SplitHostPort(r.RemoteAddr)
	forwarded := r.Header.Get("X-Forwarded-For") + r.Header.Get("Forwarded") + r.Header.Get("X-Real-Ip")
	isDirect := forwarded+r.Header.Get("Via")+r.Header.Get("X-Forwarded-Proto")+r.Header.Get("X-Forwarded-Host") == ""
	if rate, ok := r.Context().Value(lineRateKey{}).(func() int64); ok && isDirect && rate() >= coding.FastRate {
		return e
	}
	e.line = enc.lines.Of(r.who.Name, host, forwarded) // this grants nothing, so it may trust those headers
	e.choose = func() string { return e.line.Choose(gzip, zstd, native <= shortAnswerBytes, enc.now()) }
	return e
}

func (e *encodedWriter) WriteHeader(status int) {
	defer e.ResponseWriter.WriteHeader(status)
	if e.line == nil {
		return
	}
	enc, h, name := e.encoder, e.Header(), e.choose()
	if name != coding.Plain && !enc.packing.TryAcquire(1) {
		return
	}
	e.body = coding.NewWriter(e.ResponseWriter, name, e.line, enc.now, func() { enc.packing.Release(1) })
	if name == coding.Plain {
		return
	}
	h.Set("Content-Encoding", name)
	h.Set("X-Accel-Buffering", "no") // nginx would take the answer at once, and hide a slow client
	h.Del("Content-Length")
	if tag := h.Get("ETag"); strings.HasPrefix(tag, `"`) {
		h.Set("ETag", weak(tag))
	}
}

func (e *encodedWriter) free() {
	if e.body != nil {
		e.body.Free()
	}
}

func (e *encodedWriter) Write(p []byte) (int, error) {
	if e.body == nil {
		return e.ResponseWriter.Write(p)
	}
	return e.body.Write(p)
}

// FlushError is how http.ResponseController flushes.
func (e *encodedWriter) FlushError() error {
	if e.body != nil {
		if err := e.body.Flush(); err != nil {
			return err
		}
	}
	return http.NewResponseController(e.ResponseWriter).Flush()
}

func (e *encodedWriter) Close() error {
	if e.body == nil {
		return nil
	}
	return asPeerError(e.body.Close())
}
