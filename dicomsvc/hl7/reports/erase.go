package reports

import (
	"context"

	"osteon/dicomsvc/identity"
	rec "osteon/dicomsvc/internal/record"
	"osteon/raft/catalog"
)

// Erasable returns the records of the waiting reports that name an erased patient or study. Each
// head follows its other records.
func (s *Service) Erasable(ctx context.Context, erased identity.Erased) ([]catalog.PutWork, error) {
	return heads.Erasable(ctx, s.cfg.Ring.Records(), rec.Erased(erased))
}
