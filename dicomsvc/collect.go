package dicomsvc

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"osteon/erasure"
	"osteon/erasure/journal"
	"osteon/erasure/place"
	"osteon/erasure/plant"
	"osteon/raft/catalog"
)

// releaseLoop frees journal records whose versions an applied Seal lists, collects the shards of encodes
// that the catalog calls aborted or superseded, and mends what is damaged in the journal.
func (a *Archive) releaseLoop(ctx context.Context) {
	tick := time.NewTicker(releaseTick)
	defer tick.Stop()
	var seen uint64
	again := false // something is left to be done although nothing is applied
	begun := encodeWatch{}
	evictAt := a.cfg.Now().Add(evictEvery)
	upkeep := a.backlog.NewUpkeep()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		upkeep.Do(ctx)
		applied := a.catalog.Applied()
		if now := a.cfg.Now(); applied == seen && !again && len(a.weak.some(applied)) == 0 {
			if evictAt.After(now) && !errors.Is(a.store.Ready(), journal.ErrFull) {
				continue
			}
			evictAt = now.Add(evictEvery)
			if err := a.store.Evict(); err != nil && ctx.Err() == nil {
				a.cfg.Log.Error("remove hot copies", "err", err)
			}
			continue
		}
		seen = applied
		released := a.release(ctx)
		if released != nil && ctx.Err() == nil {
			a.cfg.Log.Error("release journal records, will be tried again", "err", released)
		}
		open, err := a.collectEncodes(ctx, begun) // these may become stale
		if err != nil && ctx.Err() == nil {
			a.cfg.Log.Warn("collect dead encodes", "err", err)
		}
		again = open || released != nil
	}
}

// release marks the journal records of what was sealed since the last time as evictable and evicts.
func (a *Archive) release(ctx context.Context) error {
	err := a.backlog.SettleDeletions(ctx)
	if err == nil || errors.Is(err, errReadFailed) { // one bad sector is not to fill the journal
		err = errors.Join(err, a.releaseNewlySealed(ctx))
	}
	return errors.Join(err, a.store.Evict())
}

// releaseNewlySealed is releasePack for the packs that were mended or sealed since the last time.
func (a *Archive) releaseNewlySealed(ctx context.Context) error {
	if err := a.releaseMended(ctx); err != nil {
		return err
	}
	for {
		deletions, err := a.catalog.Deletions(ctx)
		if err != nil {
			return err
		}
		packs, last, err := a.catalog.SealedAfter(ctx, a.released, releasePacksMax)
		if err != nil {
			return err
		}
		for _, p := range packs {
			if err := a.releasePack(ctx, p, deletions); err != nil {
				return err
			}
		}
		if last == a.released {
			return nil
		}
		a.released = last
	}
}

// releasePack marks the records of a pack's versions that this node holds as evictable, unless they
// still add to what the pack survives. deletions is what the catalog counted before p was read.
func (a *Archive) releasePack(ctx context.Context, p catalog.Contents, deletions uint64) error {
	a.source.Forget(p.Versions)
	held := slices.DeleteFunc(p.Versions, func(v catalog.VersionID) bool {
		_, held := a.store.Journal().Stat(journal.Key(v))
		return !held
	})
	if len(held) == 0 {
		return nil
	}
	free, err := a.replaces(ctx, p.Pack)
	if err != nil && !isNotFound(err) { // sealed anew meanwhile: that pack's turn comes
		return err
	}
	if !free {
		a.weak.add(p.Pack)
		return nil
	}
	now, err := a.catalog.Deletions(ctx)
	if err != nil {
		return err
	}
	for _, v := range held {
		if now != deletions { // the record may be of an arrival after its deletion, which no pack has
			if l, err := a.catalog.Find(ctx, v); err != nil && !isNotFound(err) {
				return err
			} else if l.Pack != p.Pack {
				continue
			}
		}
		a.store.Journal().Release(journal.Key(v))
	}
	return nil
}

// releaseSealed is releasePack for sealed versions whose packs have to be looked up.
func (a *Archive) releaseSealed(ctx context.Context, versions []catalog.VersionID) error {
	return a.releaseFound(ctx, versions, func(*catalog.Located) {})
}

// releaseFound looks versions up, shows those that the catalog has to see, and is releasePack for the sealed ones.
func (a *Archive) releaseFound(ctx context.Context, versions []catalog.VersionID, see func(*catalog.Located)) error {
	deletions, err := a.catalog.Deletions(ctx)
	if err != nil {
		return err
	}
	packs := map[place.PackID][]catalog.VersionID{}
	for l, err := range a.catalog.FindEach(ctx, versions) {
		if err != nil {
			return err
		}
		if see(&l); l.State == catalog.VersionSealed {
			packs[l.Pack] = append(packs[l.Pack], l.Instance.Version)
		}
	}
	for pack, versions := range packs {
		if err := a.releasePack(ctx, catalog.Contents{Pack: pack, Versions: versions}, deletions); err != nil {
			return err
		}
	}
	return nil
}

