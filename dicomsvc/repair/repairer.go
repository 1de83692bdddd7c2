package repair

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/load"
	"osteon/erasure"
	"osteon/erasure/flow"
	"osteon/erasure/place"
	"osteon/raft/catalog"
	"osteon/raft/local"
)

// Policy says when and how fast the shards of lost nodes are rebuilt. The zero value is the
// default.
type Policy struct {
	// Grace is how long a node may be away before that. Default 10 min. A pack that one or two more losses would make unreadable waits only
	// repairSettle, where a node without a shard of it can take one; a node that was removed or is drained is not waited for.
	Grace time.Duration
	// Rate bounds the bytes of shards that this node makes a second. Default 16 MiB. Where the loss of two more shards of a pack would lose data it is four times
	// that, and no bound where the next one would.
	Rate int64
	// Paused reports whether an admin stopped it. nil: never.
	Paused func() bool
	// Reached returns the last log index that every live node is known to have applied; nil: what is applied here.
	Reached func() uint64
}

// Status is the result of the last survey, and the work that this node has done.
type Status struct {
	At time.Time `json:"at"`
	// Estimated is set if too many packs need work for one survey. The figures that depend on where
	// a shard can go, or on rules, then come from a sample. Urgent and Unreadable are always exact.
	Estimated bool `json:"estimated,omitempty"`
	// Outdated is set until this node has surveyed the packs with the nodes as they are now.
	Outdated bool `json:"outdated,omitempty"`
	// Vacant counts the places of removed or revoked nodes that wait for a replacement.
	Vacant int `json:"vacant,omitempty"`
	// Degraded is set until the packs are known to have their redundancy back. Unreadable packs do
	// not count, because they may be lost for good.
	Degraded bool `json:"degraded,omitempty"`
	// Stalled is set if shards wait, and their number has not changed for half an hour.
	Stalled bool `json:"stalled,omitempty"`
	// Paused: an admin stopped repairs.
	Paused bool `json:"paused"`
	// Shards and Bytes wait to be made again elsewhere, or to leave a node that is drained, in the whole ring.
	Shards int   `json:"shards"`
	Bytes  int64 `json:"bytes"`
	// Since is when this node first saw any of that wait, and MostBytes how much it was at most since then.
	Since     time.Time `json:"since,omitzero"`
	MostBytes int64     `json:"most_bytes,omitempty"`
	// Resting shards are at nodes that are away and may come back.
	Resting int `json:"resting"`
	// Stuck shards have no node that could take them: there are too few, they lack room, or the
	// pack would get weaker than promised.
	Stuck int `json:"stuck"`
	// NoRoom shards wait because the nodes keep their free space for new images. NoRoomBytes is
	// their size. Those that are lost or must leave a node count as Stuck too.
	NoRoom      int   `json:"no_room,omitempty"`
	NoRoomBytes int64 `json:"no_room_bytes,omitempty"`
	// Unmendable shards are to be made at this node, which found too little of the others that is good and within reach. It tries again.
	// They include the packs that this node cannot read for a reseal that a drain awaits.
	Unmendable      int   `json:"unmendable,omitempty"`
	UnmendableBytes int64 `json:"unmendable_bytes,omitempty"`
	// Awaited shards are lost and are made again first: nothing that only moves does so until then. AwaitedAt is the node that is to make most of them.
	Awaited   int          `json:"awaited"`
	AwaitedAt place.NodeID `json:"awaited_at,omitzero"`
	// HeldAt is when this node last saw what only moves wait for them, and HeldBytes what Bytes was then. Zero: it never did.
	HeldAt    time.Time `json:"held_at,omitzero"`
	HeldBytes int64     `json:"held_bytes,omitempty"`
	// Urgent packs can be read, and the loss of one more node may end that; Unreadable ones cannot, until a node comes back.
	Urgent     int `json:"urgent"`
	Unreadable int `json:"unreadable"`
	// Weak packs survive less than they should until they are sealed anew, which moving shards does not better; WeakBytes is what is in them, WeakSince and
	// MostWeakBytes are as above, the latter since AnewFrom: that begins then, if no node comes or goes.
	Weak          int       `json:"weak"`
	WeakBytes     int64     `json:"weak_bytes"`
	WeakSince     time.Time `json:"weak_since,omitzero"`
	MostWeakBytes int64     `json:"most_weak_bytes,omitempty"`
	AnewFrom      time.Time `json:"anew_from,omitzero"`
	// Level shards are safe and move to nodes that are much emptier, or with which their packs survive more, while nothing else waits; LevelBytes, LevelSince
	// and MostLevelBytes are as above.
	Level          int       `json:"level"`
	LevelBytes     int64     `json:"level_bytes"`
	LevelSince     time.Time `json:"level_since,omitzero"`
	MostLevelBytes int64     `json:"most_level_bytes,omitempty"`
	// Here is how many shards this node is to make: of these, or, while none wait, of those that would be better placed here.
	Here int `json:"here"`
	// Made counts the shards that this node has made since it started, and their bytes; Failed the attempts that came to nothing.
	Made      int64 `json:"made"`
	MadeBytes int64 `json:"made_bytes"`
	Failed    int64 `json:"failed"`
	// Rate is how fast this node makes them while it does, in bytes/s; 0: it made none.
	Rate float64 `json:"rate"`
}

