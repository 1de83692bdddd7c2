package seal

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/status"
	"osteon/erasure"
	"osteon/erasure/flow"
	"osteon/erasure/place"
	"osteon/erasure/room"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// errNoGain: the nodes changed since it was decided that a new pack would be better than the old ones.
var errNoGain = errors.New("a new pack would no longer be better than the old ones")

// resealer looks for packs that are due to be sealed anew, one part of the catalog after another. It keeps nothing: after a restart it
// begins at the first pack.
type resealer struct {
	sealer  *Sealer
	nodes   []place.Node // as they were when last seen to change
	since   time.Time    // when that was
	scanned uint32       // number of the pack up to which the catalog was looked through
	tidied  string       // the last untidy study that was looked at
	next    time.Time    // when to look on
	queue   []dueStudy   // found due
	retries map[string]sealRetry

	ordered time.Time // since when a node or a disk is emptied; zero: none is
	awaited []string  // see Config.Awaited

	// cleared is when a whole search last found nothing. Until it is zero again, searches skip the
	// geometry of tiny packs, which would waste space only in larger ones.
	cleared time.Time
	found   bool            // this search has found a study
	wants   []place.Survive // of the ring and its rules, when cleared was set
}

type dueStudy struct {
	study        string
	lazy, leaves bool // as in renewal
}

// ResealWait returns how long the nodes must stay as they are before weak packs are resealed. anew
// is Policy.Anew. That wait is for a node that may return, so a drain or a retirement shortens it.
func ResealWait(nodes []place.Node, anew time.Duration) time.Duration {
	if place.IsEmptying(nodes) {
		return min(resealSoon, anew)
	}
	return anew
}

// resealLoop seals packs anew that are weaker or larger than they need to be.
func (s *Sealer) resealLoop(ctx context.Context) {
	r := &resealer{sealer: s, retries: map[string]sealRetry{}}
	for range s.cfg.Ring.SettledTicks(ctx, resealTick) {
		if s.cfg.Ring.Restoring() {
			continue
		}
		err := r.run(ctx)
		r.expireErrors()
		s.cfg.Ring.Jobs().Report(ctx, "reseal packs", cmp.Or(err, s.failure(r.retries, s.sealsHere)))
	}
}

// expireErrors clears the errors of studies that were not retried in time, because such a study may
// be gone or no longer due.
func (r *resealer) expireErrors() {
	s := r.sealer
	for study, retry := range r.retries {
		if s.cfg.Now().Sub(retry.at) > s.cfg.Policy.Anew+sealRetryMax {
			retry.err = nil
			r.retries[study] = retry
		}
	}
}

// run does what is urgent, and else one study or one part of the search.
func (r *resealer) run(ctx context.Context) error {
	s := r.sealer
	now, nodes := s.cfg.Now(), s.cfg.Ring.Nodes()
	if !sameNodes(nodes, r.nodes) {
		r.nodes, r.since, r.scanned, r.next, r.queue = slices.Clone(nodes), now, 0, now, nil
		r.tidied, r.cleared = "", time.Time{}
		for study, retry := range r.retries { // the old errors say nothing about these nodes
			retry.err = nil
			r.retries[study] = retry
		}
	}
	mayWork := now.Sub(r.since) >= min(resealSoon, s.cfg.Policy.Anew) && s.cfg.Store.Ready() == nil // a new pack takes room before the old ones go
	if mayWork {
		for _, study := range s.cfg.Commitments.WantedAt(now) {
			if _, err := r.study(ctx, study, s.cfg.Commitments.Floor()); err != nil {
				return err
			}
		}
	}
	if worked, err := r.empty(ctx); worked || err != nil {
		return err
	}
	if !mayWork || now.Sub(r.since) < ResealWait(nodes, s.cfg.Policy.Anew) || now.Before(r.next) || s.urgency.isPressed() {
		return nil
	}
	if len(r.queue) == 0 {
		return r.search(ctx)
	}
	paused, _ := setting.RepairPaused.Get(s.cfg.Catalog) // an unset key means that repair runs
	study := r.take(s.cfg.LostShards(), paused, now.Sub(r.since) < s.cfg.Policy.Anew)
	if study == "" {
		return nil
	}
	done, err := r.study(ctx, study, "")
	if done != nil && done.lazy {
		r.next = s.cfg.Now().Add(resealRest * s.cfg.Now().Sub(now))
	}
	return err
}

