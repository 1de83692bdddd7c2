package dicomweb

import (
	"context"
	"net/http"

	"osteon/dicomsvc"
	"osteon/dicomsvc/access"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/verdict"
)

const uncheckedWarning = "The archive could not check whose study this is. Try again, or ask another node."

func (o opened) Caution(ctx context.Context, p dicomsvc.Principal, act access.Action, study, series string) (query.Caution, error) {
	return o.Queries().Cautions(p, act).Of(ctx, study, series)
}

// warnOfPatient adds Warning fields if a study is in question, was sent again or is incomplete. Call
// it only once the caller is known to get a part of the study. A failed check holds no image back.
func warnOfPatient(s *Server, h http.Header, r *request, study string) {
	caution, err := s.archive.Caution(r.Context(), r.who, actionOf(r.Request, r.target), study, r.series)
	if viewerOf(r.Context()) != nil { // a link gets nothing whose patient is in question
		caution.Doubted, caution.Mixed = false, false
	}
	if err != nil && r.Context().Err() == nil {
		s.log.Warn("check of a study's patient failed", "route", r.route(), "err", err)
		r.warnAs(h, codeUnchecked, uncheckedWarning)
	}
	if caution.Doubted {
		h.Add(verdict.CodeField, codeDoubted)
	}
	if caution.Mixed {
		h.Add(verdict.CodeField, codeMixed)
	}
	r.mark(h, verdict.Verdict{Missing: caution.Missing, Resent: caution.Resent})
	caution.Missing, caution.Resent = 0, false
	for _, text := range caution.Texts() {
		r.warn(h, text)
	}
}

// isWithin reports whether the path or a key confines the search to a study.
func (q *searchQuery) isWithin(study string) bool {
	for _, k := range q.query.Keys {
		if k.Tag == dicom.StudyInstanceUID && len(k.Values) == 1 && k.Values[0] == study {
			return true
		}
	}
	return false
}
