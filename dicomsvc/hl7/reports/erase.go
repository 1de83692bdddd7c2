package reports

import (
	"context"
	"slices"
	"strings"

	"osteon/dicomsvc/identity"
	"osteon/raft/catalog"
)

// Erasable returns the records of the waiting reports that name an erased patient or study. The
// heads come last.
func (s *Service) Erasable(ctx context.Context, erased identity.Erased) ([]catalog.PutWork, error) {
	var heads []catalog.PutWork
	others := map[string][]catalog.PutWork{} // by the ID of their report
	for w, err := range s.cfg.Catalog.WorkBetween(ctx, catalog.WorkReport, "", "") {
		if err != nil {
			return nil, err
		}
		if id, _, found := strings.Cut(w.Key, "/"); found {
			others[id] = append(others[id], w.Removal())
			continue
		}
		h, err := decodeHead(w.Body)
		if err != nil {
			return nil, err
		}
		if erased.Studies[h.StudyUID] || slices.ContainsFunc(h.Patients, func(k catalog.PatientKey) bool { return erased.Covers(k, h.Received) }) {
			heads = append(heads, w.Removal())
		}
	}
	var removals []catalog.PutWork
	for _, h := range heads {
		removals = append(removals, others[h.Key]...)
	}
	return append(removals, heads...), nil
}
