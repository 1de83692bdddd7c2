package exchange

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"

	"osteon/dicomsvc/ingest"
	"osteon/dicomsvc/peer/webclient"
	"osteon/dicomsvc/status"
)

// FetchByWADO is how studies are fetched from a DICOMweb server.
const FetchByWADO = "WADO-RS"

// retrieveWeb asks for the missing instances in as few requests as bring nothing twice. It then
// asks for the rest one by one, since one damaged instance can break off the answer for a study.
func (f *fetch) retrieveWeb(ctx context.Context) error {
	r := &restFetch{fetch: f, by: FetchByWADO}
	if len(f.missing) == len(f.listed) {
		r.requestWeb(ctx, []string{f.StudyInstanceUID})
	}
	r.requestSeries(ctx, f.untouchedSeries(f.missing))
	r.requestInstances(ctx, func(instance string) bool { return f.beside[instance] })
	return r.webFailure
}

// endsFetch reports whether further requests would fail like the one that returned err.
// A lost file can end a connection or fail at a gateway, so a search decides those cases.
func (f *fetch) endsFetch(ctx context.Context, err error) bool {
	if err == nil || errors.Is(err, webclient.ErrAnswer) {
		return false
	}
	switch webclient.StatusOf(err) {
	case http.StatusUnauthorized, http.StatusTooManyRequests:
		return true
	case 0, http.StatusBadGateway, http.StatusServiceUnavailable:
		return f.web.Ping(ctx) != nil
	}
	return false
}

// takePart returns a function that stores an instance of a WADO-RS answer, if it is missing.
func (f *fetch) takePart(ctx context.Context) func(instance, transferSyntax string, body io.Reader) error {
	return func(instance, transferSyntax string, body io.Reader) error {
		if f.beside[instance] {
			return nil
		}
		// The file meta information may be wrong, so the data set is not checked against it.
		result, err := f.store(ctx, ingest.PutRequest{
			StudyInstanceUID: f.StudyInstanceUID, ClaimedUID: instance, TransferSyntaxUID: transferSyntax, Body: body,
		})
		switch uid := cmp.Or(result.SOPInstanceUID, instance); {
		case err == nil:
			f.beside[uid] = true
			f.came(f.sent + 1)
		case errors.Is(err, webclient.ErrAnswer): // without the words of ingest, which blame the object
			return fmt.Errorf("%w: an instance is truncated", webclient.ErrAnswer)
		default:
			f.refused[uid] = notTaken(err)
		}
		return ctx.Err()
	}
}

// retrieveStudyWeb is retrieveStudy for a DICOMweb server.
func (w *wholeFetch) retrieveStudyWeb(ctx context.Context) (failure, err error) {
	take := w.takePart(ctx)
	failure = w.web.Retrieve(ctx, []string{w.StudyInstanceUID}, func(instance, transferSyntax string, body io.Reader) error {
		w.total++
		if err := w.noteIfDeleted(ctx, instance); err != nil {
			return err
		}
		return take(instance, transferSyntax, body)
	})
	return failure, w.look(ctx)
}

// readWeb is Read for a DICOMweb server.
func (s *Session) readWeb(ctx context.Context, uids []string, use func(string, io.Reader) error) error {
	came := false
	err := s.web.Retrieve(ctx, uids, func(_, transferSyntax string, body io.Reader) error {
		if came {
			return nil
		}
		came = true
		return use(transferSyntax, body)
	})
	switch code := webclient.StatusOf(err); {
	case code == http.StatusNotFound || code == http.StatusGone:
		return fmt.Errorf("%w: %w", status.ErrNotFound, err)
	case err == nil && !came:
		return errNotSent
	}
	return err
}
