package query

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/status"
	"osteon/erasure/plant"
	"osteon/raft/catalog"
)

// This file keeps a caller from what is, or may be, another patient's.

var errRefiled = fmt.Errorf("%w: the original names another patient, so only a curator or an admin may read it", status.ErrDenied)

// ErrUnconfirmedMove refuses an instance whose move is in question. It wraps status.ErrConflict.
var ErrUnconfirmedMove = fmt.Errorf("%w: a curator must confirm the study's patient first; see osteon qc list", status.ErrConflict)

// certain reports whether a limit is that of a patient or a link, who get nothing that is in question.
func certain(l access.Limit) bool { return l.Certain || len(l.Patients) > 0 }

// limitsFor returns the limits that may cover a study.
func (s *scope) limitsFor(ctx context.Context, r *catalog.Reader, study string) (limits []access.Limit, err error) {
	if s.finder.identities == nil || !slices.ContainsFunc(s.limits, certain) {
		return s.limits, nil
	}
	if s.survey == nil {
		s.survey = s.finder.identities.Survey()
	}
	questioned, err := s.survey.Questioned(ctx, r, study)
	for _, l := range s.limits {
		holds := true
		if h, ok := l.Holders[study]; ok && err == nil && !plant.Is(plant.LinkFollowsStudy) {
			holds, err = r.StillHolds(ctx, study, h)
		}
		if !certain(l) || holds && !questioned {
			limits = append(limits, l)
		}
	}
	return limits, err
}

// instance reports whether an instance is covered. A stray one needs a limit that covers both its
// study and its own patient.
func (s *scope) instance(ctx context.Context, study string, p piece, w catalog.Whose) (bool, error) {
	if covered, err := s.study(ctx, study); s == nil || !covered || err != nil {
		return covered, err
	}
	if withheld, err := s.withholds(ctx, study, p); !withheld && !w.Stray || err != nil {
		return err == nil, err
	}
	own := *s
	own.known, own.limits = map[string]bool{}, slices.DeleteFunc(slices.Clone(s.limits), func(l access.Limit) bool { return !admits(l, w.Patient) })
	return own.study(ctx, study)
}

// withholds reports whether an instance is a report or a note that a patient or a link must not get.
func (s *scope) withholds(ctx context.Context, study string, p piece) (bool, error) {
	i := slices.IndexFunc(s.limits, certain)
	if p.series == "" || i < 0 {
		return false, nil
	}
	s.sieve.content, s.sieve.certain = s.limits[i].Content, true
	return s.sieve.withholds(ctx, s.finder, study, p)
}

// CoversSeries is Covers for one series of a study.
func (r Reach) CoversSeries(ctx context.Context, study, series string) (bool, error) {
	if r.scope == nil {
		return true, nil
	}
	return r.scope.match(ctx, &catalog.Match{StudyInstanceUID: study, SeriesInstanceUID: series})
}

// CoversInstance is Covers for one instance, which may be another patient's than its study.
func (r Reach) CoversInstance(ctx context.Context, in *retrieve.Instance) (bool, error) {
	return r.scope.instance(ctx, in.ShownIn(), pieceOf(in), in.Whose())
}

// admits reports whether a limit allows a patient of whom only the ID is known.
func admits(l access.Limit, p catalog.PatientKey) bool {
	if certain(l) || len(l.Issuers) > 0 && !slices.Contains(l.Issuers, p.Issuer) {
		return false
	}
	filter, err := catalog.NewFilter(l.Keys)
	known := map[dicom.Tag]string{dicom.PatientID: p.ID, dicom.IssuerOfPatientID: p.Issuer}
	return err == nil && !slices.ContainsFunc(l.Keys, func(k catalog.Key) bool {
		return dicom.IndexedLevel(k.Tag) == int(catalog.LevelPatient) && !filter.MatchText(k.Tag, known[k.Tag])
	})
}

