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

// Begin hides instances, and has them deleted after retentionGrace. A restoration of any of them takes
// that back. It refuses what Service.Delete would refuse now.
func (d Deletions) Begin(ctx context.Context, p catalog.Principal, what Removal, why string, shown bool) error {
	s := d.Service
	if err := s.mayDecide(ctx, p, access.Delete, what.Study); err != nil {
		return err
	}
	if err := s.checkPages(ctx, what); err != nil {
		return err
	}
	if err := s.cfg.Backlog.AwaitStudy(ctx, what.Study); err != nil {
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
	asked := setting.Deletion{Version: deletionVersion, Series: what.Series, Instances: what.Instances, Why: why, By: p.Name, ByKind: p.Kind}
	if asked.At, err = s.catalog.Time(ctx); err != nil { // this node's clock may be behind
		return err
	}
	if asked.Newest, err = d.newest(ctx, what); err != nil {
		return err
	}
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

// newest returns the latest arrival among the versions that a deletion would remove.
func (d Deletions) newest(ctx context.Context, what Removal) (at time.Time, _ error) {
	named := map[string]bool{}
	for _, uid := range what.Instances {
		named[uid] = true
	}
	c := d.Service.catalog
	sources, err := catalog.SourcesOf(ctx, c.Reader, what.Study) // a moved series is stored in its former study
	if err != nil {
		return at, err
	}
	for _, study := range sources {
		for l, err := range c.Versions(ctx, study, what.Series) {
			if err != nil {
				return at, err
			} else if !l.Instance.ReceivedAt.After(at) {
				continue
			}
			shown, err := c.Shown(ctx, l.Instance.Version)
			if err != nil {
				return at, err
			} else if shown.StudyInstanceUID == what.Study && (len(named) == 0 || named[shown.SOPInstanceUID]) {
				at = l.Instance.ReceivedAt.UTC()
			}
		}
	}
	return at, nil
}

// cancel ends the waiting deletions that may cover any of the instances. What else they have hidden stays
// so until it is restored.
func (d Deletions) cancel(ctx context.Context, what Removal) error {
	if DeletionDue(d.Service.catalog, what.Study).IsZero() {
		return nil
	}
	return d.edit(ctx, what.Study, func(list []setting.Deletion) []setting.Deletion {
		return slices.DeleteFunc(list, func(was setting.Deletion) bool {
			if len(was.Instances) > 0 && len(what.Instances) > 0 {
				return slices.ContainsFunc(was.Instances, func(uid string) bool { return slices.Contains(what.Instances, uid) })
			}
			return was.Series == "" || what.Series == "" || was.Series == what.Series
		})
	})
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
	if err != nil {
		return err
	}
	if err := s.cfg.Ring.Wait(ctx); err != nil {
		return err
	}
	var first error
	for _, e := range all {
		if isErased, _ := s.catalog.Erased(ctx, e.ID); isErased && !d.isStored(ctx, e.ID) {
			first = cmp.Or(first, d.cancel(ctx, Removal{Study: e.ID}))
		}
		list, _ := e.Get(s.catalog) // as it is now
		for _, asked := range list {
			if now.Before(asked.At.Add(retentionGrace)) || asked.Version != deletionVersion {
				continue
			}
			refusal, err := d.carryOut(ctx, e.ID, asked)
			if err != nil {
				return err
			}
			switch err := refusal; {
			case err == nil, errors.Is(err, catalog.ErrNotFound):
				first = cmp.Or(first, d.edit(ctx, e.ID, func(list []setting.Deletion) []setting.Deletion {
					return slices.DeleteFunc(list, func(was setting.Deletion) bool {
						return was.At.Equal(asked.At) && was.Series == asked.Series && slices.Equal(was.Instances, asked.Instances)
					})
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

// carryOut deletes what was asked for, unless a device has sent new content under its UIDs since.
func (d Deletions) carryOut(ctx context.Context, study string, asked setting.Deletion) (refusal, _ error) {
	what := Removal{Study: study, Series: asked.Series, Instances: asked.Instances}
	if newest, err := d.newest(ctx, what); err != nil {
		return nil, err
	} else if newest.After(asked.Newest) {
		return errors.New("a device has sent new content for it since"), nil
	}
	by := catalog.Principal{Kind: asked.ByKind, Name: asked.By, Node: d.Service.cfg.Ring.Self()}
	results, _, err := d.Service.catalog.Do(ctx, by, catalog.Delete{Removal: what, Why: asked.Why})
	if err != nil {
		return nil, err
	}
	return results[0].Err(), nil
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
