package identity

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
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

// Rule returns the ring's rule for "the same person".
func (s *Service) Rule() catalog.Rule { return catalog.RuleOf(s.cfg.Catalog) }

// Traits returns who a patient is known to be, by the registry and the studies that are not doubted.
// That may be a placeholder. It checks no permission.
func (s *Service) Traits(ctx context.Context, key catalog.PatientKey) (catalog.Traits, error) {
	t, err1 := s.registered(ctx, s.cfg.Catalog.Reader, key)
	claims, err2 := s.cfg.Catalog.Claims(ctx, key)
	slices.SortFunc(claims, bySeniority)
	rule := s.Rule()
	for _, c := range claims {
		switch {
		case c.Doubt.Kind != 0 || c.Filed == t:
		case t == catalog.Traits{}, rule.IsProvisional(t) && rule.Knows(c.Filed) && !rule.Conflict(t, c.Filed):
			t = c.Filed
		default:
			t = completedBy(rule, t, c.Filed)
		}
	}
	return t, errors.Join(err1, err2)
}

// completedBy gives t the birth date and the sex of a study, if t lacks them and is then the same person.
// A registry need not repeat them when it changes a name.
func completedBy(rule catalog.Rule, t, study catalog.Traits) catalog.Traits {
	whole := catalog.Traits{Name: t.Name, BirthDate: cmp.Or(t.BirthDate, study.BirthDate), Sex: cmp.Or(t.Sex, study.Sex)}
	if whole == t || t.Name == "" || !rule.Same(whole, study) {
		return t
	}
	return whole
}

// bySeniority orders the studies of an ID as they are judged. contest then checks the claim of the first.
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
	// Why gives the evidence in words.
	Why string

	// isOpen is set if nothing speaks against the patient, so that an order can vouch for the study.
	isOpen, isVouched bool
}

// verdicts judges a study and the other studies of its patient. The first verdict is that on the study.
func (s *Service) verdicts(ctx context.Context, r *catalog.Reader, uid string) (list []Verdict, err error) {
	own, err := r.Claim(ctx, uid)
	if err != nil || catalog.PlaceholderID(own.Patient.ID) || plant.Is(plant.ContradictionIgnored) {
		v := Verdict{Claim: own}
		// A merge or a correction of a placeholder ID, from an earlier release, must not reach the study.
		if own.Doubt.Kind == catalog.QCMove || own.Own != own.Filed {
			v.Kind = own.Doubt.Kind
		}
		return []Verdict{v}, err
	}
	claims, err1 := r.Claims(ctx, own.Patient)
	registered, err2 := s.registered(ctx, r, own.Patient)
	err = errors.Join(err1, err2)
	claims = append(slices.DeleteFunc(claims, func(c catalog.Claim) bool { return c.Doubt.Study == uid }), own)
	slices.SortFunc(claims, bySeniority)
	rule := s.Rule()
	isRegistered := rule.Knows(registered)
	if claims[0].Doubt.Kind == 0 {
		registered = completedBy(rule, registered, claims[0].Filed)
	}
	accepted := newWitnesses(rule, registered)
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
		} else if c.Doubt.Study == uid || c.Doubt.Kind != 0 || v.Kind != 0 {
			err = s.judgeByOrder(ctx, r, &v)
		}
		if c.Doubt.Kind == catalog.QCMove { // only a person ends it
			v.Kind = catalog.QCMove
		}
		if v.Kind == 0 {
			accepted.add(c)
		}
		if list = append(list, v); c.Doubt.Study == uid {
			list[0], list[i] = list[i], list[0]
		}
	}
	if !isRegistered && len(list) > 1 && !s.cfg.Catalog.Restoring() {
		contest(rule, list)
	}
	return list, err
}

// Orders returns the worklist entries that a study fulfils: those with its UID, and those that it names.
type Orders func(ctx context.Context, r *catalog.Reader, study string) (byUID, named []*dicom.Dataset, err error)

// judgeByOrder doubts a study if each worklist entry with its UID is for another person. An entry
// for its own patient vouches for a study that only says too little. If no entry has the UID, those
// that the study names take their place. A number can be mistyped, so they vouch for nothing.
func (s *Service) judgeByOrder(ctx context.Context, r *catalog.Reader, v *Verdict) error {
	if v.Claim.Moved() || s.cfg.Orders == nil {
		return nil
	}
	entries, named, err := s.cfg.Orders(ctx, r, v.Claim.Doubt.Study)
	var refs catalog.OrderRefs
	if len(named) > 0 && err == nil {
		refs, err = catalog.OrderRefsOf(ctx, r, v.Claim.Doubt.Study)
	}
	if err != nil {
		return err
	}
	byNumber := map[string][]*dicom.Dataset{}
	for _, entry := range named {
		number := entry.String(dicom.AccessionNumber)
		byNumber[number] = append(byNumber[number], entry)
	}
	mayVouch := len(entries) > 0
	if !mayVouch {
		entries = byNumber[refs.Own.Number]
	}
	delete(byNumber, refs.Own.Number)
	if len(entries) > 0 || len(byNumber) == 0 {
		err = s.judgeByEntries(ctx, r, v, entries, mayVouch)
	}
	// Each further order of a grouped study must be for its patient too.
	for _, number := range slices.Sorted(maps.Keys(byNumber)) {
		if v.Kind != catalog.QCOrder && err == nil {
			err = s.judgeByEntries(ctx, r, v, byNumber[number], false)
		}
	}
	return err
}

func (s *Service) judgeByEntries(ctx context.Context, r *catalog.Reader, v *Verdict, entries []*dicom.Dataset, mayVouch bool) error {
	c, doubted := v.Claim, *v
	if c.Doubt.Kind == catalog.QCOrder { // the doubt outlives the entry
		doubted = Verdict{Claim: c, Kind: catalog.QCOrder}
	}
	for _, entry := range entries {
		named := catalog.PatientKey{ID: entry.String(dicom.PatientID), Issuer: entry.String(dicom.IssuerOfPatientID)}
		named.Issuer = cmp.Or(named.Issuer, c.Named.Issuer)
		ordered := catalog.TraitsIn(entry)
		ids, err := s.Linked(ctx, named)
		sameID := named.ID == "" || catalog.SameID(named, c.Named) || slices.Contains(ids, c.Patient)
		rule := s.Rule()
		isOwn := sameID && !(rule.Conflict(ordered, c.Own) && rule.Conflict(ordered, c.Filed))
		if sameID && !isOwn && err == nil { // the order may have a name that the registry has changed since
			var now catalog.Traits
			now, err = s.registered(ctx, r, c.Patient)
			isOwn = rule.Knows(now) && rule.Same(ordered, now) && !rule.Conflict(now, c.Own)
		}
		if err != nil || !rule.Knows(ordered) || isOwn {
			if mayVouch && v.isOpen && named.ID != "" && sameID && c.Named == c.Patient {
				*v = Verdict{Claim: c, Patient: c.Patient, isVouched: true}
			}
			return err
		}
		doubted = Verdict{Claim: c, Kind: catalog.QCOrder, Patient: ids[0], Traits: ordered, Why: rule.Compare(c.Own, ordered).Why()}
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
	open, err := s.openReferrers(ctx, r, study)
	if reports := s.reports.Load(); reports != nil && err == nil {
		moved, err := (*reports)(ctx, r, study)
		return append(open, moved...), err
	}
	return open, err
}
