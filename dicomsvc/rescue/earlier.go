package rescue

import (
	"context"
	"maps"
	"math"
	"slices"

	"osteon/dicomsvc/retrieve"
	"osteon/erasure"
	"osteon/erasure/place"
	"osteon/raft/catalog"
	"osteon/raft/vault"
)

// A rewritten pack takes minutes to reach the off-ring copy. So the copy may lack a pack of the table,
// and have its instances in the pack that it replaced.

// earlierKeys returns the keys that may open earlier forms of the lost packs.
func (r *run) earlierKeys(ctx context.Context, outside []successor) map[place.EncodeID]vault.Key {
	var lost []place.PackID
	for id, p := range r.lost {
		if isLost(p) {
			lost = append(lost, id)
		}
	}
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

// holdBack moves to r.heldBack the packs of each study whose first pack is missing, and returns the
// others. The first instance that a ring receives decides the study's patient, and a pack outside the
// table may have it. The packs come from sortByArrival.
func (r *run) holdBack(ctx context.Context, packs []*listed) []*listed {
	if r.cfg.Catalog == nil {
		return packs
	}
	later := map[place.PackID]bool{}
	for _, p := range packs {
		if p.arrival != math.MaxInt64 {
			continue
		}
		for _, id := range r.laterPacks(ctx, p.Pack) {
			later[id] = true
		}
	}
	return slices.DeleteFunc(packs, func(p *listed) bool {
		held := later[p.Pack] && p.arrival != math.MaxInt64
		if held {
			r.heldBack, r.opened[p.Pack] = append(r.heldBack, p), true
		}
		return held
	})
}

// laterPacks returns the other packs of a study, if this one has its first instance.
func (r *run) laterPacks(ctx context.Context, id place.PackID) (others []place.PackID) {
	row, err := r.cfg.Catalog.Pack(ctx, id)
	if err != nil {
		return nil // the catalog is older than the table
	}
	var first catalog.Located
	for l, err := range r.cfg.Catalog.Versions(ctx, row.Study, "") {
		if err != nil {
			r.cfg.Log.Warn("order of arrival not read from the catalog", "pack", id, "err", err)
			return nil
		}
		if first.Instance.ReceivedAt.IsZero() || l.Instance.ReceivedAt.Before(first.Instance.ReceivedAt) {
			first = l
		}
		if l.Pack != id && !slices.Contains(others, l.Pack) {
			others = append(others, l.Pack)
		}
	}
	if first.Pack != id {
		return nil
	}
	return others
}

// isLostAlready reports whether each instance that a pack outside the table has failed to give belongs
// to a lost pack of the table, which counts it.
func (r *run) isLostAlready(ctx context.Context, from *reading) bool {
	if from == nil {
		return false
	}
	for version := range from.failed {
		l, err := r.cfg.Catalog.Find(ctx, version)
		if p := r.lost[l.Pack]; err != nil || p == nil || !isLost(p) {
			return false
		}
	}
	return true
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
