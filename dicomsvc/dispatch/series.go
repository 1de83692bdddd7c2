package dispatch

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

var errSeriesGone = errors.New("the series was deleted, rejected or moved before it was sent")

func (i Item) selection() query.Selection {
	s := query.Selection{StudyInstanceUIDs: []string{i.Study}, Content: i.Content}
	if i.Series != "" {
		s.SeriesInstanceUIDs = []string{i.Series}
	} else if i.Route == "" && i.Kind == "" {
		s.Content = cmp.Or(i.Content, access.ContentCurrent)
	}
	return s
}

// admitContent returns an error unless the content of an item has something of its study.
func (q *Queue) admitContent(ctx context.Context, item Item) error {
	if err := access.RequireContent(q.cfg.Catalog, true); err != nil {
		return err
	}
	for _, err := range q.cfg.Queries.Instances(access.Undisclosed(ctx), q.cfg.Ring.AsSystem(), item.selection()) {
		return err
	}
	return fmt.Errorf("%w: the study has nothing of the chosen content; choose more, such as all", status.ErrNotFound)
}

// admitSeries returns an error unless the study shows the series of an item.
func (q *Queue) admitSeries(ctx context.Context, item Item) error {
	if !q.cfg.Catalog.Reached(catalog.EditionRecords) { // an older node would send the whole study
		return fmt.Errorf("%w: send one series: %w", status.ErrConflict, catalog.ErrEdition)
	}
	for in, err := range q.cfg.Queries.Instances(access.Undisclosed(ctx), q.cfg.Ring.AsSystem(), item.selection()) {
		if err != nil || in.SeriesInstanceUID == item.Series {
			return err
		}
	}
	return fmt.Errorf("%w: the study shows no series %.70q; it may have been moved or rejected", status.ErrNotFound, item.Series)
}
