package curate

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/identity"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// This file handles the studies that contradict their patient or their order, or whose move is
// unconfirmed.

func (s *Service) verdict(ctx context.Context, study string) (identity.Verdict, error) {
	if s.cfg.Identities == nil {
		c, err := s.catalog.Claim(ctx, study)
		return identity.Verdict{Claim: c, Kind: c.Doubt.Kind}, decisionError(err)
	}
	v, err := s.cfg.Identities.Verdict(ctx, s.catalog.Reader, study)
	return v, decisionError(err)
}

// settleStudy turns an answer into a move, because a person's move is what ends a doubt.
func (s *Service) settleStudy(ctx context.Context, d *Decision, item catalog.QCItem, answer Answer) error {
	v, err := s.verdict(ctx, item.StudyInstanceUID)
	d.Kind, d.Study, d.QC, d.Version = catalog.MoveStudy, item.StudyInstanceUID, 0, catalog.VersionID{}
	if err != nil {
		return err
	}
	traits := v.Traits
	holder, err := firstHolder(ctx, s, v)
	isRival := holder != nil && holder.Own != v.Claim.Own
	switch {
	case err != nil:
		return err
	case isRival && answer == AnswerKeep:
		study, err := s.catalog.Study(ctx, holder.Doubt.Study)
		if err == nil {
			d.To, d.PatientAttributes, d.Alike = v.Claim.Patient, study.PatientAttributes, item.Kind == catalog.QCIdentity
		}
		return decisionError(err)
	case v.Kind == catalog.QCMove && v.Claim.Patient.ID == "":
		return fmt.Errorf("%w: the study has no patient; give it one with osteon study move, or undo the earlier move with osteon qc undo", status.ErrConflict)
	case answer == AnswerKeep, isRival && answer == AnswerServe && item.Kind == catalog.QCIdentity:
		d.To, traits, d.Alike = v.Claim.Patient, v.Claim.Filed, item.Kind == catalog.QCIdentity
	case answer == AnswerServe && v.Kind == catalog.QCOrder && v.Patient.ID != "":
		d.To = v.Patient
	case v.Kind == catalog.QCMove:
		return fmt.Errorf("%w: answer keep if the images belong to the study's patient; otherwise undo the move with osteon qc undo", status.ErrConflict)
	default:
		return fmt.Errorf("%w: answer keep if the study belongs to the patient whom its ID names; otherwise give it to its patient with osteon study move", status.ErrConflict)
	}
	if d.PatientAttributes, err = s.acceptedPatient(ctx, d.To); !status.IsNotFound(err) {
		return err
	}
	study, err := s.catalog.Study(ctx, d.Study)
	if err == nil && traits == v.Claim.Own && d.To == v.Claim.Named {
		d.PatientAttributes = study.PatientAttributes
	} else if err == nil {
		d.PatientAttributes, err = encodeTraits(traits)
	}
	return err
}

// firstHolder returns the known patient of a contested ID: the description that came first. It returns
// nil if the registry or an accepted study says who has the ID.
func firstHolder(ctx context.Context, s *Service, v identity.Verdict) (*catalog.Claim, error) {
	if v.Kind == catalog.QCMove {
		return nil, nil
	}
	if _, err := s.acceptedPatient(ctx, v.Claim.Patient); !status.IsNotFound(err) {
		return nil, err
	}
	claims, err := s.catalog.Claims(ctx, v.Claim.Patient)
	rule := catalog.RuleOf(s.catalog)
	claims = slices.DeleteFunc(claims, func(c catalog.Claim) bool {
		return c.Doubt.Study != v.Claim.Doubt.Study && c.Doubt.Kind != catalog.QCIdentity || c.Named != c.Patient || !rule.Knows(c.Own)
	})
	if len(claims) == 0 {
		return nil, err
	}
	return new(slices.MinFunc(claims, func(a, b catalog.Claim) int { return a.First.Compare(b.First) })), err
}

// isAnothersID reports whether an accepted study, apart from one, shows that somebody else has a person's ID.
func isAnothersID(ctx context.Context, c *catalog.Reader, except string, who person) (bool, error) {
	claims, err := c.Claims(ctx, who.PatientKey)
	return slices.ContainsFunc(claims, func(other catalog.Claim) bool {
		return other.Doubt.Study != except && accepted(other) && catalog.RuleOf(c).Conflict(other.Filed, who.Traits)
	}), err
}

func encodeTraits(t catalog.Traits) ([]byte, error) {
	set := dicom.ItemWith(dicom.SpecificCharacterSet, "ISO_IR 192", dicom.PatientName, t.Name, dicom.PatientBirthDate, t.BirthDate, dicom.PatientSex, t.Sex)
	return set.Encode(nil, dicom.ExplicitVRLittleEndian)
}

func accepted(c catalog.Claim) bool { return c.Doubt.Kind == 0 }

// acceptedPatient returns the attributes of a patient by a study that is not doubted, or else by the
// patient registry. The error wraps catalog.ErrNotFound if neither knows the patient.
func (s *Service) acceptedPatient(ctx context.Context, key catalog.PatientKey) ([]byte, error) {
	claims, err := s.catalog.Claims(ctx, key)
	if i := slices.IndexFunc(claims, accepted); i >= 0 && err == nil {
		if !slices.ContainsFunc(claims, func(c catalog.Claim) bool { return !accepted(c) }) {
			_, known, err := s.catalog.Patient(ctx, key)
			return known, err
		}
		study, err := s.catalog.Study(ctx, claims[i].Doubt.Study) // the patient's own row may be a stranger's
		if err != nil {
			return nil, err
		}
		return study.PatientAttributes, nil
	}
	var registered catalog.Traits
	if err == nil && s.cfg.Identities != nil {
		registered, err = s.cfg.Identities.Traits(ctx, key)
	}
	if err != nil || registered.Name == "" {
		return nil, cmp.Or(err, catalog.ErrNotFound)
	}
	return encodeTraits(registered)
}

// screenPatients records the doubts about the patients of a correction, which would otherwise hide them.
// It refuses a correction that would change no study.
func (s *Service) screenPatients(ctx context.Context, c *catalog.Correction) error {
	for _, key := range []catalog.PatientKey{c.To, c.Patient} {
		claims, err := s.catalog.Claims(ctx, key)
		if len(claims) > 0 && err == nil && s.cfg.Identities != nil {
			if _, err = s.cfg.Identities.Screen(ctx, claims[0].Doubt.Study); err == nil {
				claims, err = s.catalog.Claims(ctx, key)
			}
		}
		if err != nil {
			return err
		}
		if key == c.Patient && len(claims) > 0 && !slices.ContainsFunc(claims, accepted) {
			return fmt.Errorf("%w: every study of the patient is in question; answer that first (osteon qc list), or use osteon study move", status.ErrConflict)
		}
	}
	return nil
}
