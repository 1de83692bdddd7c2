package through

import (
	"context"
	"time"

	"osteon/dicomsvc/migrate/ledger"
	"osteon/raft/catalog"
)

// jobStarts has the start of each running job, by source.
type jobStarts map[string]time.Time

func readStarts(ctx context.Context, l *ledger.Ledger) (jobStarts, error) {
	jobs, err := l.Jobs(ctx)
	starts := jobStarts{}
	for _, job := range jobs {
		starts[job.Source] = job.Started
	}
	return starts, err
}

// timeOf returns when clients first saw a study as it is. Its record can be from an earlier job.
func (starts jobStarts) timeOf(s ledger.Study) time.Time {
	return later(s.ListedAt(), starts[s.Source])
}

// anyBefore reports whether a job started before a time.
func (starts jobStarts) anyBefore(t time.Time) bool {
	for _, start := range starts {
		if start.Before(t) {
			return true
		}
	}
	return false
}

// ListedAt returns when an uncopied study last changed, apart from corrections of its patient. It
// returns the zero time if no job has the study pending.
func (s *Service) ListedAt(ctx context.Context, r *catalog.Reader, uid string) (at time.Time, err error) {
	l := ledger.At(r)
	starts, err := readStarts(ctx, l)
	if err != nil {
		return at, err
	}
	pending, err := l.Pending(ctx, uid)
	for _, study := range pending {
		at = later(at, starts.timeOf(study))
	}
	return at, err
}

// Lists reports whether a running job has a study, copied or not.
func (s *Service) Lists(ctx context.Context, r *catalog.Reader, uid string) (bool, error) {
	l := ledger.At(r)
	jobs, err := l.Jobs(ctx)
	for _, job := range jobs {
		if _, ok, err := l.Study(ctx, job.Source, uid); ok || err != nil {
			return ok, err
		}
	}
	return false, err
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
