package health

import (
	"context"
	"errors"
	"runtime/pprof"
	"strings"

	"github.com/prometheus/common/expfmt"
)

// Support is a running node's part of a support bundle. It omits the fields that name instances, the
// reasons that people typed, and the answers of other systems.
type Support struct {
	Status     Status     `json:"status"`
	Checkup    Checkup    `json:"checkup"`
	Jobs       []Job      `json:"jobs"`
	Background []NodeJobs `json:"background"`
	Metrics    string     `json:"metrics"`
	// Goroutines has the call stacks, without arguments.
	Goroutines string `json:"goroutines"`
	// Error says which parts are incomplete.
	Error string `json:"error,omitempty"`
}

// Support collects as much as it can. It needs no quorum.
func (rep *Reporter) Support(ctx context.Context) Support {
	status, statusErr := rep.Status(ctx)
	status.Poison, status.Concerns = nil, shareable(status.Concerns)
	jobs, jobsErr := rep.Jobs(ctx)
	for i := range jobs {
		if jobs[i].Why = ""; jobs[i].Kind == "migrate" {
			jobs[i].Waits = ""
		}
	}
	s := Support{Status: status, Checkup: rep.Doctor(ctx), Jobs: jobs, Background: rep.BackgroundJobs(ctx)}
	s.Checkup.Findings = shareable(s.Checkup.Findings)
	for _, n := range s.Background {
		for i := range n.Jobs {
			n.Jobs[i].Cause = ""
		}
	}
	var metrics, stacks strings.Builder
	families, metricsErr := rep.metrics().Gather()
	for _, family := range families {
		_, err := expfmt.MetricFamilyToText(&metrics, family)
		metricsErr = errors.Join(metricsErr, err)
	}
	if err := errors.Join(statusErr, jobsErr, metricsErr, pprof.Lookup("goroutine").WriteTo(&stacks, 1)); err != nil {
		s.Error = Mask(err.Error())
	}
	s.Metrics, s.Goroutines = metrics.String(), stacks.String()
	return s
}
