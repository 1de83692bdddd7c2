package migrate

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"osteon/dicomsvc/migrate/ledger"
	"osteon/dicomsvc/remote"
	"osteon/erasure/place"
	"osteon/raft/setting"
)

// This file keeps a job at the site of its source, so that the images cross the lines only compressed.

const (
	// distanceTries is how often a node times a query, and distanceWait how long it may take for all.
	distanceTries, distanceWait = 3, 5 * time.Second
	// Another site counts as nearer than this one if it is faster by distanceSlack and a tenth.
	distanceSlack = 3 * time.Millisecond
	// awayFor is how long a job that has stalled at its site may run at another one.
	awayFor = 30 * time.Minute
)

// Distance returns the shortest time in which a source answers this node's query for no study.
func (s *Service) Distance(ctx context.Context, title string) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, distanceWait)
	defer cancel()
	source, err := s.cfg.Open(ctx, title)
	if err != nil {
		return 0, err
	}
	defer source.Close(ctx)
	shortest := distanceWait
	for range distanceTries {
		began := s.cfg.Now()
		if _, err := source.Contents(ctx, absentStudy); err != nil && !errors.Is(err, remote.ErrNoStudy) {
			return 0, err
		}
		shortest = min(shortest, s.cfg.Now().Sub(began).Abs())
	}
	return shortest, nil
}

// locate returns the site that is nearest to the source of a job. If no site reaches the source, the
// job stays where it is, and a new one goes to this site.
func (s *Service) locate(ctx context.Context, job ledger.Job) place.SiteID {
	askers, best := map[place.SiteID]place.NodeID{}, job.Site
	for _, n := range s.cfg.Ring.Nodes() {
		if n.ID == s.cfg.Ring.Self() && best == "" {
			best = n.Site
		}
		if n.Live && n.Data {
			askers[n.Site] = n.ID
		}
	}
	if !s.cfg.Catalog.Reached(setting.EditionLines) {
		return ""
	}
	if len(askers) < 2 || s.cfg.AskDistance == nil {
		return best
	}
	sites := slices.Sorted(maps.Keys(askers))
	distances := make([]time.Duration, len(sites))
	var asking sync.WaitGroup
	for i, site := range sites {
		asking.Go(func() { // ends soon after distanceWait
			ctx, cancel := context.WithTimeout(ctx, distanceWait+time.Second)
			defer cancel()
			d, err := s.cfg.AskDistance(ctx, askers[site], job.Source)
			if err != nil {
				d = time.Hour
			}
			if distances[i] = d + d/10 + distanceSlack; site == best {
				distances[i] = d
			}
		})
	}
	asking.Wait()
	if nearest := slices.Min(distances); nearest < time.Hour {
		return sites[slices.Index(distances, nearest)]
	}
	return best
}

// owns reports whether this node is to run a job. The job stays with the node that has run it, unless
// that is away from the job's site and a node there is up.
func (s *Service) owns(job ledger.Job, progress ledger.Progress) bool {
	task, runner := "migrate "+job.Source, progress.Node
	var there []place.NodeID
	for _, n := range s.cfg.Ring.Nodes() {
		if n.Site == job.Site && n.Live && n.Data {
			there = append(there, n.ID)
		}
	}
	if len(there) > 0 && !slices.Contains(there, runner) && s.passed(progress.HandedOver, awayFor) {
		runner = place.Rendezvous([]byte(task), there)[0]
	}
	return s.cfg.Ring.Owns(task, runner)
}
