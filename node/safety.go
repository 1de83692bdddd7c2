package node

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"osteon/erasure/place"
)

const (
	// safetyFew is how many packs and journalled versions are counted while somebody waits, in a tenth of a second on a busy node. safetyEvery is how often
	// that is done for the metrics.
	safetyFew   = 5000
	safetyEvery = time.Minute
	// safetyTick is how often more than these are counted at most. That takes one part in safetyShare of the time, and one in safetyHaste while nodes come and go.
	safetyTick  = 2 * time.Second
	safetyShare = 50
	safetyHaste = 4
)

// safety knows what the stored data survive, for the status and the metrics. That takes a walk over every pack. A small archive is counted for whoever asks;
// a large one by safetyLoop, since health checks and scrapes come every few seconds and do not wait. Safe for concurrent use.
type safety struct {
	node *Node
	few  atomic.Int64           // safetyFew
	last atomic.Pointer[census] // nil: nobody has asked yet
}

// census is one count of what is stored. Nobody changes it.
type census struct {
	large bool         // more than few are stored
	at    time.Time    // when the count began; zero: it is yet to be made
	nodes []place.Node // as they were then
	bytes map[place.Survive]int64
	data  place.Survive // of the weakest; empty: nothing is stored
}

// fits reports whether the census was made with the nodes as they are.
func (c *census) fits(nodes []place.Node) bool {
	return !c.at.IsZero() && slices.EqualFunc(c.nodes, nodes, place.Node.Like)
}

// errMany ends a count that somebody waits for.
var errMany = errors.New("too much is stored to be counted now")

// count walks over what is stored, every pack by its shards and unsealed versions by their holders. Errors: errMany when that is more than most.
func (s *safety) count(ctx context.Context, most int64) (*census, error) {
	n := s.node
	c := &census{at: n.env.Now(), nodes: n.topo.placed(), bytes: map[place.Survive]int64{}}
	live := map[place.NodeID]bool{} // as they were throughout, whoever comes and goes during a long count
	for _, m := range c.nodes {
		live[m.ID] = m.Live
	}
	var seen int64
	err := n.survey(ctx, func(id place.NodeID) bool { return live[id] }, place.Lost(c.nodes), func(one *stored) error {
		if seen++; seen > most {
			return errMany
		}
		c.bytes[one.survives] += one.bytes
		if c.data == "" || !one.survives.Meets(c.data) {
			c.data = one.survives
		}
		return nil
	})
	c.large = seen > s.few.Load()
	return c, err
}

// census returns one of a small archive that is younger than age, of a large one the last.
func (s *safety) census(ctx context.Context, age time.Duration) (*census, error) {
	last := s.last.Load()
	if last != nil && (last.large || s.node.env.Now().Sub(last.at).Abs() < age) {
		return last, nil
	}
	c, err := s.count(ctx, s.few.Load())
	if errors.Is(err, errMany) {
		c, err = &census{large: true}, nil
	}
	if err != nil {
		return nil, err
	}
	s.last.CompareAndSwap(last, c)
	return c, nil
}

// safetyLoop counts a large archive, again and again, and soon after nodes have come or gone.
func (n *Node) safetyLoop(ctx context.Context) {
	s := &n.safety
	var took time.Duration
	for range ticks(ctx, safetyTick) {
		last := s.last.Load()
		if last == nil || !last.large {
			continue
		}
		age := n.env.Now().Sub(last.at).Abs()
		if age < safetyHaste*took || last.fits(n.topo.placed()) && age < safetyShare*took {
			continue
		}
		c, err := s.count(ctx, math.MaxInt64)
		if err != nil {
			if ctx.Err() == nil {
				n.env.Log.Warn("not known what the stored data survive", "err", err)
			}
			continue
		}
		took = min(n.env.Now().Sub(c.at), safetyEvery) // more may be a clock that was set
		s.last.Store(c)
	}
}

// strength orders the classes as numbers that alerts can compare.
func strength(class place.Survive) float64 {
	for i, c := range weakClasses {
		if c == class {
			return float64(i - 1)
		}
	}
	return 0
}

// figure returns what read takes from the census, NaN while there is none.
func (s *safety) figure(read func(*census) float64) float64 {
	ctx, cancel := context.WithTimeout(context.Background(), safetyEvery)
	defer cancel()
	c, err := s.census(ctx, safetyEvery)
	if err != nil || c.at.IsZero() {
		return math.NaN()
	}
	return read(c)
}

// register adds the gauges of what is survived and of what identifies the node.
func (s *safety) register(reg *prometheus.Registry) {
	gauge := func(name, help string, labels prometheus.Labels, value func() float64) {
		reg.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help, ConstLabels: labels}, value))
	}
	n := s.node
	ring := func() Survival { return n.ringSurvival(n.topo.placed(), n.voters()) }
	for of, value := range map[string]func() float64{
		"data": func() float64 {
			return s.figure(func(c *census) float64 { return strength(cmp.Or(c.data, ring().Data)) })
		},
		"stores":     func() float64 { return strength(ring().Stores) },
		"commitment": func() float64 { return strength(ring().Commitment) },
		"quorum":     func() float64 { return strength(ring().Quorum) },
	} {
		gauge("osteon_ring_survives", "What the ring survives now: -1 something is out of reach or does not go on, 0 nothing, 1 a node, 2 a site, 3 a site and a node, 4 two sites.",
			prometheus.Labels{"of": of}, value)
	}
	for _, class := range weakClasses {
		gauge("osteon_archive_bytes", "Bytes of studies by what they survive now, in the whole ring.", prometheus.Labels{"survives": string(class)}, func() float64 {
			return s.figure(func(c *census) float64 { return float64(c.bytes[class]) })
		})
	}
	gauge("osteon_node_info", "1; the labels say which node this is.", prometheus.Labels{"node": n.id.Name, "site": string(n.id.Site)}, func() float64 { return 1 })
	gauge("osteon_node_size_bytes", "Size of the node's file system.", nil, func() float64 {
		u, err := n.env.FS.GetDiskUsage(n.cfg.Dir)
		if err != nil {
			return 0
		}
		return float64(u.TotalBytes)
	})
	gauge("osteon_node_root_key_renewed_seconds", "When a change of keys last replaced the node's root.key, in Unix time; 0: never.", nil, func() float64 {
		return float64(max(0, n.rootKeyRenewed().Unix()))
	})
	gauge("osteon_node_certificate_end_seconds", "When the node's certificate ends, in Unix time; it is renewed 30 days before.", nil,
		func() float64 { return float64(n.link.CertificateExpiry().Unix()) })
	for i, c := range n.shown() {
		gauge("osteon_shown_certificate_end_seconds", "When the certificate ends that callers are shown, in Unix time; 0: none is set.", prometheus.Labels{"setting": c.setting}, func() float64 {
			if pair := n.shown()[i].pair; pair != nil {
				return float64(pair.Current().Leaf.NotAfter.Unix())
			}
			return 0
		})
	}
}
