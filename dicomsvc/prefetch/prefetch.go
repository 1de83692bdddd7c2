// Package prefetch warms a patient's relevant earlier studies at the site of an appointment.
//
// The door is [Service]. Every node runs one. It derives its work from the appointments of its own
// site, and warms the studies that rendezvous hashing assigns to it among the site's live nodes.
// It stores nothing and needs no quorum. After a restart, or when a node of the site is lost, the
// next pass finds the work again.
package prefetch

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/internal/job"
	"osteon/dicomsvc/status"
	"osteon/erasure/place"
	"osteon/raft/catalog"
)

// An Appointment is a scheduled step of an order.
type Appointment struct {
	Patient  catalog.PatientKey
	Modality string
	// Study is the UID of the ordered study, which is not an earlier study.
	Study string
}

// Config is what a Service needs. All fields but Questioned are required.
type Config struct {
	Catalog *catalog.Catalog
	Ring    *cluster.View
	// Appointments returns the appointments at a site in a period, the earliest first.
	Appointments func(ctx context.Context, site place.SiteID, from, until time.Time) ([]Appointment, error)
	// Identities returns all identities of a patient, after merges and with links.
	Identities func(context.Context, catalog.PatientKey) ([]catalog.PatientKey, error)
	// Questioned is identity.Service.Questioned. Such a study is not an earlier study of its patient.
	Questioned func(ctx context.Context, r *catalog.Reader, study string) (bool, error)
	// Warm is seal.Warmer.Warm of this node, and HotAllowed is its space for hot copies in bytes.
	Warm       func(ctx context.Context, study string) (here bool, err error)
	HotAllowed func() int64
	Now        func() time.Time
	Log        *slog.Logger
}

// Status counts the earlier studies that this node should hold for its site's appointments.
type Status struct {
	// Ready studies are here whole, and Waiting ones are on their way. Skipped ones do not fit.
	Ready, Waiting, Skipped int
}

// A Service warms earlier studies at one node. Status is safe for concurrent use.
type Service struct {
	cfg    Config
	status atomic.Pointer[Status]

	// Only Run uses these. They save work between passes.
	choices map[Appointment]*choice
	peers   []place.NodeID
	copies  map[string]hotCopy // by study UID
}

// A choice is the result of the rules for one appointment.
type choice struct {
	studies []study
	own     []study // those that this node should hold
	at      time.Time
	applied uint64 // the catalog's index at that time
}

// assign picks this node's studies. `osteon study warm` chooses the same node, so the site keeps one
// hot copy.
func (c *choice) assign(self place.NodeID, peers []place.NodeID) {
	c.own = slices.DeleteFunc(slices.Clone(c.studies), func(s study) bool {
		return place.Rendezvous([]byte(s.uid), peers)[0] != self
	})
}

// chooseAgainAfter grows with the number of more urgent appointments, so that the work for all of them
// grows only with its logarithm.
func chooseAgainAfter(rank int) time.Duration { return chooseEvery * time.Duration(1+rank/urgentMax) }

// A hotCopy is what the warmer last said about a study.
type hotCopy struct {
	here, full bool
	at         time.Time
	err        error
}

// askAgainAfter is chooseAgainAfter for a study, whose rank counts the more urgent studies.
func (c hotCopy) askAgainAfter(rank int) time.Duration {
	interval := retryAfter
	if c.here {
		interval = touchEvery
	}
	return min(interval*time.Duration(1+rank/urgentStudies), askAgainMax)
}

// New returns a Service.
func New(cfg Config) *Service {
	s := &Service{cfg: cfg}
	s.status.Store(&Status{})
	return s
}

// Status returns the counts of the last pass.
func (s *Service) Status() Status { return *s.status.Load() }

// Run warms studies until ctx ends.
func (s *Service) Run(ctx context.Context) {
	const name = "prefetch earlier studies"
	s.cfg.Ring.Run(ctx, job.Job{Name: name, Owner: job.EachNode, Every: lookEvery, Step: func(ctx context.Context) error {
		skipped := s.Status().Skipped
		// A backoff after one study's failure would delay the other studies.
		s.cfg.Ring.Jobs().Report(ctx, job.Part(name, "orders"), s.pass(ctx))
		if now := s.Status().Skipped; now > 0 && skipped == 0 {
			s.cfg.Log.Warn("earlier studies for orders do not fit into the hot copies; raise journal.hot_bytes", "studies", now)
		}
		return nil
	}})
}

