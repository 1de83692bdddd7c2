package adt

import (
	"context"

	"osteon/dicomsvc/hl7/inbox"
	"osteon/raft/catalog"
)

// Seed stores the patient record of an update whose values the patient's studies already have. It
// compares no study and saves no position in the feed, so it is only for a part of a catalog.Bulk.
func Seed(ctx context.Context, permit catalog.Permit, s *Service, r inbox.Received) error {
	if err := permit.Check(); err != nil {
		return err
	}
	act, subjects, err := read(r)
	if act != update || err != nil {
		return err
	}
	j, p := &job{Service: s, Received: r}, subjects[0].Patient
	_, err = j.state(ctx, p.IDs[0], p, j.origin())
	return err
}
