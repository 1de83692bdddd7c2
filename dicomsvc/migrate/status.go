package migrate

import (
	"cmp"
	"context"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/migrate/ledger"
	"osteon/dicomsvc/remote"
	"osteon/erasure/place"
	"osteon/raft/catalog"
)

// The states of a job.
const (
	// Listing means that the list of the source's studies is not yet complete. Copying may have begun.
	Listing = "listing"
	Copying = "copying"
	Paused  = "paused"
	// OutsideHours means that studies wait for the job's hours.
	OutsideHours = "outside hours"
	// Stalled means that the source or the ring fails. The job retries by itself.
	Stalled = "stalled"
	// Incomplete means that nothing waits, but studies have failed or the listing has gaps.
	Incomplete = "incomplete"
	// UpToDate means that every listed study is copied. The job still watches for new studies.
	UpToDate = "up to date"
)

// Status describes a job. It holds no patient data.
type Status struct {
	Source string `json:"source"`
	State  string `json:"state"`
	// Why explains the state and names the next step, if there is one.
	Why    string `json:"why,omitempty"`
	Issuer string `json:"issuer,omitempty"`
	// Rate is the limit in bytes per second, or 0.
	Rate      int64     `json:"rate,omitempty"`
	Hours     string    `json:"hours,omitempty"`
	Zone      string    `json:"zone,omitempty"`
	Parallel  int       `json:"parallel"`
	Mappings  int       `json:"mappings,omitempty"`
	StartedBy string    `json:"started_by,omitempty"`
	Started   time.Time `json:"started"`
	// Site is the site that is nearest to the source. Its nodes run the job while one of them is up.
	Site place.SiteID `json:"site,omitempty"`
	// Node is the node that runs the job. It is zero before the job's first report.
	Node place.NodeID `json:"node,omitzero"`

	Studies         int64 `json:"studies"`
	Copied          int64 `json:"copied"`
	Failed          int64 `json:"failed"`
	Waiting         int64 `json:"waiting"`
	Instances       int64 `json:"instances"`
	CopiedInstances int64 `json:"copied_instances"`
	Bytes           int64 `json:"bytes"`
	// Speed is measured over the recent time in which the job was copying.
	Speed int64 `json:"bytes_per_second,omitempty"`
	// RemainingSeconds estimates the time for the waiting studies, closed hours included. It is 0 if
	// there is no estimate.
	RemainingSeconds int64 `json:"remaining_seconds,omitempty"`

	// Listed is when the whole source was last listed. Gaps is empty if that list was complete.
	Listed time.Time    `json:"listed,omitzero"`
	Gaps   []remote.Gap `json:"gaps,omitempty"`
	// StalledSince is when the job stalled.
	StalledSince time.Time `json:"stalled_since,omitzero"`
	// LeftUndone lists the lines of an ID table that were skipped because their merges were undone.
	// Only Start sets it.
	LeftUndone []int `json:"left_undone,omitempty"`
}

// Jobs returns the status of every job, in the order of the sources. The principal needs
// access.Observe. The counts can lag by a second or two.
func (s *Service) Jobs(ctx context.Context, by catalog.Principal) ([]Status, error) {
	if err := s.cfg.Guard.Authorize(ctx, by, access.Observe); err != nil {
		return nil, err
	}
	return s.Summary(ctx)
}

// Summary is Jobs for the node's own health checks and metrics.
func (s *Service) Summary(ctx context.Context) ([]Status, error) {
	jobs, err := s.ledger.Jobs(ctx)
	list := make([]Status, len(jobs))
	for i := 0; i < len(jobs) && err == nil; i++ {
		list[i], err = s.status(ctx, jobs[i])
	}
	return list, err
}

