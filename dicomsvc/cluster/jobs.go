package cluster

import (
	"context"
	"log/slog"
	"time"

	"osteon/dicomsvc/internal/job"
	"osteon/dicomsvc/internal/record"
)

// These names let the packages of node run jobs and read their statuses.
type (
	// Jobs runs the background jobs of a node, and keeps their statuses.
	Jobs = job.Runner
	// A Job is work that repeats.
	Job = job.Job
	// A JobStatus has a job's last success, and since when and why it fails.
	JobStatus = job.Status
)

// NewJobs returns the registry of a node's jobs, for Config.Jobs. seed makes their jitter differ
// from that of other nodes. now and log may be nil.
func NewJobs(seed string, now func() time.Time, log *slog.Logger) *Jobs {
	if log == nil {
		log = slog.Default()
	}
	return job.New(job.Config{Seed: seed, Now: orStill(now), Log: log})
}

// orStill replaces a missing clock by one that stands still.
func orStill(now func() time.Time) func() time.Time {
	if now == nil {
		return func() time.Time { return time.Time{} }
	}
	return now
}

// Jobs returns the registry of this node's jobs.
func (v *View) Jobs() *Jobs { return v.cfg.Jobs }

// Run runs jobs until ctx ends.
func (v *View) Run(ctx context.Context, jobs ...Job) { v.cfg.Jobs.Run(ctx, v, jobs...) }

// Records returns the store through which the services change their records.
func (v *View) Records() *record.Store { return v.records }
