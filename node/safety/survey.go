package safety

import (
	"context"
	"encoding/binary"
	"slices"

	"osteon/erasure/place"
	"osteon/raft/catalog"
)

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
	// Advice lists weaknesses of the quorum, of Storage Commitment and of the disk space, with their remedies.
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
	if a := as.Outlook().Advice; a != nil {
		r.Advice = append(r.Advice, *a)
	}
	known := as.conditions(ctx, nodes)
	in, err := as.inventory(ctx, nodes, 0)
	if err != nil {
		return r, err
	}
	defer in.close()
	if err := in.discount(ctx); err != nil {
		return r, err
	}
	classes := map[place.Survive]*StoredClass{}
	weak := as.newWeakList(in, r.Wanted, weakest)
	err = in.each(ctx, func(s *stored) error {
		c := classes[s.survives]
		if c == nil {
			c = &StoredClass{Survives: s.survives}
			classes[s.survives] = c
		}
		c.add(s)
		return weak.add(ctx, s)
	})
	if err != nil {
		return r, err
	}
	r.Survives = as.RingSurvival(nodes, as.member.Voters())
	receivers, _ := known.receivers(nodes)
	r.Survives.Stores = as.RingSurvival(receivers, as.member.Voters()).Stores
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
		for _, w := range weak.of[class] {
			if !seen[w.Study] && len(r.Weakest) < weakest {
				seen[w.Study] = true
				r.Weakest = append(r.Weakest, w)
			}
		}
	}
	if r.Survives.Data == "" {
		r.Survives.Data = nothing
	}
	if a := known.shortfall(nodes, &r.Survives.Data); a != nil {
		r.Advice = append(r.Advice, *a)
	}
	return r, nil
}

// wantsMax bounds the studies that one report holds against the rules for classes of studies, which go by every instance of a study.
const wantsMax = 10_000

// A weakList collects studies that survive less than they should: less than the ring wants, unless
// a rule fits the study.
type weakList struct {
	in              *inventory
	ring, strongest place.Survive // wanted by the ring, and by the ring or any rule
	most            int           // studies of each class
	lookups         int           // studies that may still be held against the rules
	of              map[place.Survive][]WeakStudy
}

func (as *Assessor) newWeakList(in *inventory, ring place.Survive, most int) *weakList {
	w := &weakList{in: in, ring: ring, strongest: ring, most: most, of: map[place.Survive][]WeakStudy{}}
	for _, rule := range as.policy.Rules() {
		if w.lookups = wantsMax; rule.Survive.Meets(w.strongest) {
			w.strongest = rule.Survive
		}
	}
	return w
}

// mayTake reports whether a study of a class could still join the list.
func (w *weakList) mayTake(class place.Survive) bool {
	return len(w.of[class]) < w.most && (!class.Meets(w.ring) || w.lookups > 0 && !class.Meets(w.strongest))
}

func (w *weakList) add(ctx context.Context, s *stored) error {
	if !w.mayTake(s.survives) {
		return nil
	}
	if s.group != nil {
		wanted := func(g *catalog.PackGroup) bool { return g == s.group && w.mayTake(s.survives) }
		return w.in.packs.Each(0, wanted, func(_ *catalog.PackGroup, p *catalog.Pack) error {
			return w.add(ctx, w.in.describe(p))
		})
	}
	want := w.ring
	if w.lookups > 0 {
		w.lookups--
		if ruled, err := w.in.as.wantedOf(ctx, s.study); err == nil && ruled != place.SurviveAuto {
			want = ruled
		}
	}
	if !s.survives.Meets(want) {
		w.of[s.survives] = appendWeak(w.of[s.survives], s, w.in.known.live, w.most)
	}
	return nil
}

func (c *StoredClass) add(s *stored) {
	c.Instances += int(s.Instances)
	c.Bytes += s.ReceivedBytes()
	c.Packs += int(s.Packs)
	if s.Packs == 0 {
		c.Journalled++
	}
}

// appendWeak adds the study of s unless there are enough of its class.
func appendWeak(list []WeakStudy, s *stored, live func(place.NodeID) bool, most int) []WeakStudy {
	if len(list) >= most || slices.ContainsFunc(list, func(w WeakStudy) bool { return w.Study == s.study }) {
		return list
	}
	w := WeakStudy{Study: s.study, Survives: s.survives, Stored: s.geometry.Phrase()}
	if s.Packs == 0 {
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
