package adt

import (
	"context"
	"errors"

	"osteon/dicomsvc/identity"
	"osteon/raft/catalog"
)

// Erasable returns the records of what ADT messages said of the erased patients.
func (s *Service) Erasable(ctx context.Context, erased identity.Erased) (removals []catalog.PutWork, err error) {
	for patient := range erased.Patients {
		w, err := s.cfg.Catalog.Work(ctx, catalog.WorkIdentity, keyOf(patient))
		if err == nil {
			removals = append(removals, w.Removal())
		} else if !errors.Is(err, catalog.ErrNotFound) {
			return nil, err
		}
	}
	return removals, nil
}
