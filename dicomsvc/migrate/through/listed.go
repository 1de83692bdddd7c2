package through

import (
	"context"
	"time"

	"osteon/dicomsvc/migrate/ledger"
	"osteon/raft/catalog"
)

// An uncopied study counts as changed when its record was written. The ledger has no index of that
// time, so the time stops advancing once the job has settled and the study's date is past. A poll
// then needs only the index of dates. A later change shows when the study is copied.
const (
	// settledAfter is the longest time from a job's start in which its listings count as changes.
	settledAfter = 24 * time.Hour
	// recentFor covers the days that a job lists every minute, in any time zone.
	recentFor = 4 * 24 * time.Hour

	dayLayout = "20060102"
)

// A listingSpan bounds the times of a job's old studies. end is zero during the first listing.
type listingSpan struct{ start, end time.Time }

// listingSpans has the span of each running job, by source.
type listingSpans map[string]listingSpan

func readSpans(ctx context.Context, l *ledger.Ledger) (listingSpans, error) {
	jobs, err := l.Jobs(ctx)
	spans := listingSpans{}
	for _, job := range jobs {
		progress, err := l.Progress(ctx, job.Source)
		if err != nil {
			return nil, err
		}
		span := listingSpan{start: job.Started}
		if !progress.Listed.Before(job.Started) {
			span.end = earlier(progress.Listed, job.Started.Add(settledAfter))
		}
		spans[job.Source] = span
	}
	return spans, err
}

func (spans listingSpans) timeOf(s ledger.Study) time.Time {
	span, at := spans[s.Source], s.Changed
	if !span.end.IsZero() {
		day, _ := time.Parse(dayLayout, dayOf(s)) // a study without a valid date is old
		at = earlier(at, later(span.end, day.Add(recentFor)))
	}
	return later(at, span.start)
}

// firstDay returns the earliest date of a study whose time is not before since, or "" for any.
func (spans listingSpans) firstDay(since time.Time) string {
	for _, span := range spans {
		if span.end.IsZero() || !span.end.Before(since) {
			return ""
		}
	}
	return since.UTC().Add(-recentFor).Format(dayLayout)
}

// startAfter reports whether every job started after a time.
func (spans listingSpans) startAfter(t time.Time) bool {
	for _, span := range spans {
		if !span.start.After(t) {
			return false
		}
	}
	return true
}

// ListedAt returns when an uncopied study last changed, apart from corrections of its patient. It
// returns the zero time if no job has the study pending.
func (s *Service) ListedAt(ctx context.Context, r *catalog.Reader, uid string) (at time.Time, err error) {
	l := ledger.At(r)
	spans, err := readSpans(ctx, l)
	if err != nil {
		return at, err
	}
	pending, err := l.Pending(ctx, uid)
	for _, study := range pending {
		at = later(at, spans.timeOf(study))
	}
	return at, err
}

func dayOf(s ledger.Study) string { return s.When[:min(len(s.When), len(dayLayout))] }

func earlier(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
