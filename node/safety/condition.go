package safety

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"osteon/erasure/place"
	"osteon/node/member"
	"osteon/raft/link"
)

// conditionWait bounds the wait of a forecast for the other nodes, and conditionGlance that of a status.
const conditionWait, conditionGlance = 2 * time.Second, 300 * time.Millisecond

// A condition holds the facts of a forecast that neither the catalog nor gossip has.
type condition struct {
	// Missing counts the packs whose shards the node has yet to rebuild in place.
	Missing int `json:"missing,omitempty"`
	// IsFull is set while the first disk has no room for images.
	IsFull bool `json:"full,omitempty"`
	// Rate is the bytes a second at which the node has rebuilt shards, or 0. Rebuilt is their size.
	Rate    float64 `json:"rate,omitempty"`
	Rebuilt int64   `json:"rebuilt,omitempty"`
}

type conditions map[place.NodeID]condition

func (as *Assessor) answerCondition(context.Context, place.NodeID, member.Request) ([]byte, error) {
	return json.Marshal(as.ownCondition())
}

func (as *Assessor) ownCondition() (c condition) {
	if as.missing != nil {
		c.Missing = as.missing()
	}
	if as.repairRate != nil {
		c.Rate = as.repairRate()
	}
	if as.rebuilt != nil {
		c.Rebuilt = as.rebuilt()
	}
	c.IsFull = as.isFull != nil && as.isFull()
	return c
}

// conditions asks the live data nodes. It leaves out those that are slow or of an earlier release.
func (as *Assessor) conditions(ctx context.Context, nodes []place.Node) conditions {
	ctx, cancel := context.WithTimeout(ctx, conditionWait)
	defer cancel()
	all := conditions{}
	var mu sync.Mutex
	var asking sync.WaitGroup
	for _, n := range nodes {
		if !n.Live || !n.Data {
			continue
		}
		asking.Go(func() { // ends with ctx
			var c condition
			if n.ID == as.id.Node {
				c = as.ownCondition()
			} else if answer, err := as.member.Link().Call(ctx, n.ID, link.KindAdmin, []byte(`{"condition":true}`)); err != nil || json.Unmarshal(answer, &c) != nil {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			all[n.ID] = c
		})
	}
	asking.Wait()
	return all
}

// shortfall returns advice while shards are not where the catalog lists them, as after a restore.
// The level of the stored data is then unknown, unless some are unreadable in any case.
func (c conditions) shortfall(nodes []place.Node, data *place.Survive) *Advice {
	lacks := c.lacks(nodes)
	if lacks == "" {
		return nil
	}
	if *data != place.SurviveLost {
		*data = SurviveUnknown
	}
	return &Advice{
		Found:  lacks + ", so more studies may be at risk than are counted here",
		Remedy: "Stop no other node until they are back. Follow the work with osteon scrub status on each of these nodes.",
	}
}

// lacks names the live nodes that miss shards. It is empty if there are none.
func (c conditions) lacks(nodes []place.Node) string {
	var lacks []string
	for _, n := range nodes {
		if missing := c[n.ID].Missing; missing > 0 && n.Live {
			lacks = append(lacks, fmt.Sprintf("node %s has yet to rebuild %s", n.Name, plural(missing, "shard", "shards")))
		}
	}
	slices.Sort(lacks)
	return strings.Join(lacks, " and ")
}

// doubts returns a reason not to go on with only the live nodes of then, if the catalog counts on
// shards that these nodes lack. f is the Preflight of that change.
func (as *Assessor) doubts(ctx context.Context, then []place.Node, f Preflight) ([]string, error) {
	known := as.conditions(ctx, then)
	lacks := known.lacks(then)
	if lacks == "" || f.Shards == 0 || f.After.Data == place.SurviveLost {
		return nil, nil
	}
	worst := slices.Clone(then)
	for i, n := range worst {
		worst[i].Live = n.Live && known[n.ID].Missing == 0
	}
	f, err := as.Preflight(ctx, worst, nil, place.NodeID{}, nil)
	if err != nil || f.After.Data != place.SurviveLost {
		return nil, err
	}
	return []string{"some studies may become unreadable, because " + lacks}, nil
}

// receivers returns the nodes as they are for stores, and the names of those that are too full.
func (c conditions) receivers(nodes []place.Node) (_ []place.Node, full []string) {
	nodes = slices.Clone(nodes)
	for i, n := range nodes {
		if c[n.ID].IsFull {
			nodes[i].Live, full = false, append(full, n.Name)
		}
	}
	slices.Sort(full)
	return nodes, full
}

// rate returns the rate of the node that has rebuilt the most, or 0. A few small shards would measure
// only the round trip.
func (c conditions) rate() float64 {
	var most condition
	for _, one := range c {
		if cmp.Or(cmp.Compare(one.Rebuilt, most.Rebuilt), cmp.Compare(one.Rate, most.Rate)) > 0 {
			most = one
		}
	}
	return most.Rate
}
