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

// A Survey tells, during one scan of all packs, which packs survive less than they should and need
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
	weak := func(want place.Survive) bool {
		key := append(layout[:len(layout):len(layout)], want...)
		is, known := w.known[string(key)]
		if !known {
			why, lazy := w.judges[want].reason(&catalog.StudyPack{Pack: *p})
			is = why != "" && !lazy
			w.known.Remember(key, is)
		}
		return is
	}
	ring := weak(w.ring)
	if w.left == 0 || !slices.ContainsFunc(w.ruled, func(want place.Survive) bool { return weak(want) != ring }) {
		return ring, nil
	}
	w.left--
	want, err := w.view.Wanted(ctx, p.Study)
	if err != nil || w.judges[want] == nil { // the rules have changed since
		return ring, err
	}
	return weak(want), nil
}

// LayoutOf returns a key for the geometry of a pack and the nodes that hold its shards. The order
// of the shards does not affect what a pack survives, so the packs of a ring have few layouts.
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
