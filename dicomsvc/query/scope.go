package query

import (
	"context"
	"iter"
	"slices"
	"strconv"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/identity"
	"osteon/raft/catalog"
)

// A scope holds the studies within a principal's limits for one action. A nil scope covers every
// study. It belongs to one call.
type scope struct {
	finder  *Finder
	who     catalog.Principal
	action  access.Action
	limits  []access.Limit
	nothing bool             // no study is covered
	known   map[string]bool  // by Study Instance UID
	hidden  int              // matches that were not given: held back, or before the page asked for
	sieve   sieve            // for a patient or a link
	survey  *identity.Survey // made at its first use
	counted catalog.PatientKey
	counts  [3]int // of counted, in the order of patientCounts
}

// scopeOf returns the studies to which the roles and the view of p let it apply an action.
func (f *Finder) scopeOf(p catalog.Principal, act access.Action) *scope {
	limits, limited := f.guard.Limits(p, act)
	if !limited {
		return nil
	}
	return &scope{finder: f, who: p, action: act, limits: limits, nothing: len(limits) == 0, known: map[string]bool{}}
}

// study reports whether a study is covered.
func (s *scope) study(ctx context.Context, uid string) (bool, error) {
	if s == nil {
		return true, nil
	}
	if s.nothing {
		return false, nil
	}
	covered, known := s.known[uid]
	if known {
		return covered, nil
	}
	r, done, err := s.finder.backlog.ReaderOf(ctx, backlog.OutlineOf(uid))
	if err != nil {
		return false, err
	}
	defer done()
	site := func(study *catalog.Study) (string, error) { return s.finder.siteOf(ctx, study) }
	if covered, err = within(ctx, r, uid, s.limits, site); !covered && err == nil {
		if covered, err = s.absentWithin(ctx, r, uid); covered {
			return true, err // not remembered: the stored attributes decide once it is here
		}
	} else if covered {
		var limits []access.Limit
		if limits, err = s.limitsFor(ctx, r, uid); err == nil && len(limits) < len(s.limits) {
			covered, err = within(ctx, r, uid, limits, site)
		}
		covered = covered && err == nil
	}
	if err == nil && len(s.known) < scopeKnownMax {
		s.known[uid] = covered
	}
	return covered, err
}

// match reports whether a match may be shown: one of a covered study, or a patient who has one.
func (s *scope) match(ctx context.Context, m *catalog.Match) (bool, error) {
	if uid := m.StudyInstanceUID + m.OnlyStudy; uid != "" || s.nothing { // at most one is set
		var class string
		if m.SOPInstanceUID != "" {
			class = m.Attributes.String(dicom.SOPClassUID)
		}
		covered, err := s.instance(ctx, uid, piece{m.SeriesInstanceUID, m.SOPInstanceUID, class}, catalog.Whose{Patient: m.PatientKey, Stray: m.Stray})
		if covered && m.SeriesInstanceUID != "" && m.SOPInstanceUID == "" {
			return s.series(ctx, uid, m.SeriesInstanceUID)
		}
		return covered, err
	}
	for _, err := range s.studiesOf(ctx, m.PatientKey) {
		return err == nil, err
	}
	return false, nil
}

// studiesOf yields the covered studies of a patient.
func (s *scope) studiesOf(ctx context.Context, patient catalog.PatientKey) iter.Seq2[*catalog.Match, error] {
	return func(yield func(*catalog.Match, error) bool) {
		r, done, err := s.finder.backlog.Reader()
		if err != nil {
			yield(nil, err)
			return
		}
		defer done()
		q := &catalog.Query{Level: catalog.LevelStudy, Keys: []catalog.Key{{Tag: keyPatient.tag, VR: keyPatient.vr, Values: []string{patient.ID}}}}
		for study, err := range r.Search(ctx, catalog.Principal{}, q) {
			covered := false
			if err == nil && study.PatientKey == patient {
				covered, err = s.study(ctx, study.StudyInstanceUID)
			}
			if (covered || err != nil) && !yield(study, err) {
				return
			}
		}
	}
}

// patientCounts are the counts of a patient. Each of the last two is the sum of a count in studyCounts.
var (
	patientCounts = []dicom.Tag{dicom.NumberOfPatientRelatedStudies, dicom.NumberOfPatientRelatedSeries, dicom.NumberOfPatientRelatedInstances}
	studyCounts   = []dicom.Tag{dicom.NumberOfStudyRelatedSeries, dicom.NumberOfStudyRelatedInstances}
)

// recount makes the counts of a match's patient leave out the studies that are not covered.
func (s *scope) recount(ctx context.Context, m *catalog.Match) error {
	if m.PatientKey.ID == "" || !slices.ContainsFunc(patientCounts, m.Attributes.Has) { // a study without an ID counts alone
		return nil
	}
	if s.counted != m.PatientKey {
		s.counted, s.counts = m.PatientKey, [3]int{}
		for study, err := range s.studiesOf(ctx, m.PatientKey) {
			if err != nil {
				return err
			}
			s.counts[0]++
			for i, tag := range studyCounts {
				n, _ := study.Attributes.Int(tag)
				s.counts[i+1] += n
			}
		}
	}
	for i, tag := range patientCounts {
		if m.Attributes.Has(tag) {
			m.Attributes.SetStrings(tag, strconv.Itoa(s.counts[i]))
		}
	}
	return nil
}

// heldBack is how many matches were not shown.
func (s *scope) heldBack() int {
	if s == nil {
		return 0
	}
	return s.hidden
}

// matches lets through what the scope covers of what a search for q yields. It returns the query to search for: the page that q asks for is one of what
// is covered.
func (s *scope) matches(ctx context.Context, q *catalog.Query, yield func(*catalog.Match, error) bool) (*catalog.Query, func(*catalog.Match, error) bool) {
	if s == nil {
		return q, yield
	}
	all, covered := *q, 0
	all.Offset, all.Limit, all.Stats, all.Keys = 0, 0, nil, slices.Clone(q.Keys)
	for i, key := range all.Keys {
		if slices.Contains(patientCounts, key.Tag) { // a match would tell the whole count
			all.Keys[i].Values = nil
		}
	}
	return &all, func(m *catalog.Match, err error) bool {
		var shown bool
		if err == nil {
			shown, err = s.match(ctx, m)
		}
		if shown && err == nil && covered >= q.Offset {
			err = s.recount(ctx, m)
		}
		if err != nil {
			yield(nil, err)
			return false
		}
		if shown {
			covered++
			if q.Stats != nil {
				q.Stats.Matched++
			}
		}
		if !shown || covered <= q.Offset {
			s.hidden++
			return true
		}
		return yield(m, nil) && (q.Limit == 0 || covered-q.Offset < q.Limit)
	}
}

// changes returns the changes of covered studies. One that is deleted is not covered any more.
func (s *scope) changes(ctx context.Context, all []catalog.ChangeEntry) (seen []catalog.ChangeEntry, err error) {
	for _, c := range all {
		covered, err := s.study(ctx, c.StudyInstanceUID)
		if err != nil {
			return nil, err
		}
		if covered {
			seen = append(seen, c)
		}
	}
	return seen, nil
}
