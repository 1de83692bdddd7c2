// Package statistics reports studies and bytes by month, modality, site and device.
//
// Each node keeps counters beside its catalog. [Job] updates them, and [Read] turns them into a
// [Report]. Neither needs another node.
package statistics

import (
	"context"
	"errors"
	"time"

	"osteon/dicomsvc/cluster"
	"osteon/erasure/place"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

const (
	// countEvery lets the changes of a growing study add up before it is counted again.
	countEvery = 10 * time.Second
	// stepRows and stepPause leave most of a core to other work while a large archive is counted.
	stepRows  = 20_000
	stepPause = 100 * time.Millisecond
)

// Job returns the job that keeps the counters of a catalog current.
func Job(cat *catalog.Catalog) cluster.Job {
	return cluster.Job{
		Name: "count studies for the statistics", Every: countEvery, First: time.Second,
		Step: func(ctx context.Context) error { return countAll(ctx, cat) },
	}
}

func countAll(ctx context.Context, cat *catalog.Catalog) error {
	for step := stepOf(cat); ; {
		more, err := cat.CountChanges(ctx, step)
		if !more && err == nil {
			more, err = cat.CountOldStudies(ctx, step)
		}
		if errors.Is(err, catalog.ErrEdition) {
			return nil // the report says so
		}
		if !more || err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(stepPause):
		}
	}
}

func stepOf(cat *catalog.Catalog) catalog.CountStep {
	return catalog.CountStep{Rows: stepRows, Sites: func(ctx context.Context) (map[place.NodeID]place.SiteID, error) { return Sites(ctx, cat) }}
}

// Sites returns the site of each present and former node.
func Sites(ctx context.Context, cat *catalog.Catalog) (map[place.NodeID]place.SiteID, error) {
	sites, err := setting.FormerSites(ctx, cat)
	if err != nil {
		return nil, err
	}
	nodes, err := cat.Nodes(ctx)
	for _, n := range nodes {
		sites[n.ID] = n.Site
	}
	return sites, err
}
