package fhir

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"osteon/dicomsvc/dicomweb"
	"osteon/dicomsvc/status"
)

// A problem is a refusal that the client gets as an OperationOutcome.
type problem struct {
	status     int
	code       string // from the value set IssueType
	text       string
	retryAfter time.Duration
}

func (p *problem) Error() string { return p.text }

// Unwrap returns the kind of error that the audit log records.
func (p *problem) Unwrap() error {
	switch p.status {
	case http.StatusUnauthorized, http.StatusForbidden:
		return status.ErrDenied
	case http.StatusNotFound:
		return status.ErrNotFound
	}
	return status.ErrMalformed
}

func problemf(status int, code, format string, args ...any) *problem {
	return &problem{status: status, code: code, text: fmt.Sprintf(format, args...)}
}

func invalid(format string, args ...any) *problem {
	return problemf(http.StatusBadRequest, "invalid", format, args...)
}

// issueTypes gives the issue type for the HTTP status of an error from another package.
var issueTypes = map[int]string{
	http.StatusBadRequest:         "invalid",
	http.StatusUnauthorized:       "login",
	http.StatusForbidden:          "forbidden",
	http.StatusNotFound:           "not-found",
	http.StatusTooManyRequests:    "throttled",
	http.StatusServiceUnavailable: "transient",
}

// problemOf turns any error into an answer.
func problemOf(err error) *problem {
	if p, ok := errors.AsType[*problem](err); ok {
		return p
	}
	switch { // the texts of these two errors speak of storing an object
	case errors.Is(err, status.ErrMalformed):
		return invalid("the search cannot be understood; check its identifiers, codes and dates")
	case errors.Is(err, status.ErrLimit):
		return problemf(http.StatusBadRequest, "too-costly", "the search is too large; give fewer or shorter values")
	}
	p := &problem{status: status.HTTP(err), text: status.Kind(err) + "; " + status.Remedy(err)}
	if refused, ok := errors.AsType[*dicomweb.CallerError](err); ok {
		p = &problem{status: refused.Status, text: refused.Error(), retryAfter: refused.RetryAfter}
	}
	if p.code = issueTypes[p.status]; p.code == "" {
		p.code = "exception"
	}
	return p
}

type operationOutcome struct {
	ResourceType string  `json:"resourceType"`
	Issue        []issue `json:"issue"`
}

type issue struct {
	Severity    string `json:"severity"`
	Code        string `json:"code"`
	Diagnostics string `json:"diagnostics"`
}

func (p *problem) outcome() operationOutcome {
	return operationOutcome{"OperationOutcome", []issue{{"error", p.code, p.text}}}
}

// warn tells the client why the Bundle may lack something.
func (q *request) warn(text string) {
	if w := (issue{"warning", "incomplete", text}); !slices.Contains(q.warnings, w) {
		q.warnings = append(q.warnings, w)
	}
}
