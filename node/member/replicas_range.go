package member

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"osteon/dicomsvc/load"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

const (
	comparisonVersion = 1
	// rangeBytes is the size of one range. Hashing it takes about a fifth of a second.
	rangeBytes = 16 << 20
	// rangeShare limits the hashing to a hundredth of the time. rangePauseMax keeps a slow disk from
	// stretching the comparison over weeks.
	rangeShare    = 100
	rangePauseMax = time.Minute
	// rangeTries is how often a range is tried before the comparison goes on without a silent node.
	rangeTries = 3
	rangeRetry = 30 * time.Second
)

var errNoAnswer = errors.New("no other node has sent the hash of its catalog")

// comparisonProgress is the value of catalog.SettingComparison. Any leader continues from it.
type comparisonProgress struct {
	Version int              `json:"version"`
	Next    catalog.Position `json:"next"`
	// Nodes is the smallest number of nodes that have hashed one range.
	Nodes   int      `json:"nodes"`
	Differ  []string `json:"differ,omitempty"`
	LeftOut []string `json:"left_out,omitempty"`
}

// A rangeQuestion asks for the hash of a range, as of the mark at a log index.
type rangeQuestion struct {
	Index uint64 `json:"index"`
	From  []byte `json:"from"`
	Bytes int64  `json:"bytes"`
}

// answer returns the hash, and the key at which the next range begins.
func (q rangeQuestion) answer(ctx context.Context, cat *catalog.Catalog) (replicaHash, []byte, error) {
	frozen, err := catalog.TakeMark(ctx, cat, q.Index)
	if err != nil {
		return replicaHash{}, nil, err
	}
	defer frozen.Close()
	hash, next, err := frozen.HashRange(ctx, q.From, q.Bytes)
	return replicaHash{Index: q.Index, Hash: hash[:]}, next, err
}

// A comparison is the leader's walk over the catalog.
type comparison struct {
	cat        *catalog.Catalog
	name       string
	members    []string // the names of all nodes
	by         catalog.Principal
	now        func() time.Time
	rangeBytes int64
	// ask returns the hashes of the other nodes that answer.
	ask   func(context.Context, rangeQuestion) []replicaHash
	leads func() bool
}

// run compares the remaining ranges and records the result. nodes is the number of live nodes. It
// returns the zero value if this node stops leading first.
func (c *comparison) run(ctx context.Context, nodes int) (Replicas, error) {
	progress, err := c.progress(nodes)
	if err != nil {
		return Replicas{}, err
	}
	from, err := progress.Next.Key(ctx, c.cat)
	for tries := 1; err == nil && c.leads(); tries++ {
		var r comparedRange
		switch r, err = c.compare(ctx, progress, from); {
		case err != nil:
		case len(r.hashes) < progress.Nodes && tries < rangeTries:
			err = load.Pause(ctx, rangeRetry)
		case len(r.hashes) < 2:
			err = errNoAnswer
		default:
			progress.add(r.hashes, c.members)
			if r.next == nil {
				return c.finish(ctx, progress, r.hashes[0].Index)
			}
			from, progress.Next, tries = r.next, catalog.PositionOf(c.cat, r.next), 0
			err = load.Pause(ctx, min(rangeShare*r.took, rangePauseMax))
		}
	}
	return Replicas{}, err
}

// progress returns the stored progress. If that cannot be understood, the comparison starts over.
func (c *comparison) progress(nodes int) (p comparisonProgress, err error) {
	raw, err := setting.Comparison.Get(c.cat)
	if err != nil && !errors.Is(err, catalog.ErrNotFound) {
		return p, err
	}
	if json.Unmarshal(raw, &p) != nil || p.Version != comparisonVersion {
		p = comparisonProgress{Version: comparisonVersion, Nodes: nodes}
	}
	return p, nil
}

func (p *comparisonProgress) add(hashes []replicaHash, members []string) {
	for _, name := range members {
		answered := slices.ContainsFunc(hashes, func(h replicaHash) bool { return h.Name == name })
		if !answered && !slices.Contains(p.LeftOut, name) {
			p.LeftOut = append(p.LeftOut, name)
		}
	}
	p.Nodes, p.Differ = min(p.Nodes, len(hashes)), append(p.Differ, differing(hashes)...)
	slices.Sort(p.Differ)
	p.Differ = slices.Compact(p.Differ)
}

type comparedRange struct {
	hashes []replicaHash // this node's comes first
	next   []byte
	took   time.Duration // at this node
}

// compare stores the progress, which marks a state at every node, and hashes one range of it.
func (c *comparison) compare(ctx context.Context, p comparisonProgress, from []byte) (r comparedRange, err error) {
	raw, err := json.Marshal(p)
	if err != nil {
		return r, err
	}
	q := rangeQuestion{From: from, Bytes: c.rangeBytes}
	if q.Index, err = c.propose(ctx, setting.Comparison.Put(raw)); err != nil {
		return r, err
	}
	began := c.now()
	own, next, err := q.answer(ctx, c.cat)
	if errors.Is(err, catalog.ErrNotFound) { // a rewrite or a former leader has released the mark
		return r, nil
	} else if err != nil {
		return r, err
	}
	own.Name, r.next, r.took = c.name, next, c.now().Sub(began)
	r.hashes = append([]replicaHash{own}, c.ask(ctx, q)...)
	return r, nil
}

func (c *comparison) finish(ctx context.Context, p comparisonProgress, index uint64) (Replicas, error) {
	r := Replicas{At: c.now().UTC(), Index: index, Nodes: p.Nodes, Differ: p.Differ, LeftOut: p.LeftOut}
	raw, err := json.Marshal(r)
	if err == nil {
		_, err = c.propose(ctx, setting.Replicas.Put(raw), setting.Comparison.Remove())
	}
	return r, err
}

func (c *comparison) propose(ctx context.Context, commands ...catalog.Command) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, rangeTimeout)
	defer cancel()
	results, index, err := c.cat.Do(ctx, c.by, commands...)
	for _, r := range results {
		err = errors.Join(err, r.Err())
	}
	if err != nil {
		return 0, fmt.Errorf("record the progress of the comparison: %w", err)
	}
	return index, nil
}
