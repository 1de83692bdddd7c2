package batch

import (
	"cmp"
	"context"
	"fmt"

	"osteon/dicomsvc/export"
	"osteon/dicomsvc/status"
	"osteon/dicomsvc/verdict"
)

// A disc fails with any of its studies. Only a study in question is left out, and the disc says so.

// checkDisc refuses a new batch that cannot become a disc.
func (s *Service) checkDisc(ctx context.Context, h *head, list []*item) error {
	var studies []string
	for _, it := range list {
		if it.State == failed {
			return fmt.Errorf("%w: study %s: %s", status.ErrConflict, it.Study, it.Problem)
		}
		studies = append(studies, it.Study)
	}
	_, _, err := s.cfg.Exports.PlanDisc(ctx, h.delegate(), export.DiscRequest{Studies: studies, LeavesOut: true})
	return err
}

func (d *download) writeDisc(ctx context.Context, named func(string)) error {
	r, byStudy := export.DiscRequest{Content: d.head.content(), Language: d.head.Language, LeavesOut: true}, map[string]*item{}
	r.Judged = func(study string, v verdict.Verdict) {
		d.verdicts[byStudy[study].Number] = v
		d.all.Add(v)
	}
	r.Check = func(study string) error {
		return cmp.Or(d.goesOn(ctx, d.head), d.check(ctx, d.by, d.head, byStudy[study]))
	}
	for number := 1; number <= d.head.Total; number++ {
		it, err := items.Get(ctx, d.cfg.Catalog.Reader, itemKey(d.head.id, number))
		if status.IsNotFound(err) { // it was erased
			return errNoStudy
		} else if err != nil {
			return err
		}
		r.Studies, d.written, byStudy[it.Study] = append(r.Studies, it.Study), append(d.written, number), it
		if err := r.Check(it.Study); err != nil {
			return err
		}
	}
	return d.cfg.Exports.WriteDisc(ctx, d.by, r, d.client, func(name string) { named(name + ".zip") })
}
