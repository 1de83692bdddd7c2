package share

import (
	"context"

	"osteon/dicomsvc/identity"
	"osteon/dicomsvc/internal/job"
	rec "osteon/dicomsvc/internal/record"
	"osteon/raft/catalog"
)

// Run empties the caches regularly, until ctx ends. The archive removes the links that ended KeptFor ago.
func (s *Service) Run(ctx context.Context) {
	s.ring.Run(ctx, job.Job{Name: "empty the caches of shared links", Every: sweepEvery, Step: func(context.Context) error {
		s.entries.clear()
		s.originals.clear()
		s.contents.clear()
		return nil
	}})
}

// Erasable implements identity.Holder. A link to an erased study is removed whole, because its note
// may name the patient.
func (s *Service) Erasable(ctx context.Context, erased identity.Erased) ([]catalog.PutWork, error) {
	return links.Erasable(ctx, s.ring.Records(), rec.Erased(erased))
}