// weakPacks are packs of which this node keeps journal copies because they add to what the pack survives.
type weakPacks struct {
	mu sync.Mutex
	of map[place.PackID]uint64 // what was applied when it was last found weak; 0: not looked at again yet
}

func (w *weakPacks) add(id place.PackID) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.of == nil {
		w.of = map[place.PackID]uint64{}
	}
	if _, known := w.of[id]; !known {
		w.of[id] = 0
	}
}

func (w *weakPacks) has(id place.PackID) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	_, known := w.of[id]
	return known
}

// doubt has a pack looked at again, if it is one of them, although nothing is applied.
func (w *weakPacks) doubt(id place.PackID) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if _, known := w.of[id]; known {
		w.of[id] = 0
	}
}

// still notes that a pack counts as weak with what is applied.
func (w *weakPacks) still(id place.PackID, applied uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.of[id] = applied
}

func (w *weakPacks) drop(id place.PackID) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.of, id)
}

// some returns up to weakPacksAtOnce of them that were not looked at since applied, in any order: one may have ceased to be weak while it was added.
func (w *weakPacks) some(applied uint64) (list []place.PackID) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for id, at := range w.of {
		if len(list) == weakPacksAtOnce {
			break
		}
		if at < applied {
			list = append(list, id)
		}
	}
	return list
}

// releaseMended releases what was kept for weak packs that are not weak any more, since shards of them were mended or moved to other sites.
func (a *Archive) releaseMended(ctx context.Context) error {
	applied := a.catalog.Applied()
	for _, id := range a.weak.some(applied) {
		a.weak.still(id, applied) // first, so that a doubt that comes meanwhile stays
		if err := a.releaseIfMended(ctx, id); err != nil {
			a.weak.add(id)
			a.weak.doubt(id)
			return err
		}
	}
	return nil
}

func (a *Archive) releaseIfMended(ctx context.Context, id place.PackID) error {
	free, err := a.replaces(ctx, id)
	if isNotFound(err) { // sealed anew or deleted
		a.weak.drop(id)
		return nil
	}
	if err != nil || !free {
		return err
	}
	versions, err := a.versionsOf(ctx, id)
	if err != nil {
		return err
	}
	a.weak.drop(id)
	return a.releaseSealed(ctx, versions)
}

// versionsOf lists what a pack has.
func (a *Archive) versionsOf(ctx context.Context, id place.PackID) (versions []catalog.VersionID, err error) {
	p, err := a.catalog.Pack(ctx, id)
	if err != nil {
		return nil, err
	}
	for l, err := range a.catalog.Versions(ctx, p.Study, "") {
		if err != nil {
			return nil, err
		}
		if l.Pack == id {
			versions = append(versions, l.Instance.Version)
		}
	}
	return versions, nil
}

// retain keeps this node's hot copies of a pack from eviction until the pack is whole again or another has what it had.
func (a *Archive) retain(ctx context.Context, id place.PackID) error {
	versions, err := a.versionsOf(ctx, id)
	if isNotFound(err) { // sealed anew or deleted
		return nil
	}
	if err != nil {
		return err
	}
	a.weak.add(id)
	for _, v := range versions {
		a.store.Journal().Retain(journal.Key(v))
	}
	return nil
}

// replaces reports whether a pack makes the journal copies of its versions here superfluous: it survives
// the loss of any site, or this site can read it alone, or the ring has no other site. A pack that was sealed
// while sites were out of reach may do none of that: the copy of a site that comes back is then what
// survives the others, and stays until the pack is sealed again. One of which too few shards can be reached
// replaces nothing: what is sent again then may be all that there is. Nor does one with damage that the shards within reach cannot mend.
func (a *Archive) replaces(ctx context.Context, id place.PackID) (bool, error) {
	p, err := a.catalog.Pack(ctx, id)
	if err != nil || a.patrol.isBeyond(p) {
		return false, err
	}
	nodes, up := a.cfg.Topology(), map[place.NodeID]bool{}
	starting := a.cfg.Settled != nil && !a.cfg.Settled() // and nobody seen yet
	own := place.SiteID("")
	sites := map[place.SiteID]bool{}
	for _, n := range nodes {
		up[n.ID] = n.Live || starting
		if n.Data {
			sites[n.Site] = true
		}
		if n.ID == a.cfg.Self {
			own = n.Site
		}
	}
	left := place.Lost(nodes).Strike(p.Placement)
	if place.Survives(p.Geometry, left, func(id place.NodeID) bool { return up[id] }) == place.SurviveLost {
		return false, nil
	}
	here := 0
	for _, slot := range p.Placement {
		if slot.Site == own {
			here++
		}
	}
	return len(sites) < 2 || here >= p.Geometry.K || place.Survives(p.Geometry, p.Placement, nil).Meets(place.SurviveSite), nil
}

