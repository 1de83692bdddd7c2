package seal

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"osteon/dicomsvc/cluster"
	"osteon/erasure/place"
	"osteon/raft/catalog"
)

// A Survey tells, during one look at the ring, which packs survive less than they should and need
// a reseal. It belongs to one goroutine.
type Survey struct {
	view   *cluster.View
	ring   place.Survive   // wanted of studies that no rule fits
	ruled  []place.Survive // wanted by rules
	judges map[place.Survive]*resealJudge
	known  LayoutCache // what was judged, by what is wanted and how the shards lie: repair of all that is lost waits for the survey
	left   int         // packs whose study may still be held against the rules
}

// NewSurvey returns a Survey that compares packs with a new pack on nodes. ring is the failure that
// a pack must survive if no rule fits its study.
func NewSurvey(view *cluster.View, nodes []place.Node, ring place.Survive) (*Survey, error) {
	w := &Survey{view: view, ring: ring, ruled: view.SurviveByRules(), judges: map[place.Survive]*resealJudge{}, known: LayoutCache{}, left: weakRuledMax}
	for _, want := range append([]place.Survive{ring}, w.ruled...) {
		if w.judges[want] != nil {
			continue
		}
		plan, err := place.Choose(nodes, want, nil)
		if err != nil && !errors.Is(err, place.ErrNoNodes) {
			return nil, err
		}
		w.judges[want] = &resealJudge{nodes: nodes, plan: plan} // no nodes: the plan is empty, and by it no pack is weak
	}
	return w, nil
}

// IsWeak reports whether p needs a reseal. layout is LayoutOf(p).
func (w *Survey) IsWeak(ctx context.Context, p *catalog.Pack, layout []byte) (bool, error) {
	return w.ask(ctx, p, func(want place.Survive) bool {
		key := append(layout[:len(layout):len(layout)], want...)
		is, known := w.known[string(key)]
		if !known {
			why, lazy := w.judges[want].reason(&catalog.StudyPack{Pack: *p})
			is = why != "" && !lazy
			w.known.Remember(key, is)
		}
		return is
	})
}

// LeavesByReseal reports whether a reseal, and no move, takes p off a draining node or a disk that
// is being retired. takers are the nodes with their room for a shard of p.
func (w *Survey) LeavesByReseal(ctx context.Context, p *catalog.Pack, takers []place.Node) (bool, error) {
	return w.ask(ctx, p, func(want place.Survive) bool { return w.judges[want].leavesByReseal(p, takers) })
}

// ask returns the answer for the level that p must survive. It reads p's study only if the rules
// make a difference.
func (w *Survey) ask(ctx context.Context, p *catalog.Pack, answer func(want place.Survive) bool) (bool, error) {
	ring := answer(w.ring)
	if w.left == 0 || !slices.ContainsFunc(w.ruled, func(want place.Survive) bool { return answer(want) != ring }) {
		return ring, nil
	}
	w.left--
	want, err := w.view.Wanted(ctx, p.Study)
	if err != nil || w.judges[want] == nil { // the rules have changed since
		return ring, err
	}
	return answer(want), nil
}

// IsSound reports whether p survives all that the ring wants, has each shard on a node of its own,
// and is weak under no rule. The answer holds for its whole catalog.PackGroup.
func (w *Survey) IsSound(p *catalog.Pack) bool {
	urgent, _ := w.reasons(p)
	return !urgent && !isCrowded(p) && place.Survives(p.Geometry, p.Placement, nil).Meets(w.ring)
}

// mayBeDue reports whether the geometry or placement of any pack in p's group could be a reason to
// reseal it. A group has packs of all sizes. Unless large is set, they all count as tiny.
func (w *Survey) mayBeDue(p *catalog.Pack, large bool) bool {
	sample := *p
	if sample.PlainBytes, sample.SavedBytes = sample.ManifestSize, 0; large {
		sample.PlainBytes += place.SmallPackBytes + 1
	}
	urgent, lazy := w.reasons(&sample)
	return urgent || lazy || isCrowded(p)
}

// reasons reports the kinds of reason to reseal p under the ring's setting or under any rule.
func (w *Survey) reasons(p *catalog.Pack) (urgent, lazy bool) {
	for _, judge := range w.judges {
		why, canWait := judge.reason(&catalog.StudyPack{Pack: *p})
		urgent, lazy = urgent || why != "" && !canWait, lazy || canWait
	}
	return urgent, lazy
}

// isCrowded reports whether a node holds two shards of a pack.
func isCrowded(p *catalog.Pack) bool {
	return slices.ContainsFunc(p.Placement, func(s place.Slot) bool { return place.Held(p.Placement, s.Node) > 1 })
}

// LayoutOf returns a key for the geometry of a pack and the nodes that hold its shards. The order
// of the shards does not affect what a pack survives.
func LayoutOf(p *catalog.Pack) []byte {
	ids := make([]place.NodeID, 0, len(p.Placement))
	for _, slot := range p.Placement {
		ids = append(ids, slot.Node)
	}
	slices.SortFunc(ids, func(a, b place.NodeID) int { return bytes.Compare(a[:], b[:]) })
	layout := append(make([]byte, 0, 2+len(ids)*len(place.NodeID{})), byte(p.Geometry.K), byte(p.Geometry.M))
	for i := range ids {
		layout = append(layout, ids[i][:]...)
	}
	return layout
}

// A LayoutCache remembers one verdict for each layout. Its size is bounded.
type LayoutCache map[string]bool

// Remember records the verdict on a layout.
func (c LayoutCache) Remember(layout []byte, verdict bool) {
	if len(c) >= layoutsMax {
		clear(c)
	}
	c[string(layout)] = verdict
}
