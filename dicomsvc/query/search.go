package query

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/status"
	"osteon/dicomsvc/verdict"
	"osteon/raft/catalog"
)

// Search yields what matches q (PS3.4 §C.2.2.2), in the catalog's stable order, from the local replica
// and from what this node holds unapplied; at IMAGE level also by the headers, see InHeaders. It stops when ctx ends. A consumer that takes longer than
// readerLease over it sees the state of a later moment in what follows. Errors: ErrDenied, ErrMalformed for
// a query that cannot be asked. It first hands over its verdict; see package verdict.
func (s *Service) Search(ctx context.Context, p catalog.Principal, q *catalog.Query) iter.Seq2[*catalog.Match, error] {
	return func(yield func(*catalog.Match, error) bool) {
		c, err := s.finder.guard.Begin(p, access.Query)
		c.Study = studyOf(q)
		defer func() { c.End(ctx, err) }()
		q := q
		if err == nil {
			q, err = s.withLinks(ctx, c.Who, q)
		}
		if err != nil {
			yield(nil, err)
			return
		}
		defer s.countSearch(s.cfg.Now())
		yield = disclosing(ctx, &c, yield)
		q, take := s.inLocalTime(q), yield
		v, isHeard, err := s.judgeQuery(ctx, c.Who, q)
		if err != nil {
			yield(nil, err)
			return
		}
		if !verdict.Hand(v, yield) {
			return
		}
		absent, err := s.withAbsent(ctx, c.Who, q, yield)
		if err != nil {
			yield(nil, err)
			return
		}
		if absent != nil {
			defer absent.close()
			q, take = absent.query, absent.give
		}
		headers := s.byHeaders(ctx, c.Who, q, yield)
		if headers != nil {
			q, take = headers.first()
		}
		view := s.finder.scopeOf(c.Who, access.Query)
		isCount := func(key catalog.Key) bool { return slices.Contains(patientCounts, key.Tag) }
		if view != nil && q.Offset > 0 && q.Level > catalog.LevelStudy && c.Study != "" && !slices.ContainsFunc(q.Keys, isCount) {
			// A view covers a study as a whole, so the catalog can find the page by itself.
			if covered, err := view.study(ctx, c.Study); covered && err == nil {
				_, failed := view.withholds(ctx, c.Study, piece{series: "*"}) // which fills view.sieve
				isWhole := len(view.sieve.withheld)+len(view.sieve.ranks) == 0 && view.sieve.content.Includes(access.ContentCurrent)
				if mixed, err := s.finder.mixed(ctx, c.Study); !mixed && isWhole && cmp.Or(err, failed) == nil {
					view = nil
				}
			}
		}
		search, seen := view.matches(ctx, q, take)
		if view != nil && q.Level <= catalog.LevelStudy && c.Study == "" {
			search.Within, err = Reach{view}.Clauses(ctx)
		}
		asked := isHeard || q.Offset > 0 // for the page before
		for more := true; more && err == nil; {
			more, err = s.searchOn(ctx, &c, search, seen)
			if err == nil && c.Instances == 0 && !asked && s.cfg.Ring.Gather(ctx, c.Who, c.Study) {
				more, err = s.searchOn(ctx, &c, search, seen)
			}
		}
		c.Instances -= view.heldBack()
		if headers != nil && err == nil {
			_, err = headers.flush()
			c.Instances -= headers.hidden
		}
		if absent != nil && err == nil {
			err = absent.finish(&c)
		}
		if err == nil && c.Instances == 0 && q.Level > catalog.LevelStudy && !v.IsPlain() {
			err = s.unlessAnyHere(ctx, c.Who, c.Study, refusalOf(v))
		}
		if err != nil {
			yield(nil, err)
		}
	}
}

// judgeQuery returns the verdict on a search. Only the series and instances of named studies can be
// a part. isHeard is set if other nodes were asked.
func (s *Service) judgeQuery(ctx context.Context, p catalog.Principal, q *catalog.Query) (v verdict.Verdict, isHeard bool, err error) {
	if !cluster.IsClient(p) {
		return v, false, nil
	}
	v = s.cfg.Ring.Standing()
	studies := slices.DeleteFunc(slices.Clone(subjectOf(q).Studies), func(uid string) bool { return uid == "" })
	if len(studies) == 0 || q.Check() != nil {
		return v, false, nil
	}
	if q.Level == catalog.LevelStudy {
		isHeard = len(studies) == 1 && s.cfg.Ring.IsGrowing(ctx, studies[0])
		if isHeard && q.Offset == 0 { // for the counts
			s.cfg.Ring.Gather(ctx, p, studies[0])
		}
		return v, isHeard, nil
	}
	if v.Uncopied, err = s.await(ctx, p, access.Query, Selection{StudyInstanceUIDs: studies}); err != nil {
		return v, false, err
	}
	// A search of finished studies in a sound ring asks nobody, unless it finds nothing.
	hearings := make([]cluster.Hearing, len(studies))
	isRecent := func(study string) bool { return s.isRecent(ctx, study) }
	if isHeard = !s.cfg.Ring.IsAllUp() || slices.ContainsFunc(studies, isRecent); isHeard {
		hearings = s.hear(ctx, studies)
	}
	found, err := s.judge(ctx, s.finder.scopeOf(p, access.Query), studies, hearings)
	v.Add(found)
	return v, isHeard, err
}