// progress returns the last report of a job. Its counts lag, so the ledger itself decides whether
// any study waits or has failed.
func (s *Service) progress(ctx context.Context, source string) (ledger.Progress, error) {
	p, err := s.ledger.Progress(ctx, source)
	waiting := p.Studies - p.Copied - p.Failed
	settle := func(state ledger.State, count *int64) {
		some, failure := s.ledger.Any(ctx, source, state)
		if *count, err = max(*count, 1), cmp.Or(err, failure); !some {
			*count = 0
		}
	}
	settle(ledger.Waiting, &waiting) // first, because a waiting study can fail meanwhile
	settle(ledger.Failed, &p.Failed)
	p.Studies = max(p.Studies, waiting+p.Failed)
	if p.Copied = p.Studies - waiting - p.Failed; p.Copied == p.Studies {
		p.CopiedInstances = p.Instances
	}
	return p, err
}

func (s *Service) status(ctx context.Context, job ledger.Job) (Status, error) {
	p, err := s.progress(ctx, job.Source)
	st := Status{
		Source: job.Source, Issuer: job.Issuer, Rate: job.Rate, Hours: job.Hours, Zone: job.Zone, Parallel: job.Parallel,
		Mappings: job.Mappings, StartedBy: job.StartedBy, Started: job.Started, Site: job.Site, Node: p.Node,
		Studies: p.Studies, Copied: p.Copied, Failed: p.Failed, Waiting: p.Studies - p.Copied - p.Failed,
		Instances: p.Instances, CopiedInstances: p.CopiedInstances, Bytes: p.Bytes, Listed: p.Listed, Gaps: p.Gaps,
	}
	h, now := hoursOf(job), s.cfg.Now()
	switch {
	case job.Paused:
		st.State, st.Why = Paused, "osteon migrate resume "+job.Source+" continues it"
	case p.Trouble != "":
		st.State, st.Why, st.StalledSince = Stalled, p.Trouble+"; the job retries by itself", p.TroubleSince
	case p.Round != job.Round:
		st.State = Listing
	case st.Waiting > 0 && !h.include(now):
		st.State, st.Why = OutsideHours, "the job copies only during "+job.Hours
	case st.Waiting > 0:
		st.State = Copying
	case st.Failed > 0:
		st.State, st.Why = Incomplete, "some studies have failed; osteon migrate resume "+job.Source+" retries them at once"
	case len(st.Gaps) > 0:
		st.State, st.Why = Incomplete, "the source's list may be incomplete; raise its limit on the answers to a query"
	default:
		st.State = UpToDate
	}
	if p.Done > 0 && p.Worked > 0 && st.Waiting > 0 {
		st.Speed = int64(float64(p.DoneBytes) / p.Worked.Seconds())
		seconds := float64(st.Waiting) * p.Worked.Seconds() / p.Done
		if job.Rate > 0 { // the limit may be newer than the measurement
			seconds = max(seconds, float64(st.Waiting)*float64(p.DoneBytes)/p.Done/float64(job.Rate))
		}
		const century = 100 * 365 * 24 * 3600 // keeps the duration from overflowing
		if st.State != Paused && st.State != Stalled && seconds*24/h.Length().Hours() < century {
			st.RemainingSeconds = int64(h.stretch(now, time.Duration(seconds*float64(time.Second))).Seconds()) + 1
		}
	}
	return st, err
}

// A Failure is a study that could not be copied completely.
type Failure struct {
	Study string    `json:"study"`
	Why   string    `json:"why"`
	Tries int       `json:"tries"`
	Last  time.Time `json:"last"`
}

// Failures returns the newest FailuresMax failed studies of a source.
func (s *Service) Failures(ctx context.Context, by catalog.Principal, source string) (list []Failure, err error) {
	c, err := s.cfg.Guard.BeginForAll(by, access.Curate)
	c.Object, c.Outcome = source, "list failed studies of "+source
	defer func() { c.End(ctx, err) }()
	if err != nil {
		return nil, err
	}
	if _, err := s.job(ctx, source); err != nil {
		return nil, err
	}
	list = []Failure{}
	for study, err := range s.ledger.Studies(ctx, source, ledger.Failed) {
		if err != nil {
			return nil, err
		}
		if list = append(list, Failure{study.UID, study.Why, study.Tries, study.Changed}); len(list) == FailuresMax {
			break
		}
	}
	return list, nil
}
