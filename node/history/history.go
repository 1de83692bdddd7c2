package history

import (
	"context"
	"sync"

	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/load"
	"osteon/erasure"
	"osteon/erasure/place"
	"osteon/node/member"
)

// edition is the first edition whose nodes write the capacity file.
const edition = 5

// Config is the input of New. All fields but Growth are required.
type Config struct {
	Member *member.Member
	Stats  *load.Stats
	// Disks lists this node's disks. HotBytes is the size of its hot copies, which count as free.
	Disks    func() []erasure.DiskStatus
	HotBytes func() int64
	// Growth returns the bytes that new studies add to a site in a day.
	Growth func(place.SiteID) float64
}

// A History holds the records of one node. It is safe for concurrent use.
type History struct {
	Capacity *Capacity
	Traffic  *Traffic

	jobs *cluster.Jobs
}

// New reads the capacity file. From then on the node answers the questions of other nodes.
func New(cfg Config) *History {
	m, h := cfg.Member, &History{jobs: cfg.Member.Jobs()}
	ring := linkRing{member: m, answer: func(q Question) (a Answer, err error) {
		if q.Span == "" {
			return Answer{Space: spaceOf(cfg.Disks(), cfg.HotBytes())}, nil
		}
		a.Samples, err = h.Traffic.samples(q.Span)
		return a, err
	}}
	h.Traffic = newTraffic(ring, cfg.Stats, m.Env().Now)
	h.Capacity = openCapacity(ring, m.Env(), m.Path(capacityFile), func() bool { return m.Catalog().Reached(edition) })
	h.Capacity.growth = cfg.Growth
	m.Handle(member.CallHistory, ring.serve)
	return h
}

// Run takes samples until ctx ends.
func (h *History) Run(ctx context.Context) {
	var loops sync.WaitGroup
	loops.Go(func() { h.Capacity.run(ctx, h.jobs) })
	loops.Go(func() { h.Traffic.run(ctx) })
	loops.Wait()
}
