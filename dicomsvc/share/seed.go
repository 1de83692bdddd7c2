package share

import (
	"context"
	"io"
	"time"

	"osteon/dicomsvc/cluster"
	"osteon/raft/catalog"
)

// Seed stores a link of the ring itself, and discards its secret. It bypasses the guard, so it is
// only for a part of a catalog.Bulk.
func Seed(ctx context.Context, permit catalog.Permit, ring *cluster.View, q Request,
	created time.Time, random io.Reader) error {
	if err := permit.Check(); err != nil {
		return err
	}
	r, err := q.record(created)
	if err != nil {
		return err
	}
	r.Creator, r.CreatorKind, r.Holders = "bench", catalog.PrincipalSystem, map[string]catalog.Holder{}
	for _, uid := range r.Studies {
		if r.Holders[uid], err = ring.Records().Reader().Holder(ctx, uid); err != nil {
			return err
		}
	}
	if _, _, err := r.draw(random); err != nil {
		return err
	}
	return ring.Records().Commit(ctx, ring.AsSystem(), links.Put(r))
}
