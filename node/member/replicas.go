package member

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"osteon/dicomsvc/cluster"
	"osteon/erasure/place"
	"osteon/raft/catalog"
	"osteon/raft/link"
	"osteon/raft/setting"
)

const (
	// replicasEvery is how often the leader has the catalogs compared, replicasLook how often it looks whether that is due.
	replicasEvery = 24 * time.Hour
	replicasLook  = 10 * time.Minute
	// rangeTimeout bounds the wait for the hash of one range.
	rangeTimeout = time.Minute
	// replicaWait is how long a node waits to reach an index.
	replicaWait = time.Second
)

// Replicas says whether the catalogs of the nodes are the same.
type Replicas struct {
	At    time.Time `json:"at"`
	Index uint64    `json:"index"` // of the last entry that all had applied
	Nodes int       `json:"nodes"` // that were compared
	// Differ are names of nodes whose catalog is not that of most, or of the leader where no catalog is that of most.
	Differ []string `json:"differ,omitempty"`
	// LeftOut names the nodes whose catalog was not compared in full.
	LeftOut []string `json:"left_out,omitempty"`
}

// replicaHash is a node's answer: the hash of its catalog at an index, or no hash where it has passed the one that was asked for.
type replicaHash struct {
	Name  string `json:"name"`
	Index uint64 `json:"index"`
	Hash  []byte `json:"sha256,omitempty"`
}

// A comparer checks that all nodes have the same catalog.
type comparer struct{ m *Member }

// replicaAt hashes the whole catalog as it is at an index. It serves rings with older nodes.
func (c *comparer) replicaAt(ctx context.Context, index uint64) (r replicaHash, err error) {
	wait, cancel := context.WithTimeout(ctx, replicaWait)
	defer cancel()
	if err := c.m.cat.WaitApplied(wait, index); err != nil {
		return r, err
	}
	frozen, err := c.m.cat.Freeze()
	if err != nil {
		return r, err
	}
	defer frozen.Close()
	r = replicaHash{Name: c.m.id.Name, Index: frozen.Index}
	if frozen.Index != index {
		return r, nil
	}
	hash, err := frozen.Hash(ctx)
	r.Hash = hash[:]
	return r, err
}

func (c *comparer) answerReplica(ctx context.Context, index uint64) ([]byte, error) {
	if c.m.standing.ring.Load() == nil {
		return nil, Refuse(CodeUnavailable, "this node is still starting")
	}
	r, err := c.replicaAt(ctx, index)
	if err != nil {
		return nil, err
	}
	return json.Marshal(r)
}

// replicasLoop has the catalogs compared once a day while this node leads. They follow one log, so a difference is a fault of a program or a disk, or somebody's
// doing, and nothing else would tell of it.
func (c *comparer) replicasLoop(ctx context.Context) {
	const name = "compare the catalogs"
	var triedWhole time.Time
	for range cluster.Ticks(ctx, replicasLook) {
		now, peers := c.m.env.Now(), c.peers()
		if !c.m.ring.IsLeader() || !c.m.caughtUp.Load() || len(peers) == 0 {
			c.m.jobs.Forget(name)
			continue
		}
		if last, err := c.m.Replicas(); err != nil || now.Sub(last.At) < replicasEvery {
			c.m.jobs.Report(ctx, name, err)
			continue
		}
		pass := comparison{
			cat: c.m.cat, name: c.m.id.Name, by: c.m.System(), now: c.m.env.Now,
			rangeBytes: rangeBytes, ask: c.askRange, leads: c.m.ring.IsLeader,
		}
		for _, n := range c.m.topo.Placed() {
			pass.members = append(pass.members, n.Name)
		}
		var r Replicas
		var err error
		if c.hasOlderPeer(ctx) {
			if now.Sub(triedWhole).Abs() < wholeBackoff {
				continue
			}
			triedWhole = now
			r, err = pass.runWhole(ctx, c.askWhole)
		}
		if unwhole := err; r.Nodes == 0 {
			if r, err = pass.run(ctx, 1+len(peers)); err != nil && unwhole != nil {
				err = fmt.Errorf("compare with the nodes of an older release: %w; upgrade them", unwhole)
			}
		}
		if len(r.LeftOut) > 0 {
			c.m.env.Log.Warn("comparison of the catalogs left out nodes that were down or run an older release", "nodes", r.LeftOut)
		}
		if len(r.Differ) > 0 {
			c.m.env.Log.Error("catalogs of nodes differ from the others: "+ReplicasRemedy, "nodes", r.Differ, "index", r.Index)
		}
		if err != nil && ctx.Err() == nil {
			c.m.env.Log.Warn("comparison of the nodes' catalogs failed; retrying", "err", err)
		}
		if !c.m.ring.IsLeader() {
			c.m.jobs.Forget(name)
		} else {
			c.m.jobs.Report(ctx, name, err)
		}
	}
}

