package orders

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/hl7/adt"
	"osteon/dicomsvc/hl7/inbox"
	"osteon/dicomsvc/identity"
	"osteon/raft/catalog"
)

// This file keeps the patient of each stored worklist entry up to date.

// patientTags are the attributes that an update or a merge can change.
var patientTags = []dicom.Tag{
	dicom.PatientName, dicom.PatientID, dicom.IssuerOfPatientID, dicom.IssuerOfPatientIDQualifiersSequence,
	dicom.PatientBirthDate, dicom.PatientSex,
}

// patientHash stands for a patient in the records that lead to steps.
func patientHash(key catalog.PatientKey) string { return hash("patient", key.Issuer, key.ID) }

// Demographics implements workflow.Registry.
func (svc *Service) Demographics(ctx context.Context, patient catalog.PatientKey) (map[dicom.Tag]string, error) {
	now, err := adt.Current(ctx, svc.cfg.Catalog.Reader, patient)
	return now.Values, err
}

// Retired implements workflow.RetiredRegistry.
func (svc *Service) Retired(ctx context.Context, patient catalog.PatientKey) (catalog.Traits, error) {
	return adt.Retired(ctx, svc.cfg.Catalog.Reader, patient)
}

// Namesakes implements workflow.NameRegistry.
func (svc *Service) Namesakes(ctx context.Context, start string, most int) ([]catalog.PatientKey, bool, error) {
	return adt.Namesakes(ctx, svc.cfg.Ring, start, most)
}

// currentEntry returns the entry to store for a listed step. What ADT says of a patient outranks
// the PID of an order, unless the two contradict each other and nobody has vouched for the ID. The
// worklist applies a merge when it is read, so the survivor is written into the entry only while
// the ring may have nodes that do not.
func (s *step) currentEntry(ctx context.Context, cfg Config, vouched bool) (_ *dicom.Dataset, contradicted bool, _ error) {
	entry, r := s.entry(), cfg.Catalog.Reader
	survivor, err := r.Survivor(ctx, s.patient())
	if err != nil {
		return nil, false, err
	}
	if survivor != s.patient() && cfg.Catalog.Reached(catalog.EditionRecords) {
		return s.retiredEntry(ctx, cfg, vouched)
	}
	ordered := catalog.TraitsIn(entry)
	if err := adt.Follow(ctx, r, entry, time.Time{}); err != nil {
		return nil, false, err
	}
	setDefault(entry, dicom.PatientName, unknownName)
	if vouched || survivor != s.patient() || !catalog.RuleOf(r).Conflict(ordered, catalog.TraitsIn(entry)) {
		return entry, false, nil
	}
	return s.ifConfirmed(ctx, r, entry)
}

// retiredEntry is currentEntry for an ID that was merged into another. The worklist renames such an
// entry, unless it describes neither of the two patients.
func (s *step) retiredEntry(ctx context.Context, cfg Config, vouched bool) (_ *dicom.Dataset, contradicted bool, _ error) {
	entry, shown := s.entry(), s.entry()
	present := dicom.ItemWith(dicom.SpecificCharacterSet, "ISO_IR 192", dicom.PatientID, s.PatientID, dicom.IssuerOfPatientID, s.PatientIssuer)
	err := errors.Join(cfg.Workflow.FollowPatient(ctx, shown), cfg.Workflow.FollowPatient(ctx, present))
	if err != nil || !catalog.RuleOf(cfg.Catalog).Conflict(catalog.TraitsIn(shown), catalog.TraitsIn(present)) {
		return entry, false, err
	}
	for _, tag := range []dicom.Tag{dicom.PatientName, dicom.PatientBirthDate, dicom.PatientSex} {
		entry.SetStrings(tag, present.String(tag))
	}
	if vouched {
		return entry, false, nil
	}
	return s.ifConfirmed(ctx, cfg.Catalog.Reader, entry)
}

// ifConfirmed returns a renamed entry if the stored one agrees with it, and else the entry as ordered.
// The stored entry has followed the changes that came one by one, and those that were confirmed.
func (s *step) ifConfirmed(ctx context.Context, r *catalog.Reader, entry *dicom.Dataset) (_ *dicom.Dataset, contradicted bool, _ error) {
	stored, err := r.Record(ctx, catalog.WorkScheduled, s.Study+"/"+s.StepID)
	if was := catalog.TraitsOf(stored.Body); patientIn(stored) == s.patient() && catalog.RuleOf(r).Knows(was) && !catalog.RuleOf(r).Conflict(was, catalog.TraitsIn(entry)) {
		return entry, false, err
	}
	return s.entry(), true, err
}

