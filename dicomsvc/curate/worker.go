package curate

import (
	"context"
	"sync"
	"time"

	"osteon/dicomsvc/notify"
	"osteon/dicomsvc/query"
	"osteon/raft/catalog"
)

// WorkerConfig is what a Worker is made with. All fields are required.
type WorkerConfig struct {
	Service *Service
	// Finder lists the instances of the studies whose attributes are completed.
	Finder *query.Finder
	// Tasks sends rejection notes to the AEs that have subscribed to them.
	Tasks *notify.Runner
}

// A Worker makes the decisions that need no person. It acts as the system principal.
type Worker struct {
	cfg  WorkerConfig
	next map[catalog.VersionID]time.Time // when SettleDuplicates compares a version again
}

// NewWorker returns a Worker.
func NewWorker(cfg WorkerConfig) *Worker {
	return &Worker{cfg: cfg, next: map[catalog.VersionID]time.Time{}}
}

// Run does the background work. It returns once ctx and its loops have ended.
func (w *Worker) Run(ctx context.Context) {
	var loops sync.WaitGroup
	for _, loop := range []func(context.Context){
		w.retentionLoop, Deletions{w.cfg.Service}.run, w.rejectionLoop, w.contentLoop, backfill{w.cfg.Service, w.cfg.Finder}.run,
		(&trustee{w.cfg.Service, map[string]sighting{}}).run, describer{w.cfg.Service, map[string]failure{}}.run,
	} {
		loops.Go(func() { loop(ctx) })
	}
	loops.Wait()
}
