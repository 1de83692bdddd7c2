package safety

import (
	"context"
	"encoding/binary"
	"errors"
	"slices"

	"osteon/erasure/place"
	"osteon/raft/catalog"
)

// stored is one pack, or one journalled version, as a survey meets it.
type stored struct {
	study     string
	pack      place.PackID  // zero: not sealed yet
	row       *catalog.Pack // nil: not sealed yet
	instances int
	bytes     int64          // as received
	geometry  place.Geometry // of a journalled version: that of copies
	placement place.Placement
	survives  place.Survive
}

// survey calls see with everything that the ring keeps, by its present shard map, and what that survives on the nodes for which
// live is true, without what was on lost disks. It holds one of them at a time, however large the archive is.
func (as *Assessor) survey(ctx context.Context, live func(place.NodeID) bool, lost place.LostDisks, see func(*stored) error) (err error) {
	now, err := as.cat.With(nil) // one state throughout: what is sealed meanwhile counts once
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, now.Close()) }()
	known := survivals{live: live, of: map[string]place.Survive{}}
	for p, err := range now.AllPacks(ctx) {
		if err != nil {
			return err
		}
		s := stored{
			study: p.Study, pack: p.ID, instances: p.Instances, bytes: p.ReceivedBytes(), row: p,
			geometry: p.Geometry, placement: lost.Strike(p.Placement),
		}
		s.survives = known.get(s.geometry, s.placement)
		if err := see(&s); err != nil {
			return err
		}
	}
	due, err := now.Unsealed(ctx)
	if err != nil {
		return err
	}
	for _, d := range due {
		for v, err := range now.Versions(ctx, d.Study, "") {
			if err != nil {
				return err
			}
			if v.State != catalog.VersionJournalled {
				continue
			}
			s := stored{study: d.Study, instances: 1, bytes: v.Instance.Size}
			s.geometry, s.placement = as.copies(v.Holders)
			s.survives = known.get(s.geometry, s.placement)
			if err := see(&s); err != nil {
				return err
			}
		}
	}
	return nil
}

// discount corrects what a pack's placement promises if its shards have turned out to be missing.
// The checks before a change do not use it, because they must protect whatever is left.
func (as *Assessor) discount(s *stored) {
	if s.row != nil && as.unrepairable != nil && as.unrepairable(s.row) {
		s.survives = place.SurviveLost
	}
}

// copies returns whole copies at the given nodes as a geometry. One of a node that is no member any more does not count.
func (as *Assessor) copies(holders []place.NodeID) (place.Geometry, place.Placement) {
	placement := mirrorOf(as.topo.Placed(), holders)
	return place.Geometry{K: 1, M: max(0, len(placement)-1)}, placement
}

// survivals remembers what placements survive: most packs of a ring share a few.
type survivals struct {
	live func(place.NodeID) bool
	of   map[string]place.Survive
	ids  []place.NodeID
	key  []byte
}

// survivalsMax bounds the placements remembered, at about 300 bytes each.
const survivalsMax = 1 << 15

func (s *survivals) get(g place.Geometry, p place.Placement) place.Survive {
	s.ids = s.ids[:0]
	for _, slot := range p {
		s.ids = append(s.ids, slot.Node)
	}
	slices.SortFunc(s.ids, func(a, b place.NodeID) int { return slices.Compare(a[:], b[:]) })
	s.key = binary.LittleEndian.AppendUint16(s.key[:0], uint16(g.K))
	s.key = binary.LittleEndian.AppendUint16(s.key, uint16(g.M))
	for i := range s.ids {
		s.key = append(s.key, s.ids[i][:]...)
	}
	class, known := s.of[string(s.key)]
	if !known {
		if len(s.of) >= survivalsMax {
			clear(s.of)
		}
		class = place.Survives(g, p, s.live)
		s.of[string(s.key)] = class
	}
	return class
}

// SurviveReport is what `osteon survive` prints: what the ring survives now.
type SurviveReport struct {
	// Applied is the index of the catalog that it speaks of.
	Applied uint64 `json:"applied"`
	// Wanted is what new packs shall survive.
	Wanted   place.Survive `json:"wanted"`
	Survives Survival      `json:"survives"`
	// Stored counts what is kept by what it survives, the weakest first.
	Stored []StoredClass `json:"stored"`
	// Weakest are studies that survive less than is wanted of them, the weakest first.
	Weakest []WeakStudy `json:"weakest"`
	// Down are the nodes that do not answer.
	Down []string `json:"down"`
	// Advice lists weaknesses of the quorum and of Storage Commitment, with their remedies.
	Advice []Advice `json:"advice,omitempty"`
}

