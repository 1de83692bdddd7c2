package query

import (
	"context"

	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/verdict"
)

// A Panel is Judge for the many studies of one answer. It asks the other nodes about the first study,
// then once about all studies, and then only about those that they have yet to hand in. It is not
// safe for concurrent use.
type Panel struct {
	service *Service
	isUsed  bool
	hearing *cluster.Hearing
}

// NewPanel returns a Panel for one answer.
func NewPanel(s *Service) *Panel { return &Panel{service: s} }

// Judge returns the verdict on a study. It checks no permission.
func (p *Panel) Judge(ctx context.Context, study string) (verdict.Verdict, error) {
	s := p.service
	if !p.isUsed {
		p.isUsed = true
		return s.Judge(ctx, study)
	}
	if p.hearing == nil {
		p.hearing = new(s.cfg.Ring.Hear(ctx, "", false))
	}
	h := *p.hearing
	if _, isWaiting := h.Waiting[study]; isWaiting {
		return s.Judge(ctx, study)
	}
	h.Lacks = h.Lacks && s.isRecent(ctx, study) // the hearing does not say of which study
	v, err := s.judgeHeard(ctx, study, h)
	if err == nil {
		v.Uncopied, err = s.isUncopied(ctx, study)
	}
	return v, err
}
