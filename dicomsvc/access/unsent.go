package access

import (
	"context"

	"osteon/raft/catalog"
)

// This file keeps the Trail from counting instances that were listed for a caller, but never sent.

// OutcomeNotSent is the outcome for a study of which some or all listed instances did not leave.
const OutcomeNotSent = "instances not sent"

type countedLaterKey struct{}

// CountedLater returns a context for listings whose reads the front end records itself, as it sends
// each instance. The Trail gets such a listing only if it fails or finds nothing.
func CountedLater(ctx context.Context) context.Context {
	return context.WithValue(ctx, countedLaterKey{}, true)
}

type countedSinglyKey struct{}

// CountedSingly returns a context for a listing that advances only as its instances leave. The
// Trail then gets each count at once, and not when the listing ends.
func CountedSingly(ctx context.Context) context.Context {
	return context.WithValue(ctx, countedSinglyKey{}, true)
}

// countsReads reports whether the Trail gets the instances that a call lists.
func countsReads(ctx context.Context) bool {
	return ctx.Value(undisclosedKey{}) == nil && ctx.Value(countedLaterKey{}) == nil
}

// heldReads has a function for each record that waits for SettleReads.
type heldReads []func(sent bool)

// HoldReads keeps the request's successful reads from the Trail until SettleReads.
func (r *Request) HoldReads() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.held = &heldReads{}
}

// SettleReads passes the held reads to the Trail, with OutcomeNotSent unless sent is set. The front
// end calls it before the first byte of its answer. Further calls do nothing.
func (r *Request) SettleReads(sent bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.held == nil {
		return
	}
	for _, settle := range *r.held {
		settle(sent)
	}
	r.held = nil
}

// hold keeps a record for SettleReads, and reports whether it did.
func (r *Request) hold(ctx context.Context, trail Trail, record Record) bool {
	if record.Action != Retrieve || record.Failed || len(record.Subjects) > 0 || record.Who.Kind == catalog.PrincipalSystem {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.held != nil {
		read := record
		*r.held = append(*r.held, func(sent bool) {
			if !sent {
				read.Outcome, read.Failed, read.Instances, read.Bytes = OutcomeNotSent, true, 0, 0
			}
			trail.Record(context.WithoutCancel(ctx), read)
		})
	}
	return r.held != nil
}
