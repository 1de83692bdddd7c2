package curate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/internal/job"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// This file lets a caller's deletion wait, so that it can be taken back.

const deletionVersion = 1

// Deletions carries out the deletions that callers ask for.
type Deletions struct{ Service *Service }

// Begin hides instances, and has them deleted after retentionGrace. A restoration in their study takes that
// back. It refuses what Service.Delete would refuse now.
func (d Deletions) Begin(ctx context.Context, p catalog.Principal, what Removal, why string, shown bool) error {
	s := d.Service
	if err := s.mayDecide(ctx, p, access.Delete, what.Study); err != nil {
		return err
	}
	if err := cmp.Or(s.checkPages(ctx, what), s.cfg.Backlog.AwaitStudy(ctx, what.Study)); err != nil {
		return err
	}
	result, err := s.catalog.Rehearse(p, catalog.Delete{Removal: what, Why: why, Shown: shown})
	if err = removalError(cmp.Or(err, result.Err())); err != nil {
		s.cfg.Guard.Note(ctx, access.Record{Who: p, Action: access.Delete, Study: what.Study}, err)
		return err
	}
	// Together, the two reasons hide an instance from every caller, also when a device sends it again.
	err = s.decideRemoval(ctx, p, access.Delete, what.Study,
		catalog.Reject{Removal: what, Reason: catalog.RejectedForQuality}, catalog.Reject{Removal: what, Reason: catalog.RejectedAsExpired})
	if err != nil && !status.IsNotFound(err) { // only limbo may be left
		return err
	}
	asked := setting.Deletion{Version: deletionVersion, Series: what.Series, Instances: what.Instances, Why: why, By: p.Name, ByKind: p.Kind, At: s.cfg.Now().UTC()}
	return d.edit(ctx, what.Study, func(list []setting.Deletion) []setting.Deletion {
		return append(slices.DeleteFunc(list, func(was setting.Deletion) bool {
			return len(what.Instances) == 0 && (what.Series == "" || what.Series == was.Series)
		}), asked)
	})
}

// DeletionDue returns when the first waiting deletion in a study takes effect, or the zero time.
func DeletionDue(c *catalog.Catalog, study string) time.Time {
	if list, _ := setting.Deletions.Key(study).Get(c); len(list) > 0 { // most studies have none
		return list[0].At.Add(retentionGrace)
	}
	return time.Time{}
}

// cancel ends the deletions that wait in a study. What they have hidden stays so until it is restored.
func (d Deletions) cancel(ctx context.Context, study string) error {
	if DeletionDue(d.Service.catalog, study).IsZero() {
		return nil
	}
	return d.edit(ctx, study, func([]setting.Deletion) []setting.Deletion { return nil })
}

func (d Deletions) edit(ctx context.Context, study string, change func([]setting.Deletion) []setting.Deletion) error {
	key := setting.Deletions.Key(study)
	err := d.Service.catalog.UpdateSetting(ctx, d.Service.cfg.Ring.AsSystem(), key.Name(), func(stored []byte) ([]byte, error) {
		list, _ := key.Decode(stored) // a missing or damaged list deletes nothing
		if list = change(list); len(list) == 0 {
			return nil, nil
		}
		return key.Put(list).Value, nil
	})
	if err != nil {
		return status.Undecided(err)
	}
	return nil
}

// Finish deletes what has waited long enough, in the name of whoever asked. A hold, a freeze and the daily
// limit delay that.
func (d Deletions) Finish(ctx context.Context) error {
	s := d.Service
	all, err := setting.Deletions.All(ctx, s.catalog)
	if len(all) == 0 || err != nil {
		return err
	}
	now, err := s.cfg.Ring.Time(ctx)
	if err = cmp.Or(err, s.cfg.Ring.Wait(ctx)); err != nil {
		return err
	}
	var first error
	for _, e := range all {
		if isErased, _ := s.catalog.Erased(ctx, e.ID); isErased && !d.isStored(ctx, e.ID) {
			first = cmp.Or(first, d.cancel(ctx, e.ID))
		}
		list, _ := e.Get(s.catalog) // as it is now
		for _, asked := range list {
			if now.Before(asked.At.Add(retentionGrace)) || asked.Version != deletionVersion {
				continue
			}
			by := catalog.Principal{Kind: asked.ByKind, Name: asked.By, Node: s.cfg.Ring.Self()}
			results, _, err := s.catalog.Do(ctx, by, catalog.Delete{Removal: Removal{Study: e.ID, Series: asked.Series, Instances: asked.Instances}, Why: asked.Why})
			if err != nil {
				return err
			}
			switch err := results[0].Err(); {
			case err == nil, errors.Is(err, catalog.ErrNotFound):
				first = cmp.Or(first, d.edit(ctx, e.ID, func(list []setting.Deletion) []setting.Deletion {
					return slices.DeleteFunc(list, func(was setting.Deletion) bool { return was.At.Equal(asked.At) })
				}))
			case errors.Is(err, catalog.ErrFrozen), errors.Is(err, catalog.ErrLimited):
				return first
			case !errors.Is(err, catalog.ErrHeld):
				first = cmp.Or(first, fmt.Errorf("the study that %s deleted on %s is still stored; osteon audit list names it; "+
					"restore it, delete it again or erase it: %w", asked.By, asked.At.Format(time.DateOnly), err))
			}
		}
	}
	return first
}

func (d Deletions) isStored(ctx context.Context, study string) bool {
	_, err := d.Service.catalog.Study(ctx, study)
	if !status.IsNotFound(err) {
		return true
	}
	for l, err := range d.Service.catalog.Limbo(ctx) {
		if err != nil || l.Instance.StudyInstanceUID == study {
			return true
		}
	}
	return false
}

func (d Deletions) run(ctx context.Context) {
	ring := d.Service.cfg.Ring
	owner := func(r job.Ring) bool { return r.Leads() && !ring.Restoring() }
	ring.Run(ctx, job.Job{Name: "finish deletions", Owner: owner, Every: retentionTick, Step: d.Finish})
}
