package dicomweb

import (
	"net/http"

	"osteon/dicomsvc/query"
	"osteon/dicomsvc/verdict"
)

// These codes stand beside those of package verdict. Clients branch on them, so a code never changes.
const (
	codeDoubted   = "patient-in-question"
	codeMixed     = "mixed-patients"
	codeUnchecked = "patient-unchecked"
)

// warnAs adds a warning with its code, so that viewers need not match its text.
func (r *request) warnAs(h http.Header, code, text string) {
	h.Add(verdict.CodeField, code)
	r.warn(h, text)
}

// mark adds a warning for each reason of a verdict that the header does not have yet.
func (r *request) mark(h http.Header, v verdict.Verdict) {
	for _, reason := range v.Mark(h) {
		r.warn(h, reason.Text)
	}
}

// success returns the status of an answer with several parts (PS3.18 §10.4.3.1).
func (r *request) success() int {
	if r.verdict.IsPart() {
		return http.StatusPartialContent
	}
	return http.StatusOK
}

// judged is selection for a second listing, after the first has got the verdict.
func (r *request) judged() query.Selection {
	sel := r.selection()
	sel.Judged = new(r.verdict)
	return sel
}

// A verdictWriter adds the request's verdict to any answer, just before the header leaves. The
// listings that the answer rests on have begun by then.
type verdictWriter struct {
	http.ResponseWriter
	request *request
	isSent  bool
}

func (w *verdictWriter) WriteHeader(status int) {
	w.warn()
	w.ResponseWriter.WriteHeader(status)
}

func (w *verdictWriter) Write(p []byte) (int, error) {
	w.warn()
	return w.ResponseWriter.Write(p)
}

// Unwrap lets http.ResponseController find the connection.
func (w *verdictWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// warn adds the warnings once. Nobody may keep a part, because it would later pass for the whole.
func (w *verdictWriter) warn() {
	if w.isSent {
		return
	}
	w.isSent = true
	w.request.mark(w.Header(), w.request.verdict)
	if w.request.verdict.IsPart() {
		w.Header().Set("Cache-Control", "no-store")
	}
}
