package dicomweb

import (
	"crypto/sha256"
	"crypto/subtle"
	"errors"
	"net/http"
	"strconv"
	"time"

	"osteon/dicomsvc"
)

// A CallerError says why a caller is not let in. Its text is meant for that caller.
type CallerError struct {
	// Status is the HTTP status of the answer.
	Status       int
	What, Remedy string
	// RetryAfter is how long the caller has to wait, in whole seconds. It may be zero.
	RetryAfter time.Duration
}

func (e *CallerError) Error() string { return e.What + "; " + e.Remedy }

// callerProblem returns the answer to a caller whom err keeps out, or nil if err is nil.
func callerProblem(err error) *problem {
	refused, ok := errors.AsType[*CallerError](err)
	switch {
	case err == nil:
		return nil
	case !ok:
		return failure(err)
	case refused.Status == http.StatusUnauthorized:
		return unauthorized(refused.What, refused.Remedy)
	}
	bad := newProblem(refused.Status, refused.What, refused.Remedy)
	if refused.RetryAfter > 0 {
		bad.with("Retry-After", strconv.Itoa(int(refused.RetryAfter.Seconds())))
	}
	return bad
}

// Anonymous admits a caller without a token. The request must come over a loopback address and under
// a loopback name or that of publicRoot: a web page that rebinds its own name to 127.0.0.1 must not
// read the archive through a browser. The error is a *CallerError.
func Anonymous(r *http.Request, publicRoot string) (dicomsvc.Principal, error) {
	if !overLoopback(r) {
		return dicomsvc.Principal{}, &CallerError{Status: http.StatusUnauthorized, What: "this address requires a token, but no tokens are configured",
			Remedy: "configure at least one token on this node, or connect to a loopback address"}
	}
	if !loopbackName(r.Host, publicRoot) {
		return dicomsvc.Principal{}, &CallerError{Status: http.StatusForbidden, What: "the Host field does not name this machine",
			Remedy: "connect to localhost or a loopback address, set the public root to this host name, or configure tokens"}
	}
	return dicomsvc.Principal{Kind: dicomsvc.PrincipalAnonymous}, nil
}

// Bearer finds a secret among tokens. It compares all of them, each in constant time. The error is a
// *CallerError.
func Bearer(secret string, tokens []Token) (dicomsvc.Principal, error) {
	hash := sha256.Sum256([]byte(secret))
	name := ""
	for i := range tokens {
		if subtle.ConstantTimeCompare(hash[:], tokens[i].Hash[:]) == 1 {
			name = tokens[i].Name
		}
	}
	if name == "" {
		return dicomsvc.Principal{}, &CallerError{Status: http.StatusUnauthorized, What: "the bearer token is not known",
			Remedy: "check the token, or ask the administrator for a new one"}
	}
	return dicomsvc.Principal{Kind: dicomsvc.PrincipalToken, Name: name}, nil
}