// Config is what a Repairer needs. Only Local and Unreadable may be nil.
type Config struct {
	Policy  Policy
	Ring    *cluster.View
	Catalog *catalog.Catalog
	Store   *erasure.Store
	// Local records which shards this node holds, and which nodes have been away for long.
	Local *local.DB
	// Unreadable reports whether this node is to reseal a pack, and has failed to read it.
	Unreadable func(*catalog.Pack) bool
	// ResealAfter is seal.Policy.Anew. It only serves to fill in Status.AnewFrom.
	ResealAfter time.Duration

	Now func() time.Time
	Log *slog.Logger
}

// A Repairer rebuilds the shards of lost nodes and moves shards off draining ones. It keeps no
// queue: each pass derives its work from the catalog. The node that is to hold a shard rebuilds it.
// place.Moves gives the same answer on every node, and two nodes that rebuild the same shard do no
// harm.
type Repairer struct {
	cfg     Config
	self    place.NodeID
	pace    *flow.Pace
	nodes   map[place.NodeID]place.Node // as they were seen last
	looked  time.Time                   // when that was
	steady  time.Time                   // since when they are so
	wants   []place.Survive             // what packs shall survive, as it was seen last
	away    map[place.NodeID]time.Time  // since when nodes have been away, by this node's clock
	givenUp []place.NodeID              // those that were away for longer than the grace, as it is written down
	left    map[shardName]uint64        // shards that moved away from here: what was applied when that was seen
	keeps   bool                        // some of those shards are to come back here
	strays  map[shardName]stray
	await   awaited
	retries retries
	sampler sampler

	onlyLevels bool // none of the moves in Status.Level makes a pack safer

	made, madeBytes, failed, busy atomic.Int64 // busy: nanoseconds

	mu         sync.Mutex
	status     Status
	progressAt time.Time                   // when status.Shards last changed
	studies    map[string]bool             // unsealed ones with a copy too few
	reseals    []string                    // see TakeReseals
	surveyed   map[place.NodeID]place.Node // the nodes at the start of the last survey
	spreads    bool                        // that survey found moves that make packs safer
}

type shardName struct {
	encode place.EncodeID
	index  int
}

// New returns a Repairer.
func New(cfg Config) *Repairer {
	cfg.Policy.Grace = cmp.Or(cfg.Policy.Grace, 10*time.Minute)
	cfg.Policy.Rate = cmp.Or(cfg.Policy.Rate, 16<<20)
	r := &Repairer{cfg: cfg, self: cfg.Ring.Self()}
	r.pace = new(flow.Scheduler).Pace(cfg.Now) // a steady rate does not ask what the node is doing
	r.away, r.left, r.strays = map[place.NodeID]time.Time{}, map[shardName]uint64{}, map[shardName]stray{}
	r.retries.of = map[shardName]shardRetry{}
	return r
}

// Status returns the state of repair as this node sees it.
func (r *Repairer) Status() Status {
	r.mu.Lock()
	s, surveyed, spreads := r.status, r.surveyed, r.spreads
	r.mu.Unlock()
	nodes := r.cfg.Ring.Nodes()
	s.Outdated = surveyed == nil || len(nodes) != len(surveyed)
	for _, n := range nodes {
		s.Outdated = s.Outdated || !n.Like(surveyed[n.ID])
		if n.Vacant {
			s.Vacant++
		}
	}
	s.Degraded = s.Outdated || spreads ||
		s.Vacant+s.Awaited+s.NoRoom+s.Urgent+s.Weak > 0 || s.Stuck > 0 && s.Unreadable == 0
	s.Paused = r.cfg.Policy.Paused != nil && r.cfg.Policy.Paused()
	s.Made, s.MadeBytes, s.Failed = r.made.Load(), r.madeBytes.Load(), r.failed.Load()
	if busy := time.Duration(r.busy.Load()); busy > 0 {
		s.Rate = float64(s.MadeBytes) / busy.Seconds()
	}
	return s
}

// IsEndangered reports whether a study has an unsealed version whose second copy is lost.
func (r *Repairer) IsEndangered(study string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.studies[study]
}

// TakeReseals returns the studies that the last survey found to need a reseal before a node or a disk
// is empty. It returns them only once. In a large archive, each survey finds another part of them.
func (r *Repairer) TakeReseals() (studies []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	studies, r.reseals = r.reseals, nil
	return studies
}

