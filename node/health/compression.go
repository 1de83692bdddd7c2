package health

import (
	"context"
	"fmt"
	"strings"
	"time"

	"osteon/dicomsvc/status"
	"osteon/node/safety"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// A CompressionReport says how much space compression saves, and whether old packs are being
// compressed.
type CompressionReport struct {
	// Usage is missing while a large archive is counted for the first time since the node started.
	Usage *safety.Usage `json:"usage,omitempty"`
	// Finalized is false until osteon upgrade finalize allows compression.
	Finalized bool `json:"finalized"`
	// Job is the job that compresses old packs. It is missing if that job does not run.
	Job *Job `json:"job,omitempty"`
}

// Compression reports the ring's compression ratio and the job that compresses old packs.
func (rep *Reporter) Compression(ctx context.Context) (r CompressionReport, err error) {
	r.Finalized = rep.cat.Reached(catalog.EditionCompressed)
	if r.Job, err = rep.compressionJob(ctx); err != nil {
		return r, err
	}
	r.Usage, err = rep.cfg.Assessor.Usage(ctx, 0)
	return r, err
}

// compressionJob returns nil if the job does not run.
func (rep *Reporter) compressionJob(ctx context.Context) (*Job, error) {
	run, err := setting.Compression.Get(rep.cat)
	if status.IsNotFound(err) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	usage, err := rep.cfg.Assessor.Usage(ctx, 0)
	if err != nil {
		return nil, err
	}
	j := &Job{Kind: "compress", What: "packs sealed without compression", Since: run.Since}
	if usage == nil {
		j.LeftBytes, j.TotalBytes = run.Bytes, run.Bytes
		return j, nil
	}
	j.Left, j.LeftBytes = usage.UncompressedPacks, usage.UncompressedBytes
	j.TotalBytes = max(run.Bytes, j.LeftBytes)
	j.estimate(rep.env.Now())
	if j.Waits = rep.compressionWaits(run); j.Waits != "" {
		j.Remaining = 0
	}
	return j, nil
}

// compressionWaits says why the job does not go on everywhere, or returns "".
func (rep *Reporter) compressionWaits(run setting.CompressionJob) string {
	if lost := rep.cfg.Repairer.Status().Awaited; lost > 0 {
		return fmt.Sprintf("%d lost shards are rebuilt first; see osteon repair", lost)
	}
	var waits []string
	told := map[string]bool{}
	for _, n := range rep.topo.Placed() {
		if problem := run.Problems[n.ID.String()]; problem != "" && n.Live && !told[problem] {
			told[problem] = true
			waits = append(waits, "node "+n.Name+" "+problem)
		}
	}
	return strings.Join(waits, "; ")
}

// justCounted is the age up to which Status takes the count that it has just caused.
const justCounted = time.Second
