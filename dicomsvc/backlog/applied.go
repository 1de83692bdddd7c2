package backlog

import (
	"context"

	"osteon/raft/catalog"
)

// Applied waits until the catalog has applied the instances of a study that this node had
// acknowledged at the call, or until ctx ends. An empty study means all studies. It returns the log
// index that the local catalog has reached.
func (q *Queue) Applied(ctx context.Context, study string) uint64 {
	now, until := q.cfg.Now(), q.pending.now()
	for _, source := range q.sourcesOf(ctx, study) {
		// The second holders offer instances too, so the newest may not be the last to be applied.
		for last := q.pending.lastOffered(now, source, until); last != nil; last = q.pending.lastOffered(now, source, until) {
			select {
			case <-last:
			case <-ctx.Done():
				return q.catalog.Applied()
			}
		}
	}
	return q.catalog.Applied()
}

// sourcesOf returns the UIDs under which the instances of a study can wait. Those of a moved series
// wait under the study that they name.
func (q *Queue) sourcesOf(ctx context.Context, study string) []string {
	if study == "" || q.pending.size() == 0 {
		return []string{study}
	}
	sources, err := catalog.SourcesOf(context.WithoutCancel(ctx), q.catalog.Reader, study)
	if err != nil {
		q.cfg.Log.Warn("moves of a study not read; waiting only for its own instances", "err", err)
		return []string{study}
	}
	return sources
}
