package dicomweb

import (
	"net/http"
	"slices"

	"osteon/dicomsvc/cluster"
)

// warningCodeField repeats some Warning fields as codes, so that viewers need not match their text.
const warningCodeField = "Osteon-Warning"

// Clients branch on these codes, so a code never changes.
const (
	codeStale      = "stale"
	codeIncomplete = "incomplete"
	codeDoubted    = "patient-in-question"
	codeMixed      = "mixed-patients"
	codeResent     = "newer-version-waits"
	codeMissing    = "images-missing"
	codeUnchecked  = "patient-unchecked"
)

// warnAs adds a warning with its code. An empty text adds neither.
func (r *request) warnAs(h http.Header, code, text string) {
	if text != "" {
		h.Add(warningCodeField, code)
		r.warn(h, text)
	}
}

// An unheardWriter adds cluster.UnheardWarning to any answer that needs it, just before the header
// leaves. The reads that the answer rests on have begun by then.
type unheardWriter struct {
	http.ResponseWriter
	request *request
	isSent  bool
}

func (w *unheardWriter) WriteHeader(status int) {
	w.warn()
	w.ResponseWriter.WriteHeader(status)
}

func (w *unheardWriter) Write(p []byte) (int, error) {
	w.warn()
	return w.ResponseWriter.Write(p)
}

// Unwrap lets http.ResponseController find the connection.
func (w *unheardWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// warn adds the warning once. The warning of a stale node says more, and replaces it.
func (w *unheardWriter) warn() {
	if w.isSent {
		return
	}
	w.isSent = true
	if h := w.Header(); cluster.WasUnheard(w.request.Context()) && !slices.Contains(h.Values(warningCodeField), codeStale) {
		w.request.warnAs(h, cluster.UnheardCode, cluster.UnheardWarning)
	}
}