// otherPerson is the question whether a message describes the patient whom its ID names.
func otherPerson(r inbox.Received, patient catalog.PatientKey) identity.Doubt {
	return identity.Doubt{
		Kind: identity.OtherPerson, Patients: []catalog.PatientKey{patient}, Message: hex.EncodeToString(r.ID[:16]),
		Why: "An order describes another person than the patient whom its ID names. It is on the worklist as it came. " +
			"If the ID is wrong, have the order cancelled and sent again.",
	}
}

// vouched reports whether a curator has answered otherPerson in favour of the message.
func (svc *Service) vouched(ctx context.Context, r inbox.Received, patient catalog.PatientKey) (bool, error) {
	answer, err := svc.cfg.Identities.Answered(ctx, otherPerson(r, patient))
	return answer == identity.AnswerApply, err
}

// Following returns a handler that applies a message with patients, and then updates the worklist
// entries of the patients that the message names.
func (svc *Service) Following(patients inbox.Handler) inbox.Handler { return follower{patients, svc} }

type follower struct {
	inbox.Handler
	orders *Service
}

func (f follower) Apply(ctx context.Context, r inbox.Received) (inbox.Effect, error) {
	effect, err := f.Handler.Apply(ctx, r)
	if err != nil {
		return effect, err
	}
	isVouched := func(key catalog.PatientKey) (bool, error) { return f.orders.vouched(ctx, r, key) }
	return effect, f.orders.follow(ctx, r.Who, effect.Patients, isVouched)
}

// follow updates the entries of some patients, and of all who were merged with them.
func (svc *Service) follow(ctx context.Context, by catalog.Principal, patients []catalog.PatientKey, isVouched func(catalog.PatientKey) (bool, error)) error {
	b, keys := newBook(svc.cfg.Catalog.Reader), map[catalog.PatientKey]bool{}
	for _, patient := range patients {
		survivor, err := b.catalog.Survivor(ctx, patient)
		if err != nil {
			return err
		}
		merged, err := b.catalog.MergedKeys(ctx, survivor)
		if err != nil {
			return err
		}
		for _, key := range append(merged, patient, survivor) {
			keys[key] = true
		}
	}
	for key := range keys {
		ids, err1 := stepsUnder(ctx, b.catalog, patientHash(key))
		vouched, err2 := isVouched(key)
		if err := errors.Join(err1, err2); err != nil {
			return err
		}
		for _, id := range ids {
			s, err := b.step(ctx, id)
			if err == nil {
				err = svc.refresh(ctx, by, s, vouched)
			} else if errors.Is(err, catalog.ErrNotFound) {
				continue // forgotten
			}
			if err != nil {
				return fmt.Errorf("update the patient of a worklist entry: %w", err)
			}
		}
	}
	return nil
}

// refresh writes the current patient into the entry of a step. It changes nothing else, and it does
// not bring back an entry that somebody has removed.
func (svc *Service) refresh(ctx context.Context, by catalog.Principal, s *step, vouched bool) error {
	if !s.listed() {
		return nil
	}
	return svc.cfg.Workflow.AmendWorklistItem(ctx, by, s.item(), func(stored *dicom.Dataset) error {
		// An order may have changed the step since the caller read it.
		record, err := svc.cfg.Catalog.Work(ctx, catalog.WorkOrder, stepKey(s.ID))
		if err == nil && record.Number != s.base {
			s, err = decodeStep(record)
		}
		if err != nil || !s.listed() {
			return err
		}
		if taken, err := newBook(svc.cfg.Catalog.Reader).orderedElsewhere(ctx, s, stored.String(dicom.IssuerOfPatientID)); taken || err != nil {
			return err
		}
		entry, _, err := s.currentEntry(ctx, svc.cfg, vouched)
		if err != nil {
			return err
		}
		for _, tag := range patientTags {
			if stored.Remove(tag); entry.Has(tag) {
				stored.Set(*entry.Get(tag))
			}
		}
		return nil
	})
}
