package node

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"

	"osteon/dicomsvc"
	"osteon/raft/ring"
)

// adminError is what a failed call answers with.
type adminError struct {
	Code  string `json:"code"`
	Error string `json:"error"`
}

func writeAdminError(w http.ResponseWriter, err error) {
	code, status := "failed", http.StatusInternalServerError
	switch {
	case errors.Is(err, dicomsvc.ErrNotFound), errors.Is(err, ErrNotFound):
		code, status = "not-found", http.StatusNotFound
	case errors.Is(err, ErrUsage), errors.Is(err, dicomsvc.ErrMalformed):
		code, status = "usage", http.StatusBadRequest
	case errors.Is(err, dicomsvc.ErrConflict):
		code, status = "conflict", http.StatusConflict
	case errors.Is(err, dicomsvc.ErrDenied):
		code, status = "denied", http.StatusForbidden
	case errors.Is(err, ring.ErrNoQuorum), errors.Is(err, ring.ErrUnknownOutcome), errors.Is(err, context.DeadlineExceeded):
		code, status = "ring", http.StatusServiceUnavailable
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	json.NewEncoder(w).Encode(adminError{Code: code, Error: err.Error()})
}
