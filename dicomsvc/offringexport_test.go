package dicomsvc

import (
	"context"

	"osteon/erasure/place"
)

// CheckCopyAsAnother checks the off-ring copy once, as a node that holds none of its shards.
func (a *Archive) CheckCopyAsAnother(ctx context.Context) (CopyStatus, error) {
	other := &Archive{cfg: a.cfg, catalog: a.catalog}
	other.cfg.Self, other.cfg.Local = place.NodeID{1}, nil
	other.copies.init(other)
	err := other.copies.checker.checkDue(ctx)
	return other.copies.status, err
}
