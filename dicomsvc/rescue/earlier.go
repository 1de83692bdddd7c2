package rescue

import (
	"context"
	"time"

	"osteon/erasure"
	"osteon/erasure/place"
	"osteon/raft/vault"
)

// A rewritten pack takes minutes to reach the off-ring copy. So the copy may lack a pack of the table,
// and have its instances in the pack that it replaced.

// beforeSeal covers the difference between ring time and the clock of the node that wrote the backup.
const beforeSeal = time.Minute

// earlierKeys returns the keys that the backup has had for packs outside the table, if a pack is lost.
func (r *run) earlierKeys(ctx context.Context, outside []successor) map[place.EncodeID]vault.Key {
	since, anyLost := r.table.Head.Made, false
	for id, p := range r.lost {
		anyLost = anyLost || isLost(p)
		if row, err := r.cfg.Catalog.Pack(ctx, id); err == nil && isLost(p) && row.SealedAt.Before(since) {
			since = row.SealedAt
		}
	}
	if !anyLost || len(outside) == 0 || r.cfg.EarlierKeys == nil {
		return nil
	}
	wanted := map[place.EncodeID]bool{}
	for _, s := range outside {
		wanted[s.Encode] = true
	}
	keys, err := r.cfg.EarlierKeys(ctx, since.Add(-beforeSeal), wanted)
	if err != nil {
		r.cfg.Log.Warn("older states of the backup not read in full; they may open earlier forms of the lost packs", "err", err)
	}
	return keys
}

// countOutside notes a rescued instance from a pack outside the table.
func (r *run) countOutside(ctx context.Context, in *erasure.ManifestInstance) {
	l, err := r.cfg.Catalog.Find(ctx, in.Version)
	p := r.lost[l.Pack]
	if err != nil || p == nil {
		r.countUnsealed(in)
		return
	}
	if !isLost(p) || len(p.read) > 0 { // a successor may have supplied it too
		return
	}
	r.makeUp(l.Pack, func() (int, error) {
		packs, err := r.cfg.Catalog.StudyPacks(ctx, l.Instance.StudyInstanceUID)
		for _, row := range packs {
			if row.ID == l.Pack {
				return row.Instances - row.Dead.Versions, nil
			}
		}
		return p.Versions, err
	})
	if !isLost(p) {
		r.report.Earlier++
	}
}
