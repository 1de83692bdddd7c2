package dicomweb

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"math"
	"net/http"

	"osteon/dicomsvc"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/status"
	"osteon/dicomsvc/verdict"
)

func (o opened) Awaits(ctx context.Context, p dicomsvc.Principal, sel query.Selection) bool {
	return o.Queries().Awaits(ctx, p, sel)
}

func (o opened) Arrivals(ctx context.Context, p dicomsvc.Principal, sel query.Selection) iter.Seq2[query.Arrival, error] {
	return o.Queries().Arrivals(ctx, p, sel)
}

// An arrivalSender answers WADO-RS for a study or a series that a migration is fetching. It sends
// each instance as it arrives, so it can neither give an ETag nor refuse a transfer syntax in
// advance. If an instance does not arrive, the answer breaks off without its closing boundary.
type arrivalSender struct {
	server *Server
	w      http.ResponseWriter
	r      *request
	parts  *partWriter
	late   *lateHeader
}

// sendArriving answers r with an arrivalSender.
func sendArriving(s *Server, w http.ResponseWriter, r *request) *problem {
	boundary, err := s.boundary()
	if err != nil {
		return failure(err)
	}
	body := s.encoder.writer(w, r, math.MaxInt64)
	defer body.free()
	a := arrivalSender{s, body, r, &partWriter{boundary: boundary, inner: mediaDICOM}, &lateHeader{w: body, status: http.StatusOK}}
	w.Header().Set("Content-Type", a.parts.contentType())
	w.Header().Set("Cache-Control", "no-store")
	bad, err := a.sendAll()
	if err == nil && bad == nil {
		err = body.Close()
	}
	switch {
	case err == nil && bad == nil:
		return nil
	case a.late.begun:
		s.abort(r, err)
		return nil
	case bad != nil:
		return bad
	}
	return failure(err)
}

// sendAll returns a problem beside the error if the error alone would give the wrong answer.
func (a arrivalSender) sendAll() (*problem, error) {
	ctx := a.r.Context()
	for arrival, err := range verdict.Into(&a.r.verdict, a.server.archive.Arrivals(ctx, a.r.who, a.r.selection())) {
		if err != nil {
			return nil, err
		}
		for _, in := range arrival.Instances {
			form, ok := a.r.instanceForm(a.server.cfg.Codecs, in.TransferSyntaxUID, false)
			if !ok {
				refused := plan{count: a.parts.n + 1, refuse: map[string]int{in.TransferSyntaxUID: 1}}
				return refused.notAcceptable(), fmt.Errorf("%w: an instance arrived in another transfer syntax", status.ErrUnsupported)
			}
			if a.parts.n == 0 {
				warnOfPatient(a.server, a.w.Header(), a.r, a.r.study)
			}
			if err := a.send(ctx, in, form); err != nil {
				return nil, err
			}
		}
		if len(arrival.Instances) > 0 {
			if err := a.flush(); err != nil {
				return nil, err
			}
		}
	}
	if a.parts.n == 0 {
		return notFound(), status.ErrNotFound
	}
	if a.r.verdict.IsPart() { // the header has left with 200
		return nil, a.r.verdict
	}
	return nil, a.parts.end(toClient{a.late})
}

func (a arrivalSender) send(ctx context.Context, in *retrieve.Instance, form offer) error {
	f := a.server.openFile(ctx, a.r.who, in, form)
	if errors.Is(f.err, status.ErrUnsupported) && form.syntax != in.TransferSyntaxUID { // as in sendInstances
		f.Close()
		form.syntax = in.TransferSyntaxUID
		f = a.server.openFile(ctx, a.r.who, in, form)
	}
	defer f.Close()
	return f.send(func(size int64) (io.Writer, error) {
		w := toClient{a.late}
		return w, a.parts.part(w, form.contentType(), instanceURL(a.r.root, in.StudyInstanceUID, in.SeriesInstanceUID, in.SOPInstanceUID), size)
	})
}

func (a arrivalSender) flush() error {
	if err := a.late.finish(); err != nil {
		return err
	}
	if err := http.NewResponseController(a.w).Flush(); err != nil && !errors.Is(err, http.ErrNotSupported) {
		return fmt.Errorf("%w: %w", errPeer, err)
	}
	return nil
}
