package rescue

import (
	"context"
	"slices"

	"osteon/raft/catalog"
)

// The key table may be newer than the catalog. If a pack was rewritten in between, the catalog has only
// the earlier pack and the table only its successor, and nothing links the two.
//
// Counting still works. An instance that the catalog has in a pack, and that the table does not list as
// deleted, is in some pack of the table. If no pack that was read has it, a lost one does.

// A gap holds the packs of the table that were sealed after the state of the catalog.
type gap struct {
	packs  []*listed
	byName map[uint32][]*listed // by filing.name
}

func (g *gap) has(p *listed) bool { return len(g.packs) > 0 && p.Number >= g.packs[0].Number }

// findGap fills r.gap from all packs, in the order of the table.
func (r *run) findGap(ctx context.Context, packs []*listed) {
	if r.cfg.Catalog == nil {
		return
	}
	last, err := r.cfg.Catalog.LastPack(ctx)
	if err != nil {
		r.cfg.Log.Warn("number of the last pack not read from the catalog; rescued instances may be counted as lost", "err", err)
		return
	}
	r.gap.byName = map[uint32][]*listed{}
	for _, p := range packs {
		if p.Number > last {
			r.gap.packs = append(r.gap.packs, p)
			r.gap.byName[p.filed.name] = append(r.gap.byName[p.filed.name], p)
		}
	}
}

// suppliedByGap returns the versions that the packs of the gap have supplied, or will once they are no
// longer held back.
func (r *run) suppliedByGap(ctx context.Context) map[[32]byte]bool {
	packs := slices.Clone(r.gap.packs)
	for _, p := range r.heldBack {
		if r.gap.has(p) {
			packs = append(packs, &listed{read: []*reading{{PackEntry: p.PackEntry}}})
		}
	}
	return r.supplied(ctx, packs)
}

// mayHaveHeir reports whether a pack of the catalog left the ring before the table was written.
func (r *run) mayHaveHeir(row *catalog.Pack) bool {
	return len(r.gap.packs) > 0 && r.listed[row.Encode] == nil && !row.SealedAt.After(r.report.Made)
}

// heir returns the lost pack of the gap that has taken over a version from a pack of the catalog, or nil.
// Among the unread packs of one patient name it takes the closest in size. A wrong choice leaves the
// sum of the lost instances right.
func (r *run) heir(ctx context.Context, version [32]byte, row *catalog.Pack) (best *listed) {
	if !r.mayHaveHeir(row) || r.unsure {
		return nil
	}
	name, err := nameSum(ctx, r.cfg.Catalog, row.Study)
	if err != nil {
		return nil
	}
	size, _ := r.leftIn(ctx, row) // with an error, it counts the deleted instances too
	distance := func(p *listed) int { return max(p.Versions-size, size-p.Versions) }
	for _, p := range r.gap.byName[name] {
		switch {
		case !isLost(p):
		case slices.ContainsFunc(p.read, func(from *reading) bool { return from.failed[version] }):
			return p
		case len(p.read) == 0 && (best == nil || distance(p) < distance(best)):
			best = p
		}
	}
	return best
}

// forerunners returns the packs of the catalog that these packs of the gap may have replaced.
func (r *run) forerunners(ctx context.Context, packs []*listed) (rows []*catalog.Pack, _ error) {
	if len(packs) == 0 {
		return nil, nil
	}
	names := map[uint32]bool{}
	for _, p := range packs {
		names[p.filed.name] = true
	}
	for row, err := range r.cfg.Catalog.AllPacks(ctx) {
		if err != nil {
			return rows, err
		}
		if !r.mayHaveHeir(row) {
			continue
		}
		if name, err := nameSum(ctx, r.cfg.Catalog, row.Study); err != nil || names[name] {
			rows = append(rows, row)
		}
	}
	return rows, nil
}
