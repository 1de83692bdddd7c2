package node

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"sync"
	"time"

	"osteon/erasure/place"
	"osteon/raft/catalog"
	"osteon/raft/link"
)

const (
	// settingReplicas keeps the last [Replicas].
	settingReplicas = "ring/replicas"
	// replicasEvery is how often the leader has the catalogs compared, replicasLook how often it looks whether that is due.
	replicasEvery = 24 * time.Hour
	replicasLook  = 10 * time.Minute
	// replicasRetry is how long it waits after a comparison that came to nothing.
	replicasRetry = 6 * time.Hour
	// replicasTries is how often it asks for the catalogs as they were at one index, which a node under load may just have passed.
	replicasTries = 50
	// replicasLength bounds a comparison; every node reads its whole catalog for it.
	replicasLength = time.Hour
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
}

// replicaHash is a node's answer: the hash of its catalog at an index, or no hash where it has passed the one that was asked for.
type replicaHash struct {
	Name  string `json:"name"`
	Index uint64 `json:"index"`
	Hash  []byte `json:"sha256,omitempty"`
}

// replicaAt hashes the catalog here as it is at an index.
func (c *core) replicaAt(ctx context.Context, index uint64) (r replicaHash, err error) {
	wait, cancel := context.WithTimeout(ctx, replicaWait)
	defer cancel()
	if err := c.cat.WaitApplied(wait, index); err != nil {
		return r, err
	}
	frozen, err := c.cat.Freeze()
	if err != nil {
		return r, err
	}
	defer frozen.Close()
	r = replicaHash{Name: c.id.Name, Index: frozen.Index}
	if frozen.Index != index {
		return r, nil
	}
	hash, err := frozen.Hash(ctx)
	r.Hash = hash[:]
	return r, err
}

func (c *core) answerReplica(ctx context.Context, index uint64) ([]byte, error) {
	if c.standing.ring.Load() == nil {
		return nil, refuse(joinUnavailable, "this node is still starting")
	}
	r, err := c.replicaAt(ctx, index)
	if err != nil {
		return nil, err
	}
	return json.Marshal(r)
}

// replicasLoop has the catalogs compared once a day while this node leads. They follow one log, so a difference is a fault of a program or a disk, or somebody's
// doing, and nothing else would tell of it.
func (n *Node) replicasLoop(ctx context.Context) {
	var tried time.Time
	for range ticks(ctx, replicasLook) {
		now := n.env.Now()
		if !n.ring.IsLeader() || !n.caughtUp.Load() || now.Sub(tried) < replicasRetry || !n.hasPeer() {
			continue
		}
		if last, err := n.replicas(); err != nil || now.Sub(last.At) < replicasEvery {
			continue
		}
		tried = now
		r, err := n.compareReplicas(ctx)
		if err == nil && r.Nodes > 1 {
			err = n.keepReplicas(ctx, r)
		}
		if err != nil && ctx.Err() == nil {
			n.env.Log.Warn("catalogs of the nodes not compared, it is tried again", "err", err)
		}
	}
}

// hasPeer reports whether another node is up.
func (n *Node) hasPeer() bool {
	return slices.ContainsFunc(n.topo.placed(), func(m place.Node) bool { return m.ID != n.id.Node && m.Live })
}

// replicas returns the last comparison; the zero value: there was none.
func (n *Node) replicas() (r Replicas, err error) {
	raw, err := n.cat.Setting(settingReplicas)
	if errors.Is(err, catalog.ErrNotFound) {
		return r, nil
	}
	if err == nil {
		err = json.Unmarshal(raw, &r)
	}
	return r, err
}

func (n *Node) keepReplicas(ctx context.Context, r Replicas) error {
	if len(r.Differ) > 0 {
		n.env.Log.Error("catalogs of nodes differ from the others: "+replicasRemedy, "nodes", r.Differ, "index", r.Index)
	}
	raw, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return n.do(ctx, catalog.PutSetting{Key: settingReplicas, Value: raw})
}

const replicasRemedy = "drain that node, remove it and join it again"

var errPassed = errors.New("the catalogs change too fast to be compared now")

func (n *Node) compareReplicas(ctx context.Context) (Replicas, error) {
	ctx, cancel := context.WithTimeout(ctx, replicasLength)
	defer cancel()
	for range replicasTries {
		index := n.cat.Applied()
		if all, err := n.replicasAt(ctx, index); !errors.Is(err, errPassed) {
			r := Replicas{At: n.env.Now().UTC(), Index: index, Nodes: len(all), Differ: differing(all)}
			return r, err
		}
		select {
		case <-ctx.Done():
			return Replicas{}, ctx.Err()
		case <-time.After(replicaWait / 10):
		}
	}
	return Replicas{}, errPassed
}

// replicasAt returns the hashes of this node's catalog, which comes first, and of those of the others that are up, or errPassed as soon as one is behind index. Who does not answer,
// or is of an older release, is left out.
func (n *Node) replicasAt(ctx context.Context, index uint64) (all []replicaHash, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	request, err := json.Marshal(peerRequest{Replica: index})
	if err != nil {
		return nil, err
	}
	var mu sync.Mutex
	var asked sync.WaitGroup
	take := func(r replicaHash) {
		mu.Lock()
		defer mu.Unlock()
		if r.Hash == nil {
			cancel(errPassed)
		}
		all = append(all, r)
	}
	for _, m := range n.topo.placed() {
		if m.ID == n.id.Node || !m.Live {
			continue
		}
		asked.Go(func() { // ends with ctx at the latest
			var r replicaHash
			answer, err := n.link.Call(ctx, m.ID, link.KindAdmin, request)
			if err == nil && json.Unmarshal(answer, &r) == nil {
				r.Name = m.Name
				take(r)
			}
		})
	}
	own, err := n.replicaAt(ctx, index)
	if err == nil && own.Hash == nil {
		cancel(errPassed)
	}
	asked.Wait()
	if cause := context.Cause(ctx); cause != nil {
		return nil, cause
	}
	return append([]replicaHash{own}, all...), err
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
