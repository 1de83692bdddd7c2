package health

import (
	"context"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// concernsTimeout bounds the checks for one scrape of the metrics.
const concernsTimeout = 2 * time.Second

// concerns runs the checks whose failure nobody would notice in daily work, such as a stale backup.
// Doctor, status and the metrics all report them, so each check must be quick. A finding's Check
// becomes a metric label: it is a fixed word and names no patient.
func (rep *Reporter) concerns(ctx context.Context) []Finding {
	return slices.Concat(rep.backupConcerns(ctx), rep.copyConcerns(ctx), userKeyConcerns(rep.cfg.Users.ReloadError()), rep.ruleConcerns(ctx), rep.recordConcerns(), rep.syslogConcerns(),
		rep.migrationConcerns(ctx), rep.queueConcerns(ctx), rep.routeConcerns(ctx), rep.alertConcerns(ctx),
		rep.inboxConcerns(ctx), rep.recoveryConcerns(), rep.rotationConcerns(ctx), rep.siteConcerns(ctx),
		scrubConcerns(rep.cfg.Scrubber.Deadline()), rep.address.concerns(), questionsOf(rep).concerns())
}

// openConcerns returns the concerns that an admin must act on.
func (rep *Reporter) openConcerns(ctx context.Context) []Finding {
	return slices.DeleteFunc(rep.concerns(ctx), isCalm)
}

var concernLevel = map[Health]float64{HealthWarn: 1, HealthBad: 2}

var concernDesc = prometheus.NewDesc("osteon_node_concern",
	"Result of a check that osteon doctor explains: 0 is ok, 1 a warning, 2 bad.", []string{"check"}, nil)

// concernMetrics exports the worst finding of each check.
type concernMetrics struct{ rep *Reporter }

func (concernMetrics) Describe(to chan<- *prometheus.Desc) { to <- concernDesc }

func (m concernMetrics) Collect(to chan<- prometheus.Metric) {
	ctx, cancel := context.WithTimeout(context.Background(), concernsTimeout)
	defer cancel()
	worst := map[string]float64{}
	findings := m.rep.concerns(ctx)
	if m.rep.queueHasAll() { // the doctor has no such check then, but an admin's own alert may read it
		findings = append(findings, m.rep.hl7QueueConcerns(ctx)...)
	}
	for _, f := range findings {
		worst[f.Check] = max(worst[f.Check], concernLevel[f.Health])
	}
	for check, level := range worst {
		to <- prometheus.MustNewConstMetric(concernDesc, prometheus.GaugeValue, level, check)
	}
}
