package curate

import (
	"context"
	"fmt"

	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/status"
	"osteon/dicomsvc/wrap"
)

// checkPages refuses to remove a later page of an imported scan while its first page is served.
// The first page holds the whole file, so exports and sends would still carry the removed page.
func (s *Service) checkPages(ctx context.Context, what Removal) error {
	if len(what.Instances) == 0 {
		return nil
	}
	named := map[string]bool{}
	for _, uid := range what.Instances {
		named[uid] = true
	}
	r, done, err := s.cfg.Backlog.ReaderOf(ctx, backlog.AboutStudy(what.Study))
	if err != nil {
		return err
	}
	defer done()
	series := ""
	for shown, err := range r.Served(ctx, what.Study, what.Series) {
		if err != nil {
			return err
		}
		in := shown.Instance
		isFirst := in.SeriesInstanceUID != series
		series = in.SeriesInstanceUID
		if isFirst && !named[shown.SOPInstanceUID] && wrap.HoldsAny(in.SOPClassUID, in.SOPInstanceUID, named) {
			return fmt.Errorf("%w: the first page of this scan holds the whole file, with this page; "+
				"remove the whole series, and import a copy without the page", status.ErrConflict)
		}
	}
	return nil
}
