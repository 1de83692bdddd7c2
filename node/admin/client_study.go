package admin

import (
	"context"
	"io"
	"iter"
	"net/url"
	"strconv"

	"osteon/node/health"
)

// studyClient holds the calls about finding and reading studies.
type studyClient struct{ conn }

// AllStudies yields the UIDs of all studies, those included of which nothing is shown.
func (a studyClient) AllStudies(ctx context.Context) iter.Seq2[string, error] {
	return func(yield func(string, error) bool) {
		for after := ""; ; {
			var page []string
			if err := a.call(ctx, "GET", "/v1/studies-after?uid="+url.QueryEscape(after), nil, &page); err != nil {
				yield("", err)
				return
			}
			for _, uid := range page {
				if !yield(uid, nil) {
					return
				}
				after = uid
			}
			if len(page) == 0 {
				return
			}
		}
	}
}

// Studies lists up to limit studies.
func (a studyClient) Studies(ctx context.Context, limit int) (list []StudyLine, err error) {
	return list, a.call(ctx, "GET", "/v1/studies?limit="+strconv.Itoa(limit), nil, &list)
}

// Study reports one study. Errors: ErrNotFound.
func (a studyClient) Study(ctx context.Context, uid string) (r health.StudyReport, err error) {
	return r, a.call(ctx, "GET", "/v1/studies/"+url.PathEscape(uid), nil, &r)
}

// Verify reads every instance of a study and compares digests. Errors: ErrNotFound.
func (a studyClient) Verify(ctx context.Context, uid string) (r health.VerifyReport, err error) {
	return r, a.call(ctx, "POST", "/v1/studies/"+url.PathEscape(uid)+"/verify", nil, &r)
}

// Seal seals a study now instead of when it has been quiet.
func (a studyClient) Seal(ctx context.Context, uid string) error {
	var none struct{}
	return a.call(ctx, "POST", "/v1/studies/"+url.PathEscape(uid)+"/seal", nil, &none)
}

// Export returns a tar stream of a study's Part 10 files; the caller closes it. It breaks off with an
// error, never at a clean end, when it is not whole. Errors: ErrNotFound.
func (a studyClient) Export(ctx context.Context, uid string) (io.ReadCloser, error) {
	return a.export(ctx, uid, "")
}

// ExportOriginal is Export of what was received, without corrections.
func (a studyClient) ExportOriginal(ctx context.Context, uid string) (io.ReadCloser, error) {
	return a.export(ctx, uid, "?original")
}

func (a studyClient) export(ctx context.Context, uid, query string) (io.ReadCloser, error) {
	response, err := a.open(ctx, "GET", "/v1/studies/"+url.PathEscape(uid)+"/export"+query, nil)
	if err != nil {
		return nil, err
	}
	return response.Body, nil
}

// FindStudies lists the studies that match a filter. Errors: ErrUsage, ErrOlderNode.
func (a studyClient) FindStudies(ctx context.Context, f StudyFilter) (list StudyList, err error) {
	return list, a.call(ctx, "POST", "/v1/search/studies", f, &list)
}

// FindPatients lists the patients who match a filter. Errors: ErrUsage, ErrOlderNode.
func (a studyClient) FindPatients(ctx context.Context, f PatientFilter) (list PatientList, err error) {
	return list, a.call(ctx, "POST", "/v1/search/patients", f, &list)
}

// Warm has a site keep hot copies. Errors: ErrNotFound, ErrUsage, ErrRing, and those of the node that is to keep them.
func (a studyClient) Warm(ctx context.Context, req WarmRequest) (list []WarmStudy, err error) {
	return list, a.call(ctx, "POST", "/v1/warm", req, &list)
}
