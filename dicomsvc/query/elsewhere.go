package query

import (
	"context"
	"iter"
	"slices"
	"strings"

	"osteon/dicomsvc/cluster"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// Elsewhere knows the studies that a migration has not copied yet.
type Elsewhere interface {
	// Any reports whether there may be such studies. It is called for every request.
	Any(ctx context.Context) (bool, error)
	// Studies yields each study that may meet the clues once, as r has it, in a stable order. It
	// never contacts another archive.
	Studies(ctx context.Context, r *catalog.Reader, clues Clues) iter.Seq2[*catalog.AbsentStudy, error]
	// Fetch returns nil once the whole study is here. The copy goes on if ctx ends first.
	Fetch(ctx context.Context, study string) error
}

// Clues narrow a listing of Elsewhere.
type Clues struct {
	catalog.Clues
	// Exact means that the accession numbers and Patient IDs are whole values, not prefixes.
	Exact bool
}

func cluesOfStudy(uid string) Clues { return Clues{Clues: catalog.Clues{Studies: []string{uid}}} }

// cluesOf returns the clues of a search for q.
func cluesOf(search *catalog.AbsentSearch, q *catalog.Query) Clues {
	return Clues{search.Clues(), !slices.ContainsFunc(q.Keys, func(k catalog.Key) bool {
		values := strings.Join(k.Values, "")
		return (k.Tag == dicom.PatientID || k.Tag == dicom.AccessionNumber) && values != "*" && strings.ContainsAny(values, "*?")
	})}
}

// ReadThrough lets clients find and open the studies that e knows. The ring's own workers never
// see them.
func (s *Service) ReadThrough(e Elsewhere) { s.finder.elsewhere.Store(&e) }

// elsewhereFor returns nil unless p is a client and a migration runs.
func (f *Finder) elsewhereFor(ctx context.Context, p catalog.Principal) (Elsewhere, error) {
	e := f.elsewhere.Load()
	if e == nil || !cluster.IsClient(p) {
		return nil, nil
	}
	if active, err := (*e).Any(ctx); !active || err != nil {
		return nil, err
	}
	return *e, nil
}

// An awaited study has instances that are not here yet.
type awaited struct {
	*catalog.AbsentStudy
	here int // the instances that are served already
}

// missing returns how many instances are still to come, or 0 if the other archive gives no count.
func (a awaited) missing() int { return max(a.Instances-a.here, 0) }

// eachAwaited yields the awaited studies that may meet the clues. It leaves out the studies that
// were deleted or rejected here, and those of which the ring has as much as the other archive.
func eachAwaited(ctx context.Context, e Elsewhere, r *catalog.Reader, clues Clues) iter.Seq2[awaited, error] {
	return awaitedAmong(ctx, r, e.Studies(ctx, r, clues))
}

type absentStudies = iter.Seq2[*catalog.AbsentStudy, error]

func awaitedAmong(ctx context.Context, r *catalog.Reader, studies absentStudies) iter.Seq2[awaited, error] {
	return func(yield func(awaited, error) bool) {
		for study, err := range studies {
			a, wanted := awaited{AbsentStudy: study}, false
			if err == nil {
				a.here, wanted, err = lacks(ctx, r, study)
			}
			if err != nil {
				yield(awaited{}, err)
				return
			}
			if wanted && !yield(a, nil) {
				return
			}
		}
	}
}

// lacks counts the served instances of a study, and reports whether more are to come.
func lacks(ctx context.Context, r *catalog.Reader, a *catalog.AbsentStudy) (here int, more bool, err error) {
	stored, err := r.Study(ctx, a.UID)
	if status.IsNotFound(err) {
		erased, err := r.Erased(ctx, a.UID)
		return 0, !erased, err
	}
	if err != nil {
		return 0, false, err
	}
	return stored.Instances, stored.Instances > 0 && (a.Instances == 0 || stored.Instances < a.Instances), nil
}

// absentWithin reports whether a study of which nothing is here meets one of the limits. Such a
// study has no site yet, so it meets no limit that names sites.
func (s *scope) absentWithin(ctx context.Context, r *catalog.Reader, uid string) (bool, error) {
	if !slices.Contains(absentActions, s.action) {
		return false, nil
	}
	e, err := s.finder.elsewhereFor(ctx, s.who)
	if e == nil {
		return false, err
	}
	for a, err := range eachAwaited(ctx, e, r, cluesOfStudy(uid)) {
		if err != nil || a.here > 0 {
			return false, err
		}
		for _, l := range s.limits {
			if len(l.Sites) > 0 || len(l.Issuers) > 0 && !slices.Contains(l.Issuers, a.Patient.Issuer) ||
				len(l.Patients) > 0 && !slices.Contains(l.Patients, a.Patient) || a.Doubted && selectsByPatientID(l) {
				continue
			}
			if met, err := a.Within(l.Keys); met || err != nil {
				return met, err
			}
		}
	}
	return false, nil
}

// Absent returns up to most matches of a query at STUDY level among the studies that are not fully
// copied yet. cut is set if there are more. It checks neither the permission nor the limits of p,
// and writes no audit record.
func (s *Service) Absent(ctx context.Context, p catalog.Principal, q catalog.Query, most int) (list []*catalog.Match, cut bool, err error) {
	e, err := s.finder.elsewhereFor(ctx, p)
	if e == nil {
		return nil, false, err
	}
	err = eachAbsent(ctx, e, s.cfg.Catalog.Reader, q, catalog.Clues{}, func(m *catalog.Match, _ int) bool {
		if cut = len(list) == most; !cut {
			list = append(list, m)
		}
		return !cut
	})
	if err != nil {
		return nil, false, err
	}
	return list, cut, nil
}

// eachAbsent visits the awaited matches of q, each with the number of its instances that are here.
// The hint selects the studies if q has no keys. e may be nil.
func eachAbsent(ctx context.Context, e Elsewhere, r *catalog.Reader, q catalog.Query, hint catalog.Clues,
	visit func(m *catalog.Match, here int) bool) error {
	if e == nil {
		return nil
	}
	search, err := catalog.NewAbsentSearch(q)
	if err != nil {
		return err
	}
	clues := cluesOf(search, &q)
	if len(q.Keys)+len(q.Within) == 0 {
		clues = Clues{Clues: hint}
	}
	for a, err := range eachAwaited(ctx, e, r, clues) {
		if err != nil {
			return err
		}
		if m, err := search.Match(a.AbsentStudy); err != nil || m != nil && !visit(m, a.here) {
			return err
		}
	}
	return nil
}

// ReadsThrough reports whether p may get studies that are not copied yet.
func (s *Service) ReadsThrough(ctx context.Context, p catalog.Principal) (bool, error) {
	e, err := s.finder.elsewhereFor(ctx, p)
	return e != nil, err
}

// AbsentStudy is Absent for one study as r has it. It returns nil if nothing of it is awaited.
func (s *Service) AbsentStudy(ctx context.Context, p catalog.Principal, r *catalog.Reader, uid string) (*catalog.Match, error) {
	e, err := s.finder.elsewhereFor(ctx, p)
	if e == nil {
		return nil, err
	}
	return absentStudy(ctx, e, r, uid)
}

func absentStudy(ctx context.Context, e Elsewhere, r *catalog.Reader, uid string) (found *catalog.Match, err error) {
	all := catalog.Query{Level: catalog.LevelStudy}
	err = eachAbsent(ctx, e, r, all, cluesOfStudy(uid).Clues, func(m *catalog.Match, _ int) bool {
		found = m
		return false
	})
	return found, err
}
