package query

import (
	"context"
	"maps"
	"slices"

	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/verdict"
	"osteon/raft/catalog"
)

// This file lists all studies for a caller who keeps a copy of the archive. It ignores the limits of
// a role, so a door must refuse a limited caller. The door also audits the answer.

const (
	// uncopiedMax bounds Position.Uncopied.
	uncopiedMax = 1000
	// editionWholeFeed is the first edition whose change feed has every answer about a version.
	editionWholeFeed = 8
)

// A Position is a place in the change feed of one ring.
type Position struct {
	// Ring tells this ring from others. A restore keeps it.
	Ring   string `json:"ring"`
	Change uint64 `json:"change"`
	// IsCurrent is set if the node has applied all that the ring had decided.
	IsCurrent bool `json:"is_current"`
	// InDoubt is set if nodes that do not answer may hold studies that this node does not know.
	InDoubt bool `json:"in_doubt"`
	// Uncopied is at least how many studies a migration has yet to copy.
	Uncopied int `json:"uncopied"`
}

// Position returns where this node's change feed is. Errors: ErrDenied.
func (s *Service) Position(ctx context.Context, p catalog.Principal) (at Position, err error) {
	h := s.cfg.Ring.Hear(ctx, "", true)
	waiting := s.hear(ctx, slices.Sorted(maps.Keys(h.Waiting)))
	at.InDoubt = len(h.Unheard) > 0 || h.Lacks || h.Trails || slices.ContainsFunc(waiting, func(h cluster.Hearing) bool { return h.Lacks })
	at.Ring, at.IsCurrent = s.cfg.Catalog.RingTag(), s.cfg.Ring.TryCatchUp(ctx, cluster.CatchUpTimeout)
	if at.Change, err = s.LastChange(ctx, p); err != nil {
		return Position{}, err
	}
	if !s.cfg.Catalog.Reached(editionWholeFeed) {
		at.Change = 0 // so the next run compares every study
	}
	absent, _, err := s.Absent(ctx, p, catalog.Query{Level: catalog.LevelStudy}, uncopiedMax)
	at.Uncopied = len(absent)
	return at, err
}

// A Counted study is one line of a Census.
type Counted struct {
	Study string
	// Changed is false only if the change feed knows that nothing has happened to the study.
	Changed bool
	// InQuestion is set if the study, or a part of it, may be another person's.
	InQuestion bool
	Shared     catalog.SharedID
	Verdict    verdict.Verdict
}

// Census returns the studies whose UIDs follow after, hidden ones included, and says which have
// changed since a number of the change feed. A list of fewer than most studies is the last.
func (s *Service) Census(ctx context.Context, after string, most int, since uint64) ([]Counted, error) {
	waiting, _, err := s.finder.backlog.StudiesSince(0) // first, because a study moves from here to the catalog
	if err != nil {
		return nil, err
	}
	uids, err := s.cfg.Catalog.StudiesAfter(ctx, after, most)
	if err != nil {
		return nil, err
	}
	for uid := range waiting {
		if uid > after {
			uids = append(uids, uid)
		}
	}
	slices.Sort(uids)
	uids = slices.Compact(uids)
	uids = uids[:min(len(uids), most)]
	verdicts, err := s.JudgeEach(ctx, uids)
	if err != nil {
		return nil, err
	}
	list := make([]Counted, len(uids))
	for i := range list {
		c := &list[i]
		c.Study, c.Verdict = uids[i], verdicts[i]
		if c.Changed = waiting[c.Study]; !c.Changed {
			if c.Changed, err = catalog.ChangedSince(ctx, s.cfg.Catalog.Reader, c.Study, since); err != nil {
				return nil, err
			}
		}
		if c.Shared, err = s.SharedID(ctx, c.Study); err != nil {
			return nil, err
		}
		whole, part, err := s.Questioned(ctx, c.Study)
		if err != nil {
			return nil, err
		}
		c.InQuestion = whole || part
	}
	return list, nil
}

// JudgeEach returns the verdicts on many studies, apart from what a migration owes. It asks the other
// nodes once for all of them, and again for each recent one. It checks no permission.
func (s *Service) JudgeEach(ctx context.Context, studies []string) (verdicts []verdict.Verdict, err error) {
	common, own := s.cfg.Ring.Hear(ctx, "", false), map[string]cluster.Hearing{}
	recent := slices.DeleteFunc(slices.Clone(studies), func(study string) bool { return !s.isRecent(ctx, study) })
	for i, h := range s.hear(ctx, recent) {
		own[recent[i]] = h
	}
	verdicts = make([]verdict.Verdict, len(studies))
	for i, study := range studies {
		h, isRecent := own[study]
		if !isRecent {
			h = common
		}
		if verdicts[i], err = s.judgeHeard(ctx, study, h); err != nil {
			return nil, err
		}
	}
	return verdicts, context.Cause(ctx)
}

// SharedID returns who else has the Patient ID of a study. It checks no permission.
func (s *Service) SharedID(ctx context.Context, study string) (catalog.SharedID, error) {
	r, done, err := s.finder.backlog.ReaderOf(ctx, backlog.OutlineOf(study))
	if err != nil {
		return catalog.SharedID{}, err
	}
	defer done()
	return catalog.SharedIDOf(ctx, r, study)
}
