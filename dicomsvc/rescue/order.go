package rescue

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"

	"osteon/erasure"
	"osteon/erasure/place"
	"osteon/raft/catalog"
)

// A refill sends the original instances to a restored ring. There, a study's first instance decides
// its patient, and a patient's first study decides the name. So a refill looks at all sources
// before it sends anything, and sorts them by arrival.

func (r *run) refills() bool { return r.cfg.Store != nil && r.cfg.Original }

// A plan is the order of a refill.
type plan struct {
	studies map[string]*plannedStudy
	order   []*plannedStudy
	// covered holds the versions in journals that a planned pack has too.
	covered map[[32]byte]bool
}

type plannedStudy struct {
	arrival int64  // of its first instance, deleted or not, in Unix ms
	steps   []step // those that are still to come
}

// A step sends a pack, or one instance of a journal.
type step struct {
	rank int64 // of the first instance that it sends
	send func() error
	// pack is set for a pack of the table and for a successor. stands is as in reading.
	pack   *PackEntry
	stands map[place.PackID]bool
}

const (
	// These are added to the time of arrival. An instance that was moved to another study may be
	// another patient's, and a stray one is.
	rankMovedOut = 1 << 61
	rankStray    = 1 << 62
	// rankNone is the rank of a step that sends nothing.
	rankNone = math.MaxInt64
)

// rank returns the place of an instance among those of its study.
func (r *run) rank(study string, in *erasure.ManifestInstance) int64 {
	arrival := in.Provenance.At.UnixMilli()
	switch series, amended := r.table.amended.series[[2]string{study, in.SeriesInstanceUID}]; {
	case r.strays[in.Version]:
		return rankStray + arrival
	case amended && series.ShownIn != study || r.movedOut[in.Version]:
		return rankMovedOut + arrival
	}
	return arrival
}

// refill sends the packs of the table. If the table is whole, it also sends what the other sources
// add to them. Its error ends the rescue.
func (r *run) refill(ctx context.Context, packs []*listed, whole bool) error {
	pl := &plan{studies: map[string]*plannedStudy{}, covered: map[[32]byte]bool{}}
	for _, p := range packs {
		if err := ctx.Err(); err != nil {
			return err
		}
		if m := r.survey(ctx, p); m != nil {
			r.planPack(pl, m, step{send: func() error { return r.pack(ctx, p) }, pack: &p.PackEntry})
		}
	}
	if whole {
		missing, err := r.planSuccessors(ctx, pl)
		if err != nil {
			return err
		}
		r.planOutsiders(ctx, pl, missing)
		r.planJournals(ctx, pl)
	}
	slices.SortStableFunc(pl.order, func(a, b *plannedStudy) int { return cmp.Compare(a.arrival, b.arrival) })
	for _, study := range pl.order {
		slices.SortStableFunc(study.steps, func(a, b step) int { return cmp.Compare(a.rank, b.rank) })
		for ; len(study.steps) > 0; study.steps = study.steps[1:] {
			if err := study.steps[0].send(); err != nil {
				return err
			}
		}
	}
	return ctx.Err()
}

// survey returns the manifest of a pack of the table. If that cannot be read, the pack is lost.
func (r *run) survey(ctx context.Context, p *listed) *erasure.Manifest {
	set := r.openShards(p.PackEntry)
	defer set.close()
	pack, m, err := r.openManifest(ctx, p.PackEntry, set)
	if err != nil {
		r.report.Packs++
		r.countShards(p.Encode, set)
		r.lose(p, result{shards: len(set.found), fault: err})
		r.progress()
		return nil
	}
	pack.Close()
	return m
}

func (pl *plan) add(uid string, arrival int64, s step) {
	study := pl.studies[uid]
	if study == nil {
		study = &plannedStudy{arrival: arrival}
		pl.studies[uid], pl.order = study, append(pl.order, study)
	}
	study.arrival, study.steps = min(study.arrival, arrival), append(study.steps, s)
}

// promised returns the packs of a study that are still to come, as if they had been read whole.
func (pl *plan) promised(uid string) *listed {
	p := new(listed)
	if study := pl.studies[uid]; study != nil {
		for _, s := range study.steps {
			if s.pack != nil {
				p.read = append(p.read, &reading{PackEntry: *s.pack, stands: s.stands})
			}
		}
	}
	return p
}