// Run surveys the packs and rebuilds the shards that belong on this node, until ctx ends.
func (r *Repairer) Run(ctx context.Context) {
	const name = "repair shards"
	ctx = flow.InBackground(ctx)
	tick := time.NewTicker(repairTick)
	defer tick.Stop()
	var due time.Time
	var pause time.Duration // before due
	recalled, began := false, r.cfg.Now()
	if err := r.recallAway(); err != nil {
		r.cfg.Log.Warn("downtime of nodes is unknown; the wait before repair starts again", "err", err)
	}
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		if r.look() {
			due = time.Time{}
		}
		if !r.cfg.Ring.Settled() || r.cfg.Ring.Restoring() {
			continue
		}
		if !recalled {
			recalled = r.recall(ctx) == nil
		}
		if !r.cfg.Ring.Following() {
			kept := r.keeps
			r.cfg.Ring.Jobs().Report(ctx, "remove moved shards", r.clean(ctx))
			if r.keeps && !kept { // the last survey may have run before this node caught up
				due = time.Time{}
			}
		}
		now := r.cfg.Now()
		if now.Sub(began) >= repairSettle { // until then nodes of which nothing was heard yet count as live
			r.cfg.Ring.Jobs().Report(ctx, "record absent nodes", r.noteAway(now))
		}
		if now.Before(due) && due.Sub(now) <= pause {
			continue
		}
		r.onlyLevels = false
		jobs, more, err := r.survey(ctx)
		if err != nil {
			r.cfg.Ring.Jobs().Report(ctx, name, err)
			continue
		}
		r.mu.Lock()
		r.surveyed, r.spreads = r.nodes, r.status.Level > 0 && !r.onlyLevels
		r.mu.Unlock()
		took, goOn := r.cfg.Now().Sub(now), false
		switch {
		case len(jobs) == 0 && r.await.lost == 0:
		case r.mayWork(ctx):
			goOn = r.work(ctx, jobs, min(surveyShare*took, repairIdle))
		default:
			r.await.since = r.cfg.Now() // nobody can make any
		}
		r.cfg.Ring.Jobs().Report(ctx, name, r.retries.failure(r.cfg.Now(), len(jobs) > 0 || more))
		r.cfg.Ring.Jobs().Report(ctx, "forget shards of removed nodes", r.forgetRemoved(ctx))
		pause = surveyPause(took, more, goOn)
		due = r.cfg.Now().Add(pause)
		for _, since := range r.away { // what a node has may be found lost when its grace is over
			if over := since.Add(r.cfg.Policy.Grace); over.After(now) && over.Before(due) {
				due = over
			}
		}
	}
}

// surveyPause returns the time until the next survey, after one that took so long. more: something waits or rests anywhere; goOn: this node could make shards
// if it knew which.
func surveyPause(took time.Duration, more, goOn bool) time.Duration {
	switch {
	case goOn:
		return repairTick
	case more:
		return min(max(repairTick, surveyShare*took), repairIdle)
	}
	return load.IdlePause(took, repairIdle)
}

// mayWork reports whether shards may be moved now: a part of the ring that cannot decide anything would make them in vain.
func (r *Repairer) mayWork(ctx context.Context) bool {
	if r.cfg.Policy.Paused != nil && r.cfg.Policy.Paused() || r.cfg.Catalog.Permits(catalog.Relocate{}) != nil {
		return false
	}
	return r.cfg.Ring.TryCatchUp(ctx, quorumTimeout)
}

// look notes which nodes are away and reports whether anything about them has changed but their free space, or what packs shall survive.
func (r *Repairer) look() (changed bool) {
	now := r.cfg.Now()
	seen := map[place.NodeID]place.Node{}
	for _, n := range r.cfg.Ring.Nodes() {
		seen[n.ID] = n
		if _, away := r.away[n.ID]; n.Live {
			delete(r.away, n.ID)
		} else if n.Vacant || !away && slices.Contains(r.givenUp, n.ID) {
			r.away[n.ID] = now.Add(-r.cfg.Policy.Grace)
		} else if !away {
			r.away[n.ID] = now
		}
	}
	maps.DeleteFunc(r.away, func(id place.NodeID, _ time.Time) bool { // removed
		_, listed := seen[id]
		return !listed
	})
	if changed = !maps.EqualFunc(seen, r.nodes, place.Node.Like); changed {
		r.steady = now
	}
	r.nodes, r.looked = seen, now
	if wants := append(r.cfg.Ring.SurviveByRules(), r.cfg.Ring.Survive()); !slices.Equal(wants, r.wants) {
		r.wants, changed = wants, true
	}
	return changed
}

// wait returns when n more bytes may be fetched at boost times the rate; 0 times is no bound.
func (r *Repairer) wait(ctx context.Context, n, boost int64) error {
	if boost == 0 {
		return ctx.Err()
	}
	rate := max(0, r.cfg.Policy.Rate) * boost
	n = int64(min(float64(n), float64(rate)*repairWaitMax.Seconds()))
	return r.pace.Wait(ctx, n, func() flow.Rates { return flow.Steady(rate) })
}
