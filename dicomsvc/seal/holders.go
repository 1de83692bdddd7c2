package seal

import (
	"context"
	"slices"
	"sync"
	"time"

	"osteon/erasure/place"
	"osteon/raft/catalog"
)

// A study's two journal copies spare the link: one holder seals it, and the other cuts its shard.

const (
	// holdersEdition is the edition from which all nodes follow the rules of this file.
	holdersEdition = 6
	// holdersKept is how long a node trusts the holders that it read. Nodes that read them at
	// different times may disagree for that long.
	holdersKept = 10 * time.Second
	// handOverAfter is for how long a due study may wait for idle holders before a second node tries it.
	handOverAfter = 5 * time.Minute
	// cutBytesMin is the least size of a pack whose shards are cut.
	cutBytesMin = 512 << 10
	// cutShareMin is the least share of an average instance that must go into one shard. Below it,
	// the manifest in the recipe can be larger than the shard.
	cutShareMin = 32 << 10
)

// holding is who held a due study's first unsealed version.
type holding struct {
	holders []place.NodeID
	read    time.Time
	// waits is since when the study is due with its oldest version, which arrived at first.
	waits, first time.Time
	mine         bool // this node is to seal the study
}

// assign decides for each due study whether this node seals it. was is its previous result.
func (s *Sealer) assign(ctx context.Context, due []catalog.StudyDue, was map[string]holding) map[string]holding {
	now, nodes, all := s.cfg.Now(), s.cfg.Ring.Nodes(), make(map[string]holding, len(due))
	byHolder := len(nodes) > 1 && s.cfg.Catalog.Reached(holdersEdition)
	busy := sync.OnceValue(func() map[place.NodeID]bool { return s.busySealers(ctx) })
	for _, d := range due {
		h, known := was[d.Study]
		if !known || !h.first.Equal(d.First) {
			h = holding{waits: now, first: d.First}
		}
		if byHolder && now.Sub(h.read).Abs() >= holdersKept {
			h.holders, h.read = s.firstHolders(ctx, d.Study), now
		}
		if now.Sub(h.waits) >= handOverAfter && slices.ContainsFunc(h.holders, func(id place.NodeID) bool { return id != s.self && busy()[id] }) {
			h.waits = now // a second sealer would only load a slow line further
		}
		h.mine = h.fallsTo(s.self, d.Study, nodes, now)
		all[d.Study] = h
	}
	return all
}

// busySealers returns the nodes that have begun a pack. It returns none after an error.
func (s *Sealer) busySealers(ctx context.Context) map[place.NodeID]bool {
	busy := map[place.NodeID]bool{}
	if encodes, err := s.cfg.Catalog.Encodes(ctx); err == nil {
		for _, e := range encodes {
			busy[e.Sealer] = busy[e.Sealer] || e.State == catalog.EncodeBegun
		}
	}
	return busy
}

// firstHolders returns the holders of a study's first unsealed version. It returns none after an
// error, which the seal itself will meet and report.
func (s *Sealer) firstHolders(ctx context.Context, study string) []place.NodeID {
	for l, err := range s.cfg.Catalog.Versions(ctx, study, "") {
		if err != nil || l.State == catalog.VersionJournalled {
			return l.Holders
		}
	}
	return nil
}

// fallsTo reports whether self is to seal the study. That is the first holder in service by the
// study's rendezvous order. Without one, or if it takes too long, it is the first other live node.
func (h holding) fallsTo(self place.NodeID, study string, nodes []place.Node, now time.Time) bool {
	var live, holders []place.NodeID
	late := now.Sub(h.waits) >= handOverAfter
	for _, n := range nodes {
		if n.Live && n.Data && !n.Cordoned && !n.Paused && n.Free != place.NoRoom && slices.Contains(h.holders, n.ID) {
			holders = append(holders, n.ID)
		}
	}
	leads := func(id place.NodeID, among []place.NodeID) bool {
		return slices.Contains(among, id) && place.Rendezvous([]byte(study), among)[0] == id
	}
	for i := 0; i < len(nodes) && (late || len(holders) == 0); i++ {
		if n := nodes[i]; n.Live && n.Data && !leads(n.ID, holders) {
			live = append(live, n.ID)
		}
	}
	return leads(self, holders) || leads(self, live)
}

// cutters returns the nodes that hold every version of the pack, if a recipe is smaller than a shard.
func (t *attempt) cutters() []place.NodeID {
	least := max(cutBytesMin, int64(len(t.versions)*t.plan.Geometry.K)*cutShareMin)
	if t.uncut || t.anew != nil || t.receivedBytes() < least || !t.sealer.cfg.Catalog.Reached(holdersEdition) {
		return nil
	}
	all := slices.Clone(t.versions[0].Holders)
	for i := range t.versions {
		all = slices.DeleteFunc(all, func(id place.NodeID) bool { return !slices.Contains(t.versions[i].Holders, id) })
	}
	return all
}

// receivedBytes is the size of the pack's instances as they arrived.
func (t *attempt) receivedBytes() (total int64) {
	for i := range t.versions {
		total += t.versions[i].Instance.Size
	}
	return total
}
