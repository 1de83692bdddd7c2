//go:build full && long && linux

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"osteon/node/health"
)

const (
	// soakAlertDue is the promised time from a fault to its message.
	soakAlertDue = 3 * time.Minute
	soakLasting  = soakAlertDue + 10*time.Second
	soakBrief    = 40 * time.Second
	soakGrace    = 10 * time.Minute // the default of repair.grace
	// soakRebuild is how long all nodes stay after the lost site, so that the ring seals anew under load.
	soakRebuild = 20 * time.Minute
	// soakRecovery is how long the ring may take to be whole again after a fault.
	soakRecovery = 5 * time.Minute
	// soakBacklog is how many instances of a node may be on their way into the catalog at any time.
	soakBacklog = 30
)

// A soakEffect says what a fault excuses at the nodes that it hits.
type soakEffect int

const (
	soakNothing    soakEffect = iota // every request must succeed
	soakDown                         // any request
	soakNoRoom                       // stores, messages and other requests that write
	soakIsland                       // retrievals and deletions
	soakOldArchive                   // reads of studies that are not copied yet
	soakNarrow                       // reads that are slow
)

// A soakKind is a kind of fault.
type soakKind struct {
	name string
	// site is set if it hits a whole site, and anew if it ends the processes.
	site, anew bool
	effect     soakEffect
	// once is set if a run has it only one time, and not near its end.
	once bool
	// lasts is its length. Without one, it takes up to soakBrief.
	lasts time.Duration
	// hidden is how long the ring need not take it for a fault.
	hidden time.Duration
	// alert matches the key of the incident that it may cause, and must if it lasts.
	alert string
	// follows matches the keys of the incidents that only this kind can bring with it.
	follows string
	// begin does the damage, and returns what mends it.
	begin func(s *soak, hit []*testNode) (mend func())
	// keep renews the damage every few seconds. It may be nil.
	keep func(s *soak, hit []*testNode)
}

// isSteady reports whether all nodes go on working together.
func (k soakKind) isSteady() bool {
	return k.effect == soakNothing || k.effect == soakOldArchive || k.effect == soakNarrow
}

const soakSiteLost = "site lost"

