package query

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"strings"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/internal/distinct"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// placeAbsent begins the places of the matches that a migration has not copied yet.
// They follow the stored ones.
const placeAbsent = "a"

// A resumableElsewhere is an Elsewhere that knows the times and the places of its studies.
type resumableElsewhere interface {
	StudiesFrom(ctx context.Context, r *catalog.Reader, clues Clues, from catalog.Resumption,
		began Beginning) iter.Seq2[Placed, error]
	ListedAt(ctx context.Context, r *catalog.Reader, uid string) (time.Time, error)
	Lists(ctx context.Context, r *catalog.Reader, uid string) (bool, error)
}

// Placed is an uncopied study in a search with pages.
type Placed struct {
	Study *catalog.AbsentStudy
	Place string
	// Earlier yields the studies of the same patient that earlier pages have come by.
	Earlier iter.Seq2[*catalog.AbsentStudy, error]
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
// The counts of a patient are not valid during a migration.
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
	disclose := disclosing(ctx, &c, func(m *catalog.Match, err error) bool {
		failure = err
		r.isOver = err != nil || !visit(m, r.marks.String()+r.at)
		return !r.isOver
	})
	r.take = func(m *catalog.Match, err error) bool {
		return err == nil && r.isRepeat(m) || disclose(m, err)
	}
	absent, err := s.withAbsent(ctx, c.Who, q, r.take)
	if absent != nil {
		defer absent.close()
		r.take = func(m *catalog.Match, err error) bool {
			absent.skipsCounts = absent.skipsCounts || from.OnlyCounts != nil && from.OnlyCounts()
			return absent.give(m, err)
		}
		absent.skipsCounts = q.Level == catalog.LevelPatient
	}
	if err == nil {
		err = r.run(ctx, absent)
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
	isOver  bool   // the caller wants no more

	marks
	given distinct.Texts // see isRepeat
}

// run gives the stored matches, the uncopied ones, and those that were copied since the first page.
// absent is nil unless a migration runs.
func (r *resumed) run(ctx context.Context, absent *absentSearch) (err error) {
	r.marks, r.from.Place = cutMarks(r.from.Place)
	isLaterPage := !r.began.At.IsZero()
	r.query.Within, err = Reach{r.view}.Clauses(ctx)
	if err == nil && absent != nil && !isLaterPage {
		r.began, err = beginningOf(ctx, absent.before)
	}
	if err == nil && r.ended.IsZero() && !strings.HasPrefix(r.from.Place, placeAbsent) {
		err = r.stored(ctx)
	}
	if err == nil && r.ended.IsZero() && absent != nil {
		err = r.uncopied(ctx, absent)
	}
	if err == nil && isLaterPage && !r.isOver {
		err = r.copiedMeanwhile(ctx)
	}
	return err
}

func (r *resumed) stored(ctx context.Context) error {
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
		if shown && err == nil && !r.ended.IsZero() {
			shown, err = r.isLatecomer(ctx, reader, m)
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
			return func(yield func(*catalog.AbsentStudy, error) bool) {
				for p, err := range e.StudiesFrom(ctx, absent.before, c, from, r.began) {
					isKnown := false
					if r.at = placeAbsent + p.Place; err == nil && r.query.Level == catalog.LevelPatient {
						isKnown, err = r.hadPatient(ctx, absent, p)
					}
					if (err != nil || !isKnown) && !yield(p.Study, err) {
						return
					}
				}
			}
		}
	}
	return absent.finish(r.call)
}

// hadPatient reports whether this page or an earlier one has dealt with the patient of a study.
func (r *resumed) hadPatient(ctx context.Context, absent *absentSearch, p Placed) (bool, error) {
	id := access.Subject{Patient: p.Study.Patient}
	if absent.seen[id] {
		return true, nil
	}
	for other, err := range awaitedAmong(ctx, absent.before, p.Earlier) {
		if err != nil {
			return false, err
		}
		search, err := catalog.NewAbsentSearch(r.query)
		if err != nil {
			return false, err
		}
		m, err := search.Match(other.AbsentStudy)
		if m != nil && m.PatientKey == id.Patient {
			absent.seen[id], err = absent.view.study(ctx, other.UID)
		}
		if absent.seen[id] || err != nil {
			return true, err
		}
	}
	return false, nil
}