// unlessAnyHere returns refusal, unless a search within one study found nothing although a part of
// the study is here and p may see it.
func (s *Service) unlessAnyHere(ctx context.Context, p catalog.Principal, study string, refusal error) error {
	if refusal == nil || study == "" {
		return nil
	}
	if isCovered, err := s.finder.scopeOf(p, access.Query).study(ctx, study); !isCovered || err != nil {
		return cmp.Or(err, refusal)
	}
	r, done, err := s.finder.backlog.ReaderOf(ctx, backlog.OutlineOf(study))
	if err != nil {
		return err
	}
	defer done()
	if _, err := r.Study(ctx, study); status.IsNotFound(err) {
		return refusal
	}
	return nil
}

// countSearch notes the duration of a search that has ended.
func (s *Service) countSearch(began time.Time) {
	s.cfg.Meter.Stats().Searches.Observe(s.cfg.Now().Sub(began))
}

// disclosing returns yield, with each match noted in the call's audit record.
func disclosing(ctx context.Context, c *access.Call, yield func(*catalog.Match, error) bool) func(*catalog.Match, error) bool {
	return func(m *catalog.Match, err error) bool {
		if err == nil {
			c.Show(ctx, m.StudyInstanceUID+m.OnlyStudy, m.PatientKey) // at most one is set
		}
		return yield(m, err)
	}
}

// inLocalTime returns a query whose matches may be without an offset from UTC of their own.
func (s *Service) inLocalTime(q *catalog.Query) *catalog.Query {
	if q.Extended.Zone == "" || s.cfg.LocalTime == nil {
		return q
	}
	local := *q
	local.Extended.Local = s.cfg.LocalTime()
	return &local
}

// searchOn yields matches from the one after those that c counts, as long as the reader's lease lasts; more
// tells that it ran out before the matches did.
func (s *Service) searchOn(ctx context.Context, c *access.Call, q *catalog.Query, yield func(*catalog.Match, error) bool) (more bool, err error) {
	r, done, err := s.finder.backlog.ReaderFor(ctx, subjectOf(q))
	if err != nil {
		return false, err
	}
	defer done()
	rest := *q
	rest.Offset += c.Instances
	if q.Limit > 0 {
		if rest.Limit -= c.Instances; rest.Limit <= 0 {
			return false, nil
		}
	}
	if rest.Stats == nil {
		rest.Stats = new(catalog.Stats)
	}
	defer func() {
		s.cfg.Meter.Stats().Examined.Add(int64(rest.Stats.Examined))
		s.cfg.Meter.Stats().Matched.Add(int64(rest.Stats.Matched))
	}()
	until, outage := s.cfg.Now().Add(readerLease), s.finder.source.Outage()
	for m, err := range s.finder.guard.Reader(r, c.Who).Search(ctx, c.Who, &rest) {
		if err == nil {
			err = markUnavailable(ctx, outage, r, m)
		}
		if errors.Is(err, catalog.ErrInvalid) {
			err = fmt.Errorf("%w: %w", status.ErrMalformed, err)
		}
		if err != nil {
			return false, err
		}
		c.Instances++
		if !yield(m, nil) {
			return false, nil
		}
		if s.cfg.Now().After(until) {
			return true, nil
		}
	}
	return false, nil
}

// studyOf returns the one study that a query names, "" when it names none or several.
func studyOf(q *catalog.Query) string {
	for _, k := range q.Keys {
		if k.Tag == keyStudy.tag {
			return only(k.Values)
		}
	}
	return ""
}

// subjectOf returns what a query names by UIDs.
func subjectOf(q *catalog.Query) (about backlog.Subject) {
	for _, k := range q.Keys {
		switch {
		case slices.Contains(k.Values, "*"):
		case k.Tag == keyStudy.tag && q.Level != catalog.LevelPatient:
			about.Studies = k.Values
		case k.Tag == dicom.SOPInstanceUID && q.Level == catalog.LevelImage:
			about.Instances = k.Values
		}
	}
	return about
}
