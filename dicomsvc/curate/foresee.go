package curate

import (
	"context"
	"errors"
	"slices"

	"osteon/dicomsvc/access"
	"osteon/raft/catalog"
)

// This file previews the consequences of an answer and of an undo.

// AnswerConsequences returns what an answer to a question may touch. It returns nil if no answer can
// change a study. The principal needs access.Curate.
func (s *Service) AnswerConsequences(ctx context.Context, p catalog.Principal, item catalog.QCItem) (*Consequences, error) {
	if err := s.authorizeQuestion(ctx, p, item); err != nil || item.Kind == catalog.QCErased {
		return nil, err
	}
	d := Decision{Correction: catalog.Correction{Kind: catalog.MoveStudy, Study: item.StudyInstanceUID}, Alike: item.Kind == catalog.QCIdentity}
	if err := (mover{s}).addAlike(ctx, p, &d); err != nil {
		return nil, err
	}
	if item.ServedStudy != "" && item.ServedStudy != d.Study {
		d.others = []string{item.ServedStudy}
	}
	return s.touchedWithin(ctx, p, append([]string{d.Study}, d.others...))
}

// UndoConsequences returns what undoing a correction may touch. Errors: ErrDenied, ErrNotFound,
// and ErrConflict if the undo would change nothing.
func (s *Service) UndoConsequences(ctx context.Context, p catalog.Principal, number uint64) (*Consequences, error) {
	made, err := numbered(number, Chronicle{Service: s, Who: p}.Each(ctx, Selection{}, onlyNumber(number)))
	if err != nil {
		return nil, err
	}
	studies, _, err1 := s.changedBy(ctx, &made.Correction)
	together, err2 := mover{s}.madeWith(ctx, made)
	if err := errors.Join(err1, err2); err != nil {
		return nil, err
	}
	if err := refuseIdleUndo(ctx, s, together, nil); err != nil {
		return nil, err
	}
	for _, other := range together[1:] {
		if other.Study != "" && !slices.Contains(studies, other.Study) {
			studies = append(studies, other.Study)
		}
	}
	return s.touchedWithin(ctx, p, studies)
}

// touchedWithin returns the consequences for those studies that p may curate.
func (s *Service) touchedWithin(ctx context.Context, p catalog.Principal, studies []string) (*Consequences, error) {
	reach := s.cfg.Finder.Reach(p, access.Curate)
	studies, err1 := keepWithin(studies, func(uid string) error { return requireStudies(ctx, reach, uid) })
	grants, err2 := s.cfg.Ring.Records().Grants(ctx, studies)
	requests, err3 := s.erasuresOf(ctx, studies)
	return &Consequences{Studies: studies, Grants: append(grants, requests...)}, errors.Join(err1, err2, err3)
}
