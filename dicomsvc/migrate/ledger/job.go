package ledger

import (
	"context"
	"fmt"
	"time"

	"osteon/dicomsvc/remote"
	"osteon/erasure/place"
	"osteon/raft/catalog"
)

// A Job is what an admin has decided about the migration from one source.
type Job struct {
	// Source is the title of the other archive's AE record.
	Source string `json:"source"`
	// Issuer issued the source's Patient IDs, where neither the objects nor the AE record say.
	Issuer string `json:"issuer,omitempty"`
	// Rate is the limit in bytes per second, or 0 for none.
	Rate int64 `json:"rate,omitempty"`
	// Hours is when the job may copy, such as "19:00-06:00", in the time zone Zone. Empty is always.
	Hours string `json:"hours,omitempty"`
	Zone  string `json:"zone,omitempty"`
	// Site is where the source is, and so where the job runs. It is empty below edition 7.
	Site place.SiteID `json:"site,omitempty"`
	// Parallel is how many studies are copied at once.
	Parallel int  `json:"parallel,omitempty"`
	Paused   bool `json:"paused,omitempty"`
	// Stopped means that the job has ended, and that its records are being removed.
	Stopped   bool      `json:"stopped,omitempty"`
	StartedBy string    `json:"started_by,omitempty"`
	Started   time.Time `json:"started,omitzero"`
	// Mappings is the number of rows in the table of ID mappings.
	Mappings int `json:"mappings,omitempty"`
	// Round grows when an admin asks for a new listing and for new tries of the failed studies.
	Round int `json:"round,omitempty"`

	// Number is that of the record as it was read, or 0 for a new job.
	Number uint64 `json:"-"`
}

// Counts are the sums over the studies of a source.
type Counts struct {
	Studies int64 `json:"studies"`
	Copied  int64 `json:"copied"`
	Failed  int64 `json:"failed"`
	// Instances is the source's count. It omits waiting studies for which the source gives none.
	Instances       int64 `json:"instances"`
	CopiedInstances int64 `json:"copied_instances"`
}

// Add counts a study n times. n is -1 to take it out again.
func (c *Counts) Add(s Study, n int64) {
	c.Studies += n
	c.Instances += n * int64(s.Instances)
	switch s.State {
	case Copied:
		c.Copied += n
		c.CopiedInstances += n * int64(s.Instances)
	case Failed:
		c.Failed += n
	}
}

// Progress is what the node that runs a job has last reported.
type Progress struct {
	Counts
	Node place.NodeID `json:"node"`
	// Listed is when the last listing of the whole source ended, and Round the job's round then.
	Listed time.Time `json:"listed,omitzero"`
	Round  int       `json:"round,omitempty"`
	// Gaps is empty if that listing was complete.
	Gaps []remote.Gap `json:"gaps,omitempty"`
	// ListingTook is how long that listing ran.
	ListingTook time.Duration `json:"listing_took,omitempty"`
	// Bytes is how much the job has received, without what readers fetched at other nodes.
	Bytes int64 `json:"bytes,omitempty"`
	// Worked is the time spent on recent studies, Done their number and DoneBytes their size.
	DoneBytes int64         `json:"done_bytes,omitempty"`
	Worked    time.Duration `json:"worked,omitempty"`
	Done      float64       `json:"done,omitempty"`
	// Trouble says why the job makes no progress, and TroubleSince since when.
	Trouble      string    `json:"trouble,omitempty"`
	TroubleSince time.Time `json:"trouble_since,omitzero"`
	// HandedOver is when a job with a Site last went to the next node because it had stalled.
	HandedOver time.Time `json:"handed_over,omitzero"`
}

func jobKey(source string) string      { return "job " + source }
func progressKey(source string) string { return "progress " + source }

// AllJobs returns every job in the order of the sources, including the stopped ones.
func (l *Ledger) AllJobs(ctx context.Context) (jobs []Job, err error) {
	for w, err := range l.reader.WorkBetween(ctx, catalog.WorkMigration, "j", "j") {
		if err != nil {
			return nil, err
		}
		job, err := decode[Job](w)
		if err != nil {
			return nil, err
		}
		job.Number = w.Number
		jobs = append(jobs, job)
	}
	return jobs, nil
}

// Jobs returns the jobs that are not stopped. Without any, it costs one seek in the catalog.
func (l *Ledger) Jobs(ctx context.Context) (jobs []Job, err error) {
	all, err := l.AllJobs(ctx)
	for _, job := range all {
		if !job.Stopped {
			jobs = append(jobs, job)
		}
	}
	return jobs, err
}

// Job returns the job of a source, even a stopped one. The error wraps catalog.ErrNotFound if
// there is none.
func (l *Ledger) Job(ctx context.Context, source string) (Job, error) {
	w, err := l.reader.Work(ctx, catalog.WorkMigration, jobKey(source))
	if err != nil {
		return Job{}, fmt.Errorf("migration: %w", err)
	}
	job, err := decode[Job](w)
	job.Number = w.Number
	return job, err
}

// PutJob stores a job. The error wraps catalog.ErrRaced if the job has changed since it was read.
func (l *Ledger) PutJob(ctx context.Context, job Job) error {
	return l.ring.Records().Commit(ctx, l.ring.AsNode(), jobTable.Put(encode(jobKey(job.Source), "j", job.Number, job)))
}

// Progress returns the progress of a job. It is zero before the first report.
func (l *Ledger) Progress(ctx context.Context, source string) (Progress, error) {
	w, err := l.reader.Record(ctx, catalog.WorkMigration, progressKey(source))
	if err != nil || w.Number == 0 {
		return Progress{}, err
	}
	return decode[Progress](w)
}

// PutProgress replaces the progress of a job.
func (l *Ledger) PutProgress(ctx context.Context, source string, p Progress) error {
	w, err := l.reader.Record(ctx, catalog.WorkMigration, progressKey(source))
	if err != nil {
		return err
	}
	return l.ring.Records().Commit(ctx, l.ring.AsNode(), jobTable.Put(encode(w.Key, "p", w.Number, p)))
}

// Counted is Count from the catalog's counters. Its error is catalog.ErrStudiesNotIndexed until they
// are built.
func (l *Ledger) Counted(ctx context.Context, source string) (Counts, error) {
	states, err := catalog.CountAbsent(ctx, l.reader, source)
	copied := states[string(Copied)]
	c := Counts{Copied: copied.Studies, CopiedInstances: copied.Instances, Failed: states[string(Failed)].Studies}
	for _, amount := range states {
		c.Studies, c.Instances = c.Studies+amount.Studies, c.Instances+amount.Instances
	}
	return c, err
}

// Count adds up the studies of a source. It reads all of them.
func (l *Ledger) Count(ctx context.Context, source string) (c Counts, err error) {
	for s, err := range l.Studies(ctx, source, Waiting, Failed, Copied) {
		if err != nil {
			return c, err
		}
		c.Add(s, 1)
	}
	return c, nil
}