// collectEncodes removes this node's shards of dead encodes and says so. It also aborts what this node began
// and is not at work on, for an encode is never resumed; and, at the ring's leader, encodes whose sealer went
// away. It reports whether there are encodes that are neither sealed nor forgotten.
func (a *Archive) collectEncodes(ctx context.Context, begun encodeWatch) (open bool, err error) {
	encodes, err := a.catalog.Encodes(ctx)
	if err != nil {
		return true, err
	}
	begun.look(encodes, a.cfg.Now())
	var errs []error
	for _, e := range encodes {
		switch e.State {
		case catalog.EncodeAborted, catalog.EncodeSuperseded:
			errs = append(errs, a.forgetEncode(ctx, e))
		case catalog.EncodeBegun:
			if plant.Is(plant.EncodeCollectedEarly) {
				errs = append(errs, a.forgetEncode(ctx, e))
			}
			if e.Sealer == a.cfg.Self && !a.encoding.is(e.Encode) {
				errs = append(errs, a.abortEncode(ctx, e, "its sealer gave it up"))
				continue
			}
			errs = append(errs, a.abortStale(ctx, e, begun.age(e, a.cfg.Now())))
		}
	}
	return len(encodes) > 0, errors.Join(errs...)
}

func (a *Archive) forgetEncode(ctx context.Context, e catalog.EncodeRecord) error {
	var mine []int
	for i, slot := range e.Placement {
		if slot.Node == a.cfg.Self {
			mine = append(mine, i)
		}
	}
	if len(mine) == 0 || slices.Contains(e.Forgotten, a.cfg.Self) || a.pin.is(e.Pack) {
		return nil
	}
	err := a.store.RemoveShards(e.Pack, e.Encode, mine)
	if errors.Is(err, erasure.ErrBeingMade) { // one may still be written, for a sealer that is out of reach
		return nil
	}
	if err != nil {
		return err
	}
	return a.propose(ctx, catalog.ForgetEncode{Encode: e.Encode, Node: a.cfg.Self})
}

// encodeWatch tells since when this node has known the encodes that are begun, by its own clock: ring time may be ahead of that, as in a sealWatch.
type encodeWatch map[place.EncodeID]time.Time

// look notes those that are new and forgets those that have ended.
func (w encodeWatch) look(encodes []catalog.EncodeRecord, now time.Time) {
	begun := map[place.EncodeID]bool{}
	for _, e := range encodes {
		if e.State != catalog.EncodeBegun {
			continue
		}
		begun[e.Encode] = true
		if _, known := w[e.Encode]; !known {
			w[e.Encode] = now
		}
	}
	maps.DeleteFunc(w, func(id place.EncodeID, _ time.Time) bool { return !begun[id] })
}

func (w encodeWatch) age(e catalog.EncodeRecord, now time.Time) time.Duration {
	return max(now.Sub(e.BegunAt), now.Sub(w[e.Encode]))
}

func (a *Archive) abortStale(ctx context.Context, e catalog.EncodeRecord, age time.Duration) error {
	if a.cfg.Leads == nil || !a.cfg.Leads() || age < staleEncode {
		return nil
	}
	for _, n := range a.cfg.Topology() {
		if n.ID == e.Sealer && n.Live && age < 2*sealTimeout {
			return nil
		}
	}
	return a.abortEncode(ctx, e, "its sealer is gone")
}

func (a *Archive) abortEncode(ctx context.Context, e catalog.EncodeRecord, why string) error {
	err := a.propose(ctx, catalog.SealAbort{Encode: e.Encode, Why: why})
	if errors.Is(err, catalog.ErrRaced) {
		return nil
	}
	return err
}

// pinned is the pack whose shards must not be collected now.
type pinned struct {
	mu sync.Mutex
	id place.PackID
}

func (p *pinned) set(id place.PackID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.id = id
}

func (p *pinned) is(id place.PackID) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.id == id
}

// encoding holds the encodes that this node is at work on.
type encoding struct {
	mu  sync.Mutex
	now map[place.EncodeID]bool
}

func (e *encoding) begin(id place.EncodeID) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.now == nil {
		e.now = map[place.EncodeID]bool{}
	}
	e.now[id] = true
}

func (e *encoding) end(id place.EncodeID) {
	e.mu.Lock()
	defer e.mu.Unlock()
	delete(e.now, id)
}

func (e *encoding) is(id place.EncodeID) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.now[id]
}
