package member

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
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

// A comparer checks that all nodes have the same catalog.
type comparer struct{ m *Member }

// replicaAt hashes the catalog here as it is at an index.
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
	var tried time.Time
	for range cluster.Ticks(ctx, replicasLook) {
		now := c.m.env.Now()
		if !c.m.ring.IsLeader() || !c.m.caughtUp.Load() || !c.hasPeer() {
			c.m.jobs.Forget(name)
			continue
		}
		if last, err := c.m.Replicas(); err != nil || now.Sub(last.At) < replicasEvery {
			c.m.jobs.Report(ctx, name, err)
			continue
		}
		if now.Sub(tried) < replicasRetry {
			continue
		}
		tried = now
		r, err := c.compareReplicas(ctx)
		if err == nil && r.Nodes > 1 {
			err = c.keepReplicas(ctx, r)
		}
		if err != nil && ctx.Err() == nil {
			c.m.env.Log.Warn("comparison of the nodes' catalogs failed; retrying", "err", err)
		}
		if errors.Is(err, errPassed) { // the ring is only busy
			c.m.jobs.Forget(name)
		} else {
			c.m.jobs.Report(ctx, name, err)
		}
	}
}

// hasPeer reports whether another node is up.
func (c *comparer) hasPeer() bool {
	return slices.ContainsFunc(c.m.topo.Placed(), func(m place.Node) bool { return m.ID != c.m.id.Node && m.Live })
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

func (c *comparer) keepReplicas(ctx context.Context, r Replicas) error {
	if len(r.Differ) > 0 {
		c.m.env.Log.Error("catalogs of nodes differ from the others: "+ReplicasRemedy, "nodes", r.Differ, "index", r.Index)
	}
	raw, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return c.m.Do(ctx, c.m.System(), setting.Replicas.Put(raw))
}

// ReplicasRemedy tells an admin what to do about a node whose catalog differs.
const ReplicasRemedy = "drain that node, remove it and join it again"

var errPassed = errors.New("the catalogs change too fast to be compared now")

func (c *comparer) compareReplicas(ctx context.Context) (Replicas, error) {
	ctx, cancel := context.WithTimeout(ctx, replicasLength)
	defer cancel()
	for range replicasTries {
		index := c.m.cat.Applied()
		if all, err := c.replicasAt(ctx, index); !errors.Is(err, errPassed) {
			r := Replicas{At: c.m.env.Now().UTC(), Index: index, Nodes: len(all), Differ: differing(all)}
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
func (c *comparer) replicasAt(ctx context.Context, index uint64) (all []replicaHash, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	request, err := json.Marshal(Request{Replica: index})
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
	for _, m := range c.m.topo.Placed() {
		if m.ID == c.m.id.Node || !m.Live {
			continue
		}
		asked.Go(func() { // ends with ctx at the latest
			var r replicaHash
			answer, err := c.m.link.Call(ctx, m.ID, link.KindAdmin, request)
			if err == nil && json.Unmarshal(answer, &r) == nil {
				r.Name = m.Name
				take(r)
			}
		})
	}
	own, err := c.replicaAt(ctx, index)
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