// empty does for one round the reseals that a drain or a disk's retirement waits for, and reports
// whether there were any. Repair's survey finds them, so they need no search. They go on while nodes
// come and go, and while this node is full, because the new pack can do without those nodes.
func (r *resealer) empty(ctx context.Context) (worked bool, err error) {
	s := r.sealer
	began := s.cfg.Now()
	if !place.IsEmptying(r.nodes) {
		r.ordered, r.awaited = time.Time{}, nil
		return false, nil
	}
	if r.ordered = cmp.Or(r.ordered, began); began.Sub(r.ordered).Abs() < ResealWait(r.nodes, s.cfg.Policy.Anew) {
		return false, nil
	}
	if len(r.awaited) == 0 {
		r.awaited = slices.DeleteFunc(s.cfg.Awaited(), func(study string) bool { return !s.sealsHere(study) })
	}
	for len(r.awaited) > 0 && s.cfg.Now().Sub(began).Abs() < resealRound && !s.urgency.isPressed() {
		study := r.awaited[0]
		due, err := s.dueOf(ctx, study, "")
		paused, _ := setting.RepairPaused.Get(s.cfg.Catalog)
		var done *renewal
		if due != nil && !(dueStudy{study, due.lazy, due.leaves}).waits(s.cfg.LostShards(), paused, true) {
			done, err = r.study(ctx, study, "")
		}
		if worked = worked || done != nil; done == nil { // else the study may have more packs
			r.awaited = r.awaited[1:]
		}
		if err != nil {
			return worked, err
		}
	}
	return worked, nil
}

// waits reports whether a reseal must wait. Only weak packs come before lost shards. A pause of repair
// also stops a drain, and saving space waits while the last change of nodes is recent.
func (d dueStudy) waits(awaited int, paused, recent bool) bool {
	return d.lazy && (awaited > 0 || recent) || d.leaves && (awaited > 0 || paused)
}

// take takes the next study out of the queue; "": none. It drops the studies that must wait, and a
// later search finds them again.
func (r *resealer) take(awaited int, paused, recent bool) string {
	for len(r.queue) > 0 {
		next := r.queue[0]
		r.queue = r.queue[1:]
		if !next.waits(awaited, paused, recent) {
			return next.study
		}
	}
	return ""
}

// search looks through the next packs.
func (r *resealer) search(ctx context.Context) error {
	s := r.sealer
	began := s.cfg.Now()
	r.follow(append(s.cfg.Ring.SurviveByRules(), s.cfg.Ring.Survive()))
	studies, more, err := r.candidates(ctx)
	if err != nil {
		return err
	}
	if !more {
		now := s.cfg.Now()
		r.scanned, r.tidied, r.next = 0, "", now.Add(ResealWait(r.nodes, s.cfg.Policy.Anew))
		r.endSearch(now)
		maps.DeleteFunc(r.retries, func(_ string, retry sealRetry) bool { return now.Sub(retry.at) > sealRetryMax })
		return r.searchLost(ctx)
	}
	for _, packs := range studies {
		study := packs[0].Study
		if !s.sealsHere(study) || slices.ContainsFunc(r.queue, func(d dueStudy) bool { return d.study == study }) {
			continue
		}
		found, err := s.renewalOf(ctx, study, packs, "")
		if err != nil {
			return err
		}
		if found != nil {
			r.queue, r.found = append(r.queue, dueStudy{study, found.lazy, found.leaves}), true
		}
	}
	if now := s.cfg.Now(); len(r.queue) == 0 {
		r.next = now.Add(min(searchRest*now.Sub(began), searchRestMax))
	}
	return nil
}

// follow starts a whole search if the admin wants packs to survive something else than before.
func (r *resealer) follow(wants []place.Survive) {
	if !slices.Equal(wants, r.wants) {
		r.wants, r.scanned, r.cleared = wants, 0, time.Time{}
	}
}

// endSearch decides whether the next search includes the geometry of tiny packs.
func (r *resealer) endSearch(now time.Time) {
	if r.cleared.IsZero() && !r.found {
		r.cleared = now
	} else if now.Sub(r.cleared).Abs() >= searchTinyEvery {
		r.cleared = time.Time{}
	}
	r.found = false
}

// candidates returns the next studies that may be due: the untidy ones, and those with a pack whose
// geometry or placement could be better. more is false at the end of the search.
func (r *resealer) candidates(ctx context.Context) (studies [][]catalog.StudyPack, more bool, err error) {
	ring, cat := r.sealer.cfg.Ring, r.sealer.cfg.Catalog.Reader
	survey, err := NewSurvey(ring, ring.Nodes(), ring.Survive())
	if err != nil {
		return nil, false, err
	}
	untidy, tidied, ready, err := catalog.UntidyStudies(ctx, cat, r.tidied, resealScan)
	if err != nil {
		return nil, false, err
	}
	wanted := func(p *catalog.Pack) bool { return !ready || survey.mayBeDue(p, r.cleared.IsZero()) }
	studies, scanned, err := catalog.StudiesWithPacks(ctx, cat, r.scanned, resealScan, wanted)
	if err != nil {
		return nil, false, err
	}
	more = scanned != r.scanned || tidied != r.tidied
	r.scanned, r.tidied = scanned, tidied
	return append(studies, untidy...), more, nil
}

