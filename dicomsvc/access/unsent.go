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

// countsReads reports whether the Trail gets the instances that a call lists.
func countsReads(ctx context.Context) bool {
	return ctx.Value(undisclosedKey{}) == nil && ctx.Value(countedLaterKey{}) == nil
}

// A heldRead is a record that waits for SettleReads.
type heldRead struct {
	ctx    context.Context
	trail  Trail
	record Record
	extra  bool // RecordPartial added it, so a refusal drops it
}

// unsent returns the read with OutcomeNotSent and without counts.
func (h heldRead) unsent() heldRead {
	h.record.Outcome, h.record.Failed, h.record.Instances, h.record.Bytes = OutcomeNotSent, true, 0, 0
	return h
}

func (h heldRead) pass() { h.trail.Record(context.WithoutCancel(h.ctx), h.record) }

type heldReads []heldRead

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
	for _, read := range *r.held {
		if sent {
			read.pass()
		} else if !read.extra {
			read.unsent().pass()
		}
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
	if r.held == nil {
		return false
	}
	read := heldRead{ctx: ctx, trail: trail, record: record}
	*r.held = append(*r.held, read)
	if record.Instances > 0 {
		r.partial = &read
	}
	return true
}

// RecordPartial says that the answer to the request of ctx lacks an instance of its held reads. The
// study and the patient of those reads get one further record, with OutcomeNotSent.
func RecordPartial(ctx context.Context) {
	r, ok := ctx.Value(requestKey{}).(*Request)
	if !ok {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.partial == nil {
		return
	}
	read := r.partial.unsent()
	r.partial = nil
	read.extra, read.record.Continues = true, false // the request counts under each outcome
	if r.held != nil {
		*r.held = append(*r.held, read)
	} else {
		read.pass()
	}
}
