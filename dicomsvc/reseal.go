package dicomsvc

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"osteon/erasure/place"
	"osteon/erasure/plant"
	"osteon/raft/catalog"
)

// renewal is what an encode replaces, and the plan that was the reason for it.
type renewal struct {
	packs []place.PackID
	plan  place.Plan
	why   string
	lazy  bool // it saves space, no more
	lost  bool // the old pack cannot be read; journals have its instances
}

// errNoGain: the nodes changed since it was decided that a new pack would be better than the old ones.
var errNoGain = errors.New("a new pack would no longer be better than the old ones")

// resealJudge decides which packs of a study are worth being sealed anew. Whatever it finds due is not due any more once that is done
// on the same nodes, so that nothing is sealed over and over.
type resealJudge struct {
	nodes []place.Node
	plan  place.Plan    // of a new pack on the nodes that are up
	floor place.Survive // that somebody waits for, with the nodes that are up; empty: nobody
	bytes int64         // what one pack takes
	hold  bool          // reseals that only save space must wait, because they would make backups stale
}

// due returns what to do for the packs of a study; nil when they are best left as they are.
func (j *resealJudge) due(packs []catalog.StudyPack) *renewal {
	r := &renewal{plan: j.plan, lazy: true}
	room, versions := j.bytes, catalog.MaxPackVersions
	take := func(p *catalog.StudyPack, why string, lazy bool) {
		size, left := p.PlainBytes-p.Dead.Bytes, p.Instances-p.Dead.Versions
		if len(r.packs) > 0 && (size > room || left > versions || len(r.packs) == catalog.MaxReplaced) {
			return
		}
		room, versions = room-size, versions-left
		r.packs = append(r.packs, p.ID)
		if r.why == "" || r.lazy && !lazy {
			r.why = why
		}
		r.lazy = r.lazy && lazy
	}
	for i := range packs {
		if why, lazy := j.reason(&packs[i]); why != "" && !(lazy && j.hold) {
			take(&packs[i], why, lazy)
		}
	}
	if len(r.packs) == 0 && j.floor == "" && !j.hold {
		for _, p := range j.many(packs) {
			take(p, "many small packs", true)
		}
	}
	if len(r.packs) == 0 {
		return nil
	}
	return r
}

// reason says why one pack should be sealed anew, "" when it should not, and whether that can wait.
func (j *resealJudge) reason(p *catalog.StudyPack) (why string, lazy bool) {
	if j.floor != "" {
		now := place.Survives(p.Geometry, place.Lost(j.nodes).Strike(p.Placement), func(id place.NodeID) bool {
			return slices.ContainsFunc(j.nodes, func(n place.Node) bool { return n.ID == id && n.Live })
		})
		if !now.Meets(j.floor) && now != place.SurviveLost && j.plan.Survives.Meets(j.floor) {
			return "a commitment waits for it", false
		}
		return "", false
	}
	whole := place.Survives(p.Geometry, p.Placement, nil)
	if !whole.Meets(j.plan.Wanted) && j.plan.Survives.Meets(whole) && j.plan.Survives != whole && !j.spreads(p) {
		return "it survives less than it should", false
	}
	if !j.plan.Survives.Meets(j.plan.Wanted) && !j.plan.Survives.Meets(whole) && !plant.Is(plant.ResealWeaker) {
		return "", false // nothing is worth being weaker
	}
	if p.Dead.Bytes > 0 && p.Dead.Bytes >= p.PlainBytes/resealDeadShare {
		return "part of it was deleted", true
	}
	old, new := p.Geometry, j.plan.Geometry
	if !j.plan.Fallback && 10*new.N()*old.K <= 9*old.N()*new.K {
		return "it takes more space than it needs", true
	}
	return "", false
}

// spreads reports whether a pack is weak only because nodes that hold two of its shards stand in for others: these come back, or repair
// moves shards, which costs less than a new pack.
func (j *resealJudge) spreads(p *catalog.StudyPack) bool {
	if !slices.ContainsFunc(p.Placement, func(s place.Slot) bool { return place.Held(p.Placement, s.Node) > 1 }) {
		return false
	}
	_, better := place.Better(p.Geometry, p.Placement, j.nodes, j.plan.Wanted, p.ID[:])
	return better || j.plan.Fallback
}