// searchLost looks through the lost packs for which this node keeps copies.
func (r *resealer) searchLost(ctx context.Context) error {
	s := r.sealer
	for _, id := range s.weak.some(math.MaxUint64) {
		p, err := s.cfg.Catalog.Pack(ctx, id)
		switch {
		case status.IsNotFound(err):
		case err != nil:
			return err
		case s.isLost(r.nodes, p):
			r.queue = append(r.queue, dueStudy{study: p.Study})
		}
	}
	return nil
}

// study seals of one study what is due, and returns what that was: nil for nothing.
func (r *resealer) study(ctx context.Context, study string, floor place.Survive) (*renewal, error) {
	s := r.sealer
	retry := r.retries[study]
	if s.cfg.Now().Before(retry.at) {
		return nil, nil
	}
	done, err := s.reseal(ctx, study, floor)
	delete(r.retries, study)
	if errors.Is(err, catalog.ErrEdition) { // until the ring is upgraded
		r.retries[study] = sealRetry{at: s.cfg.Now().Add(sealRetryMax)}
		return nil, nil
	}
	if err != nil && ctx.Err() == nil && !errors.Is(err, catalog.ErrRaced) {
		r.retries[study] = retry.after(s.cfg.Now(), err)
		s.cfg.Log.Warn("resealing of packs failed; retrying", "err", err)
	}
	return done, nil
}

// Reseal replaces packs of a study on this node until no new pack would be safer or smaller. It
// returns how many packs it replaced. Its errors are those of SealNow.
func (s *Sealer) Reseal(ctx context.Context, study string) (replaced int, err error) {
	defer s.urgency.hurry()()
	ctx = flow.InBackground(ctx)
	for {
		done, err := s.reseal(ctx, study, "")
		if done == nil || err != nil {
			return replaced, err
		}
		replaced += len(done.packs)
	}
}

