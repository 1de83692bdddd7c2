package scp

import (
	"cmp"
	"context"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/verdict"
)

// rounds calls send once for the listed instances. For a study that a migration has not copied
// yet, it calls send whenever more instances have arrived, with those in t.list. It returns the
// error of send. Instances that never arrive count as failed.
func (t *transfer) rounds(ctx context.Context, send func() error) error {
	if t.arriving == nil {
		return send()
	}
	missing := 0
	for arrival, err := range verdict.Into(&t.verdict, t.server.cfg.Archive.Queries().Arrivals(access.CountedLater(ctx), t.caller.principal, *t.arriving)) {
		if err != nil {
			t.verdict = verdict.Verdict{Behind: t.verdict.Behind} // cutShort counts what is missing
			t.cutShort(ctx, missing, err)
			return nil
		}
		t.list, t.listed = nil, t.server.cfg.Now()
		for _, in := range arrival.Instances {
			t.want(wanted{instance: in.SOPInstanceUID, class: in.SOPClassUID, syntax: in.TransferSyntaxUID, study: in.ShownIn(), found: in})
		}
		missing = arrival.Missing
		t.expect(len(t.list) + missing)
		if err := send(); err != nil {
			t.cutShort(ctx, t.count().Remaining, err)
			return err
		}
	}
	t.expect(0) // the other archive's count may have been too high
	if t.verdict.Uncopied {
		t.uncopied = missing
	}
	return nil
}

// expect sets the number of remaining sub-operations.
func (t *transfer) expect(n int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.counters.Remaining = n
}

// cutShort accounts for instances that will not be sent, so that the result is never success.
func (t *transfer) cutShort(ctx context.Context, missing int, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if ctx.Err() != nil {
		t.counters.Remaining = max(missing, 1)
		return
	}
	t.counters.Remaining = 0
	t.counters.Failed = max(t.counters.Failed+missing, 1)
	t.why = cmp.Or(t.why, err.Error())
}