// many returns the small packs of a study that are worth being joined: as many as are together no smaller than the largest of them, so
// that what is joined grows by half at least each time and nothing is written too often.
func (j *resealJudge) many(packs []catalog.StudyPack) []*catalog.StudyPack {
	var small []*catalog.StudyPack
	for i := range packs {
		whole := place.Survives(packs[i].Geometry, packs[i].Placement, nil)
		if packs[i].PlainBytes < j.bytes/2 && (j.plan.Survives.Meets(whole) || j.plan.Survives.Meets(j.plan.Wanted)) {
			small = append(small, &packs[i])
		}
	}
	slices.SortStableFunc(small, func(a, b *catalog.StudyPack) int { return cmp.Compare(a.PlainBytes, b.PlainBytes) })
	var total int64
	joined := 0
	for i, p := range small {
		if total += p.PlainBytes; total > j.bytes {
			break
		}
		if total >= 2*p.PlainBytes {
			joined = i + 1
		}
	}
	if joined < resealManyMin {
		return nil
	}
	return small[:joined]
}

// resealer looks for packs that are due to be sealed anew, one part of the catalog after another. It keeps nothing: after a restart it
// begins at the first pack.
type resealer struct {
	archive *Archive
	nodes   []place.Node // as they were when last seen to change
	since   time.Time    // when that was
	scanned uint32       // number of the pack up to which the catalog was looked through
	next    time.Time    // when to look on
	queue   []dueStudy   // found due
	retries map[string]sealRetry
}

type dueStudy struct {
	study string
	lazy  bool // as in renewal
}

// resealLoop seals packs anew that are weaker or larger than they need to be.
func (a *Archive) resealLoop(ctx context.Context) {
	r := &resealer{archive: a, retries: map[string]sealRetry{}}
	for range a.settledTicks(ctx, resealTick) {
		if err := r.run(ctx); err != nil && ctx.Err() == nil {
			a.cfg.Log.Error("look for packs to seal anew", "err", err)
		}
	}
}

// run does what is urgent, and else one study or one part of the search.
func (r *resealer) run(ctx context.Context) error {
	a := r.archive
	now, nodes := a.cfg.Now(), a.cfg.Topology()
	if !sameNodes(nodes, r.nodes) {
		r.nodes, r.since, r.scanned, r.next, r.queue = slices.Clone(nodes), now, 0, now, nil
	}
	if now.Sub(r.since) < min(resealSoon, a.cfg.Seal.Anew) || a.store.Ready() != nil { // a new pack takes room before the old ones go
		return nil
	}
	for _, study := range a.commitments.wantedAt(now) {
		if _, err := r.study(ctx, study, a.commitFloor()); err != nil {
			return err
		}
	}
	if now.Sub(r.since) < a.cfg.Seal.Anew || now.Before(r.next) || a.pace.IsPressed() {
		return nil
	}
	if len(r.queue) == 0 {
		return r.search(ctx)
	}
	study := r.take(a.RepairStatus().Awaited)
	if study == "" {
		return nil
	}
	done, err := r.study(ctx, study, "")
	if done != nil && done.lazy {
		r.next = a.cfg.Now().Add(resealRest * a.cfg.Now().Sub(now))
	}
	return err
}

// take takes the next study out of the queue; "": none. What only saves space is left out, and found again later, while lost shards are awaited.
func (r *resealer) take(awaited int) string {
	for len(r.queue) > 0 {
		next := r.queue[0]
		if r.queue = r.queue[1:]; awaited == 0 || !next.lazy {
			return next.study
		}
	}
	return ""
}

// search looks through the next packs.
func (r *resealer) search(ctx context.Context) error {
	a := r.archive
	studies, last, err := a.catalog.PackedStudies(ctx, r.scanned, resealScan)
	if err != nil {
		return err
	}
	if last == r.scanned {
		now := a.cfg.Now()
		r.scanned, r.next = 0, now.Add(a.cfg.Seal.Anew)
		maps.DeleteFunc(r.retries, func(_ string, retry sealRetry) bool { return now.Sub(retry.at) > sealRetryMax })
		return r.searchLost(ctx)
	}
	r.scanned = last
	for _, packs := range studies {
		study := packs[0].Study
		if !a.sealsHere(study) {
			continue
		}
		found, err := a.renewalOf(ctx, study, packs, "")
		if err != nil {
			return err
		}
		if found != nil {
			r.queue = append(r.queue, dueStudy{study, found.lazy})
		}
	}
	return nil
}