// series reports whether a series of a covered study has an instance that is covered.
func (s *scope) series(ctx context.Context, study, series string) (covered bool, err error) {
	if mixed, err := s.finder.mixed(ctx, study); !mixed || err != nil {
		return err == nil, err
	}
	_, failed := s.finder.EachOfStudy(ctx, s.who, Selection{SeriesInstanceUIDs: []string{series}}, study, func(in *retrieve.Instance) bool {
		covered, err = s.instance(ctx, study, pieceOf(in), in.Whose())
		return !covered && err == nil
	})
	return covered, cmp.Or(err, failed)
}

func (f *Finder) mixed(ctx context.Context, study string) (bool, error) {
	r, done, err := f.backlog.ReaderOf(ctx, backlog.AboutStudy(study))
	if err != nil {
		return true, err
	}
	defer done()
	return r.Mixed(ctx, study)
}

// A handover decides, for one call, which instances the caller gets, and puts them on record.
type handover struct {
	finder    *Finder
	call      *access.Call
	view      *scope
	original  bool
	confirmed bool
	curated   *scope // of a caller who asks for originals
	sieve     sieve
}

func (f *Finder) handover(c *access.Call, sel Selection) *handover {
	h := &handover{finder: f, call: c, view: f.scopeOf(c.Who, access.Retrieve), original: sel.Original, confirmed: sel.Confirmed, sieve: sieve{content: sel.Content, certain: sel.ForPatient}}
	if sel.Original {
		h.curated = f.scopeOf(c.Who, access.Curate)
	}
	return h
}

// give counts an instance as read, if the caller may have it.
func (h *handover) give(ctx context.Context, in *retrieve.Instance) (bool, error) {
	allowed, err := h.allows(ctx, in)
	if allowed {
		h.count(ctx, in)
	}
	return allowed, err
}

func (h *handover) allows(ctx context.Context, in *retrieve.Instance) (bool, error) {
	c, w, study := h.call, in.Whose(), in.ShownIn()
	if covered, err := h.view.instance(ctx, study, pieceOf(in), w); !covered || err != nil {
		return false, err
	}
	if withheld, err := h.sieve.withholds(ctx, h.finder, study, pieceOf(in)); withheld {
		return false, err
	}
	if h.original && w.Refiled {
		if covered, err := h.curated.study(ctx, study); !covered || !h.finder.guard.Permits(c.Who, access.Curate) {
			return false, cmp.Or(err, errRefiled)
		}
	}
	if h.confirmed && !h.original && w.Unconfirmed {
		return false, ErrUnconfirmedMove
	}
	return true, nil
}

func (h *handover) count(ctx context.Context, in *retrieve.Instance) {
	h.call.ReadAs(ctx, in.ShownIn(), in.Whose(), in.Size)
}

// Questioned reports whether quality control asks whose a study is, or whose one of its instances is.
// It checks no permission.
func (s *Service) Questioned(ctx context.Context, study string) (whole, part bool, err error) {
	r, done, err := s.finder.backlog.ReaderOf(ctx, backlog.OutlineOf(study))
	if err != nil {
		return false, false, err
	}
	defer done()
	if s.cfg.Identities != nil {
		if whole, err = s.cfg.Identities.Questioned(ctx, r, study); err != nil {
			return false, false, err
		}
	}
	if mixed, err := r.Mixed(ctx, study); !mixed || err != nil {
		return whole, false, err
	}
	for in, err := range r.Served(ctx, study, "") {
		if in.Whose.Stray || err != nil {
			return whole, true, err
		}
	}
	return whole, false, nil
}

// MayStill reports whether a caller may retrieve studies and apply an action to them. It serves links
// and sends, which work only while their owners have that right. It ignores a study that is gone.
func (s *Service) MayStill(ctx context.Context, p catalog.Principal, act access.Action, studies ...string) (bool, error) {
	for _, act := range []access.Action{act, access.Retrieve} {
		if !s.finder.guard.Permits(p, act) {
			return false, nil
		}
		view := s.finder.scopeOf(p, act)
		for _, uid := range studies {
			covered, err := view.study(ctx, uid)
			if !covered && err == nil {
				covered, err = s.cfg.Catalog.Erased(ctx, uid)
			}
			if !covered || err != nil {
				return false, err
			}
		}
	}
	return true, nil
}
