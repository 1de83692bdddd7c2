package workflow

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/dicom"
	rec "osteon/dicomsvc/internal/record"
	"osteon/raft/catalog"
)

// A scope is the work that one call may see and change.
type scope struct {
	resolver
	limits  []access.Limit
	limited bool
	// own is the issuer of the calling AE.
	own string
	// issuer, if set, hides the work of other hospitals. Many modalities drop the issuer of an entry,
	// and their images would go to the patient who has that ID at their own hospital.
	issuer string
	// byID is set if the present Patient ID must be one of issuer.
	byID bool
	// ids, unless empty, are Patient IDs by which the index chooses the worklist's candidates.
	ids []string
	// readMax, unless zero, bounds the entries that the call reads.
	read, readMax int
}

func (svc *Service) scopeOf(p catalog.Principal, act access.Action) *scope {
	s := &scope{resolver: svc.newResolver(), own: svc.cfg.Guard.Directory().Sender(p).Issuer}
	s.limits, s.limited = svc.cfg.Guard.Limits(p, act)
	if view, _ := svc.cfg.Guard.View(p); valueOf(view, dicom.IssuerOfPatientID) == "" {
		s.issuer = s.own
	}
	return s
}

// valueOf returns the values of a key, or "" if it has none.
func valueOf(keys []catalog.Key, tag dicom.Tag) (text string) {
	for _, k := range keys {
		if k.Tag == tag {
			text += strings.TrimSpace(strings.Join(k.Values, ""))
		}
		if k.Tag == dicom.ReferencedRequestSequence {
			text += valueOf(k.Item, tag)
		}
	}
	return text
}

// asking adapts the scope to a query. Its IDs are the AE's own, unless it names an issuer.
func (s *scope) asking(keys []catalog.Key) *scope {
	names := func(tag dicom.Tag) bool { return strings.Trim(valueOf(keys, tag), "*") != "" }
	if names(dicom.IssuerOfPatientID) {
		s.issuer = ""
	} else if s.byID = names(dicom.PatientID); s.byID || names(dicom.AccessionNumber) {
		s.issuer = s.own
	}
	return s
}

// show turns a stored data set into an answer, and reports whether the scope covers it.
func (s *scope) show(ctx context.Context, set *dicom.Dataset) (bool, error) {
	defer hideCandidates(set)
	p, err := s.follow(ctx, set)
	if err != nil || !p.issuedBy(s.issuer) || s.byID && !(&catalog.Match{PatientKey: p.now}).IssuedBy(s.issuer) {
		return false, err
	}
	return !s.limited || slices.ContainsFunc(s.limits, func(l access.Limit) bool { return s.within(l, p.now, set) }), nil
}

// require is show with the error unknown for work beyond the scope.
func (s *scope) require(ctx context.Context, set *dicom.Dataset, unknown error) error {
	covered, err := s.show(ctx, set)
	if err == nil && !covered {
		return unknown
	}
	return err
}

