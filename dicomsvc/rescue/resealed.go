package rescue

import (
	"bytes"
	"cmp"
	"context"
	"slices"

	"osteon/erasure"
	"osteon/erasure/place"
	"osteon/erasure/shard"
)

// A pack of the table may have been resealed since the table was written. Its instances are then in
// a successor: a pack that the table does not list, and whose lineage leads from the old key to its
// own. A reseal takes over every instance that is not deleted, so a whole successor settles all the
// packs that it descends from.

// A listed pack is one that the table names.
type listed struct {
	PackEntry
	lost    *LostPack  // nil once all its instances are rescued
	read    []*reading // the packs that supplied its instances: itself, or successors
	counted bool       // a journal or an earlier pack has supplied one of its instances
	sought  bool       // the keys of its earlier forms were searched for
	filed   filing
}

// A reading is a pack whose manifest was read, with the versions that it failed to supply.
type reading struct {
	PackEntry
	failed map[[32]byte]bool
	stands map[place.PackID]bool // for a successor, the packs of the table that it stands for
}

// standsFor returns the packs of the table whose instances the pack has.
func (from *reading) standsFor() map[place.PackID]bool {
	if from.stands == nil {
		return map[place.PackID]bool{from.Pack: true}
	}
	return from.stands
}

// A successor is a pack outside the table. It has a key if it descends from a pack of the table.
type successor struct {
	PackEntry
	lineage   erasure.Lineage
	ancestors []*listed
}

func (s *successor) standsFor() map[place.PackID]bool {
	packs := map[place.PackID]bool{}
	for _, p := range s.ancestors {
		packs[p.Pack] = true
	}
	return packs
}

// outside is what a rescue knows about the packs that the table does not list.
type outside struct {
	searched bool
	packs    []successor
	keyed    []*outsider             // see outsiders
	counted  map[place.EncodeID]bool // those whose shards are in the report
}

// findOutside fills r.outside.packs, as soon as they can be of use.
func (r *run) findOutside(ctx context.Context) error {
	if r.outside.searched || len(r.lost) == 0 && r.cfg.Vault == nil {
		return nil
	}
	found, err := r.successors(ctx)
	// The longest lineage is the latest, so it lacks the instances that were deleted in between.
	slices.SortFunc(found, func(a, b successor) int {
		return cmp.Or(cmp.Compare(len(b.lineage), len(a.lineage)), bytes.Compare(a.Encode[:], b.Encode[:]))
	})
	r.outside = outside{searched: true, packs: found, counted: map[place.EncodeID]bool{}}
	return err
}

// resealed rescues the lost packs from their successors, and then reads the remaining packs outside
// the table. Its error ends the rescue.
func (r *run) resealed(ctx context.Context) error {
	if err := r.findOutside(ctx); err != nil {
		return err
	}
	for _, s := range r.outside.packs {
		if s.Closed() || !slices.ContainsFunc(s.ancestors, isLost) {
			continue
		}
		if err := r.successor(ctx, s); err != nil {
			return err
		}
	}
	return r.newer(ctx)
}

func isLost(p *listed) bool { return p.lost != nil }

// successor rescues the instances of s that no other pack has supplied.
func (r *run) successor(ctx context.Context, s successor) error {
	want := selection{packs: s.standsFor(), done: r.supplied(ctx, s.ancestors)}
	for _, p := range s.ancestors {
		want.filed.name = p.filed.name
	}
	got, err := r.read(ctx, s.PackEntry, want)
	if err != nil {
		return err
	}
	missing := 0
	if got.reading != nil {
		missing, got.reading.stands = len(got.reading.failed), want.packs
	}
	for _, p := range s.ancestors {
		if got.reading != nil {
			p.read = append(p.read, got.reading)
			r.gap.noteStudy(p, got.study)
		}
		switch {
		case p.lost == nil:
		case got.fault == nil:
			p.lost = nil
			r.report.Resealed++
		default:
			p.lost.Why = whyText("resealed as pack " + s.Pack.String() + ": " + got.fault.Error())
			if got.reading != nil { // the manifest does not say which ancestor an instance came from
				p.lost.Study, p.lost.Lost = got.study, min(p.lost.Lost, missing)
				missing -= p.lost.Lost
			}
		}
	}
	r.progress()
	return nil
}

