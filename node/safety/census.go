package safety

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"osteon/dicomsvc/cluster"
	"osteon/erasure/place"
	"osteon/node/member"
	"osteon/raft/catalog"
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

// The status and the metrics say what the stored data survive. The catalog's counters usually tell,
// and then each caller gets a fresh count. An archive is large if the count must read many rows.
// Run counts it then, because health checks and scrapes come every few seconds and do not wait.

// census is one count of what is stored. Nobody changes it.
type census struct {
	large bool         // more than few had to be read
	at    time.Time    // when the count began; zero: it is yet to be made
	nodes []place.Node // as they were then
	bytes map[place.Survive]int64
	data  place.Survive // of the weakest; empty: nothing is stored
	usage Usage
}

// fits reports whether the census was made with the nodes as they are.
func (c *census) fits(nodes []place.Node) bool {
	return !c.at.IsZero() && slices.EqualFunc(c.nodes, nodes, place.Node.Like)
}

// count adds up the packs and the unsealed versions. Its error is catalog.ErrManyPacks if it would
// have to read more than most of them.
func (as *Assessor) count(ctx context.Context, most int64) (*census, error) {
	c := &census{at: as.env.Now(), nodes: as.topo.Placed(), bytes: map[place.Survive]int64{}}
	in, err := as.inventory(ctx, c.nodes, most)
	if err != nil {
		return nil, err
	}
	defer in.close()
	if err := in.discount(ctx); err != nil {
		return nil, err
	}
	seen := in.packs.Cost()
	err = in.each(ctx, func(one *stored) error {
		if one.Packs > 0 {
			c.usage.add(one)
		} else if seen++; seen > most {
			return catalog.ErrManyPacks
		}
		c.bytes[one.survives] += one.ReceivedBytes()
		if c.data == "" || !one.survives.Meets(c.data) {
			c.data = one.survives
		}
		return nil
	})
	c.large = seen > as.few.Load()
	return c, err
}

// census returns one of a small archive that is younger than age, of a large one the last.
func (as *Assessor) census(ctx context.Context, age time.Duration) (*census, error) {
	last := as.last.Load()
	if last != nil && (last.large || as.env.Now().Sub(last.at).Abs() < age) {
		return last, nil
	}
	c, err := as.count(ctx, as.few.Load())
	if errors.Is(err, catalog.ErrManyPacks) {
		c, err = &census{large: true}, nil
	}
	if err != nil {
		return nil, err
	}
	as.last.CompareAndSwap(last, c)
	return c, nil
}

// Run recounts a large archive until ctx ends: at intervals, and soon after a node has come or
// gone. It also keeps the Outlook.
func (as *Assessor) Run(ctx context.Context) {
	as.member.Handle(member.CallCondition, as.answerCondition)
	var outlook sync.WaitGroup
	defer outlook.Wait()
	outlook.Go(func() { as.watchOutlook(ctx) })
	var took time.Duration
	as.member.Jobs().Run(ctx, nil, cluster.Job{Name: "assess the safety of stored data", Every: safetyTick, Step: func(ctx context.Context) error {
		last := as.last.Load()
		if last == nil || !last.large {
			return nil
		}
		age := as.env.Now().Sub(last.at).Abs()
		if age < safetyHaste*took || last.fits(as.topo.Placed()) && age < safetyShare*took {
			return nil
		}
		c, err := as.count(ctx, math.MaxInt64)
		if err != nil {
			return err
		}
		took = min(as.env.Now().Sub(c.at), safetyEvery) // more may be a clock that was set
		as.last.Store(c)
		return nil
	}})
}

// SurviveUnknown replaces the level of the stored data while a large archive is being counted,
// and while nodes lack shards which the catalog lists.
const SurviveUnknown place.Survive = "unknown"

// Current returns the losses that the ring and its stored data survive, without a long wait. In a
// large archive, Data comes from the count that began at counted. If the nodes have changed since
// that count, or lack shards, Data is SurviveUnknown.
func (as *Assessor) Current(ctx context.Context, nodes []place.Node, voters map[place.NodeID]bool) (s Survival, counted time.Time, err error) {
	stored, err := as.census(ctx, 0)
	if err != nil {
		return s, counted, err
	}
	s = as.RingSurvival(nodes, voters)
	s.Data = cmp.Or(stored.data, s.Data)
	switch {
	case !stored.large:
	case stored.fits(nodes):
		counted = stored.at
	default:
		s.Data = SurviveUnknown
	}
	soon, cancel := context.WithTimeout(ctx, conditionGlance)
	defer cancel()
	as.conditions(soon, nodes).shortfall(nodes, &s.Data)
	return s, counted, nil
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
func (as *Assessor) figure(read func(*census) float64) float64 {
	ctx, cancel := context.WithTimeout(context.Background(), safetyEvery)
	defer cancel()
	c, err := as.census(ctx, safetyEvery)
	if err != nil || c.at.IsZero() {
		return math.NaN()
	}
	return read(c)
}

// Register adds the gauges osteon_ring_survives and osteon_archive_bytes, and those of Usage.
func (as *Assessor) Register(reg prometheus.Registerer) {
	gauge := func(name, help string, labels prometheus.Labels, value func() float64) {
		reg.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help, ConstLabels: labels}, value))
	}
	ring := func() Survival { return as.RingSurvival(as.topo.Placed(), as.member.Voters()) }
	for of, value := range map[string]func() float64{
		"data": func() float64 {
			return as.figure(func(c *census) float64 { return strength(cmp.Or(c.data, ring().Data)) })
		},
		"stores":     func() float64 { return strength(ring().Stores) },
		"commitment": func() float64 { return strength(ring().Commitment) },
		"quorum":     func() float64 { return strength(ring().Quorum) },
	} {
		gauge("osteon_ring_survives", "The largest loss that the ring survives now: -1 already unreadable or stopped, 0 none, 1 a node, 2 a site, 3 a site and a node, 4 two sites.",
			prometheus.Labels{"of": of}, value)
	}
	for _, g := range usageGauges {
		gauge(g.name, g.help, nil, func() float64 {
			return as.figure(func(c *census) float64 { return g.read(c.usage) })
		})
	}
	for _, class := range weakClasses {
		gauge("osteon_archive_bytes", "Size of the ring's studies, by the largest loss that they survive now.", prometheus.Labels{"survives": string(class)}, func() float64 {
			return as.figure(func(c *census) float64 { return float64(c.bytes[class]) })
		})
	}
}
