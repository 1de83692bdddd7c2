package dispatch

import (
	"context"
	"errors"

	"osteon/dicomsvc/exchange"
	"osteon/dicomsvc/identity"
	"osteon/dicomsvc/internal/queue"
	"osteon/dicomsvc/internal/record"
	"osteon/raft/catalog"
)

// Run works on the queues that this node owns, until ctx ends. It returns when all sends have ended.
func (q *Queue) Run(ctx context.Context) {
	changed := exchange.ChangedStudies(q.cfg.Queries, q.cfg.Catalog, q.cfg.Now)
	senders := []queue.Sender{{Kind: queue.Send, Deliver: q.deliver, Changed: changed}}
	for kind := range q.sinks {
		senders = append(senders, queue.Sender{Kind: kind, Deliver: q.deliver, Changed: changed})
	}
	q.queue.Run(ctx, "send studies", senders...)
}

func (q *Queue) deliver(ctx context.Context, a *queue.Attempt) error {
	if q.queue.Spool.Has(a.Entry.ID) {
		q = q.withBacklog()
	}
	v, err := q.cfg.Queries.Judge(ctx, a.Entry.Study)
	if err != nil {
		return queue.Fail(queue.Refused, err)
	}
	t := &transfer{Queue: q, began: a.Entry, isPart: v.IsPart()}
	a.OnProgress(t.progress)
	if err = t.run(ctx); err == nil || queue.VerdictOf(err) == queue.Gone && (v.InDoubt || v.Uncopied) {
		err = queue.Rest(v)
	}
	// After a power cut, the catalog may lack its latest changes until the node has caught up.
	if err != nil && !q.cfg.Ring.Settled() {
		if v := queue.VerdictOf(err); v == queue.Gone || v == queue.Final {
			err = queue.Fail(queue.Postponed, errors.New("this node has restarted, and needs a quorum to check the send"))
		}
	}
	if a.Reached = t.reached; errors.Is(err, ErrRefused) && queue.VerdictOf(err) == queue.Unreachable {
		return queue.Fail(queue.Refused, err)
	}
	return err
}

// Erasable returns the entries of erased studies.
func (q *Queue) Erasable(ctx context.Context, erased identity.Erased) (removals []catalog.PutWork, err error) {
	return q.queue.Erasable(ctx, record.Erased(erased))
}