var soakKinds = []soakKind{
	{name: "crash", anew: true, effect: soakDown, alert: "outage", begin: soakKill},
	{name: "node lost", anew: true, effect: soakDown, lasts: soakLasting, alert: "outage", begin: soakKill},
	// Repair begins on the filled disks.
	{name: soakSiteLost, site: true, anew: true, once: true, effect: soakDown, lasts: soakGrace + 2*time.Minute, alert: "outage", begin: soakKill},
	{name: "restart", anew: true, effect: soakDown, lasts: time.Second, alert: "outage", begin: func(s *soak, hit []*testNode) func() {
		s.members[hit[0].ID].signal(syscall.SIGTERM)
		s.awaitEvent("down", hit[0].ID)
		return func() { s.launch(hit...) }
	}},
	{name: "power cut", site: true, anew: true, effect: soakDown, alert: "outage", begin: func(s *soak, hit []*testNode) func() {
		for _, n := range hit {
			s.members[n.ID].signal(syscall.SIGSTOP) // a node without power does not notice its disk
			s.volumes[n].cut()
		}
		s.kill(hit...)
		return func() {
			for _, n := range hit {
				s.volumes[n].unmount()
				s.volumes[n].mount()
			}
			s.launch(hit...)
		}
	}},
	{name: "paused machine", effect: soakDown, alert: "outage", begin: func(s *soak, hit []*testNode) func() {
		s.members[hit[0].ID].signal(syscall.SIGSTOP)
		return func() { s.members[hit[0].ID].signal(syscall.SIGCONT) }
	}},
	{name: "storage failover", effect: soakDown, alert: "outage", begin: func(s *soak, hit []*testNode) func() {
		v := s.volumes[hit[0]]
		v.command("fsfreeze", "--freeze", v.dir)
		thaw := sync.OnceFunc(func() { v.command("fsfreeze", "--unfreeze", v.dir) })
		s.t.Cleanup(thaw)
		return thaw
	}},
	{
		name: "full disk", effect: soakNoRoom, lasts: soakLasting, alert: "^(shard )?space@", follows: "^key escrow|^jobs/(back up|try a restore)",
		begin: func(s *soak, hit []*testNode) func() {
			soakFill(s, hit)
			return func() {
				for _, b := range s.ballast {
					b.drop()
				}
				s.ballast = nil
			}
		},
		keep: soakFill,
	},
	// An island reports that all others are away.
	{name: "island", site: true, effect: soakIsland, lasts: soakLasting, alert: "outage", follows: "outage", begin: soakCutOff},
	{name: "short island", site: true, effect: soakIsland, alert: "outage", follows: "outage", begin: soakCutOff},
	{name: "broken link", site: true, lasts: soakLasting, alert: "^link/", begin: func(s *soak, hit []*testNode) func() {
		s.cut(hit, s.site(s.without(hit)[0].Site))
		return s.heal
	}},
	{name: "one-way link", site: true, alert: "^link/", begin: func(s *soak, hit []*testNode) func() {
		s.cutOneWay(hit, s.site(s.without(hit)[0].Site))
		return s.heal
	}},
	{name: "UDP blocked", lasts: soakLasting, alert: "^udp/", begin: func(s *soak, hit []*testNode) func() {
		const wall = "table inet wall { chain in { type filter hook input priority 0; meta l4proto udp drop; }; }\n"
		h := s.members[hit[0].ID].host
		h.must(s.t, wall, "nft", "-f", "-")
		return func() { h.must(s.t, "delete table inet wall\n", "nft", "-f", "-") }
	}},
	// The load's entries in the Raft log need more than this line carries.
	{name: "narrow line", site: true, effect: soakNarrow, lasts: 2 * time.Minute, follows: "^jobs/(add|migrate)", begin: func(s *soak, hit []*testNode) func() {
		s.setLines(soakLineNarrow, hit[0].Site)
		return func() { s.setLines(soakLine, hit[0].Site) }
	}},
	// A migration counts as stalled after five minutes. It ends after about two thirds of the run.
	{
		name: "old archive down", effect: soakOldArchive, once: true, alert: "^migration/",
		hidden: 5 * time.Minute, lasts: 5*time.Minute + soakLasting,
		begin: func(s *soak, _ []*testNode) func() {
			s.old.kill()
			return func() { s.old.start(s.nodes) }
		},
	},
}

// launch starts nodes. Unlike start, it leaves the waiting to awaitWhole.
func (s *soak) launch(nodes ...*testNode) {
	for _, n := range nodes {
		s.startMember(s.members[n.ID])
	}
}

// soakFill takes the free space of a disk, also what the node gains by dropping its hot copies.
func soakFill(s *soak, hit []*testNode) {
	if s.freePercent(hit[0]) > 1 {
		s.ballast = append(s.ballast, s.fillDisk(hit[0], 1, fmt.Sprint("ballast-", len(s.ballast))))
	}
}

func soakKill(s *soak, hit []*testNode) func() {
	s.kill(hit...)
	return func() { s.launch(hit...) }
}

func soakCutOff(s *soak, hit []*testNode) func() {
	s.cut(hit, s.without(hit))
	return s.heal
}

// soakDeck returns the kinds of fault that the run has time for. It shortens those that were asked for.
func soakDeck() (deck []soakKind) {
	only := regexp.MustCompile(*soakOnly)
	for _, kind := range soakKinds {
		isLong := kind.lasts > *soakTime/3
		if !only.MatchString(kind.name) || isLong && *soakOnly == "" {
			continue
		}
		if isLong {
			kind.lasts = *soakTime / 3
		}
		deck = append(deck, kind)
	}
	return deck
}

