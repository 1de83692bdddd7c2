package notify

import (
	"context"
	"time"

	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/dul"
)

// A Dialer opens an association to a registered AE. The error wraps status.ErrNotFound if no AE
// with that title has an address.
type Dialer func(ctx context.Context, c Call) (*dimse.Client, error)

// A Call describes an association that the ring opens to an AE.
type Call struct {
	Title    string // of the registered AE
	Calling  string // our title; empty: the node's own
	Contexts []dul.ProposedContext
	Roles    []dul.Role
	// Commitment calls the address that gets the AE's Storage Commitment reports.
	Commitment bool
	// Notify answers N-EVENT-REPORTs that come on the association; nil: nobody does.
	Notify func(ctx context.Context, r *dimse.NRequest) dimse.NResponse
	// Patience is how long the AE may be silent while something is asked of it; 0: 30 s.
	Patience time.Duration
}
