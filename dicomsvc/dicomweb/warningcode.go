package dicomweb

import "net/http"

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
