package seal

import (
	"context"
	"sync"

	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/status"
	"osteon/erasure/journal"
	"osteon/erasure/place"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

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
func (s *Sealer) releaseMended(ctx context.Context) error {
	applied := s.cfg.Catalog.Applied()
	for _, id := range s.weak.some(applied) {
		s.weak.still(id, applied) // first, so that a doubt that comes meanwhile stays
		if err := s.releaseIfMended(ctx, id); err != nil {
			s.weak.add(id)
			s.weak.doubt(id)
			return err
		}
	}
	return nil
}

func (s *Sealer) releaseIfMended(ctx context.Context, id place.PackID) error {
	free, err := s.replaces(ctx, id)
	if status.IsNotFound(err) { // sealed anew or deleted
		s.weak.drop(id)
		return nil
	}
	if err != nil || !free {
		return err
	}
	versions, err := s.versionsOf(ctx, id)
	if err != nil {
		return err
	}
	s.weak.drop(id)
	return s.releaseSealed(ctx, versions)
}

// versionsOf lists what a pack has.
func (s *Sealer) versionsOf(ctx context.Context, id place.PackID) (versions []catalog.VersionID, err error) {
	p, err := s.cfg.Catalog.Pack(ctx, id)
	if err != nil {
		return nil, err
	}
	for l, err := range s.cfg.Catalog.Versions(ctx, p.Study, "") {
		if err != nil {
			return nil, err
		}
		if l.Pack == id {
			versions = append(versions, l.Instance.Version)
		}
	}
	return versions, nil
}

// Retain keeps this node's hot copies of a damaged pack from eviction until the pack is repaired or
// replaced.
func (s *Sealer) Retain(ctx context.Context, id place.PackID) error {
	versions, err := s.versionsOf(ctx, id)
	if status.IsNotFound(err) { // sealed anew or deleted
		return nil
	}
	if err != nil {
		return err
	}
	s.weak.add(id)
	for _, v := range versions {
		s.cfg.Store.Journal().Retain(journal.Key(v))
	}
	return nil
}

// replaces reports whether a pack makes the journal copies of its versions here superfluous: it survives
// the loss of any site, or this site can read it alone, or the ring has no other site. A pack that was sealed
// while sites were out of reach may do none of that: the copy of a site that comes back is then what
// survives the others, and stays until the pack is sealed again. One of which too few shards can be reached
// replaces nothing: what is sent again then may be all that there is. Nor does one with damage that the shards within reach cannot mend.
func (s *Sealer) replaces(ctx context.Context, id place.PackID) (bool, error) {
	p, err := s.cfg.Catalog.Pack(ctx, id)
	if err != nil || s.cfg.Unrepairable(p) {
		return false, err
	}
	if restore, err := setting.Restoring.Get(s.cfg.Catalog); err == nil && p.SealedAt.Before(restore.Began) {
		return false, nil // its shards may be gone
	}
	if last, err := setting.LastRestore.Get(s.cfg.Catalog); err == nil && s.cfg.CopyKeep() > 0 &&
		p.SealedAt.Before(last.Began) && !s.cfg.Store.ReachesEnough(ctx, retrieve.ShardsOf(p)) {
		return false, nil // its shards have yet to come back from the off-ring copy
	}
	nodes, up := s.cfg.Ring.Nodes(), map[place.NodeID]bool{}
	starting := !s.cfg.Ring.Settled() // and nobody seen yet
	own := place.SiteID("")
	sites := map[place.SiteID]bool{}
	for _, n := range nodes {
		up[n.ID] = n.Live || starting
		if n.Data {
			sites[n.Site] = true
		}
		if n.ID == s.self {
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

// Doubt makes the Sealer check again whether it still needs the journal copies of a pack. Call it
// after a shard of the pack was repaired.
func (s *Sealer) Doubt(id place.PackID) { s.weak.doubt(id) }

// Doubts returns how many packs wait for such a check. It stops counting at one batch.
func (s *Sealer) Doubts() int { return len(s.weak.some(s.cfg.Catalog.Applied())) }
