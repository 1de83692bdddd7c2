package curate

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/identity"
	"osteon/dicomsvc/retrieve"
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
	if err := s.cfg.Ring.PrepareDecision(ctx, s.cfg.Ring.AsSystem(), ""); err != nil {
		return err
	}
	v, err := s.verdict(ctx, item.StudyInstanceUID)
	d.Kind, d.Study, d.QC, d.Version = catalog.MoveStudy, item.StudyInstanceUID, 0, catalog.VersionID{}
	traits := v.Traits
	switch {
	case err != nil:
		return err
	case v.Kind == catalog.QCMove && v.Claim.Patient.ID == "":
		return fmt.Errorf("%w: the study has no patient; give it one with osteon study move, or undo the earlier move with osteon qc undo", status.ErrConflict)
	case answer == AnswerKeep:
		d.To, traits = v.Claim.Patient, v.Claim.Filed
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

func encodeTraits(t catalog.Traits) ([]byte, error) {
	set := dicom.ItemWith(dicom.SpecificCharacterSet, "ISO_IR 192", dicom.PatientName, t.Name, dicom.PatientBirthDate, t.BirthDate, dicom.PatientSex, t.Sex)
	return set.Encode(nil, dicom.ExplicitVRLittleEndian)
}

func accepted(c catalog.Claim) bool { return c.Doubt.Kind == 0 }

// acceptedPatient returns the attributes of a patient by a study that is not doubted, or else by the
// patient registry. The error wraps catalog.ErrNotFound if neither knows the patient.
func (s *Service) acceptedPatient(ctx context.Context, key catalog.PatientKey) ([]byte, error) {
	claims, err := s.catalog.Claims(ctx, key)
	if err == nil && slices.ContainsFunc(claims, accepted) {
		_, known, err := s.catalog.Patient(ctx, key)
		return known, err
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

// contradictions compares a doubted study with the person whom it contradicts.
func (s *Service) contradictions(ctx context.Context, p catalog.Principal, study string) ([]Difference, error) {
	v, err := s.verdict(ctx, study)
	if err != nil {
		return nil, err
	}
	against, err := s.withinLimits(ctx, p, v.Claim, person{v.Patient, v.Traits})
	if v.Patient, v.Traits = against.PatientKey, against.Traits; v.Kind == catalog.QCMove && err == nil {
		return s.moveDifferences(ctx, p, v.Claim, against)
	}
	own := v.Claim
	return []Difference{
		{"PatientName", own.Own.Name, v.Traits.Name}, {"PatientID", own.Named.ID, v.Patient.ID},
		{"IssuerOfPatientID", own.Named.Issuer, v.Patient.Issuer},
		{"PatientBirthDate", own.Own.BirthDate, v.Traits.BirthDate}, {"PatientSex", own.Own.Sex, v.Traits.Sex},
	}, err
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

// A person is a patient as one study or instance describes them.
type person struct {
	catalog.PatientKey
	catalog.Traits
}

// withinLimits hides who, unless the study names that patient or p may curate a study of theirs.
func (s *Service) withinLimits(ctx context.Context, p catalog.Principal, study catalog.Claim, who person) (person, error) {
	reach := s.cfg.Finder.Reach(p, access.Curate)
	if reach.All() || who.PatientKey == study.Named {
		return who, nil
	}
	within, _, err := s.countStudies(ctx, reach, who.PatientKey)
	if within == 0 {
		who = person{Traits: catalog.Traits{Name: "(beyond your limits)"}}
	}
	return who, err
}

// moveDifferences compares the patient whom the answer keep confirms with the people whom it renames.
// The answer also ends the other doubts about the study, so it adds the people of those.
func (s *Service) moveDifferences(ctx context.Context, p catalog.Principal, claim catalog.Claim, against person) ([]Difference, error) {
	others, err := s.receivedAs(ctx, claim.Doubt.Study)
	if err != nil {
		return nil, err
	}
	kept := person{claim.Patient, claim.Filed}
	if s.cfg.Identities != nil {
		if accepted, err := s.cfg.Identities.Traits(ctx, claim.Patient); err != nil {
			return nil, err
		} else if accepted.Known() {
			kept.Traits = accepted
		}
	}
	if own := (person{claim.Named, claim.Own}); own.Contradicts(kept.Traits) {
		own.Name += " (in the study)"
		others = append(others, own)
	}
	if kept, err = s.withinLimits(ctx, p, claim, kept); err != nil {
		return nil, err
	}
	if against.Known() && (against.PatientKey != kept.PatientKey || !against.Alike(kept.Traits)) {
		against.Name += " (in other records)"
		others = append(others, against)
	}
	row := func(keyword string, value func(person) string) Difference {
		var values []string
		for _, other := range others {
			values = append(values, value(other))
		}
		return Difference{keyword, value(kept), strings.Join(values, `\`)}
	}
	return []Difference{
		row("PatientName", func(p person) string { return p.Name }),
		row("PatientID", func(p person) string { return p.ID }),
		row("IssuerOfPatientID", func(p person) string { return p.Issuer }),
		row("PatientBirthDate", func(p person) string { return p.BirthDate }),
		row("PatientSex", func(p person) string { return p.Sex }),
	}, nil
}

// receivedAs returns the people whom the originals of a study's renamed instances describe.
func (s *Service) receivedAs(ctx context.Context, study string) (people []person, _ error) {
	mixed, err := s.catalog.Mixed(ctx, study) // then one ID can stand for several people in a series
	if err != nil {
		return nil, err
	}
	var last catalog.Instance
	for in, err := range s.catalog.Served(ctx, study, "") {
		if err != nil {
			return nil, err
		}
		named := in.Instance.PatientKey
		known := !mixed && named == last.PatientKey && in.Instance.SeriesInstanceUID == last.SeriesInstanceUID
		if known || in.Whose.Stray || !in.Whose.Refiled && named.ID != "" {
			continue
		}
		last = in.Instance
		p := person{named, catalog.Traits{Name: "(the image cannot be read)"}}
		if header, err := s.cfg.Source.StoredHeader(ctx, retrieve.NewInstance(in.Located)); err == nil {
			p.Name, p.BirthDate, p.Sex = header.String(dicom.PatientName), header.String(dicom.PatientBirthDate), header.String(dicom.PatientSex)
		}
		if !slices.Contains(people, p) {
			people = append(people, p)
		}
	}
	return people, ctx.Err()
}