// within reports whether work meets a limit. Work has no site. Views are written for studies, and
// work lacks many of their attributes, so only a differing value rules it out. A Patient ID without
// an issuer counts as the caller's own.
func (s *scope) within(l access.Limit, patient catalog.PatientKey, set *dicom.Dataset) bool {
	if len(l.Sites) > 0 || len(l.Issuers) > 0 && !slices.Contains(l.Issuers, patient.Issuer) ||
		len(l.Patients) > 0 && !slices.Contains(l.Patients, patient) {
		return false
	}
	parts := slices.Concat([]*dicom.Dataset{set}, dicom.ItemsOf(set, dicom.ScheduledProcedureStepSequence),
		dicom.ItemsOf(set, dicom.ScheduledStepAttributesSequence), dicom.ItemsOf(set, dicom.ReferencedRequestSequence))
	for _, k := range l.Keys {
		if k.Tag == dicom.ModalitiesInStudy {
			k.Tag = dicom.Modality
		}
		if _, offered := choose(k, candidatesOf(set)); offered && k.Tag == dicom.Modality {
			continue
		}
		var values []string
		for _, part := range parts {
			values = append(values, part.Strings(k.Tag)...)
		}
		text := strings.Trim(strings.Join(values, `\`), `\`)
		if k.Tag == dicom.IssuerOfPatientID && patient.ID != "" {
			text = cmp.Or(text, s.own)
		} else if text == "" {
			continue
		}
		f, err := catalog.NewFilter([]catalog.Key{k})
		if err != nil || !f.MatchText(k.Tag, text) {
			return false
		}
	}
	return true
}

// workitem decodes a record, which may be nil, as it is stored and as it is shown. The error is
// WorkitemUnknown if the scope does not cover it.
func (s *scope) workitem(ctx context.Context, record *rec.Row) (stored, shown *workitem, err error) {
	if record == nil {
		return nil, nil, WorkitemUnknown
	}
	if stored, err = decodeWorkitem(record.Key, record.Body); err != nil {
		return nil, nil, err
	}
	shown = &workitem{uid: stored.uid, born: stored.born, set: stored.set.Clone()}
	return stored, shown, s.require(ctx, shown.set, WorkitemUnknown)
}

// loadWorkitem returns a workitem as it is shown.
func (s *scope) loadWorkitem(ctx context.Context, uid string) (*workitem, error) {
	record, err := s.svc.work(ctx, workitemTable, uid)
	if err != nil {
		return nil, err
	}
	_, shown, err := s.workitem(ctx, record)
	return shown, err
}

// performed returns the step that some messages make. The error is errNoStep if the scope does not
// cover it.
func (s *scope) performed(ctx context.Context, list []catalog.AddPerformed) (*PerformedStep, error) {
	if len(list) == 0 {
		return nil, errNoStep
	}
	step, err := foldPerformed(list)
	if err != nil {
		return nil, err
	}
	stamp(step.Attributes, string(catalog.TextIn(list[0].Body, dicom.IssuerOfPatientID)))
	stamp(step.Attributes, s.svc.issuerAt(step.CallingAE))
	if err := s.require(ctx, step.Attributes, errNoStep); err != nil {
		return nil, err
	}
	return step, nil
}

// coversPerformed reports whether the scope covers the performed step with a UID.
func (s *scope) coversPerformed(ctx context.Context, uid string) (bool, error) {
	if !s.limited && s.issuer == "" {
		return true, nil
	}
	list, err := s.svc.performedMessages(ctx, uid)
	if err == nil {
		_, err = s.performed(ctx, list)
	}
	if errors.Is(err, errNoStep) {
		return false, nil
	}
	return err == nil, err
}

// replace checks that one worklist entry may take the place of another, and prepares it.
func (s *scope) replace(ctx context.Context, body []byte, set *dicom.Dataset) error {
	stored, err := decodeSet(body)
	if err != nil {
		return err
	}
	was, err1 := s.of(ctx, stored.String)
	is, err2 := s.of(ctx, set.String)
	covered, err3 := s.show(ctx, stored.Clone())
	if err := errors.Join(err1, err2, err3); err != nil {
		return err
	}
	if !covered || was.foreignTo(is) {
		return &AttributeFault{Tag: dicom.StudyInstanceUID, Text: "and the step ID name another hospital's entry: remove that entry, or use another UID"}
	}
	return s.keepNamed(ctx, stored, set)
}

// matchOrders compares a new performed step with the entries that it names, and returns their steps.
// It clears the IDs of other hospitals' steps, so that those stay open. A step without an issuer gets
// that of its order.
func (r resolver) matchOrders(ctx context.Context, set *dicom.Dataset, steps []catalog.StepID) ([]catalog.StepID, error) {
	for _, item := range dicom.ItemsOf(set, dicom.ScheduledStepAttributesSequence) {
		entry, err := r.svc.scheduledItem(ctx, WorklistItem{item.String(dicom.StudyInstanceUID), item.String(dicom.ScheduledProcedureStepID)})
		var meant []catalog.StepID
		if entry == nil && err == nil {
			meant, err = r.performedFor(ctx, set, item)
		}
		if err != nil {
			return nil, err
		}
		if len(meant) > 0 && !slices.Contains(steps, meant[0]) {
			steps = append(steps, meant[0])
		}
	}
	for i, step := range steps {
		entry, err := r.svc.scheduledItem(ctx, WorklistItem{step.StudyInstanceUID, step.ID})
		if err != nil {
			return nil, err
		}
		if entry == nil {
			continue
		}
		ordered, err1 := r.ofBody(ctx, entry.Body)
		examined, err2 := r.of(ctx, set.String)
		switch err := errors.Join(err1, err2); {
		case err != nil:
			return nil, err
		case set.String(dicom.IssuerOfPatientID) != "" && ordered.foreignTo(examined):
			steps[i].ID = ""
			r.svc.cfg.Log.Warn("performed step names an order of another issuer, which stays open; check the AE's issuer")
		case examined.named.ID == ordered.now.ID:
			stamp(set, ordered.now.Issuer)
		case examined.named.ID == ordered.named.ID:
			stamp(set, ordered.named.Issuer)
		}
	}
	return steps, nil
}