// StoredClass is what survives the same losses.
type StoredClass struct {
	Survives place.Survive `json:"survives"`
	Packs    int           `json:"packs"`
	// Journalled are instances that are not sealed yet.
	Journalled int   `json:"journalled"`
	Instances  int   `json:"instances"`
	Bytes      int64 `json:"bytes"`
}

// WeakStudy is a study and its weakest part.
type WeakStudy struct {
	Study    string        `json:"study"`
	Survives place.Survive `json:"survives"`
	// Stored says how, such as "3+3 shards".
	Stored string `json:"stored"`
	// Away is how many of its shards or copies are at nodes that do not answer.
	Away int `json:"away"`
}

// weakClasses from the weakest.
var weakClasses = []place.Survive{
	place.SurviveLost, place.SurviveNone, place.SurviveNode, place.SurviveSite, place.SurviveSiteNode, place.SurviveTwoSites,
}

// Survive reports the losses that the ring survives now, from the placement of every pack. It names
// up to weakest studies that survive less than they should.
func (as *Assessor) Survive(ctx context.Context, weakest int) (SurviveReport, error) {
	nodes := as.topo.Placed()
	r := SurviveReport{Applied: as.cat.Applied(), Wanted: as.policy.Wanted(nodes), Stored: []StoredClass{}, Weakest: []WeakStudy{}, Down: []string{}}
	for _, m := range nodes {
		if !m.Live {
			r.Down = append(r.Down, m.Name)
		}
	}
	r.Advice = as.advice()
	wants := as.wants(ctx, r.Wanted)
	classes := map[place.Survive]*StoredClass{}
	weak := map[place.Survive][]WeakStudy{}
	err := as.survey(ctx, as.topo.Live, place.Lost(as.topo.Placed()), func(s *stored) error {
		as.discount(s)
		c := classes[s.survives]
		if c == nil {
			c = &StoredClass{Survives: s.survives}
			classes[s.survives] = c
		}
		c.add(s)
		if weakest > 0 && !s.survives.Meets(wants(s)) {
			weak[s.survives] = appendWeak(weak[s.survives], s, as.topo.Live, weakest)
		}
		return nil
	})
	if err != nil {
		return r, err
	}
	r.Survives = as.RingSurvival(nodes, as.member.Voters())
	nothing := r.Survives.Data // what it says of data while nothing is kept
	r.Survives.Data = ""
	seen := map[string]bool{}
	for _, class := range weakClasses {
		if c := classes[class]; c != nil {
			r.Stored = append(r.Stored, *c)
			if r.Survives.Data == "" {
				r.Survives.Data = class
			}
		}
		for _, w := range weak[class] {
			if !seen[w.Study] && len(r.Weakest) < weakest {
				seen[w.Study] = true
				r.Weakest = append(r.Weakest, w)
			}
		}
	}
	if r.Survives.Data == "" {
		r.Survives.Data = nothing
	}
	return r, nil
}

// wantsMax bounds the studies that one report holds against the rules for classes of studies, which go by every instance of a study.
const wantsMax = 10_000

// wants returns a function that says what something stored shall survive: what the ring wants, unless a rule fits its study.
func (as *Assessor) wants(ctx context.Context, ring place.Survive) func(*stored) place.Survive {
	most, left := ring, 0
	for _, rule := range as.policy.Rules() {
		if left = wantsMax; rule.Survive.Meets(most) {
			most = rule.Survive
		}
	}
	return func(s *stored) place.Survive {
		if left == 0 || s.survives.Meets(most) {
			return ring
		}
		left--
		want, err := as.wantedOf(ctx, s.study)
		if err != nil || want == place.SurviveAuto {
			return ring
		}
		return want
	}
}

func (c *StoredClass) add(s *stored) {
	c.Instances += s.instances
	c.Bytes += s.bytes
	if s.pack.IsZero() {
		c.Journalled++
		return
	}
	c.Packs++
}

// appendWeak adds the study of s unless there are enough of its class.
func appendWeak(list []WeakStudy, s *stored, live func(place.NodeID) bool, most int) []WeakStudy {
	if len(list) >= most || slices.ContainsFunc(list, func(w WeakStudy) bool { return w.Study == s.study }) {
		return list
	}
	w := WeakStudy{Study: s.study, Survives: s.survives, Stored: s.geometry.Phrase()}
	if s.pack.IsZero() {
		w.Stored += ", not sealed yet"
	}
	for _, slot := range s.placement {
		if !live(slot.Node) {
			w.Away++
		}
	}
	return append(list, w)
}

// CopiesSurvive returns the loss that whole copies at the given nodes survive now.
func (as *Assessor) CopiesSurvive(holders []place.NodeID) place.Survive {
	g, p := as.copies(holders)
	return place.Survives(g, p, as.topo.Live)
}