// peers returns the other nodes that are up.
func (c *comparer) peers() (up []place.Node) {
	for _, m := range c.m.topo.Placed() {
		if m.ID != c.m.id.Node && m.Live {
			up = append(up, m)
		}
	}
	return up
}

// Replicas returns the last comparison; the zero value: there was none.
func (m *Member) Replicas() (r Replicas, err error) {
	raw, err := setting.Replicas.Get(m.cat)
	if errors.Is(err, catalog.ErrNotFound) {
		return r, nil
	}
	if err == nil {
		err = json.Unmarshal(raw, &r)
	}
	return r, err
}

// ReplicasRemedy tells an admin what to do about a node whose catalog differs.
const ReplicasRemedy = "drain that node, remove it and join it again"

// askRange returns the hashes of the other nodes. It leaves out a node that does not answer.
func (c *comparer) askRange(ctx context.Context, q rangeQuestion) []replicaHash {
	ctx, cancel := context.WithTimeout(ctx, rangeTimeout)
	defer cancel()
	return c.askPeers(ctx, Request{Range: &q}, func() {})
}

// askPeers asks the other nodes for a hash. It calls passed as soon as one answers without a hash.
func (c *comparer) askPeers(ctx context.Context, q Request, passed func()) []replicaHash {
	request, _ := json.Marshal(q) // numbers and bytes cannot fail
	peers := c.peers()
	all := make([]replicaHash, len(peers))
	var asked sync.WaitGroup
	for i, m := range peers {
		asked.Go(func() { // ends with ctx at the latest
			answer, err := c.m.link.Call(ctx, m.ID, link.KindAdmin, request)
			if err == nil && json.Unmarshal(answer, &all[i]) == nil {
				if all[i].Name = m.Name; all[i].Hash == nil {
					passed()
				}
			}
		})
	}
	asked.Wait()
	return slices.DeleteFunc(all, func(r replicaHash) bool { return r.Name == "" })
}

func (c *comparer) answerRange(ctx context.Context, q rangeQuestion) ([]byte, error) {
	if c.m.standing.ring.Load() == nil {
		return nil, Refuse(CodeUnavailable, "this node is still starting")
	}
	ctx, cancel := context.WithTimeout(ctx, rangeTimeout)
	defer cancel()
	r, _, err := q.answer(ctx, c.m.cat)
	if err != nil {
		return nil, err
	}
	return json.Marshal(r)
}

// differing returns the names of those whose hash is not that of most; where no hash is, that of the first counts.
func differing(all []replicaHash) (names []string) {
	var most replicaHash
	count := 0
	for _, r := range all {
		same := 0
		for _, other := range all {
			if bytes.Equal(other.Hash, r.Hash) {
				same++
			}
		}
		if same > count {
			most, count = r, same
		}
	}
	for _, r := range all {
		if !bytes.Equal(r.Hash, most.Hash) {
			names = append(names, r.Name)
		}
	}
	slices.Sort(names)
	return names
}
