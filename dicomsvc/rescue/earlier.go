package rescue

import (
	"cmp"
	"context"
	"maps"

	"osteon/dicomsvc/retrieve"
	"osteon/erasure"
	"osteon/erasure/place"
	"osteon/raft/catalog"
	"osteon/raft/vault"
)

// A rewritten pack takes minutes to reach the off-ring copy. So the copy may lack a pack of the table,
// and have its instances in the pack that it replaced.

// earlierKeys returns the keys that may open earlier forms of the lost packs.
func (r *run) earlierKeys(ctx context.Context, outside []successor, lost []place.PackID) map[place.EncodeID]vault.Key {
	if len(lost) == 0 || len(outside) == 0 {
		return nil
	}
	keys := map[place.EncodeID]vault.Key{}
	for _, s := range outside {
		if row, err := r.cfg.Catalog.Pack(ctx, s.Pack); err == nil { // the table is newer than the catalog
			if key, err := retrieve.PackKey(r.cfg.Vault, r.table.Head.Ring, row); err == nil {
				keys[row.Encode] = key
			}
		}
	}
	if r.cfg.EarlierKeys == nil {
		return keys
	}
	older, err := r.cfg.EarlierKeys(ctx, lost)
	maps.Copy(keys, older)
	if err != nil {
		r.cfg.Log.Warn("older states of the backup not read in full; they may open earlier forms of the lost packs", "err", err)
	}
	return keys
}

// rowOf returns the pack in which the catalog has a version that is not deleted, or nil.
func (r *run) rowOf(ctx context.Context, version [32]byte) *catalog.Pack {
	if r.cfg.Catalog == nil {
		return nil
	}
	rec, err := r.recordOf(ctx, version)
	if err != nil || rec.located == nil || rec.located.Pack.IsZero() {
		return nil
	}
	row, _ := r.cfg.Catalog.Pack(ctx, rec.located.Pack) // nil with an error
	return row
}

// leftIn returns how many instances of a pack are not deleted.
func (r *run) leftIn(ctx context.Context, row *catalog.Pack) (int, error) {
	packs, err := r.cfg.Catalog.StudyPacks(ctx, row.Study)
	for _, p := range packs {
		if p.ID == row.ID {
			return p.Instances - p.Dead.Versions, nil
		}
	}
	return row.Instances, err
}

// isLostAlready reports whether each instance that a pack outside the table has failed to give belongs
// to a lost pack of the table, which counts it. That pack takes over the reason.
func (r *run) isLostAlready(ctx context.Context, got result) bool {
	if got.reading == nil {
		return false
	}
	why := whyText("read from pack " + got.reading.Pack.String() + " instead: " + got.fault.Error())
	for version := range got.reading.failed {
		row := r.rowOf(ctx, version)
		if row == nil {
			return false
		}
		p := cmp.Or(r.lost[row.ID], r.lostOwner(ctx, version, row))
		if p == nil || !isLost(p) {
			return false
		}
		p.lost.Study, p.lost.Why = got.study, why
	}
	return true
}

// countOutside notes a rescued instance from a pack outside the table.
func (r *run) countOutside(ctx context.Context, study string, in *erasure.ManifestInstance) {
	var p *listed
	var left func() (int, error)
	row := r.rowOf(ctx, in.Version)
	switch {
	case row == nil:
	case r.lost[row.ID] == nil:
		p = r.lostOwner(ctx, in.Version, row)
	case isLost(r.lost[row.ID]) && len(r.lost[row.ID].read) == 0:
		p, left = r.lost[row.ID], func() (int, error) { return r.leftIn(ctx, row) }
	default: // a successor may have supplied it too
		return
	}
	if p == nil {
		r.countUnplaced(ctx, study, in, row)
		return
	}
	if r.makeUp(p.Pack, left); !isLost(p) {
		r.report.Earlier++
	}
}
