package identity

import (
	"context"

	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// A Survey answers Questioned for the studies of one request. It compares the studies of a patient
// only once, so a long timeline does not take quadratic time. It is not safe for concurrent use.
type Survey struct {
	service  *Service
	verdicts map[string]Verdict // by study
}

// Survey returns a new Survey.
func (s *Service) Survey() *Survey { return &Survey{s, map[string]Verdict{}} }

// Questioned is Service.Questioned.
func (s *Survey) Questioned(ctx context.Context, r *catalog.Reader, study string) (_ bool, err error) {
	v, known := s.verdicts[study]
	if !known {
		list, err := s.service.verdicts(ctx, r, study)
		if status.IsNotFound(err) {
			return false, nil
		} else if err != nil {
			return false, err
		}
		for _, v := range list {
			s.verdicts[v.Claim.Doubt.Study] = v
		}
		v = list[0]
	} else if v.Kind == 0 && !catalog.PlaceholderID(v.Claim.Patient.ID) { // it may not have been compared with its order
		err = s.service.judgeByOrder(ctx, r, &v)
	}
	if v.Kind != v.Claim.Doubt.Kind {
		s.service.checker.noticed.Store(study, true)
	}
	if v.Kind != 0 || v.Claim.Doubt.Kind != 0 || err != nil {
		return v.Kind != 0 || v.Claim.Doubt.Kind != 0, err
	}
	_, isOtherPerson, err := catalog.Resent(ctx, s.service.cfg.Catalog, study)
	return isOtherPerson, err
}
