package rescue

import (
	"cmp"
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

// holdBack moves to r.heldBack the packs of each study whose first instance is missing, and returns
// the others. The first instance that a ring receives decides the study's patient, and a pack
// outside the table may have it. The packs and the studies come from sortByArrival.
func (r *run) holdBack(ctx context.Context, packs []*listed, studies map[string]*int64) []*listed {
	if r.cfg.Catalog == nil {
		return packs
	}
	missing, failure := r.missingRows(ctx, packs)
	waiting := map[*int64]string{}
	for _, row := range missing {
		if study := studies[row.Study]; study != nil && waiting[study] == "" {
			first, err := r.firstArrival(ctx, row.Study)
			if failure = cmp.Or(failure, err); first < *study {
				waiting[study] = row.Study
			}
		}
	}
	if failure != nil {
		r.cfg.Log.Warn("order of arrival not read from the catalog", "err", failure)
	}
	return slices.DeleteFunc(packs, func(p *listed) bool {
		study, held := waiting[p.studyArrival]
		if held {
			r.heldBack, r.heldOf[study], r.opened[p.Pack] = append(r.heldBack, p), append(r.heldOf[study], p), true
		}
		return held
	})
}

// promised returns the held-back packs of a study as if they had been read whole.
func (r *run) promised(study string) (packs []*listed) {
	for _, p := range r.heldOf[study] {
		packs = append(packs, &listed{read: []*reading{{PackEntry: p.PackEntry}}})
	}
	return packs
}

// missingRows returns the packs in which the catalog has the instances of the table's missing
// packs.
func (r *run) missingRows(ctx context.Context, packs []*listed) (rows []*catalog.Pack, _ error) {
	var unknown []*listed
	for _, p := range packs {
		if p.arrival != math.MaxInt64 {
			continue
		}
		if row, err := r.cfg.Catalog.Pack(ctx, p.Pack); err == nil {
			rows = append(rows, row)
		} else if r.gap.has(p) {
			unknown = append(unknown, p)
		}
	}
	earlier, err := r.replacedBy(ctx, unknown)
	return append(rows, earlier...), err
}

// firstArrival returns when the catalog's first instance of a study arrived, in Unix ms.
func (r *run) firstArrival(ctx context.Context, study string) (int64, error) {
	first := int64(math.MaxInt64)
	for l, err := range r.cfg.Catalog.Versions(ctx, study, "") {
		if err != nil {
			return first, err
		}
		first = min(first, l.Instance.ReceivedAt.UnixMilli())
	}
	return first, nil
}

// rowOf returns the pack in which the catalog has a version, or nil.
func (r *run) rowOf(ctx context.Context, version [32]byte) *catalog.Pack {
	l, err := r.cfg.Catalog.Find(ctx, version)
	if err != nil || l.Pack.IsZero() {
		return nil
	}
	row, _ := r.cfg.Catalog.Pack(ctx, l.Pack) // nil with an error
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
// to a lost pack of the table, which counts it.
func (r *run) isLostAlready(ctx context.Context, from *reading) bool {
	if from == nil {
		return false
	}
	for version := range from.failed {
		row := r.rowOf(ctx, version)
		if row == nil {
			return false
		}
		if p := cmp.Or(r.lost[row.ID], r.lostOwner(ctx, version, row)); p == nil || !isLost(p) {
			return false
		}
	}
	return true
}

// countOutside notes a rescued instance from a pack outside the table.
func (r *run) countOutside(ctx context.Context, in *erasure.ManifestInstance) {
	var p *listed
	var left func() (int, error)
	switch row := r.rowOf(ctx, in.Version); {
	case row == nil:
	case r.lost[row.ID] == nil:
		p = r.lostOwner(ctx, in.Version, row)
	case isLost(r.lost[row.ID]) && len(r.lost[row.ID].read) == 0:
		p, left = r.lost[row.ID], func() (int, error) { return r.leftIn(ctx, row) }
	default: // a successor may have supplied it too
		return
	}
	if p == nil {
		r.countUnsealed(in)
		return
	}
	if r.makeUp(p.Pack, left); !isLost(p) {
		r.report.Earlier++
	}
}
