package query

import (
	"context"
	"slices"
	"strconv"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// An absentSearch continues a search for patients or studies with those that a migration has not
// copied yet. They follow the stored matches, so both share one sequence of pages.
type absentSearch struct {
	ctx       context.Context // of the search
	elsewhere Elsewhere
	// before is the catalog as it was when the search began. A study that is copied meanwhile is
	// still absent there, so it cannot fall between the two parts of the search.
	before *catalog.Reader
	who    catalog.Principal
	view   *scope
	query  *catalog.Query // with Stats
	yield  func(*catalog.Match, error) bool
	// candidates lists the studies for finish.
	candidates func(Clues) absentStudies
	// skipsCounts spares a match the reads of its uncopied studies.
	skipsCounts bool

	given int
	ended bool
	seen  map[access.Subject]bool // the matches so far that have awaited studies
}

// withAbsent returns the search that q takes after the catalog's, or nil. The caller closes it.
func (s *Service) withAbsent(ctx context.Context, p catalog.Principal, q *catalog.Query, yield func(*catalog.Match, error) bool) (*absentSearch, error) {
	if q.Level > catalog.LevelStudy {
		return nil, nil
	}
	e, err := s.finder.elsewhereFor(ctx, p)
	if e == nil {
		return nil, err
	}
	before, err := s.cfg.Catalog.With(nil)
	if err != nil {
		return nil, err
	}
	counted := *q
	if counted.Stats == nil {
		counted.Stats = new(catalog.Stats)
	}
	counted.Stats.Matched = 0
	return &absentSearch{
		ctx: ctx, elsewhere: e, before: before, who: p, view: s.finder.scopeOf(p, access.Query),
		query: &counted, yield: yield, seen: map[access.Subject]bool{},
		candidates: func(clues Clues) absentStudies { return e.Studies(ctx, before, clues) },
	}, nil
}

func (a *absentSearch) close() { a.before.Close() }

// identityOf returns what tells a match from the others of its level.
func identityOf(m *catalog.Match) access.Subject {
	if uid := m.StudyInstanceUID + m.OnlyStudy; uid != "" { // at most one is set
		return access.Subject{Study: uid}
	}
	return access.Subject{Patient: m.PatientKey}
}

// give yields a match with the counts that it will have once everything is copied.
func (a *absentSearch) give(m *catalog.Match, err error) bool {
	if err == nil {
		err = a.complete(m)
	}
	if err != nil {
		a.ended = true
		a.yield(nil, err)
		return false
	}
	a.given++
	a.ended = !a.yield(m, nil) || a.given == a.query.Limit
	return !a.ended
}

// seenMax bounds the matches in absentSearch.seen that may have no awaited study.
const seenMax = 10_000

func (a *absentSearch) complete(m *catalog.Match) error {
	id, d := identityOf(m), m.Attributes
	if a.skipsCounts && len(a.seen) < seenMax {
		a.seen[id] = true
		return nil
	}
	clues := cluesOfStudy(id.Study)
	if id.Study == "" {
		clues = Clues{catalog.Clues{PatientIDs: []string{id.Patient.ID}}, true}
	} else if m.Absent {
		return nil
	}
	var studies, series, instances int // that the patient still lacks
	for study, err := range eachAwaited(a.ctx, a.elsewhere, a.before, clues) {
		if err != nil {
			return err
		}
		if id.Study == "" && study.Patient != id.Patient {
			continue
		}
		a.seen[id] = true
		if id.Study == "" {
			if covered, err := a.view.study(a.ctx, study.UID); err != nil {
				return err
			} else if !covered {
				continue
			}
		}
		d.SetStrings(dicom.InstanceAvailability, "NEARLINE")
		if m.StudyInstanceUID != "" {
			setCount(d, dicom.NumberOfStudyRelatedSeries, max(countIn(d, dicom.NumberOfStudyRelatedSeries), study.Series))
			setCount(d, dicom.NumberOfStudyRelatedInstances, max(countIn(d, dicom.NumberOfStudyRelatedInstances), study.Instances))
			return nil
		}
		if instances += study.missing(); study.here == 0 {
			studies, series = studies+1, series+study.Series
		}
	}
	if studies+instances == 0 {
		return nil
	}
	for tag, n := range map[dicom.Tag]int{
		dicom.NumberOfPatientRelatedStudies: studies, dicom.NumberOfPatientRelatedSeries: series,
		dicom.NumberOfPatientRelatedInstances: instances,
	} {
		if !m.Absent {
			n += countIn(d, tag)
		}
		setCount(d, tag, n)
	}
	return nil
}

func countIn(d *dicom.Dataset, tag dicom.Tag) int {
	n, _ := strconv.Atoi(d.String(tag)) // the catalog wrote it
	return n
}

func setCount(d *dicom.Dataset, tag dicom.Tag, n int) { d.SetStrings(tag, strconv.Itoa(n)) }

// finish yields the absent matches after the catalog has given all of its own. It counts them in c.
func (a *absentSearch) finish(c *access.Call) error {
	if a.ended {
		return nil
	}
	q := *a.query
	within, err := Reach{a.view}.Clauses(a.ctx)
	if err != nil {
		return err
	}
	q.Within = slices.Concat(q.Within, within)
	search, err := catalog.NewAbsentSearch(q)
	if err != nil {
		return err
	}
	stats := a.query.Stats
	for study, err := range awaitedAmong(a.ctx, a.before, a.candidates(cluesOf(search, a.query))) {
		if err != nil {
			return err
		}
		stats.Examined++
		m, err := search.Match(study.AbsentStudy)
		if err != nil {
			return err
		}
		if m == nil {
			continue
		}
		if shown, err := a.isNew(m, study); err != nil {
			return err
		} else if !shown {
			continue
		}
		if stats.Matched++; stats.Matched <= a.query.Offset {
			continue
		}
		if c.Instances++; !a.give(m, nil) {
			break
		}
	}
	return nil
}

// isNew reports whether the caller may see an absent match, and has not had it already.
func (a *absentSearch) isNew(m *catalog.Match, study awaited) (bool, error) {
	id := identityOf(m)
	if a.seen[id] {
		return false, nil
	}
	if covered, err := a.view.study(a.ctx, study.UID); !covered || err != nil {
		return false, err
	}
	if m.StudyInstanceUID == "" {
		a.seen[id] = true
	}
	if id.Study != "" {
		return study.here == 0, nil // else the stored attributes have decided
	}
	switch stored, _, err := a.before.Patient(a.ctx, id.Patient); {
	case status.IsNotFound(err) || err == nil && stored == 0:
		return true, nil
	case err != nil:
		return false, err
	}
	// The patient has stored studies too. They gave a match if they fit the keys and the limits.
	q := catalog.Query{Level: catalog.LevelPatient, Patients: []catalog.PatientKey{id.Patient}, Extended: a.query.Extended}
	q.Keys = slices.Concat([]catalog.Key{{Tag: keyPatient.tag, VR: keyPatient.vr, Values: []string{id.Patient.ID}}}, a.query.Keys)
	for stored, err := range a.before.Search(a.ctx, a.who, &q) {
		if err != nil || a.view == nil {
			return false, err
		}
		shown, err := a.view.match(a.ctx, stored)
		return !shown, err
	}
	return true, nil
}
