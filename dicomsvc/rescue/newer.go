package rescue

import (
	"context"
	"errors"
	"slices"

	"osteon/dicomsvc/retrieve"
	"osteon/erasure"
	"osteon/erasure/place"
	"osteon/raft/catalog"
	"osteon/raft/vault"
)

// An outsider is a pack outside the table whose key was found.
type outsider struct {
	listed
	study     string
	ancestors []*listed
}

// newer rescues the wanted packs outside the table whose keys follow from Config.Vault, or come
// from earlierKeys. Its error ends the rescue.
func (r *run) newer(ctx context.Context, outside []successor, wanted func(*outsider) bool) error {
	if r.cfg.Vault == nil || r.cfg.Catalog == nil {
		return nil
	}
	var packs []*listed
	replaced, found := map[place.EncodeID]bool{}, map[*listed]*outsider{}
	earlier := r.earlierKeys(ctx, outside)
	for _, s := range outside {
		if p := (&outsider{listed: listed{PackEntry: s.PackEntry}, ancestors: s.ancestors}); r.derive(ctx, p, earlier) {
			for _, link := range s.lineage {
				replaced[link.From] = true // it may hold what was deleted after the backup
			}
			packs, found[&p.listed] = append(packs, &p.listed), p
		}
	}
	packs = slices.DeleteFunc(packs, func(p *listed) bool { return replaced[p.Encode] || r.opened[p.Pack] })
	r.sortByArrival(ctx, packs)
	r.gap.noteLost()
	for _, p := range packs {
		o := found[p]
		if !wanted(o) {
			continue
		}
		want := selection{done: r.supplied(ctx, slices.Concat(o.ancestors, r.gap.byStudy[o.study], r.promised(o.study))), newer: r.taken}
		before := r.report.UnsealedRescued
		got, err := r.read(ctx, p.PackEntry, want)
		if err != nil {
			return err
		}
		lost := got.fault != nil && !r.isLostAlready(ctx, got.reading)
		if lost {
			r.lose(p, got)
		}
		if r.report.UnsealedRescued > before || lost {
			r.report.Packs++
			r.report.NewerPacks++
		}
	}
	return ctx.Err()
}

// derive looks for the key of a pack.
func (r *run) derive(ctx context.Context, p *outsider, earlier map[place.EncodeID]vault.Key) (found bool) {
	keys := r.cfg.Vault.DerivedKeys(retrieve.PackKeyAAD(r.table.Head.Ring, p.Pack, p.Encode))
	if key, ok := earlier[p.Encode]; ok {
		keys = slices.Insert(keys, 0, key)
	}
	for _, p.Key = range keys {
		if m, err := r.manifest(ctx, p.PackEntry); err == nil {
			p.Versions, p.study = len(m.Instances), m.StudyInstanceUID
			return true
		}
	}
	return false
}

// isNew reports whether an instance of a pack outside the table is neither deleted nor in a pack that
// was read. Such a pack may also be one that the ring had given up.
func (r *run) isNew(ctx context.Context, pack place.PackID, study string, in *erasure.ManifestInstance) (bool, error) {
	cat := r.cfg.Catalog
	deleted, err := cat.DeletedAt(ctx, in.Version)
	lives, gone := r.table.Gone[in.Version]
	if err != nil || gone && deleted.IsZero() || !deleted.IsZero() && !in.Provenance.At.After(deleted) {
		return false, err
	}
	l, err := cat.Find(ctx, in.Version)
	if errors.Is(err, catalog.ErrNotFound) {
		erased, err := cat.Erased(ctx, study, in.SeriesInstanceUID, in.SOPInstanceUID)
		return !erased && err == nil, err
	}
	if gone && lives.IsZero() {
		if row := r.rowOf(ctx, in.Version); row != nil && r.leftInGap(row) { // deleted again after the catalog's state
			return in.Provenance.At.After(r.report.Made), nil
		}
	}
	return err == nil && l.State != catalog.VersionLimbo && (l.Pack == pack || !r.opened[l.Pack]), err
}

// countUnsealed notes a rescued instance that no pack of the table has.
func (r *run) countUnsealed(in *erasure.ManifestInstance) {
	r.report.UnsealedRescued++
	if in.Provenance.At.After(r.report.Made) {
		r.report.Unsealed++
	}
	r.report.Unsealed = max(r.report.Unsealed, r.report.UnsealedRescued)
}