// pass warms this node's share of the studies. A failure for one study does not hold up the others.
// pass returns the first error.
func (s *Service) pass(ctx context.Context) error {
	now := s.cfg.Now()
	share, err := s.share(ctx, now)
	return cmp.Or(err, s.warmAll(ctx, share, now))
}

func (s *Service) warmAll(ctx context.Context, share []study, now time.Time) (first error) {
	var counts Status
	var room int64
	if len(share) > 0 {
		room = s.cfg.HotAllowed() / hotPart
	}
	copies := make(map[string]hotCopy, len(share))
	for rank, earlier := range share {
		if earlier.bytes > room {
			counts.Skipped++
			continue
		}
		if !s.copies[earlier.uid].here {
			rank = counts.Waiting
		} else if earlier.isPressing {
			rank = 0
		}
		c, err := s.warm(ctx, earlier.uid, rank, now)
		if status.IsNotFound(err) {
			continue
		}
		if first == nil {
			first = err
		}
		switch copies[earlier.uid] = c; {
		case c.full:
			counts.Skipped++
			continue
		case c.here:
			counts.Ready++
		default:
			counts.Waiting++
		}
		room -= earlier.bytes
	}
	s.copies = copies
	s.status.Store(&counts)
	return first
}

// warm asks the warmer for a study, unless its last answer is recent.
func (s *Service) warm(ctx context.Context, uid string, rank int, now time.Time) (hotCopy, error) {
	c := s.copies[uid]
	if recent(c.at, now, c.askAgainAfter(rank)) {
		return c, c.err
	}
	here, err := s.cfg.Warm(ctx, uid)
	if errors.Is(err, status.ErrFull) {
		return hotCopy{full: true, at: now}, nil
	}
	return hotCopy{here: here, at: now, err: err}, err
}

// recent reports whether at lies less than age before now. It is false after the clock was set back.
func recent(at, now time.Time, age time.Duration) bool { return !at.After(now) && now.Sub(at) < age }

// share returns the studies that this node should hold, the most urgent first. After an error it
// returns those that it could find.
func (s *Service) share(ctx context.Context, now time.Time) (share []study, first error) {
	self := s.cfg.Ring.Self()
	site, peers := siteOf(s.cfg.Ring.Nodes(), self)
	if !slices.Contains(peers, self) {
		return nil, nil
	}
	pressing, err1 := s.cfg.Appointments(ctx, site, now.Add(-overdue), now.Add(overdue))
	coming, err2 := s.cfg.Appointments(ctx, site, now.Add(overdue), now.Add(ahead))
	past, err3 := s.cfg.Appointments(ctx, site, now.Add(-behind), now.Add(-overdue))
	first = cmp.Or(err1, err2, err3)
	slices.Reverse(past)
	if !slices.Equal(peers, s.peers) {
		s.peers = peers
		for _, c := range s.choices {
			c.assign(self, peers)
		}
	}
	all := slices.Concat(pressing, coming, past)
	choices, seen := make(map[Appointment]*choice, len(all)), map[string]bool{}
	applied, left := s.cfg.Catalog.Applied(), chooseAtOnce
	for rank, a := range all {
		if choices[a] != nil {
			continue
		}
		c := s.choices[a]
		if left > 0 && (c == nil || c.applied != applied && !recent(c.at, now, chooseAgainAfter(rank))) {
			if studies, err := s.choose(ctx, a); err == nil {
				c, left = &choice{studies: studies, at: now, applied: applied}, left-1
				c.assign(self, peers)
			} else if first == nil {
				first = err
			}
		}
		if c == nil {
			continue
		}
		choices[a] = c
		for _, earlier := range c.own {
			if !seen[earlier.uid] {
				earlier.isPressing = rank < len(pressing)
				share, seen[earlier.uid] = append(share, earlier), true
			}
		}
	}
	s.choices = choices
	return share, first
}

// siteOf returns the site of a node, and the live data nodes of that site.
func siteOf(nodes []place.Node, self place.NodeID) (site place.SiteID, live []place.NodeID) {
	at := slices.IndexFunc(nodes, func(n place.Node) bool { return n.ID == self })
	if at < 0 {
		return "", nil
	}
	site = nodes[at].Site
	for _, n := range nodes {
		if n.Site == site && n.Live && n.Data {
			live = append(live, n.ID)
		}
	}
	return site, live
}
