package dispatch

import (
	"context"
	"errors"
	"fmt"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/internal/job"
	"osteon/dicomsvc/retrieve"
	"osteon/raft/catalog"
)

// catchUp waits through an election for the ring's decisions. If there is no quorum and this node
// can send by itself, the failure is in noQuorum and not in err.
func (q *Queue) catchUp(ctx context.Context) (noQuorum, err error) {
	wait, cancel := context.WithTimeout(ctx, cluster.CatchUpTimeout)
	defer cancel()
	ring := q.cfg.Ring
	err = ring.AwaitCatchUp(wait)
	if !errors.Is(err, job.ErrNoQuorum) { // a node that only lags must not use its stale catalog
		return nil, err
	}
	if q.queue.Spool == nil || ring.Restoring() || ring.LeftBehind() != nil || ctx.Err() != nil {
		return nil, err
	}
	return err, nil
}

// awaitOwn waits until the catalog has this node's waiting instances of a study.
func (cfg Config) awaitOwn(ctx context.Context, study string) error {
	if cfg.Backlog == nil {
		return nil
	}
	return cfg.Backlog.AwaitStudy(ctx, study)
}

// withBacklog returns a view of the queue that also knows the studies which wait for the catalog.
func (q *Queue) withBacklog() *Queue {
	view := *q
	view.seesBacklog = q.cfg.Backlog != nil
	return &view
}

// reader returns the catalog in which this view finds a study. Call done after the last read.
func (q *Queue) reader(ctx context.Context, study string) (r *catalog.Reader, done func(), err error) {
	if q.seesBacklog {
		return q.cfg.Backlog.ReaderOf(ctx, backlog.AboutStudy(study))
	}
	return q.cfg.Catalog.Reader, func() {}, nil
}

func (q *Queue) holder(ctx context.Context, study string) (catalog.Holder, error) {
	r, done, err := q.reader(ctx, study)
	if err != nil {
		return catalog.Holder{}, err
	}
	defer done()
	return r.Holder(ctx, study)
}

// admitAlone returns an error unless this node can send an item without a quorum.
func (q *Queue) admitAlone(ctx context.Context, p catalog.Principal, item Item, noQuorum error) error {
	if item.Profile != "" {
		return needsRing{"a de-identified send needs a quorum, because the ring records its pseudonyms; " +
			"send it when osteon status shows a quorum again", noQuorum}
	}
	unavailable, err := q.cfg.Queries.Cautions(p, access.Send).Unavailable(ctx, item.Study)
	if unavailable {
		return needsRing{fmt.Sprintf("study %s cannot be sent: %v", item.Study, retrieve.ErrOutOfReach), noQuorum}
	}
	return err
}

// A needsRing error explains what cannot be done without a quorum. Its cause selects the status.
type needsRing struct {
	text  string
	cause error
}

func (e needsRing) Error() string { return e.text }
func (e needsRing) Unwrap() error { return e.cause }