// rankPack returns the lowest rank of the wanted instances of a pack, and fills pl.covered.
func (r *run) rankPack(pl *plan, m *erasure.Manifest, wanted func(*erasure.ManifestInstance) bool) int64 {
	rank := int64(rankNone)
	for i := range m.Instances {
		if in := &m.Instances[i]; wanted(in) {
			rank = min(rank, r.rank(m.StudyInstanceUID, in))
			if _, journalled := r.given[in.Version]; journalled {
				pl.covered[in.Version] = true
			}
		}
	}
	return rank
}

// planPack adds the step for a pack of the table, or for a successor.
func (r *run) planPack(pl *plan, m *erasure.Manifest, s step) {
	stands := (&reading{PackEntry: *s.pack, stands: s.stands}).standsFor()
	s.rank = r.rankPack(pl, m, func(in *erasure.ManifestInstance) bool { return !r.deleted(in.Version, stands) })
	r.opened[s.pack.Pack] = true
	pl.add(m.StudyInstanceUID, arrivalOf(m), s)
}

// planSuccessors adds the latest successor of each lost pack, and returns the packs that have none.
func (r *run) planSuccessors(ctx context.Context, pl *plan) ([]*listed, error) {
	if err := r.findOutside(ctx); err != nil {
		return nil, err
	}
	settled := map[*listed]bool{}
	for _, s := range r.outside.packs {
		if s.Closed() || !slices.ContainsFunc(s.ancestors, func(p *listed) bool { return isLost(p) && !settled[p] }) {
			continue
		}
		m, err := r.manifest(ctx, s.PackEntry)
		if err != nil {
			continue // resealed tries it again, and reports it
		}
		r.planPack(pl, m, step{send: func() error { return r.successor(ctx, s) }, pack: &s.PackEntry, stands: s.standsFor()})
		for _, p := range s.ancestors {
			settled[p] = true
		}
	}
	return slices.DeleteFunc(r.stillLost(), func(p *listed) bool { return settled[p] }), nil
}

// planOutsiders adds the packs outside the table that have an instance which the planned ones lack.
func (r *run) planOutsiders(ctx context.Context, pl *plan, missing []*listed) {
	for _, o := range r.outsiders(ctx, missing) {
		m, err := r.manifest(ctx, o.PackEntry)
		if err != nil {
			continue // newer tries it again, and reports it
		}
		want := selection{done: r.supplied(ctx, []*listed{pl.promised(o.study)}), outside: true}
		rank := r.rankPack(pl, m, func(in *erasure.ManifestInstance) bool {
			wanted, err := r.wants(ctx, o.Pack, o.study, in, want)
			return wanted && err == nil
		})
		if rank != rankNone {
			pl.add(o.study, o.arrival, step{rank: rank, send: func() error { return r.outsider(ctx, o, pl.promised(o.study)) }})
		}
	}
}

// planJournals adds the instances that only journals have. journals tries a failed one again.
func (r *run) planJournals(ctx context.Context, pl *plan) {
	// journals meets the same error, and returns it after the packs have been sent.
	left, _ := r.leftInJournals(ctx, pl.covered)
	for _, in := range left {
		pl.add(in.Study, in.Provenance.At.UnixMilli(), step{rank: r.rank(in.Study, &in.ManifestInstance), send: func() error {
			if err := r.journalled(ctx, in); endsRescue(ctx, err) {
				return cmp.Or(err, ctx.Err())
			}
			return nil
		}})
	}
}

// arrivalOf returns when the first instance of a pack arrived, in Unix ms.
func arrivalOf(m *erasure.Manifest) int64 {
	first := int64(math.MaxInt64)
	for i := range m.Instances {
		first = min(first, m.Instances[i].Provenance.At.UnixMilli())
	}
	return first
}

// findStrays fills r.strays from the table and the catalog.
func (r *run) findStrays(ctx context.Context) {
	for version := range r.table.amended.strays {
		r.strays[version] = true
	}
	if r.cfg.Catalog == nil || r.tableNewer && r.table.Head.Strays {
		return
	}
	for item, err := range r.cfg.Catalog.QC(ctx) {
		var in catalog.Shown
		if err == nil && item.Kind == catalog.QCPatient {
			in, err = r.cfg.Catalog.Shown(ctx, item.Version)
		}
		if err != nil && !errors.Is(err, catalog.ErrNotFound) {
			r.cfg.Log.Warn("questions about patients not read from the catalog", "err", err)
			return
		}
		if in.Whose.Stray {
			r.strays[item.Version] = true
		}
	}
}
