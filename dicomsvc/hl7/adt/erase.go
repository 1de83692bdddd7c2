package adt

import (
	"context"

	"osteon/dicomsvc/identity"
	rec "osteon/dicomsvc/internal/record"
	"osteon/raft/catalog"
)

// Erasable returns the records of what ADT messages said of the erased patients.
func (s *Service) Erasable(ctx context.Context, erased identity.Erased) (removals []catalog.PutWork, err error) {
	return table.Erasable(ctx, s.cfg.Ring.Records(), rec.Erased(erased))
}