// searchLost looks through the lost packs for which this node keeps copies.
func (r *resealer) searchLost(ctx context.Context) error {
	a := r.archive
	for _, id := range a.weak.some(math.MaxUint64) {
		p, err := a.catalog.Pack(ctx, id)
		switch {
		case isNotFound(err):
		case err != nil:
			return err
		case a.isLost(r.nodes, p):
			r.queue = append(r.queue, dueStudy{study: p.Study})
		}
	}
	return nil
}

// study seals of one study what is due, and returns what that was: nil for nothing.
func (r *resealer) study(ctx context.Context, study string, floor place.Survive) (*renewal, error) {
	a := r.archive
	retry := r.retries[study]
	if a.cfg.Now().Before(retry.at) {
		return nil, nil
	}
	done, err := a.reseal(ctx, study, floor)
	delete(r.retries, study)
	if errors.Is(err, catalog.ErrEdition) { // until the ring is upgraded
		r.retries[study] = sealRetry{at: a.cfg.Now().Add(sealRetryMax)}
		return nil, nil
	}
	if err != nil && ctx.Err() == nil && !errors.Is(err, catalog.ErrRaced) {
		r.retries[study] = retry.next(a.cfg.Now())
		a.cfg.Log.Warn("packs not sealed anew, will be tried again", "err", err)
	}
	return done, nil
}

// Reseal seals packs of a study anew, here and now, until none is worth it, and returns how many were replaced. Errors: as SealNow.
func (a *Archive) Reseal(ctx context.Context, study string) (replaced int, err error) {
	defer a.pace.Hurry()()
	for {
		done, err := a.reseal(ctx, study, "")
		if done == nil || err != nil {
			return replaced, err
		}
		replaced += len(done.packs)
	}
}

// ResealDue returns how many studies have packs that would be sealed anew if no node came or went for a while.
func (a *Archive) ResealDue(ctx context.Context) (studies int, err error) {
	for last := uint32(0); ; {
		found, next, err := a.catalog.PackedStudies(ctx, last, resealScan)
		if err != nil || next == last {
			return studies, err
		}
		last = next
		for _, packs := range found {
			due, err := a.renewalOf(ctx, packs[0].Study, packs, "")
			if err != nil {
				return studies, err
			}
			if due != nil {
				studies++
			}
		}
	}
}

// reseal replaces packs of a study by a better one, if there are any that are worth it, and returns which.
func (a *Archive) reseal(ctx context.Context, study string, floor place.Survive) (*renewal, error) {
	packs, err := a.catalog.StudyPacks(ctx, study)
	if err != nil || len(packs) == 0 {
		return nil, err
	}
	found, err := a.renewalOf(ctx, study, packs, floor)
	if found == nil || err != nil {
		return nil, err
	}
	n, err := a.encodeStudy(ctx, &sealing{study: study, anew: found})
	if err != nil {
		return nil, fmt.Errorf("%d packs, because %s: %w", len(found.packs), found.why, err)
	}
	if n == 0 { // deleted meanwhile
		return nil, nil
	}
	return found, nil
}

// renewalOf judges the packs of a study by what can be placed now.
func (a *Archive) renewalOf(ctx context.Context, study string, packs []catalog.StudyPack, floor place.Survive) (*renewal, error) {
	want, err := a.Wanted(ctx, study)
	if err != nil {
		return nil, err
	}
	nodes := a.cfg.Topology()
	plan, err := place.Choose(nodes, want, nil)
	if errors.Is(err, place.ErrNoNodes) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	j := &resealJudge{nodes: nodes, plan: plan, floor: floor, bytes: a.cfg.Seal.Bytes, hold: !a.catalog.Reached(LineageEdition)}
	var lost, rest []catalog.StudyPack
	for _, p := range packs {
		if a.isLost(nodes, &p.Pack) {
			lost = append(lost, p)
		} else {
			rest = append(rest, p)
		}
	}
	if found := j.due(rest); found != nil {
		return found, nil
	}
	return a.sentAgainWhole(ctx, plan, lost)
}

// isLost reports whether a pack can never be read whole again, whichever nodes come back.
func (a *Archive) isLost(nodes []place.Node, p *catalog.Pack) bool {
	away := func(s place.Slot) bool {
		return !slices.ContainsFunc(nodes, func(n place.Node) bool { return n.ID == s.Node && n.Live })
	}
	if a.patrol.isBeyond(p) && !slices.ContainsFunc(p.Placement, away) {
		return true
	}
	return place.Survives(p.Geometry, place.Lost(nodes).Strike(p.Placement), func(id place.NodeID) bool {
		return slices.ContainsFunc(nodes, func(n place.Node) bool { return n.ID == id })
	}) == place.SurviveLost
}

