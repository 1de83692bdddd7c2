package route

import (
	"cmp"
	"context"
	"slices"

	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/internal/job"
	"osteon/dicomsvc/internal/queue"
	rec "osteon/dicomsvc/internal/record"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// This file lets the destinations of routes follow the corrections and rejections of their studies.
// The marks say who may have a study, also if the rule has been turned off or removed since.

// receiversCursor is the name of the cursor. No rule can have it.
const receiversCursor = "!"

// receivers is the state of follow, which one goroutine calls.
type receivers struct {
	*Service
	looked, lookedFrom uint64 // as in a follower
}

func (r *receivers) follow(ctx context.Context, rules []storedRule) error {
	cursor, err := r.get(ctx, shelfCursor, receiversCursor, "")
	if err != nil || !r.cfg.Catalog.Reached(catalog.EditionRedescribe) {
		return err
	} else if cursor.base == 0 {
		return r.start(ctx, cursor, rules)
	}
	if r.lookedFrom != cursor.base {
		r.looked, r.lookedFrom = cursor.Change, cursor.base
	}
	hasActed := false
	r.looked, _, err = job.Follow(ctx, r.cfg.Catalog.Reader, r.looked, job.Follower{
		Page: func(changes []catalog.ChangeEntry) error {
			for _, c := range changes {
				acted, err := r.handle(ctx, c)
				if hasActed = hasActed || acted; err != nil {
					return err
				}
			}
			return nil
		},
		Gap: func(uint64) error {
			hasActed = true
			return r.noteGap(ctx, rules)
		},
		Pages: pagesPerTick,
	})
	if err != nil || !hasActed && r.looked-cursor.Change < cursorLag {
		return err
	}
	cursor.Change = r.looked
	return r.cfg.Ring.Records().Apply(ctx, table.Put(cursor))
}

// noteGap gives a fault to each rule that sends studies with their patient.
func (r *receivers) noteGap(ctx context.Context, rules []storedRule) error {
	var faults []rec.Change
	for _, rule := range rules {
		fault, err := r.get(ctx, shelfFault, rule.Name, "")
		if err != nil {
			return err
		} else if rule.To != "" && rule.Profile == "" {
			fault.At, fault.Why = r.cfg.Now(), fellBehind
			faults = append(faults, table.Put(fault))
		}
	}
	r.cfg.Log.Error("routes fell behind the change feed; see osteon route list")
	if len(faults) == 0 {
		return nil
	}
	return r.cfg.Ring.Records().Apply(ctx, faults...)
}

// start stores the cursor once a rule is on. A restored ring, whose rules are off, thus ignores the
// corrections that it restores.
func (r *receivers) start(ctx context.Context, cursor record, rules []storedRule) error {
	for _, rule := range rules {
		if on, err := r.get(ctx, shelfCursor, rule.Name, ""); err != nil {
			return err
		} else if on.base != 0 {
			if cursor.Change, err = r.cfg.Catalog.LastChange(ctx); err != nil {
				return err
			}
			return r.cfg.Ring.Records().Apply(ctx, table.Put(cursor))
		}
	}
	return nil
}

// handle passes on a correction or a rejection, and removes the marks of a deleted study.
func (r *receivers) handle(ctx context.Context, c catalog.ChangeEntry) (acted bool, err error) {
	if c.Kind != catalog.ChangeCorrected && c.Kind != catalog.ChangeRejected && c.Kind != catalog.ChangeDeleted {
		return false, nil
	}
	marks, err := r.marksOf(ctx, c.StudyInstanceUID)
	if len(marks) == 0 || err != nil {
		return false, err
	}
	if !r.cfg.Ring.TryCatchUp(ctx, cluster.CatchUpTimeout) {
		return false, job.ErrNoQuorum
	}
	var removals []rec.Change
	for _, mark := range marks {
		if c.Kind == catalog.ChangeDeleted {
			if _, err := r.cfg.Catalog.Study(ctx, mark.Study); status.IsNotFound(err) {
				removals = append(removals, mark.remove())
			}
			continue
		}
		// A mark of edition 7 has no destination, so the rule's present one is the best guess.
		if rule, err := r.rule(mark.Rule); err == nil && mark.Instances == 0 && rule.Profile == "" && rule.To != "" {
			mark.To = []string{rule.To}
		}
		for _, to := range mark.To {
			if err := r.cfg.Follow(ctx, Rule{Name: mark.Rule, To: to}, c); err != nil {
				return false, err
			}
		}
	}
	if len(removals) > 0 {
		err = r.cfg.Ring.Records().Apply(ctx, removals...)
	}
	return true, err
}

// marksOf returns the marks of a study, and of the studies from which series were moved into it.
func (s *Service) marksOf(ctx context.Context, uid string) (marks []record, _ error) {
	studies, err := catalog.SourcesOf(ctx, s.cfg.Catalog.Reader, uid)
	if err != nil {
		return nil, err
	}
	for _, uid := range studies {
		found, err := table.NamingStudy(ctx, s.cfg.Ring.Records(), uid)
		if err != nil {
			return nil, err
		}
		marks = append(marks, slices.DeleteFunc(found, func(r record) bool { return r.shelf != shelfMark || r.Study != uid })...)
	}
	return marks, nil
}

// Objection says why a study that a rule has queued may no longer leave, or returns "". asQueued has
// the name, the destination and the profile of that time. A study keeps them until it has begun to
// leave. What follows then must fit the rule as it is now.
func (s *Service) Objection(ctx context.Context, asQueued Rule, study string, isBegun bool) (string, error) {
	rule, err := s.rule(asQueued.Name)
	if status.IsNotFound(err) {
		return "the route was removed", nil
	} else if err != nil {
		return "", err
	}
	why, err := s.misfit(ctx, rule.Rule, asQueued, study, isBegun)
	if why != "" || err != nil {
		return why, err
	}
	if cursor, err := s.get(ctx, shelfCursor, rule.Name, ""); err != nil || cursor.base != 0 {
		return "", err
	}
	return queue.RouteIsOff, nil // last, because a restore waives this objection alone
}

// misfit says why a study that has begun to leave does not fit its rule any more, or returns "".
func (s *Service) misfit(ctx context.Context, rule, asQueued Rule, study string, isBegun bool) (string, error) {
	switch {
	case !isBegun:
		return "", nil
	case rule.To != asQueued.To || rule.Webhook != asQueued.Webhook:
		return "the route has another receiver now", nil
	case rule.Profile != asQueued.Profile:
		return "the route has another profile now", nil
	}
	condition, err1 := compile(rule.When)
	st, err2 := s.readStudy(ctx, study)
	if err := cmp.Or(err1, err2); err != nil {
		return "", err
	}
	if st != nil {
		if holds, _ := condition.holds(st.fields); holds { // a condition that fails routes nothing
			return "", nil
		}
	}
	return "the study no longer meets the route's condition", nil
}
