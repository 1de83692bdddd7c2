package job

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"
)

const (
	// causeBytesMax bounds the text of a failure.
	causeBytesMax = 256
	// logEvery is how often the log repeats that a job still fails.
	logEvery = time.Minute
)

// A Status tells how a job has fared on this node since the node started.
type Status struct {
	Name        string    `json:"name"`
	LastSuccess time.Time `json:"last_success,omitzero"`
	// FailingSince is the time of the first of Failures in a row. Cause describes the last one.
	FailingSince time.Time `json:"failing_since,omitzero"`
	Failures     int       `json:"failures,omitempty"`
	Cause        string    `json:"cause,omitempty"`
	// LongestSeconds is the duration of the longest step. It is 0 for a job with its own scheduler.
	LongestSeconds float64 `json:"longest_seconds,omitempty"`

	tried, logged time.Time
}

// Report records the result of one step of a job, and logs a failure. It ignores ErrNoQuorum, and a
// step that the end of ctx cut short.
func (r *Runner) Report(ctx context.Context, name string, err error) {
	if ctx.Err() != nil || lacksQuorum(err) {
		return
	}
	now := r.cfg.Now().UTC()
	r.mu.Lock()
	defer r.mu.Unlock()
	if err == nil {
		r.statuses[name] = Status{Name: name, LastSuccess: now, LongestSeconds: r.statuses[name].LongestSeconds}
		return
	}
	s := r.statuses[name]
	if s.Name, s.Failures, s.Cause, s.tried = name, s.Failures+1, bothEnds(err), now; s.Failures == 1 {
		s.FailingSince = now
	}
	if now.Sub(s.logged).Abs() >= logEvery {
		s.logged = now
		r.cfg.Log.Warn("job failed; retrying", "job", name, "failures", s.Failures, "err", err)
	}
	r.statuses[name] = s
}

// runStep runs, times and reports one step.
func (r *Runner) runStep(ctx context.Context, name string, step func() error) error {
	began := r.cfg.Now()
	err := step()
	took := r.cfg.Now().Sub(began).Seconds()
	r.Report(ctx, name, err)
	r.mu.Lock()
	defer r.mu.Unlock()
	if s, ok := r.statuses[name]; ok && took > s.LongestSeconds {
		s.LongestSeconds = took
		r.statuses[name] = s
	}
	return err
}

// Part returns the name under which a job reports one of its subjects, such as one route.
func Part(job, subject string) string { return job + ": " + subject }

// Try runs and reports one step of a part of a job, unless that part is pausing after a failure. One
// failing part then does not delay the others.
func (r *Runner) Try(ctx context.Context, name string, step func() error) {
	r.mu.Lock()
	s := r.statuses[name]
	r.mu.Unlock()
	if s.Failures == 0 || r.cfg.Now().Sub(s.tried).Abs() >= Backoff(name, s.Failures, time.Second, retryMax) {
		r.runStep(ctx, name, step)
	}
}

// Forget drops the status of a job that this node no longer runs, with those of its parts.
func (r *Runner) Forget(name string) {
	r.KeepParts(name, nil)
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.statuses, name)
}

// KeepParts drops the statuses of a job's parts, except those of the given subjects.
func (r *Runner) KeepParts(job string, subjects []string) {
	prefix := Part(job, "")
	r.mu.Lock()
	defer r.mu.Unlock()
	for name := range r.statuses {
		if subject, ok := strings.CutPrefix(name, prefix); ok && !slices.Contains(subjects, subject) {
			delete(r.statuses, name)
		}
	}
}

// Statuses returns the statuses of the jobs that this node runs, in the order of their names.
func (r *Runner) Statuses() []Status {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.SortedFunc(maps.Values(r.statuses), func(a, b Status) int { return strings.Compare(a.Name, b.Name) })
}

// Cause returns the text of err, shortened to fit in a status or a record.
func Cause(err error) string {
	text := err.Error()
	if len(text) <= causeBytesMax {
		return text
	}
	return strings.ToValidUTF8(text[:causeBytesMax], "")
}

// bothEnds is Cause with the end of a long text too, which has the last cause and the remedy.
func bothEnds(err error) string {
	text := err.Error()
	if len(text) <= 2*causeBytesMax {
		return text
	}
	return Cause(err) + " ... " + strings.ToValidUTF8(text[len(text)-causeBytesMax:], "")
}
