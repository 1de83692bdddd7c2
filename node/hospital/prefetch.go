package hospital

import (
	"context"
	"time"

	"osteon/dicomsvc/hl7/orders"
	"osteon/dicomsvc/prefetch"
	"osteon/erasure/place"
)

// openPrefetch connects the orders to this node's warmer.
func (s *Services) openPrefetch(cfg Config) {
	a := cfg.Archive
	s.calendar = orders.NewCalendar(s.orders)
	s.prefetch = prefetch.New(prefetch.Config{
		Catalog: cfg.Catalog, Ring: a.Ring(), Appointments: s.appointments, Identities: a.Identities().Linked,
		Warm: a.Warmer().Warm, HotAllowed: a.Store().Cache().Allowed, Now: cfg.Env.Now, Log: cfg.Env.Log,
		Questioned: a.Identities().Questioned,
	})
	s.loops = append(s.loops, s.prefetch.Run)
}

func (s *Services) appointments(ctx context.Context, site place.SiteID, from, until time.Time) ([]prefetch.Appointment, error) {
	steps, err := s.calendar.Appointments(ctx, site, from, until)
	list := make([]prefetch.Appointment, len(steps))
	for i, step := range steps {
		list[i] = prefetch.Appointment{Patient: step.Patient, Modality: step.Modality, Study: step.Study}
	}
	return list, err
}

// Prefetch returns the service that warms earlier studies for orders.
func (s *Services) Prefetch() *prefetch.Service { return s.prefetch }
