package identity

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/status"
	"osteon/erasure/plant"
	"osteon/raft/catalog"
)

// This file decides whether a study contradicts its patient or its order.

// ErrQuestioned refuses to give out a study whose patient is in question. It wraps status.ErrConflict.
var ErrQuestioned = fmt.Errorf("%w: the study's patient is in question; a curator answers that with osteon qc list", status.ErrConflict)

// A Registry returns what the hospital's patient registry last said about a patient.
type Registry func(context.Context, *catalog.Reader, catalog.PatientKey) (catalog.Traits, error)

// UseRegistry lets the service compare studies with the patient registry.
func (s *Service) UseRegistry(r Registry) { s.registry.Store(&r) }

func (s *Service) registered(ctx context.Context, c *catalog.Reader, key catalog.PatientKey) (catalog.Traits, error) {
	if r := s.registry.Load(); r != nil && key.ID != "" {
		return (*r)(ctx, c, key)
	}
	return catalog.Traits{}, nil
}

// Traits returns who a patient is known to be, by the registry and the studies that are not doubted.
// It checks no permission.
func (s *Service) Traits(ctx context.Context, key catalog.PatientKey) (catalog.Traits, error) {
	t, err1 := s.registered(ctx, s.cfg.Catalog.Reader, key)
	claims, err2 := s.cfg.Catalog.Claims(ctx, key)
	slices.SortFunc(claims, bySeniority)
	for _, c := range claims {
		switch {
		case c.Doubt.Kind != 0 || !c.Filed.Known() || c.Filed.Contradicts(t):
		case !t.Known():
			t = c.Filed
		default:
			t.BirthDate, t.Sex = cmp.Or(t.BirthDate, c.Filed.BirthDate), cmp.Or(t.Sex, c.Filed.Sex)
		}
	}
	return t, errors.Join(err1, err2)
}

// bySeniority puts first the study that has the best claim to an ID.
func bySeniority(a, b catalog.Claim) int {
	rank := func(c catalog.Claim) int {
		switch {
		case c.Doubt.Kind != 0:
			return 2
		case c.Named != c.Patient:
			return 1
		}
		return 0
	}
	return cmp.Or(cmp.Compare(rank(a), rank(b)), a.First.Compare(b.First), cmp.Compare(a.Doubt.Study, b.Doubt.Study))
}

// A Verdict says what a study contradicts.
type Verdict struct {
	Claim catalog.Claim
	// Kind is zero if it contradicts nothing.
	Kind catalog.QCKind
	// Patient and Traits describe the person whom it contradicts, as far as they are still known.
	Patient catalog.PatientKey
	Traits  catalog.Traits
}

// witnesses hold what is accepted about one patient. The first is the word of the registry.
type witnesses []catalog.Traits

// hear returns a witness who contradicts t, unless an earlier one or another study agrees with t.
func (w witnesses) hear(t catalog.Traits) (against catalog.Traits, agreed bool) {
	i := slices.IndexFunc(w, t.Contradicts)
	if agreed = i != 0 && slices.ContainsFunc(w, t.Alike); i >= 0 && !agreed {
		against = w[i]
	}
	return against, agreed
}

// judge decides on a claim. A doubt ends only on evidence, because what it contradicted may just be
// missing, as during a restore.
func (w witnesses) judge(c catalog.Claim) Verdict {
	v := Verdict{Claim: c, Patient: c.Patient}
	if v.Traits, _ = w.hear(c.Filed); c.Doubt.Kind != 0 {
		against, agreed := w.hear(c.Own)
		if c.Own.Contradicts(c.Filed) {
			against = cmp.Or(against, c.Filed)
		}
		v.Traits = cmp.Or(v.Traits, against)
		if !agreed && c.Doubt.Kind == catalog.QCIdentity && c.Doubt.Of == c.Patient {
			v.Kind = catalog.QCIdentity
		}
	}
	if v.Traits.Known() {
		v.Kind = catalog.QCIdentity
	}
	return v
}

