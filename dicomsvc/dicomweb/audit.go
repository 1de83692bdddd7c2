package dicomweb

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"

	"osteon/dicomsvc"
	"osteon/dicomsvc/access"
	"osteon/dicomsvc/audit"
	"osteon/dicomsvc/audit/recorder"
	"osteon/dicomsvc/status"
)

// A visit is one request as the audit log sees it. The archive records the calls that the request
// makes; the visit adds a record if the request made none, or failed outside of them.
type visit struct {
	access.Request
	who    dicomsvc.Principal
	action access.Action // SignIn until the caller is known
}

// beginVisit returns the visit of r, and a copy of r whose calls belong to it.
func beginVisit(r *http.Request) (*visit, *http.Request) {
	host, _, err := net.SplitHostPort(r.RemoteAddr)
	if err != nil {
		host = r.RemoteAddr
	}
	v := &visit{
		who:    dicomsvc.Principal{Kind: dicomsvc.PrincipalAnonymous, From: host, Door: access.DoorDICOMweb},
		action: access.SignIn,
	}
	v.Operation = "DICOMweb"
	ctx := recorder.WithQuery(r.Context(), func() audit.Query {
		if v.action != access.Query && v.action != access.Worklist {
			return audit.Query{}
		}
		return recorder.URLQuery(r.URL.Path, r.URL.Query())
	})
	return v, r.WithContext(access.WithRequest(ctx, &v.Request))
}

// describe names the caller and the resource.
func (v *visit) describe(r *http.Request, who dicomsvc.Principal, t target) {
	v.who, v.action, v.Study, v.Operation = who, actionOf(r, t), t.study, serviceOf(r, t)
	switch {
	case t.resource == resChanges:
		v.Operation = "changes"
	case t.resource == resCount:
		v.action, v.Operation = access.Query, "QIDO-RS"
	case v.action != access.Store && v.action != access.Query && v.action != access.Retrieve:
		v.Operation = r.Method + " " + t.route()
	case v.action == access.Retrieve:
		v.Object = readFormOf(r, t)
		v.HoldReads()
	}
}

// An auditedWriter records the reads of a visit before the first byte of its answer.
type auditedWriter struct {
	http.ResponseWriter
	visit   *visit
	hasBody bool // false for HEAD
}

func (w auditedWriter) WriteHeader(status int) {
	w.visit.SettleReads(w.hasBody && status < http.StatusBadRequest)
	w.ResponseWriter.WriteHeader(status)
}

func (w auditedWriter) Write(p []byte) (int, error) {
	w.visit.SettleReads(w.hasBody)
	return w.ResponseWriter.Write(p)
}

// Unwrap lets http.ResponseController find the connection.
func (w auditedWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// readFormOf tells a look at the images from a download of the files.
func readFormOf(r *http.Request, t target) string {
	switch t.resource {
	case resMetadata:
		return audit.ReadMetadata
	case resThumbnail:
		return audit.ReadThumbnail
	case resStudy, resOneSeries, resInstance, resOriginal:
		return audit.ReadDownload
	case resFrames, resPixels, resBulk, resRendered:
		return audit.ReadView
	case resWADO:
		if strings.Contains(strings.ToLower(r.URL.RawQuery), "dicom") { // only contentType can hold this word
			return audit.ReadDownload
		}
		return audit.ReadView
	}
	return ""
}

// endVisit records what the archive has not. bad is the answer to a request that failed.
func (s *Server) endVisit(ctx context.Context, v *visit, bad *problem) {
	if s.cfg.Archive == nil || v.Failed() || bad == nil && (v.Recorded() || v.action == access.SignIn) {
		return
	}
	r := access.Record{Who: v.who, Action: v.action}
	var err error
	if bad != nil {
		r.Outcome = fmt.Sprintf("refused: %d %s", bad.status, http.StatusText(bad.status))
		if err = errors.New(r.Outcome); bad.status == http.StatusUnauthorized || bad.status == http.StatusForbidden {
			err = status.ErrDenied
		}
	}
	s.cfg.Archive.Guard().Audit(ctx, r, err)
}

// actionOf returns the permission that a request needs.
func actionOf(r *http.Request, t target) access.Action {
	act := access.Retrieve
	switch {
	case t.resource == resReject:
		act = access.Reject
	case r.Method == http.MethodDelete && t.deletable():
		act = access.Delete
	case r.Method == http.MethodPost:
		act = access.Store
	case t.resource == resStudies || t.resource == resSeries || t.resource == resInstances || t.resource == resChanges:
		act = access.Query
	}
	if planned, is := workAction(r, t); is {
		act = planned
	}
	return act
}
