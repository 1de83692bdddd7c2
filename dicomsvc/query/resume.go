package query

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// placeAbsent begins the places of the matches that a migration has not copied yet. They come last.
const placeAbsent = "a"

// A resumableElsewhere is an Elsewhere that knows the times and the places of its studies.
type resumableElsewhere interface {
	StudiesFrom(ctx context.Context, r *catalog.Reader, clues Clues, from catalog.Resumption,
		at func(place string)) absentStudies
	ListedAt(ctx context.Context, r *catalog.Reader, uid string) (time.Time, error)
}

// ListedAt returns when a study that a migration has not copied last changed, apart from corrections
// of its patient. If that is unknown, it returns the present. It checks no permission.
func ListedAt(ctx context.Context, s *Service, uid string) (at time.Time, err error) {
	if e := s.finder.elsewhere.Load(); e != nil {
		if timed, ok := (*e).(resumableElsewhere); ok {
			at, err = timed.ListedAt(ctx, s.cfg.Catalog.Reader, uid)
		}
	}
	if at.IsZero() {
		at = s.cfg.Now()
	}
	return at, err
}

// PatientListedAt returns the latest ListedAt of a patient's uncopied studies, or the zero time.
func PatientListedAt(ctx context.Context, s *Service, p catalog.Principal, key catalog.PatientKey) (at time.Time, err error) {
	uids, err := s.finder.Uncopied(ctx, p, s.cfg.Catalog.Reader, key)
	for _, uid := range uids {
		listed, err := ListedAt(ctx, s, uid)
		if err != nil {
			return at, err
		}
		if listed.After(at) {
			at = listed
		}
	}
	return at, err
}

// SearchFrom is Service.Search for a query at STUDY or PATIENT level that names no patient and has no
// offset or limit. It starts at a place, and tells the place of each match; see catalog.SearchFrom.
func SearchFrom(ctx context.Context, s *Service, p catalog.Principal, q *catalog.Query, from catalog.Resumption,
	visit func(m *catalog.Match, place string) bool) (err error) {
	c, err := s.finder.guard.Begin(p, access.Query)
	defer func() { c.End(ctx, err) }()
	if err != nil {
		return err
	}
	defer s.countSearch(s.cfg.Now())
	var failure error
	r := &resumed{service: s, call: &c, query: *q, from: from, view: s.finder.scopeOf(c.Who, access.Query)}
	r.take = disclosing(ctx, &c, func(m *catalog.Match, err error) bool {
		failure = err
		return err == nil && visit(m, r.at)
	})
	absent, err := s.withAbsent(ctx, c.Who, q, r.take)
	if absent != nil {
		defer absent.close()
		r.take = absent.give
	}
	if err == nil && !strings.HasPrefix(from.Place, placeAbsent) {
		err = r.stored(ctx)
	}
	if err == nil && absent != nil {
		err = r.uncopied(ctx, absent)
	}
	switch err = cmp.Or(err, failure); {
	case errors.Is(err, catalog.ErrInvalid):
		return fmt.Errorf("%w: %w", status.ErrMalformed, err)
	case errors.Is(err, catalog.ErrStudiesNotIndexed):
		return fmt.Errorf("%w: %w", status.ErrUnavailable, err)
	}
	return err
}

// resumed is the state of SearchFrom.
type resumed struct {
	service *Service
	call    *access.Call
	query   catalog.Query
	from    catalog.Resumption
	view    *scope
	take    func(*catalog.Match, error) bool
	at      string // the place of the last match
}

func (r *resumed) stored(ctx context.Context) (err error) {
	if r.query.Within, err = (Reach{r.view}).Clauses(ctx); err != nil {
		return err
	}
	for mayGather := r.from.Place == ""; ; {
		switch more, err := r.forOneLease(ctx); {
		case err != nil:
			return err
		case more:
		case mayGather && r.at == "" && r.service.cfg.Ring.Gather(ctx, r.call.Who, ""):
			mayGather = false
		default:
			return nil
		}
	}
}

// forOneLease searches while a reader's lease lasts. more is set if the lease ran out first.
func (r *resumed) forOneLease(ctx context.Context) (more bool, err error) {
	s := r.service
	reader, done, err := s.finder.backlog.ReaderFor(ctx, subjectOf(&r.query))
	if err != nil {
		return false, err
	}
	defer done()
	r.query.Stats = new(catalog.Stats)
	until, outage := s.cfg.Now().Add(readerLease), s.finder.source.Outage()
	visit := func(m *catalog.Match, place string) bool {
		if more = place != r.at && s.cfg.Now().After(until); more {
			r.from.Place, r.at = place, place
			return false
		}
		shown := true
		if r.at, err = place, markUnavailable(ctx, outage, reader, m); err == nil && r.view != nil {
			shown, err = r.view.match(ctx, m)
		}
		if !shown || err != nil {
			return err == nil
		}
		r.call.Instances++
		return r.take(m, nil)
	}
	failed := catalog.SearchFrom(ctx, s.finder.guard.Reader(reader, r.call.Who), &r.query, r.from, visit)
	s.cfg.Meter.Stats().Examined.Add(int64(r.query.Stats.Examined))
	s.cfg.Meter.Stats().Matched.Add(int64(r.query.Stats.Matched))
	return more, cmp.Or(failed, err)
}

// uncopied continues the search with the studies that a migration has not copied yet.
func (r *resumed) uncopied(ctx context.Context, absent *absentSearch) error {
	r.at = placeAbsent
	from := catalog.Resumption{Since: r.from.Since, Until: r.from.Until}
	if place, ok := strings.CutPrefix(r.from.Place, placeAbsent); ok {
		from.Place = place
	}
	if e, ok := absent.elsewhere.(resumableElsewhere); ok {
		absent.candidates = func(c Clues) absentStudies {
			// Patients share one place, because a later page would repeat those with several studies.
			hasPlaces := r.query.Level == catalog.LevelStudy &&
				len(c.Studies)+len(c.Accessions)+len(c.PatientIDs)+len(c.Terms) == 0
			return e.StudiesFrom(ctx, absent.before, c, from, func(place string) {
				if hasPlaces {
					r.at = placeAbsent + place
				}
			})
		}
	}
	return absent.finish(r.call)
}
