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
func (f *fetch) retrieveWeb(ctx context.Context) (wrong error) {
	study := f.StudyInstanceUID
	var groups [][]string
	if len(f.missing) == len(f.listed) {
		groups = [][]string{{study}}
	} else {
		begun := map[string]bool{} // series of which an instance is here, deleted or asked for
		for _, in := range f.listed {
			begun[in.series] = begun[in.series] || f.beside[in.uid]
		}
		for _, in := range f.missing {
			if !begun[in.series] {
				begun[in.series], groups = true, append(groups, []string{study, in.series})
			}
		}
	}
	for _, uids := range groups {
		if err := f.web.Retrieve(ctx, uids, f.takePart(ctx)); endsFetch(err) {
			return err
		}
	}
	for _, in := range f.missing {
		if f.beside[in.uid] {
			continue
		}
		delete(f.refused, in.uid)
		err := f.web.Retrieve(ctx, []string{study, in.series, in.uid}, f.takePart(ctx))
		if endsFetch(err) {
			return err
		}
		wrong = cmp.Or(wrong, err)
	}
	return wrong
}

// endsFetch reports whether further requests would fail like the one that returned err.
func endsFetch(err error) bool {
	switch webclient.StatusOf(err) {
	case 0:
		return err != nil && !errors.Is(err, webclient.ErrAnswer)
	case http.StatusUnauthorized, http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable:
		return true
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
		case errors.Is(err, webclient.ErrAnswer):
			return err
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
