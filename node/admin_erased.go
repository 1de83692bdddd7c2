package node

import (
	"context"
	"net/http"
	"net/url"
)

func (n *Node) erasedRoutes(mux *http.ServeMux) {
	mux.HandleFunc("GET /v1/requests/{id}/certificate", answer(func(r *http.Request) (any, error) {
		return n.Certificate(r.Context(), r.PathValue("id"), r.URL.Query().Get("uid"))
	}))
	mux.HandleFunc("POST /v1/certificate/verify", answerTo(requestBytesMax, func(r *http.Request, s SignedCertificate) (any, error) {
		return n.checkCertificate(s.Statement)
	}))
}

// Certificate returns the certificate of an erasure as things are now; uid may name a study to look for. Errors: ErrNotFound.
func (a *Admin) Certificate(ctx context.Context, id, uid string) (s SignedCertificate, err error) {
	return s, a.call(ctx, "GET", "/v1/requests/"+url.PathEscape(id)+"/certificate?uid="+url.QueryEscape(uid), nil, &s)
}

// VerifyCertificate returns what a node of the ring has certified. Errors: ErrUsage for anything else.
func (a *Admin) VerifyCertificate(ctx context.Context, s SignedCertificate) (c ErasureCertificate, err error) {
	return c, a.call(ctx, "POST", "/v1/certificate/verify", s, &c)
}