// supplied returns the versions that were dealt with when the given packs, or other successors of
// them, were read. It reads the manifests again, so that memory does not grow with the instances of
// the archive. If that fails, the instances are rescued twice, which does no harm.
func (r *run) supplied(ctx context.Context, packs []*listed) map[[32]byte]bool {
	done, seen := map[[32]byte]bool{}, map[*reading]bool{}
	for _, p := range packs {
		for _, from := range p.read {
			if seen[from] {
				continue
			}
			seen[from] = true
			stands := from.standsFor()
			err := r.inspect(ctx, from.PackEntry, func(pack *erasure.PackReader) error {
				m, err := pack.Manifest(ctx, 0)
				if err != nil {
					return err
				}
				for i := range m.Instances {
					if v := m.Instances[i].Version; !from.failed[v] && !r.deleted(v, stands) {
						done[v] = true
					}
				}
				return nil
			})
			if err != nil {
				r.unsure = true
				r.cfg.Log.Warn("manifest not read again; some instances may be counted twice", "pack", from.Pack, "err", err)
			}
		}
	}
	return done
}

// inspect opens a pack for look, without counting its shards in the report.
func (r *run) inspect(ctx context.Context, e PackEntry, look func(*erasure.PackReader) error) error {
	set := r.openShards(e)
	defer set.close()
	p, err := r.openPack(ctx, e, set)
	if err != nil {
		return err
	}
	defer p.Close()
	return look(p)
}

func (r *run) manifest(ctx context.Context, e PackEntry) (m *erasure.Manifest, err error) {
	err = r.inspect(ctx, e, func(p *erasure.PackReader) error {
		m, err = p.Manifest(ctx, 0)
		return err
	})
	return m, err
}

// successors finds the packs outside the table that can be read.
func (r *run) successors(ctx context.Context) (found []successor, err error) {
	tried := map[place.EncodeID]bool{}
	for _, from := range r.places {
		for name, err := range from.names {
			if err = cmp.Or(err, ctx.Err()); err != nil {
				return nil, err
			}
			if r.listed[name.Encode] != nil || tried[name.Encode] {
				continue
			}
			h, err := from.header(name)
			if err != nil {
				r.cfg.Log.Warn("shard file left out", "dir", from.name, "encode", name.Encode, "shard", name.Index, "err", err)
				continue
			}
			if h.Ring != r.table.Head.Ring {
				continue
			}
			tried[name.Encode] = true
			if s, ok := r.trace(ctx, h); ok {
				found = append(found, s)
			}
		}
	}
	return found, ctx.Err()
}

// trace reads the lineage of a pack outside the table, and reports whether it could.
func (r *run) trace(ctx context.Context, h shard.Header) (s successor, ok bool) {
	s.PackEntry = PackEntry{Pack: h.Pack, Encode: h.Encode, Geometry: h.Geometry}
	var lineage erasure.Lineage
	err := r.inspect(ctx, s.PackEntry, func(p *erasure.PackReader) (err error) {
		lineage, err = p.Lineage(ctx)
		return err
	})
	if err != nil {
		r.report.Untraced++
		return s, false
	}
	for _, link := range lineage {
		if p := r.listed[link.From]; p != nil {
			s.ancestors = append(s.ancestors, p)
		}
	}
	key, ok := lineage.Key(h.Ring, h.Encode, func(id place.EncodeID) (erasure.PackKey, bool) {
		p := r.listed[id]
		if p == nil || p.Closed() {
			return erasure.PackKey{}, false
		}
		return erasure.PackKey(p.Key), true
	})
	if s.lineage = lineage; ok {
		s.Key = [32]byte(key)
	}
	return s, true
}
