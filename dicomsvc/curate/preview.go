package curate

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/status"
	"osteon/erasure/place"
	"osteon/raft/catalog"
	"osteon/raft/setting"
)

// This file finds out which patients and studies an admin's change affects. It only reads.

// PatientSummary identifies a patient to a person.
type PatientSummary struct {
	ID        string `json:"id"`
	Issuer    string `json:"issuer"`
	Name      string `json:"name"`
	BirthDate string `json:"birth_date"`
	Sex       string `json:"sex"`
	// Studies is the number of studies that the patient has; 0 for a patient who is new.
	Studies int `json:"studies"`
}

// SummarizePatient returns the patient of a match at PATIENT level.
func SummarizePatient(m *catalog.Match) PatientSummary { return summarize(m.PatientKey, m.Attributes) }

func summarize(key catalog.PatientKey, d *dicom.Dataset) PatientSummary {
	studies, _ := strconv.Atoi(d.String(dicom.NumberOfPatientRelatedStudies)) // absent for a new patient
	return PatientSummary{
		ID: key.ID, Issuer: key.Issuer, Name: d.String(dicom.PatientName),
		BirthDate: d.String(dicom.PatientBirthDate), Sex: d.String(dicom.PatientSex), Studies: studies,
	}
}

// CorrectionEffect names the patients of a correction, as they were before it.
type CorrectionEffect struct {
	// Patient is the patient who is corrected or merged, or who owns the study.
	Patient PatientSummary `json:"patient"`
	// To is the patient who receives the studies of a merge or a move.
	To *PatientSummary `json:"to,omitempty"`
	// Unlike gives the evidence if the two patients of a merge are not shown to be one person.
	Unlike string `json:"unlike,omitempty"`
	// Studies is the number of studies that change.
	Studies int `json:"studies"`
	// Consequences lists what else the correction touches.
	Consequences *Consequences `json:"consequences,omitempty"`

	referrers []referrer // they become questions once the correction is made
}

// PreviewCorrection checks a correction as Correct does and changes nothing. Its errors are
// those of Correct.
func (s *Service) PreviewCorrection(ctx context.Context, p catalog.Principal, d Decision) (effect CorrectionEffect, err error) {
	call, err := s.cfg.Guard.Begin(p, access.Curate)
	call.Study, call.Outcome = d.Study, "dry run of "+d.Kind.String()
	s.noteCorrection(ctx, &call, &d.Correction)
	defer func() { call.End(ctx, err) }()
	if err != nil {
		return effect, err
	}
	if effect, err = s.prepareCorrection(ctx, call.Who, &d); err != nil || d.Image {
		return effect, err
	}
	result, err := s.catalog.Rehearse(call.Who, catalog.Correct{Correction: d.Correction})
	if err != nil {
		return effect, err
	}
	return effect, decisionError(result.Err())
}

// correctionEffect describes a completed decision. It does not judge the decision: a patient or
// study that is missing is left for the catalog to refuse.
func (s *Service) correctionEffect(ctx context.Context, d *Decision) (e CorrectionEffect, err error) {
	from, to := d.Patient, d.To
	var fromSet []byte
	toSet := d.PatientAttributes
	ofPatient := d.Kind == catalog.CorrectPatient || d.Kind == catalog.MergePatient
	if !ofPatient {
		study, err := s.catalog.Study(ctx, d.Study)
		if status.IsNotFound(err) {
			return e, nil
		}
		if err != nil {
			return e, err
		}
		from, fromSet, e.Studies = study.PatientKey, study.PatientAttributes, 1+len(d.others)
	}
	if e.Patient, err = s.findPatient(ctx, from, fromSet); err != nil {
		return e, err
	}
	if ofPatient {
		e.Studies = e.Patient.Studies
	}
	switch d.Kind {
	case catalog.MergePatient, catalog.MoveStudy:
	case catalog.MoveSeries:
		e.Studies = 2
		into, err := s.catalog.Study(ctx, d.ToUID)
		if err != nil && !status.IsNotFound(err) {
			return e, err
		}
		if err == nil && into.Instances > 0 {
			to, toSet = into.PatientKey, into.PatientAttributes
		}
	default:
		return e, nil
	}
	receiver, err := s.findPatient(ctx, to, toSet)
	if e.To = &receiver; d.Kind == catalog.MergePatient {
		if rule, was, now := catalog.RuleOf(s.catalog.Reader), e.Patient.traits(), receiver.traits(); !rule.Identifies(was, now) {
			e.Unlike = rule.Compare(was, now).Why()
		}
	}
	return e, err
}

func (p PatientSummary) traits() catalog.Traits {
	return catalog.TraitsIn(dicom.ItemWith(dicom.PatientName, p.Name, dicom.PatientBirthDate, p.BirthDate, dicom.PatientSex, p.Sex))
}

