package health

import (
	"context"
	"fmt"
	"math"
	"time"

	"osteon/dicomsvc/migrate"
	"osteon/node/config"
)

// migrationAlarm is how long a migration may stall before an admin should look.
const migrationAlarm = 5 * time.Minute

func (rep *Reporter) migrations(ctx context.Context) ([]migrate.Status, error) {
	if rep.cfg.Migrations == nil {
		return nil, nil
	}
	return rep.cfg.Migrations(ctx)
}

// migrationJobs returns the migrations that have work left. Their sizes are estimated from the
// studies that are copied.
func (rep *Reporter) migrationJobs(ctx context.Context) (jobs []Job, err error) {
	all, err := rep.migrations(ctx)
	for _, m := range all {
		if m.State == migrate.UpToDate {
			continue
		}
		j := Job{
			Kind: "migrate", What: "studies of " + m.Source, Since: m.Started, Left: int(m.Waiting + m.Failed),
			Rate: m.Speed, Waits: m.Why,
		}
		if m.Copied > 0 {
			j.LeftBytes = m.Bytes / m.Copied * int64(j.Left)
		}
		if j.TotalBytes = m.Bytes + j.LeftBytes; j.Waits == "" {
			j.Remaining = config.Duration(time.Duration(m.RemainingSeconds) * time.Second)
		}
		jobs = append(jobs, j)
	}
	return jobs, err
}

// migrationConcerns reports whether each migration makes progress.
func (rep *Reporter) migrationConcerns(ctx context.Context) (findings []Finding) {
	const check = "migration"
	all, err := rep.migrations(ctx)
	if err != nil {
		return []Finding{{Check: check, Health: HealthWarn, Found: fmt.Sprintf("the migrations cannot be read: %v", err), Remedy: "Check this node's log."}}
	}
	for _, m := range all {
		f := Finding{Check: check, Health: HealthWarn, Found: fmt.Sprintf("%s: %s, %d of %d studies copied", m.Source, m.State, m.Copied, m.Studies)}
		f.Key = check + "/" + m.Source
		switch {
		case m.State == migrate.Stalled && rep.env.Now().Sub(m.StalledSince) >= migrationAlarm:
			f.Found, f.quote = f.Found+"; "+m.Why, m.Why
			f.Remedy = "Run osteon ae test " + m.Source + ", and check that the ring has space."
		case m.Failed > 0:
			f.Found += fmt.Sprintf(", %d failed", m.Failed)
			f.Remedy = "Run osteon migrate status " + m.Source + " to see the causes. The job retries by itself."
		case len(m.Gaps) > 0:
			f.Found += "; the source's list may be incomplete"
			f.Remedy = "Run osteon migrate status " + m.Source + " to see the gaps, and raise the source's limit on answers."
		default:
			f.Health = HealthGood
		}
		findings = append(findings, f)
	}
	return findings
}

// migrationMetrics adds the sums over all migrations of the ring.
func (rep *Reporter) migrationMetrics(gauge func(name, help string, value func() float64)) {
	sum := func(of func(migrate.Status) float64) func() float64 {
		return func() (total float64) {
			ctx, cancel := context.WithTimeout(context.Background(), concernsTimeout)
			defer cancel()
			all, err := rep.migrations(ctx)
			if err != nil {
				return math.NaN()
			}
			for _, m := range all {
				total += of(m)
			}
			return total
		}
	}
	gauge("osteon_migration_waiting_studies", "Studies of other archives that wait to be copied.", sum(func(m migrate.Status) float64 { return float64(m.Waiting) }))
	gauge("osteon_migration_copied_studies", "Studies that the running migrations have copied.", sum(func(m migrate.Status) float64 { return float64(m.Copied) }))
	gauge("osteon_migration_failed_studies", "Studies of other archives whose last copy was incomplete.", sum(func(m migrate.Status) float64 { return float64(m.Failed) }))
	gauge("osteon_migration_stalled_jobs", "Migrations that wait for their source or for the ring.", sum(func(m migrate.Status) float64 { return flag(m.State == migrate.Stalled) }))
}
