package health

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"osteon/node/member"
)

const (
	// jobAlarm is how long a background job may fail before an admin should look.
	jobAlarm = time.Minute
	// jobsTimeout bounds the wait for the jobs of other nodes. Status serves as a health check, so a
	// node that has just died may delay it only by statusJobsTimeout.
	jobsTimeout       = 2 * time.Second
	statusJobsTimeout = 500 * time.Millisecond
)

// NodeJobs are the background jobs of one node.
type NodeJobs struct {
	Node string `json:"node"`
	member.JobReport
	// Error says why the node's jobs are not known.
	Error string `json:"error,omitempty"`
}

// BackgroundJobs asks every node for the statuses of the jobs that it repeats.
func (rep *Reporter) BackgroundJobs(ctx context.Context) []NodeJobs {
	return rep.askJobs(ctx, jobsTimeout)
}

func (rep *Reporter) askJobs(ctx context.Context, timeout time.Duration) []NodeJobs {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	nodes := rep.topo.Placed()
	all := make([]NodeJobs, len(nodes))
	var asking sync.WaitGroup
	for i, n := range nodes {
		if all[i].Node = n.Name; !n.Live && n.ID != rep.id.Node {
			all[i].Error = "the node is down"
			continue
		}
		asking.Go(func() { // ends with ctx at the latest
			var err error
			if all[i].JobReport, err = rep.member.AskJobs(ctx, n.ID); err != nil {
				all[i].Error = err.Error()
			}
		})
	}
	asking.Wait()
	slices.SortFunc(all, func(a, b NodeJobs) int { return cmp.Compare(a.Node, b.Node) })
	return all
}

// jobWarnings reports the jobs that keep failing, each by the clock of its own node.
func jobWarnings(nodes []NodeJobs) (findings []Finding) {
	for _, n := range nodes {
		for _, j := range n.Jobs {
			if j.Failures > 0 && n.Now.Sub(j.FailingSince).Abs() >= jobAlarm {
				findings = append(findings, Finding{
					Check: "jobs", Health: HealthWarn, Key: "jobs/" + j.Name + "@" + n.Node, quote: j.Cause,
					Found:  fmt.Sprintf("%q has been failing on %s since %s: %s", j.Name, n.Node, j.FailingSince.Local().Format(time.DateTime), j.Cause),
					Remedy: "Remove the cause; the log of " + n.Node + " has the details. The job retries by itself.",
				})
			}
		}
	}
	return findings
}

// examineJobs is jobWarnings for the doctor, which also says what is well and what is not known.
func (rep *Reporter) examineJobs(ctx context.Context) []Finding {
	nodes := rep.BackgroundJobs(ctx)
	findings := jobWarnings(nodes)
	for _, n := range nodes {
		if n.Error != "" {
			findings = append(findings, Finding{Check: "jobs", Health: HealthUnknown, Found: n.Node + " did not report its jobs: " + n.Error})
		}
	}
	if len(findings) == 0 {
		return []Finding{{Check: "jobs", Health: HealthGood, Found: "no background job keeps failing on any node"}}
	}
	return findings
}

// The label is not "job", because Prometheus sets that one itself.
var (
	jobSuccessDesc = prometheus.NewDesc("osteon_job_last_success_seconds",
		"When a background job last succeeded on this node, in Unix time; 0 if it has not yet.", []string{"name"}, nil)
	jobFailingDesc = prometheus.NewDesc("osteon_job_failing_since_seconds",
		"Since when a background job has been failing on this node, in Unix time; 0 if it is not failing.", []string{"name"}, nil)
)

// backgroundMetrics exports the statuses of this node's jobs.
type backgroundMetrics struct{ member *member.Member }

func (backgroundMetrics) Describe(to chan<- *prometheus.Desc) {
	to <- jobSuccessDesc
	to <- jobFailingDesc
}

func (m backgroundMetrics) Collect(to chan<- prometheus.Metric) {
	for _, j := range m.member.Jobs().Statuses() {
		name := strings.ToValidUTF8(j.Name, "?")
		to <- prometheus.MustNewConstMetric(jobSuccessDesc, prometheus.GaugeValue, float64(max(0, j.LastSuccess.Unix())), name)
		to <- prometheus.MustNewConstMetric(jobFailingDesc, prometheus.GaugeValue, float64(max(0, j.FailingSince.Unix())), name)
	}
}