// verdicts judges a study and the other studies of its patient. The first verdict is that on the study.
func (s *Service) verdicts(ctx context.Context, r *catalog.Reader, uid string) (list []Verdict, err error) {
	own, err := r.Claim(ctx, uid)
	if err != nil || own.Patient.ID == "" || plant.Is(plant.ContradictionIgnored) {
		v := Verdict{Claim: own}
		if own.Doubt.Kind == catalog.QCMove {
			v.Kind = catalog.QCMove
		}
		return []Verdict{v}, err
	}
	claims, err1 := r.Claims(ctx, own.Patient)
	registered, err2 := s.registered(ctx, r, own.Patient)
	err = errors.Join(err1, err2)
	claims = append(slices.DeleteFunc(claims, func(c catalog.Claim) bool { return c.Doubt.Study == uid }), own)
	slices.SortFunc(claims, bySeniority)
	accepted := witnesses{registered}
	for i := 0; i < len(claims) && err == nil; i++ {
		c := claims[i]
		if c.Doubt.Kind != 0 { // a doubt follows its patient through merges, but not past an undone one
			if c.Doubt.Of, err = r.Survivor(ctx, c.Doubt.Of); err != nil {
				return nil, err
			}
		}
		v := accepted.judge(c)
		if c.Doubt.Rewound() {
			v.Kind = c.Doubt.Kind
		} else if err = judgeHalfRenamed(ctx, r, &v, registered); err == nil && (c.Doubt.Study == uid || c.Doubt.Kind != 0 || v.Kind != 0) {
			err = s.judgeByOrder(ctx, r, &v)
		}
		if c.Doubt.Kind == catalog.QCMove { // only a person ends it
			v.Kind = catalog.QCMove
		}
		if v.Kind == 0 && len(accepted) < witnessesMax && !slices.Contains(accepted[1:], c.Filed) {
			accepted = append(accepted, c.Filed)
		}
		if list = append(list, v); c.Doubt.Study == uid {
			list[0], list[i] = list[i], list[0]
		}
	}
	return list, err
}

// judgeHalfRenamed doubts a study that contradicts the registry, if older corrections hide that by
// giving it a part of the patient's traits.
func judgeHalfRenamed(ctx context.Context, r *catalog.Reader, v *Verdict, registered catalog.Traits) error {
	c := v.Claim
	if v.Kind != 0 || c.Moved() || !c.Doubt.At.IsZero() || c.Named != c.Patient || !c.Own.Contradicts(registered) || c.Filed.Alike(registered) {
		return nil
	}
	made, err := r.PatientCorrections(ctx, c.Patient)
	if len(made) > 0 && made[len(made)-1].At.Before(c.First) {
		v.Kind, v.Traits = catalog.QCIdentity, registered
	}
	return err
}

// judgeByOrder doubts a study if each worklist entry with its UID is for another person.
func (s *Service) judgeByOrder(ctx context.Context, r *catalog.Reader, v *Verdict) error {
	c, doubted := v.Claim, *v
	if c.Moved() {
		return nil
	}
	if c.Doubt.Kind == catalog.QCOrder { // the doubt outlives the entry
		doubted = Verdict{Claim: c, Kind: catalog.QCOrder}
	}
	for w, err := range r.Records(ctx, catalog.WorkScheduled, c.Doubt.Study+"/", "") {
		if err != nil {
			return err
		}
		entry, err := dicom.Decode(w.Body, dicom.ExplicitVRLittleEndian, dicom.Limits{})
		if err != nil {
			continue // the job that indexes records reports it
		}
		named := catalog.PatientKey{ID: entry.String(dicom.PatientID), Issuer: entry.String(dicom.IssuerOfPatientID)}
		named.Issuer = cmp.Or(named.Issuer, c.Named.Issuer)
		ordered := catalog.TraitsIn(entry)
		ids, err := s.Linked(ctx, named)
		sameID := named.ID == "" || catalog.SameID(named, c.Named) || slices.Contains(ids, c.Patient)
		if err != nil || !ordered.Known() || sameID && !(ordered.Contradicts(c.Own) && ordered.Contradicts(c.Filed)) {
			return err
		}
		doubted = Verdict{c, catalog.QCOrder, ids[0], ordered}
	}
	*v = doubted
	return nil
}

// Verdict judges a study as r has it. It checks no permission. The error wraps catalog.ErrNotFound if
// there is no such study.
func (s *Service) Verdict(ctx context.Context, r *catalog.Reader, study string) (Verdict, error) {
	list, err := s.verdicts(ctx, r, study)
	if err != nil {
		return Verdict{}, err
	}
	return list[0], nil
}

// Questioned reports whether a study is doubted, or will be once the background check has seen it.
// Ask it before a study goes to a patient, through a link, or under a pseudonym.
func (s *Service) Questioned(ctx context.Context, r *catalog.Reader, study string) (bool, error) {
	return s.Survey().Questioned(ctx, r, study)
}

// Reports returns the series of a study's reports whose text may be about a former patient.
type Reports func(ctx context.Context, r *catalog.Reader, study string) ([]string, error)

// UseReports tells the service where QuestionedSeries finds its answer.
func (s *Service) UseReports(r Reports) { s.reports.Store(&r) }

// QuestionedSeries is Questioned for the reports of a study. It returns the UIDs of their series.
func (s *Service) QuestionedSeries(ctx context.Context, r *catalog.Reader, study string) ([]string, error) {
	if reports := s.reports.Load(); reports != nil {
		return (*reports)(ctx, r, study)
	}
	return nil, nil
}
