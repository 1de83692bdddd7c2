package member

import (
	"cmp"
	"context"
	"encoding/json"
	"sync"
	"time"

	"osteon/dicomsvc/cluster"
	"osteon/erasure/place"
	"osteon/raft/link"
)

const (
	leadEvery = 2 * time.Second
	// leadLooks is how many looks in a row another voter must be better connected. It outlasts the
	// time in which the link notices a dead node or a mended path.
	leadLooks = 6
	// leadRestLooks is how many looks a node skips after it has tried to hand over. Links that come and
	// go therefore cause few elections.
	leadRestLooks = 60
)

// A linkCount says how many other nodes a node reaches, and how many of them without a relay. It
// does not depend on who asks, so no two voters can each find the other better.
type linkCount struct {
	Reached int `json:"reached"`
	Direct  int `json:"direct"`
}

func countLinks(l *link.Link) (c linkCount) {
	for _, p := range l.Stats().Peers {
		if p.Conns[link.ClassControl] == 0 {
			continue
		}
		if c.Reached++; p.Relay.IsZero() {
			c.Direct++
		}
	}
	return c
}

func (c linkCount) exceeds(other linkCount) bool {
	return cmp.Or(c.Reached-other.Reached, c.Direct-other.Direct) > 0
}

// leadLoop hands the lead to the best connected voter, if this node leads and has a broken link.
func (v *votes) leadLoop(ctx context.Context) {
	var ahead map[place.NodeID]int // for how many looks each voter has been better
	rest := 0
	for range cluster.Ticks(ctx, leadEvery) {
		before := ahead
		ahead = map[place.NodeID]int{}
		if rest = max(0, rest-1); rest > 0 || !v.m.ring.IsLeader() {
			continue
		}
		var best place.NodeID
		better := v.betterConnected(ctx)
		for id, links := range better {
			if ahead[id] = before[id] + 1; ahead[id] >= leadLooks && links.exceeds(better[best]) {
				best = id
			}
		}
		if best.IsZero() {
			continue
		}
		rest = leadRestLooks
		v.m.env.Log.Warn("handing the lead to a voter that reaches more nodes", "name", v.m.topo.Label(best))
		if err := v.m.ring.TransferTo(ctx, best); err != nil {
			v.m.env.Log.Warn("leadership not handed over", "err", err)
		}
	}
}

// betterConnected returns the voters that reach more nodes than this one. It leaves out those that
// are about to stop, and those of earlier releases, which refuse the question.
func (v *votes) betterConnected(ctx context.Context) map[place.NodeID]linkCount {
	own, nodes := countLinks(v.m.link), v.m.topo.Placed()
	if own.Direct >= len(nodes)-1 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, leadEvery)
	defer cancel()
	better, voters := map[place.NodeID]linkCount{}, v.m.Voters()
	var mu sync.Mutex
	var asking sync.WaitGroup
	for _, n := range nodes {
		if n.ID == v.m.id.Node || !voters[n.ID] || !n.Live || n.Draining || n.Paused {
			continue
		}
		asking.Go(func() { // ends with ctx
			var links linkCount
			answer, err := v.m.link.Call(ctx, n.ID, link.KindAdmin, []byte(`{"links":true}`))
			if err == nil && json.Unmarshal(answer, &links) == nil && links.exceeds(own) {
				mu.Lock()
				defer mu.Unlock()
				better[n.ID] = links
			}
		})
	}
	asking.Wait()
	return better
}
