package repair

import (
	"cmp"
	"context"
	"iter"
	"math"

	"osteon/dicomsvc/seal"
	"osteon/erasure/place"
	"osteon/raft/catalog"
)

// A sampler chooses the packs that one survey reads. If more packs need a look than its limit, each
// survey reads another part of them. The zero value works.
type sampler struct {
	most    int64   // 0 means surveyPacksMax
	turn    float64 // where some begins, as a part of all pack numbers
	partial bool    // the last survey left some packs out

	// cursors is a queue with an entry for each group that is too large for one survey. A survey
	// begins at the first entry. So the groups take turns, and each is read from end to end even if
	// its first packs cannot be repaired.
	cursors []catalog.NumberedPack
}

func (s *sampler) limit() int64 { return cmp.Or(s.most, surveyPacksMax) }

// next begins a survey. Steps of the golden ratio cover all packs evenly, however many there are.
func (s *sampler) next() { s.turn, s.partial = math.Mod(s.turn+math.Phi, 1), false }

// resume takes the first cursor from the queue, and returns its pack number or 0.
func (s *sampler) resume() (from uint32) {
	if len(s.cursors) > 0 {
		from, s.cursors = s.cursors[0].Number, s.cursors[1:]
	}
	return from
}

// stopAt notes that the survey leaves a group after p. A group that has a cursor keeps it.
func (s *sampler) stopAt(groups *catalog.PackGroups, p *catalog.Pack) error {
	s.partial = true
	group := groups.Of(p)
	for i := range s.cursors {
		if groups.Of(&s.cursors[i].Pack) == group {
			return nil
		}
	}
	number, err := groups.NumberOf(p)
	s.cursors = append(s.cursors, catalog.NumberedPack{Number: number, Pack: *p})
	return err
}

// some yields packs in the order of sealing, up to the limit.
func (s *sampler) some(ctx context.Context, cat *catalog.Catalog) iter.Seq2[*catalog.Pack, error] {
	return func(yield func(*catalog.Pack, error) bool) {
		last, err := cat.LastPack(ctx)
		if err != nil {
			yield(nil, err)
			return
		}
		from, left := uint32(0), s.limit()
		if int64(last) > left {
			from = uint32(s.turn * float64(last))
		}
		for _, span := range [...][2]uint32{{from, last}, {0, from}} {
			for p, err := range cat.PacksBetween(ctx, span[0], span[1]) {
				if left--; left < 0 {
					s.partial = true
					return
				}
				if !yield(p, err) {
					return
				}
			}
		}
	}
}

// slotState holds all that plan asks about a slot.
type slotState struct{ listed, live, draining, lost, awaited, leaves, paused, settled, givenUp bool }

func (r *Repairer) stateOf(slot place.Slot, v *ringView) slotState {
	n, listed := v.by[slot.Node]
	s := slotState{listed: listed, live: n.Live, draining: n.Draining, lost: v.lost[slot.Disk], leaves: n.Leaves(slot.Disk)}
	s.awaited = v.isAwaited(slot)
	if gone := r.awayFor(slot.Node, v.now); !n.Live {
		s.paused, s.settled, s.givenUp = n.Paused, gone >= repairSettle, gone >= r.cfg.Policy.Grace
	}
	return s
}

// eachTroubled visits the packs that may need a repair, a move or a reseal. Of a large group it
// visits only some, and divides the group's totals among them. Every group gets its part, so a few
// packs in danger are found among millions that can wait.
func (r *Repairer) eachTroubled(ctx context.Context, v *ringView, weak *seal.Survey, visit func(*catalog.Pack, catalog.PackTotals) error) error {
	state := func(slot place.Slot) any { return r.stateOf(slot, v) }
	groups, err := catalog.GroupPacks(ctx, r.cfg.Catalog.Reader, catalog.Grouping{State: state})
	if err != nil {
		return err
	}
	defer groups.Close()
	rest, troubled := map[*catalog.PackGroup]catalog.PackTotals{}, int64(0)
	for _, g := range groups.Groups {
		if plan := r.plan(g.Sample, v); plan.hurt || plan.away > 0 || !weak.IsSound(g.Sample) {
			rest[g], troubled = g.PackTotals, troubled+g.Packs
		}
	}
	each, seen := r.sampler.limit(), map[*catalog.PackGroup]int64{}
	if troubled > each {
		each = max(1, each/int64(min(len(rest), surveyGroupsMax)))
	}
	wanted := func(g *catalog.PackGroup) bool { return rest[g].Packs > 0 }
	return groups.Each(r.sampler.resume(), wanted, func(g *catalog.PackGroup, p *catalog.Pack) error {
		weight := catalog.TotalsOf(p)
		if g.Packs > each {
			weight = rest[g].Over(each - seen[g])
		}
		if seen[g]++; seen[g] == each && g.Packs > each {
			if err := r.sampler.stopAt(groups, p); err != nil {
				return err
			}
		}
		rest[g] = rest[g].Plus(weight, -1)
		return visit(p, weight)
	})
}
