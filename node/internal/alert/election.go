package alert

import (
	"bytes"
	"context"
	"maps"
	"slices"
	"sync"

	"osteon/erasure/place"
)

// An election decides whether this node is the watcher. A watcher calls all nodes in each round,
// and stays until it learns of one with a lower ID. Another node takes over only if no node that it
// reaches has had such a call lately. One broken path therefore makes no second watcher.
type election struct {
	self place.NodeID

	mu sync.Mutex

	watching bool
	leases   map[place.NodeID]int // the rounds that are left, by watcher
}

// elect runs one round of the election, and reports whether this node is the watcher.
func (s *Service) elect(ctx context.Context) bool {
	if s.election.age(); s.election.follows() {
		return false
	}
	return s.election.decide(s.share(ctx))
}

func (e *election) age() {
	e.mu.Lock()
	defer e.mu.Unlock()
	for id := range e.leases {
		if e.leases[id]--; e.leases[id] == 0 {
			delete(e.leases, id)
		}
	}
}

func (e *election) follows() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return !e.watching && len(e.leases) > 0
}

// decide takes the watchers that other nodes know of.
func (e *election) decide(known []place.NodeID) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	precedes := func(id place.NodeID) bool {
		order := bytes.Compare(id[:], e.self[:])
		return order < 0 || order > 0 && !e.watching
	}
	e.watching = !slices.ContainsFunc(slices.AppendSeq(known, maps.Keys(e.leases)), precedes)
	return e.watching
}

func (e *election) resign() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.watching = false
	clear(e.leases)
}

func (e *election) renew(watcher place.NodeID) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.leases[watcher] = leaseRounds
}

// state reports whether this node is the watcher, and which watchers have called it lately.
func (e *election) state() (watching bool, callers []place.NodeID) {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.watching, slices.Collect(maps.Keys(e.leases))
}