// runFaults deals the kinds of fault like cards. A card that does not fit yet stays in the hand.
//
// The ring seals packs anew only while no node comes or goes. So the site is lost after a sixth of
// the run, and only steady faults follow it for soakRebuild. The last ninth has only those too.
func (s *soak) runFaults(rng *rand.Rand) {
	left := func() time.Duration { return *soakTime - time.Since(s.began) }
	between := func(least, most time.Duration) time.Duration {
		return least + time.Duration(rng.Int64N(int64(most-least)))
	}
	var steadyUntil time.Time
	fits := func(k soakKind) bool {
		switch after := left() - cmp.Or(k.lasts, soakBrief); {
		case k.name == soakSiteLost && left() > *soakTime*5/6, k.once && left() < *soakTime*2/5:
			return false
		case k.isSteady():
			return after > 0
		default:
			return after > *soakTime/9 && time.Now().After(steadyUntil)
		}
	}
	deck, dealt := soakDeck(), map[string]int{}
	var hand []soakKind
	for s.pause(settleTime); left() > 0; {
		if !slices.ContainsFunc(hand, fits) {
			rng.Shuffle(len(deck), func(i, j int) { deck[i], deck[j] = deck[j], deck[i] })
			for _, kind := range deck {
				if !(kind.once && dealt[kind.name] > 0) && !slices.ContainsFunc(hand, kind.isLike) {
					hand = append(hand, kind)
				}
			}
		}
		i := slices.IndexFunc(hand, func(k soakKind) bool { return k.name == soakSiteLost && fits(k) })
		if i < 0 {
			i = slices.IndexFunc(hand, fits)
		}
		if i < 0 {
			s.pause(min(left(), 5*time.Second))
			continue
		}
		kind, n := hand[i], s.nodes[rng.IntN(len(s.nodes))]
		for kind.anew && n.Site == soakSpared {
			n = s.nodes[rng.IntN(len(s.nodes))]
		}
		hand = slices.Delete(hand, i, i+1)
		s.suffer(kind, n, cmp.Or(kind.lasts, between(5*time.Second, soakBrief)))
		if dealt[kind.name]++; kind.name == soakSiteLost {
			steadyUntil = time.Now().Add(min(soakRebuild, *soakTime*2/9))
		}
		s.pause(min(left(), between(15*time.Second, 45*time.Second)))
	}
	s.wantNoExit()
	s.logf("the faults were %v", dealt)
	if len(dealt) == 0 || *soakTime >= soakFull && len(dealt) < len(deck) {
		s.fail("too few faults", "the run had %d of %d kinds", len(dealt), len(deck))
	}
}

func (k soakKind) isLike(other soakKind) bool { return k.name == other.name }

// suffer lets one fault last, and waits until the ring is whole again.
func (s *soak) suffer(kind soakKind, n *testNode, lasts time.Duration) {
	f := &soakFault{soakKind: kind, hit: []*testNode{n}, began: time.Now()}
	if kind.site {
		f.hit = s.site(n.Site)
	}
	s.history.add(f)
	s.logf("FAULT %s for %s", f, lasts.Round(time.Second))
	mend := kind.begin(s, f.hit)
	hold := func(d time.Duration) {
		for end := time.Now().Add(d); time.Until(end) > 0; s.pause(min(time.Until(end), 2*time.Second)) {
			if kind.keep != nil {
				kind.keep(s, f.hit)
			}
		}
	}
	due := kind.hidden + soakLasting
	if hold(min(lasts, due)); lasts >= due {
		s.wantAlert(f)
		hold(lasts - due)
	}
	mend()
	s.awaitWhole()
	s.history.end(f)
}

// awaitWhole waits until every node is ready, stores, has caught up and sees all nodes.
func (s *soak) awaitWhole() {
	isAway := func(n health.NodeStatus) bool { return !n.Live }
	began := time.Now()
	for _, n := range s.nodes {
		for ; ; s.pause(250 * time.Millisecond) {
			s.wantNoExit()
			status, err := n.admin().Status(s.day)
			away := slices.ContainsFunc(status.Nodes, isAway)
			if err == nil && status.Ready && status.NotStoring == "" && status.Waiting < soakBacklog && !away {
				break
			}
			if time.Since(began) > soakRecovery {
				s.fail("the ring does not recover", "%s: not ready %q, not storing %q, %d waiting, misses nodes: %t: %v",
					n.ID, status.NotReady, status.NotStoring, status.Waiting, away, err)
				return
			}
		}
	}
	s.logf("the ring is whole, %.1f s after the fault", time.Since(began).Seconds())
}