// sentAgainWhole returns what to do for a lost pack whose instances were all sent again, or are in hot copies: until they are sealed anew, journals alone
// have them. This node has to be one that keeps copies for the pack.
func (a *Archive) sentAgainWhole(ctx context.Context, plan place.Plan, lost []catalog.StudyPack) (*renewal, error) {
	for i := range lost {
		p := &lost[i]
		if !a.weak.has(p.ID) {
			continue
		}
		if whole, err := a.isReadable(ctx, p); whole || err != nil {
			return &renewal{packs: []place.PackID{p.ID}, plan: plan, lost: true, why: "its shards are lost or damaged, and journals have its instances"}, err
		}
	}
	return nil, nil
}

// isReadable reports whether every instance of a pack can be read from somewhere.
func (a *Archive) isReadable(ctx context.Context, p *catalog.StudyPack) (bool, error) {
	for l, err := range a.catalog.Versions(ctx, p.Study, "") {
		if err != nil {
			return false, err
		}
		if l.State != catalog.VersionSealed || l.Pack != p.ID {
			continue
		}
		o, err := a.open(ctx, newInstance(l))
		if err != nil {
			return false, ctx.Err()
		}
		o.Close()
	}
	return true, nil
}

// anewJudges tells, during one survey of all packs, which are to be sealed anew because they survive less than they should.
type anewJudges struct {
	archive *Archive
	ring    place.Survive   // wanted of studies that no rule fits
	ruled   []place.Survive // wanted by rules
	judges  map[place.Survive]*resealJudge
	known   map[string]bool // what was judged, by what is wanted and how the shards lie: repair of all that is lost waits for the survey
	left    int             // packs whose study may still be held against the rules
}

// anewJudges judges by what can be placed on nodes.
func (a *Archive) anewJudges(nodes []place.Node, ring place.Survive) (*anewJudges, error) {
	w := &anewJudges{archive: a, ring: ring, ruled: a.ruled(), judges: map[place.Survive]*resealJudge{}, known: map[string]bool{}, left: weakRuledMax}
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

// ruled returns what rules want of classes of studies.
func (a *Archive) ruled() (wants []place.Survive) {
	if a.cfg.SurviveRules != nil {
		for _, rule := range a.cfg.SurviveRules() {
			wants = append(wants, rule.Survive)
		}
	}
	return wants
}

// has reports whether a pack is, given its layoutOf.
func (w *anewJudges) has(ctx context.Context, p *catalog.Pack, layout []byte) (bool, error) {
	weak := func(want place.Survive) bool {
		key := append(layout[:len(layout):len(layout)], want...)
		is, known := w.known[string(key)]
		if !known {
			why, lazy := w.judges[want].reason(&catalog.StudyPack{Pack: *p})
			is = why != "" && !lazy
			remember(w.known, key, is)
		}
		return is
	}
	ring := weak(w.ring)
	if w.left == 0 || !slices.ContainsFunc(w.ruled, func(want place.Survive) bool { return weak(want) != ring }) {
		return ring, nil
	}
	w.left--
	want, err := w.archive.Wanted(ctx, p.Study)
	if err != nil || w.judges[want] == nil { // the rules have changed since
		return ring, err
	}
	return weak(want), nil
}

// layoutOf says on which nodes the shards of a pack are. Which shard is where makes no difference to what it survives, or could with one of them moved:
// so the packs of a ring have few layouts.
func layoutOf(p *catalog.Pack) []byte {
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

// remember notes what was found about a layout, of so many at most.
func remember(known map[string]bool, layout []byte, found bool) {
	if len(known) >= layoutsMax {
		clear(known)
	}
	known[string(layout)] = found
}

// sameNodes reports whether placement has the same choice among both.
func sameNodes(a, b []place.Node) bool {
	return slices.EqualFunc(a, b, place.Node.Like)
}

// collectAnew takes what is left in the packs that are to be replaced.
func (t *attempt) collectAnew(ctx context.Context) error {
	if t.plan.Geometry != t.anew.plan.Geometry || !t.plan.Survives.Meets(t.anew.plan.Survives) {
		return errNoGain
	}
	for l, err := range t.archive.catalog.Versions(ctx, t.study, "") {
		if err != nil {
			return err
		}
		if l.State == catalog.VersionSealed && slices.Contains(t.anew.packs, l.Pack) {
			t.versions = append(t.versions, l)
		}
	}
	return nil
}
