package rescue

import (
	"context"
	"slices"

	"osteon/erasure"
	"osteon/erasure/place"
	"osteon/raft/catalog"
)

// The key table may be newer than the catalog. If a pack was rewritten in between, the catalog has
// only the earlier pack and the table only its successor. The studyTag links the two.
//
// Counting still works. An instance that the catalog has in a pack, and that the table does not
// list as deleted, is in some pack of the table. If no pack that was read has it, a lost one does.

// A gap holds the packs of the table that were sealed after the state of the catalog.
type gap struct {
	packs   []*listed
	byStudy map[string][]*listed // those whose manifests, or those of their successors, were read
	lost    map[uint64][]*listed // by studyTag
	// unplaced holds the studyTag of each rescued instance that may belong to a lost pack.
	unplaced map[uint64]bool
	// lastRow and lastOwner are the last result of lostOwner that holds for a whole pack.
	lastRow   place.PackID
	lastOwner *listed
}

func (g *gap) has(p *listed) bool { return len(g.packs) > 0 && p.Number >= g.packs[0].Number }

// noteStudy records that a pack of the table has supplied instances of a study.
func (g *gap) noteStudy(p *listed, study string) {
	if g.has(p) {
		g.byStudy[study] = append(g.byStudy[study], p)
	}
}

// noteLost fills g.lost.
func (g *gap) noteLost(lost []*listed) {
	g.lost, g.lastOwner = map[uint64][]*listed{}, nil
	for _, p := range lost {
		if g.has(p) {
			g.lost[p.filed.study] = append(g.lost[p.filed.study], p)
		}
	}
}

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
	r.gap.byStudy, r.gap.unplaced = map[string][]*listed{}, map[uint64]bool{}
	for _, p := range packs {
		if p.Number > last {
			r.gap.packs = append(r.gap.packs, p)
		}
	}
}

// leftInGap reports whether there is a gap, and a pack of the catalog left the ring during it.
func (r *run) leftInGap(row *catalog.Pack) bool {
	return len(r.gap.packs) > 0 && r.listed[row.Encode] == nil && !row.SealedAt.After(r.report.Made)
}

// lostOwner returns the lost pack of the gap that has taken over a version from a pack of the
// catalog, or nil. If no manifest tells, it takes the pack of the same study that is closest in
// size. A wrong choice leaves the number of the study's lost instances right.
func (r *run) lostOwner(ctx context.Context, version [32]byte, row *catalog.Pack) (best *listed) {
	if lives, gone := r.table.Gone[version]; row == nil || gone && lives.IsZero() || !r.leftInGap(row) || r.unsure {
		return nil
	}
	for _, p := range r.gap.byStudy[row.Study] {
		if isLost(p) && slices.ContainsFunc(p.read, func(from *reading) bool { return from.failed[version] }) {
			return p
		}
	}
	if p := r.gap.lastOwner; p != nil && r.gap.lastRow == row.ID && isLost(p) {
		return p
	}
	size, _ := r.leftIn(ctx, row) // with an error, it counts the deleted instances too
	distance := func(p *listed) int { return max(p.Versions-size, size-p.Versions) }
	for _, p := range r.gap.lost[studyTag(row.Study)] {
		if isLost(p) && len(p.read) == 0 && (best == nil || distance(p) < distance(best)) {
			best = p
		}
	}
	r.gap.lastRow, r.gap.lastOwner = row.ID, best
	return best
}

// unconfirmed reports whether the missing instances of a lost pack may have come from other sources.
func (r *run) unconfirmed(p *listed) bool {
	if g := &r.gap; !g.has(p) || !g.unplaced[p.filed.study] && (p.filed.study != 0 || len(g.unplaced) == 0) {
		return false
	}
	for _, from := range p.read {
		for version := range from.failed {
			if !r.taken[version] && !r.given[version] {
				return false
			}
		}
	}
	return true
}

// countUnplaced notes a rescued instance that no lost pack is known to have. row may be nil.
func (r *run) countUnplaced(ctx context.Context, study string, in *erasure.ManifestInstance, row *catalog.Pack) {
	if len(r.gap.packs) > 0 && !in.Provenance.At.After(r.report.Made) {
		r.gap.unplaced[studyTag(study)] = true
	}
	if row == nil || !r.leftInGap(row) { // else it was sealed
		r.countUnsealed(ctx, in)
	}
}