// wantNoExit fails for a node that has ended by itself, and starts it again.
func (s *soak) wantNoExit() {
	ended := s.earlier // the faults have taken the events that they caused
	s.earlier = nil
	for len(s.events) > 0 {
		ended = append(ended, <-s.events)
	}
	for _, e := range ended {
		s.fail("a node ended by itself", "%s is %s", e.ID, e.Event)
		if e.Event == "down" {
			s.launch(s.node(e.ID))
		}
	}
}

// A soakFault lasts from its beginning until the ring is whole again.
type soakFault struct {
	soakKind
	hit          []*testNode
	began, ended time.Time
}

func (f *soakFault) String() string { return fmt.Sprintf("%s (%s)", f.name, names(f.hit)) }

func (f *soakFault) isLoss() bool { return f.name == soakSiteLost }

// A soakHistory has the faults so far. Its questions are about the time from a moment until now.
type soakHistory struct {
	mu     sync.Mutex
	faults []*soakFault
}

func (h *soakHistory) add(f *soakFault) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.faults = append(h.faults, f)
}

func (h *soakHistory) end(f *soakFault) {
	h.mu.Lock()
	defer h.mu.Unlock()
	f.ended = time.Now()
}

func (h *soakHistory) has(since time.Time, match func(*soakFault) bool) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.ContainsFunc(h.faults, func(f *soakFault) bool { return (f.ended.IsZero() || f.ended.After(since)) && match(f) })
}

func (h *soakHistory) hasAny(since time.Time) bool {
	return h.has(since, func(*soakFault) bool { return true })
}

func (h *soakHistory) hasIsland(since time.Time) bool {
	return h.has(since, func(f *soakFault) bool { return f.effect == soakIsland })
}

func (h *soakHistory) lacksOldArchive(since time.Time) bool {
	return h.has(since, func(f *soakFault) bool { return f.effect == soakOldArchive })
}

func (h *soakHistory) hits(n *testNode, since time.Time, effects ...soakEffect) bool {
	return h.has(since, func(f *soakFault) bool { return slices.Contains(effects, f.effect) && slices.Contains(f.hit, n) })
}

// soakHandOver is how long after a fault a site may still hand over its images.
const soakHandOver = 5 * time.Minute

// explains reports whether a fault explains how a read of a study ended. No fault explains a
// success that lacks images, beyond the stated limit.
func (h *soakHistory) explains(n *testNode, study *soakStudy, since time.Time, err error) bool {
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return h.hits(n, since, soakNarrow)
	case errors.Is(err, errStaleList):
		return h.has(since, func(f *soakFault) bool { return f.effect == soakNarrow })
	case errors.Is(err, errUnlisted): // a search cannot know what waits behind a narrow line
		return h.has(since, func(f *soakFault) bool {
			if f.effect != soakNarrow || n.Site == f.hit[0].Site {
				return false
			}
			_, isThere := study.sites.Load(f.hit[0].Site)
			return isThere
		})
	case errors.Is(err, errPart) && strings.Contains(err.Error(), "announced images"): // a store broke off
		return h.hasAny(since.Add(-time.Minute))
	case errors.Is(err, errPart) || errors.Is(err, errBothSides):
		return h.has(since.Add(-soakHandOver), func(f *soakFault) bool { return len(f.hit) > 1 })
	}
	return false
}

// isDown reports whether a query may fail at a node.
func (h *soakHistory) isDown(n *testNode, since time.Time) bool { return h.hits(n, since, soakDown) }

// troubles reports whether a node may refuse a store.
func (h *soakHistory) troubles(n *testNode, since time.Time) bool {
	return h.hits(n, since, soakDown, soakNoRoom)
}

// isolates reports whether a retrieval may fail at a node.
func (h *soakHistory) isolates(n *testNode, since time.Time) bool {
	return h.hits(n, since, soakDown, soakIsland)
}
