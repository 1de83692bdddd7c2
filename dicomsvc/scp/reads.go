package scp

import (
	"context"
	"io"
	"maps"
	"slices"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/status"
)

// This file tells the audit log which instances of a transfer left. A shipment does that itself.

// want adds an instance to the list. It counts as unsent until recordRead.
func (t *transfer) want(w wanted) {
	t.list = append(t.list, w)
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.unsent == nil {
		t.unsent = map[string]int{}
	}
	t.unsent[w.study]++
}

// recordRead records that a listed instance is about to leave. A correction may have moved it to
// another study since it was listed.
func (t *transfer) recordRead(ctx context.Context, listed wanted, in *retrieve.Instance) {
	t.mu.Lock()
	t.unsent[listed.study]--
	t.mu.Unlock()
	whose := in.Whose()
	r := access.Record{Study: in.ShownIn(), Patient: whose.Patient}
	if whose.Stray {
		t.audit(ctx, r, nil)
		r = access.Record{Study: r.Study} // the count goes to the study's patient
	}
	r.Instances, r.Bytes = 1, in.Size
	t.audit(ctx, r, nil)
}

// recordUnsent records the studies with an instance that did not leave. The transfer must have
// ended.
func (t *transfer) recordUnsent(ctx context.Context) {
	r := access.Record{Outcome: access.OutcomeNotSent}
	for _, study := range slices.Sorted(maps.Keys(t.unsent)) {
		if t.unsent[study] > 0 {
			r.Subjects = append(r.Subjects, access.Subject{Study: study})
		}
	}
	if len(r.Subjects) > 0 {
		t.audit(ctx, r, status.ErrUnavailable)
	}
}

func (t *transfer) audit(ctx context.Context, r access.Record, err error) {
	r.Who, r.Action, r.Continues = t.caller.principal, access.Retrieve, t.recorded.Swap(true)
	t.server.cfg.Archive.Guard().Audit(context.WithoutCancel(ctx), r, err)
}

// A recordedBody is a data set that calls record before it writes its first byte.
type recordedBody struct {
	body   io.WriterTo
	record func()
}

func (b recordedBody) WriteTo(w io.Writer) (int64, error) {
	b.record()
	return b.body.WriteTo(w)
}
