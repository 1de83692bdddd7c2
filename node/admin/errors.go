package admin

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"

	"osteon/dicomsvc/status"
	"osteon/node/config"
	"osteon/raft/ring"
)

// adminError is what a failed call answers with.
type adminError struct {
	Code  string `json:"code"`
	Error string `json:"error"`
}

func writeAdminError(w http.ResponseWriter, err error) {
	code, httpStatus := "failed", http.StatusInternalServerError
	switch {
	case errors.Is(err, status.ErrNotFound), errors.Is(err, config.ErrNotFound):
		code, httpStatus = "not-found", http.StatusNotFound
	case errors.Is(err, config.ErrUsage), errors.Is(err, status.ErrMalformed):
		code, httpStatus = "usage", http.StatusBadRequest
	case errors.Is(err, status.ErrConflict):
		code, httpStatus = "conflict", http.StatusConflict
	case errors.Is(err, status.ErrDenied):
		code, httpStatus = "denied", http.StatusForbidden
	case errors.Is(err, ring.ErrNoQuorum), errors.Is(err, ring.ErrUnknownOutcome), errors.Is(err, context.DeadlineExceeded):
		code, httpStatus = "ring", http.StatusServiceUnavailable
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(httpStatus)
	json.NewEncoder(w).Encode(adminError{Code: code, Error: err.Error()})
}