// findPatient returns a patient as searches show it, with corrections. A patient who has no study
// is described by the attribute set fallback. So is a patient without an ID, who has just one study.
func (s *Service) findPatient(ctx context.Context, key catalog.PatientKey, fallback []byte) (PatientSummary, error) {
	if key.ID == "" {
		p, err := summarizeSet(key, fallback)
		p.Studies = 1
		return p, err
	}
	q := &catalog.Query{Level: catalog.LevelPatient, Keys: []catalog.Key{{Tag: dicom.PatientID, VR: dicom.LO, Values: []string{key.ID}}}}
	for m, err := range s.catalog.Search(ctx, s.cfg.Ring.AsSystem(), q) {
		if err != nil {
			return PatientSummary{}, decisionError(err)
		}
		if m.PatientKey == key {
			return SummarizePatient(m), nil
		}
	}
	return summarizeSet(key, fallback)
}

func summarizeSet(key catalog.PatientKey, attributes []byte) (PatientSummary, error) {
	set, err := dicom.Decode(attributes, dicom.ExplicitVRLittleEndian, dicom.Limits{})
	if err != nil {
		return PatientSummary{}, err
	}
	return summarize(key, set), nil
}

// RetentionCount counts the studies of a retention rule.
type RetentionCount struct {
	// Matched is the number of studies that have the rule's modality.
	Matched int `json:"matched"`
	// Expired is the number of matched studies that no rule keeps any longer.
	Expired int `json:"expired"`
	// Held is the number of expired studies that a hold keeps.
	Held int `json:"held"`
}

// CountRetention counts the studies that rule matches, and those of them that are expired at a time
// under rules, which include rule. It reads every study. After an error the counts are lower bounds.
func (s *Service) CountRetention(ctx context.Context, p catalog.Principal, rule RetentionRule, rules []RetentionRule, at time.Time) (n RetentionCount, err error) {
	judge := newRetentionJudge(s, rules)
	err = s.eachStudyOfModality(ctx, p, rule.Modality, func(m *catalog.Match) error {
		n.Matched++
		e, err := judge.expiry(ctx, m)
		if err == nil && e.Rule != "" && !e.Until.After(at) {
			n.Expired++
			if e.Held {
				n.Held++
			}
		}
		return err
	})
	return n, err
}

// SurviveCount counts the studies of a survive rule.
type SurviveCount struct {
	// Matched is the number of studies that the rule applies to.
	Matched int `json:"matched"`
	// Weaker is the number of matched studies with a pack that survives less than the rule asks for.
	Weaker int `json:"weaker"`
}

// CountSurvive counts the studies that rule applies to; its Survive is not SurviveAuto. A rule
// without modality, AE and site applies to the instances that none of others fits. It reads every
// study. After an error the counts are lower bounds.
func (s *Service) CountSurvive(ctx context.Context, p catalog.Principal, rule setting.SurviveRule, others []setting.SurviveRule) (n SurviveCount, err error) {
	sites, err := setting.FormerSites(ctx, s.catalog)
	if err != nil {
		return n, err
	}
	for _, node := range s.cfg.Ring.Nodes() {
		sites[node.ID] = node.Site
	}
	isDefault := rule == setting.SurviveRule{Survive: rule.Survive}
	applies := func(o catalog.Origin) bool {
		fits := func(r setting.SurviveRule) bool { return r.Fits(o, sites[o.ReceivedBy]) }
		if isDefault {
			return !slices.ContainsFunc(others, fits)
		}
		source := setting.SurviveRule{AE: rule.AE, Site: rule.Site}
		return fits(source) && (rule.Modality == "" || listsModality(rule.Modality, o.Modality))
	}
	needsOrigins := rule.AE != "" || rule.Site != "" || isDefault && len(others) > 0
	err = s.eachStudyOfModality(ctx, p, rule.Modality, func(m *catalog.Match) error {
		if needsOrigins {
			origins, err := s.catalog.Origins(ctx, m.StudyInstanceUID)
			if err != nil || !slices.ContainsFunc(slices.Collect(maps.Keys(origins)), applies) {
				return err
			}
		}
		n.Matched++
		packs, err := s.catalog.Packs(ctx, m.StudyInstanceUID)
		if slices.ContainsFunc(packs, func(p catalog.Pack) bool { return !place.Survives(p.Geometry, p.Placement, nil).Meets(rule.Survive) }) {
			n.Weaker++
		}
		if status.IsNotFound(err) { // deleted meanwhile
			return nil
		}
		return err
	})
	return n, err
}

// listsModality reports whether a list of codes, separated by commas, has a code in any case.
func listsModality(list, code string) bool {
	return slices.ContainsFunc(strings.Split(list, ","), func(listed string) bool { return strings.EqualFold(listed, code) })
}

// eachStudyOfModality calls visit for every study that has one of the listed modalities, or for every
// study when modality is empty. The principal needs access.Observe.
func (s *Service) eachStudyOfModality(ctx context.Context, p catalog.Principal, modality string, visit func(*catalog.Match) error) error {
	if err := s.cfg.Guard.Authorize(ctx, p, access.Observe); err != nil {
		return err
	}
	same := func(have string) bool { return listsModality(modality, have) }
	for m, err := range s.catalog.Search(ctx, s.cfg.Ring.AsSystem(), &catalog.Query{Level: catalog.LevelStudy}) {
		if err == nil && (modality == "" || slices.ContainsFunc(m.Attributes.Strings(dicom.ModalitiesInStudy), same)) {
			err = visit(m)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
