package rescue

import (
	"cmp"
	"context"
	"slices"

	"osteon/dicomsvc/retrieve"
	"osteon/erasure"
	"osteon/erasure/place"
	"osteon/raft/vault"
)

// An outsider is a pack outside the table whose key was found.
type outsider struct {
	listed
	study     string
	arrival   int64 // of its first instance, in Unix ms
	ancestors []*listed
}

// newer rescues what the remaining packs outside the table add. Its error ends the rescue.
func (r *run) newer(ctx context.Context) error {
	for _, o := range r.outsiders(ctx, r.stillLost()) {
		if err := r.outsider(ctx, o); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// outsiders returns the unread packs outside the table whose keys follow from Config.Vault, or come
// from earlierKeys. The oldest is first. A second call searches only if further packs are lost.
func (r *run) outsiders(ctx context.Context, lost []*listed) []*outsider {
	if r.cfg.Vault == nil || r.cfg.Catalog == nil {
		return nil
	}
	r.gap.noteLost(lost)
	out := &r.outside
	if out.keyed == nil || slices.ContainsFunc(lost, func(p *listed) bool { return !p.sought }) {
		var ids []place.PackID
		for _, p := range lost {
			ids, p.sought = append(ids, p.Pack), true
		}
		earlier, replaced := r.earlierKeys(ctx, out.packs, ids), map[place.EncodeID]bool{}
		out.keyed = []*outsider{}
		for _, s := range out.packs {
			if o := (&outsider{listed: listed{PackEntry: s.PackEntry}, ancestors: s.ancestors}); r.derive(ctx, o, earlier) {
				for _, link := range s.lineage {
					replaced[link.From] = true // it may hold what was deleted after the backup
				}
				out.keyed = append(out.keyed, o)
			}
		}
		out.keyed = slices.DeleteFunc(out.keyed, func(o *outsider) bool { return replaced[o.Encode] })
		slices.SortStableFunc(out.keyed, func(a, b *outsider) int { return cmp.Compare(a.arrival, b.arrival) })
	}
	out.keyed = slices.DeleteFunc(out.keyed, func(o *outsider) bool { return r.opened[o.Pack] || r.lost[o.Pack] == &o.listed })
	return out.keyed
}

// outsider rescues the instances of o that no other pack has supplied or promised.
func (r *run) outsider(ctx context.Context, o *outsider, promised ...*listed) error {
	want := selection{done: r.supplied(ctx, slices.Concat(o.ancestors, r.gap.byStudy[o.study], promised)), outside: true}
	before := r.report.UnsealedRescued
	got, err := r.read(ctx, o.PackEntry, want)
	if err != nil {
		return err
	}
	lost := got.fault != nil && !r.isLostAlready(ctx, got)
	if lost {
		r.lose(&o.listed, got)
	}
	if r.report.UnsealedRescued > before || lost {
		r.report.Packs++
		r.report.NewerPacks++
	}
	return nil
}

// derive looks for the key of a pack.
func (r *run) derive(ctx context.Context, p *outsider, earlier map[place.EncodeID]vault.Key) (found bool) {
	keys := r.cfg.Vault.DerivedKeys(retrieve.PackKeyAAD(r.table.Head.Ring, p.Pack, p.Encode))
	if key, ok := earlier[p.Encode]; ok {
		keys = slices.Insert(keys, 0, key)
	}
	for _, p.Key = range keys {
		if m, err := r.manifest(ctx, p.PackEntry); err == nil {
			p.Versions, p.study, p.arrival = len(m.Instances), m.StudyInstanceUID, arrivalOf(m)
			return true
		}
	}
	return false
}

// countUnsealed notes a rescued instance that no pack of the table has.
func (r *run) countUnsealed(ctx context.Context, in *erasure.ManifestInstance) {
	r.report.UnsealedRescued++
	if r.cameLater(ctx, in) {
		r.report.Unsealed++
	}
	r.report.Unsealed = max(r.report.Unsealed, r.report.UnsealedRescued)
}