// ResealDue returns how many studies have packs that will be resealed if no node joins or leaves.
func (s *Sealer) ResealDue(ctx context.Context) (studies int, err error) {
	for last := uint32(0); ; {
		found, next, err := s.cfg.Catalog.PackedStudies(ctx, last, resealScan)
		if err != nil || next == last {
			return studies, err
		}
		last = next
		for _, packs := range found {
			due, err := s.renewalOf(ctx, packs[0].Study, packs, "")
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
func (s *Sealer) reseal(ctx context.Context, study string, floor place.Survive) (*renewal, error) {
	found, err := s.dueOf(ctx, study, floor)
	if found == nil || err != nil {
		return nil, err
	}
	n, err := s.encodeStudy(ctx, &sealing{study: study, anew: found})
	if errors.As(err, new(*unreadableError)) || errors.Is(err, erasure.ErrTooFewShards) {
		s.unread.note(found.packs, s.cfg.Now())
	}
	if err != nil {
		return nil, fmt.Errorf("%d packs, because %s: %w", len(found.packs), found.why, err)
	}
	if n == 0 { // deleted meanwhile
		return nil, nil
	}
	return found, nil
}

// dueOf is renewalOf for the packs that the catalog lists now.
func (s *Sealer) dueOf(ctx context.Context, study string, floor place.Survive) (*renewal, error) {
	packs, err := s.cfg.Catalog.StudyPacks(ctx, study)
	if err != nil || len(packs) == 0 {
		return nil, err
	}
	return s.renewalOf(ctx, study, packs, floor)
}

// renewalOf judges the packs of a study by what can be placed now.
func (s *Sealer) renewalOf(ctx context.Context, study string, packs []catalog.StudyPack, floor place.Survive) (*renewal, error) {
	want, err := s.cfg.Ring.Wanted(ctx, study)
	if err != nil {
		return nil, err
	}
	nodes := s.cfg.Ring.Nodes()
	plan, err := place.Choose(room.Placeable(nodes), want, nil)
	if errors.Is(err, place.ErrNoNodes) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	j := &resealJudge{nodes: nodes, plan: plan, floor: floor, bytes: s.cfg.Policy.Bytes, hold: !s.cfg.Catalog.Reached(LineageEdition)}
	if place.IsEmptying(nodes) {
		j.reserve = s.cfg.Ring.Reserve(ctx, nodes)
	}
	if floor != "" {
		low, err := setting.CommitFloor.Get(s.cfg.Catalog)
		j.lowered = err == nil && low.Level == floor
	}
	var lost, rest []catalog.StudyPack
	for _, p := range packs {
		if s.isLost(nodes, &p.Pack) {
			lost = append(lost, p)
		} else {
			rest = append(rest, p)
		}
	}
	var found *renewal
	for _, some := range s.unread.apart(rest, s.cfg.Now()) {
		if next := j.due(some); found == nil || found.lazy && next != nil && !next.lazy {
			found = next
		}
	}
	if found != nil && floor == "" {
		return s.withinReserve(ctx, found, rest, nodes), nil
	} else if found != nil {
		return found, nil
	}
	return s.sentAgainWhole(ctx, plan, lost)
}

// withinReserve returns r, or nil if its pack needs the reserve of a node. A reseal that saves space
// may use the reserve, and so may a node that gives up as much as it gets.
func (s *Sealer) withinReserve(ctx context.Context, r *renewal, old []catalog.StudyPack, nodes []place.Node) *renewal {
	var shard int64
	saves, freed := r.lazy, map[place.NodeID]int64{}
	for _, p := range old {
		if !slices.Contains(r.packs, p.ID) {
			continue
		}
		saves = saves && p.Geometry.Overhead() >= r.plan.Geometry.Overhead()
		shard += p.StreamBytes / int64(r.plan.Geometry.K)
		for _, slot := range p.Placement {
			freed[slot.Node] += p.StreamBytes / int64(p.Geometry.K)
		}
	}
	if saves {
		return r
	}
	r.reserve = s.cfg.Ring.Reserve(ctx, nodes)
	for id := range r.reserve {
		if r.reserve[id] += shard - freed[id]; shard <= freed[id] {
			r.reserve[id] = 0
		}
	}
	if plan, err := place.Choose(room.Placeable(r.reserve.Limit(nodes, 0)), r.plan.Wanted, nil); err != nil || !r.accepts(plan) {
		return nil
	}
	return r
}

// isLost reports whether a pack can never be read whole again, whichever nodes come back.
func (s *Sealer) isLost(nodes []place.Node, p *catalog.Pack) bool {
	away := func(s place.Slot) bool {
		return !slices.ContainsFunc(nodes, func(n place.Node) bool { return n.ID == s.Node && n.Live })
	}
	if s.cfg.Unrepairable(p) && !slices.ContainsFunc(p.Placement, away) {
		return true
	}
	return place.Survives(p.Geometry, place.Lost(nodes).Strike(p.Placement), func(id place.NodeID) bool {
		return slices.ContainsFunc(nodes, func(n place.Node) bool { return n.ID == id && !n.Vacant })
	}) == place.SurviveLost
}

// sentAgainWhole returns what to do for a lost pack whose instances were all sent again, or are in hot copies: until they are sealed anew, journals alone
// have them. This node has to be one that keeps copies for the pack.
func (s *Sealer) sentAgainWhole(ctx context.Context, plan place.Plan, lost []catalog.StudyPack) (*renewal, error) {
	for i := range lost {
		p := &lost[i]
		if !s.weak.has(p.ID) {
			continue
		}
		if whole, err := s.isReadable(ctx, p); whole || err != nil {
			return &renewal{packs: []place.PackID{p.ID}, plan: plan, lost: true, why: "its shards are lost or damaged, and journals have its instances"}, err
		}
	}
	return nil, nil
}

// isReadable reports whether every instance of a pack can be read from somewhere.
func (s *Sealer) isReadable(ctx context.Context, p *catalog.StudyPack) (bool, error) {
	for l, err := range s.cfg.Catalog.Versions(ctx, p.Study, "") {
		if err != nil {
			return false, err
		}
		if l.State != catalog.VersionSealed || l.Pack != p.ID {
			continue
		}
		o, err := s.cfg.Source.Open(ctx, retrieve.NewInstance(l))
		if err != nil {
			return false, ctx.Err()
		}
		o.Close()
	}
	return true, nil
}

// sameNodes reports whether placement has the same choice among both.
func sameNodes(a, b []place.Node) bool {
	return slices.EqualFunc(a, b, place.Node.Like)
}

// collectAnew takes what is left in the packs that are to be replaced.
func (t *attempt) collectAnew(ctx context.Context) error {
	if !t.anew.accepts(t.plan) {
		return errNoGain
	}
	for l, err := range t.sealer.cfg.Catalog.Versions(ctx, t.study, "") {
		if err != nil {
			return err
		}
		if l.State == catalog.VersionSealed && slices.Contains(t.anew.packs, l.Pack) {
			t.versions = append(t.versions, l)
		}
	}
	return nil
}
