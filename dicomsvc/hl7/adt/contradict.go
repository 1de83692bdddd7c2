package adt

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/identity"
	"osteon/raft/catalog"
)

// This file keeps a message from turning one person into another.

func traitsIn(values map[dicom.Tag]string) catalog.Traits {
	return catalog.Traits{Name: values[dicom.PatientName], BirthDate: values[dicom.PatientBirthDate], Sex: values[dicom.PatientSex]}
}

// completed returns what a PID states, with the known values of the attributes that it leaves out.
func completed(stated, known catalog.Traits) catalog.Traits {
	return catalog.Traits{Name: cmp.Or(stated.Name, known.Name), BirthDate: cmp.Or(stated.BirthDate, known.BirthDate), Sex: cmp.Or(stated.Sex, known.Sex)}
}

// registered implements identity.Registry.
func registered(ctx context.Context, c *catalog.Reader, key catalog.PatientKey) (catalog.Traits, error) {
	now, err := Current(ctx, c, key)
	return traitsIn(now.Values), err
}

// confirmed asks whether the message is right, and reports whether a person has said so.
func (j *job) confirmed(ctx context.Context, why string, patients ...catalog.PatientKey) (bool, error) {
	switch answer, err := j.cfg.Identity.Answered(ctx, identity.Doubt{Kind: identity.OtherPerson, Patients: patients, Message: j.messageID()}); {
	case err != nil:
		return false, err
	case answer == identity.AnswerApply:
		j.vouched = true
		return true, nil
	case answer != "":
		j.effect.Doubt = true
		j.say("%s A curator has decided so.", why)
		return false, nil
	}
	return false, j.doubt(ctx, identity.OtherPerson, why, patients...)
}

// admitUpdate reports whether a PID may describe a patient. The registry's first word about one of its
// own IDs always may: the studies that contradict it are then doubted instead.
func (j *job) admitUpdate(ctx context.Context, key catalog.PatientKey, p Patient) (bool, error) {
	stated := traitsIn(p.Values)
	before, err1 := Current(ctx, j.cfg.Catalog.Reader, key)
	known, err2 := j.cfg.Identity.Traits(ctx, key)
	claims, err3 := j.cfg.Catalog.Claims(ctx, key)
	if err := errors.Join(err1, err2, err3); err != nil {
		return false, err
	}
	rule := j.cfg.Identity.Rule()
	after := completed(stated, known)
	if rule.Identifies(known, after) || !rule.Knows(known) && len(claims) == 0 {
		return true, nil
	}
	// A placeholder over a known name would let the next message put anybody there.
	unnames := rule.Knows(known) && !rule.Knows(after)
	if j.At.Before(before.Stated[dicom.PatientName]) {
		j.say("Newer values for %s were kept.", label(key))
		return false, nil
	}
	if !unnames && slices.Contains(p.IDs, key) && j.cfg.Catalog.Reached(catalog.EditionIdentity) {
		// A registry may also take back a first word that the studies contradicted.
		takesBack := len(claims) > 0 && !slices.ContainsFunc(claims, func(c catalog.Claim) bool {
			return !rule.Same(c.Own, stated) || c.Doubt.Kind == 0 || c.First.After(before.Stated[dicom.PatientName])
		})
		if takesBack || !rule.Knows(traitsIn(before.Values)) {
			return true, nil
		}
	}
	return j.confirmed(ctx, fmt.Sprintf("A message describes %s as another person than the one who is known. %s Nothing was changed.",
		label(key), rule.Compare(known, after).Why()), key)
}

// apart compares the patients of a merge with each other and with a PID. It returns why they may be
// different people, or "".
func (j *job) apart(ctx context.Context, p pair, pid Patient) (string, error) {
	_, err1 := j.screen(ctx, p.from)
	_, err2 := j.screen(ctx, p.to)
	from, err3 := j.cfg.Identity.Traits(ctx, p.from)
	to, err4 := j.cfg.Identity.Traits(ctx, p.to)
	rule, stated := j.cfg.Identity.Rule(), traitsIn(pid.Values)
	stated = completed(completed(stated, to), from)
	for i, two := range [][2]catalog.Traits{{to, stated}, {from, stated}, {from, to}} {
		if !rule.Identifies(two[0], two[1]) && (i < 2 || !rule.Identifies(two[1], two[0])) {
			return rule.Compare(two[0], two[1]).Why(), errors.Join(err1, err2, err3, err4)
		}
	}
	return "", errors.Join(err1, err2, err3, err4)
}

// admitMerge reports whether two patients may be the one person whom a PID describes.
func (j *job) admitMerge(ctx context.Context, p pair, pid Patient) (bool, error) {
	reason, err := j.apart(ctx, p, pid)
	if reason == "" && err == nil {
		var isOne bool
		if isOne, err = j.cfg.Identity.Identified(ctx, p.from); isOne {
			return err == nil, err
		}
		reason = "Several unidentified patients may have had that ID."
	}
	if err != nil {
		return false, err
	}
	why := fmt.Sprintf("A message merges %s into %s, but they look like different people. %s Nothing was merged.", label(p.from), label(p.to), reason)
	return j.confirmed(ctx, why, p.from, p.to)
}

// screen doubts the studies that contradict a patient, and returns their UIDs.
func (s *Service) screen(ctx context.Context, key catalog.PatientKey) (doubted []string, err error) {
	claims, err := s.cfg.Catalog.Claims(ctx, key)
	if len(claims) == 0 || err != nil {
		return nil, err
	}
	verdicts, err := s.cfg.Identity.Screen(ctx, claims[0].Doubt.Study)
	for _, v := range verdicts {
		if v.Kind != 0 {
			doubted = append(doubted, v.Claim.Doubt.Study)
		}
	}
	return doubted, err
}

// correctable returns those of a patient's studies that may be renamed, and whether any is doubted.
// Before edition 6 a correction cannot pass a study by, so one contradiction stops all corrections.
func (s *Service) correctable(ctx context.Context, key catalog.PatientKey, studies []catalog.PatientStudy) (_ []catalog.PatientStudy, asked bool, err error) {
	doubted, err := s.screen(ctx, key)
	if len(doubted) > 0 && err == nil && !s.cfg.Catalog.Reached(catalog.EditionIdentity) {
		why := fmt.Sprintf("A study under the ID %s describes another person, so messages do not correct this patient. "+
			"Give that study to its patient with osteon study move, and then answer keep.", label(key))
		return nil, true, s.cfg.Identity.Raise(ctx, identity.Doubt{Kind: identity.OtherPatient, Patients: []catalog.PatientKey{key}, Why: why})
	}
	return slices.DeleteFunc(studies, func(study catalog.PatientStudy) bool { return slices.Contains(doubted, study.StudyInstanceUID) }), len(doubted) > 0, err
}
