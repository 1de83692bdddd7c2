package adt

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/hl7"
	"osteon/dicomsvc/hl7/inbox"
	"osteon/dicomsvc/identity"
	"osteon/raft/catalog"
)

// priorFields maps a field of PID to the field of MRG that holds its prior value.
var priorFields = map[string]int{"PID-2": 4, "PID-4": 2, "PID-18": 3}

// priorOf returns the field of MRG that holds the prior value of the patient ID at a path.
func priorOf(path string) int {
	name, _, _ := strings.Cut(path, ".")
	return cmp.Or(priorFields[name], 1)
}

// readPrior reads the MRG segments of a PID. Senders often keep the prior ID in PID-3, after the
// surviving one. That ID still goes.
func (s *subject) readPrior(r inbox.Received, group hl7.Group) error {
	segments := group.All("MRG")
	if len(segments) == 0 || len(segments) > patientsMax {
		return hl7.Faultf(hl7.CodeSegmentSequence, "MRG", "each PID of a merge or an ID change needs 1 to %d MRG segments after it", patientsMax)
	}
	field := priorOf(s.path)
	for _, mrg := range segments {
		where := fmt.Sprint("MRG-", field)
		if len(mrg.Field(field).Identifiers()) == 0 {
			return hl7.Faultf(hl7.CodeRequiredField, where, "the message has no prior patient ID")
		}
		ids, err := r.Sender.Patients(mrg.Field(field))
		if err != nil {
			return at(where, err)
		}
		s.prior = append(s.prior, ids...)
	}
	for _, old := range s.prior {
		if slices.Index(ofIssuer(s.IDs, old.Issuer), old) > 0 {
			s.IDs = slices.DeleteFunc(s.IDs, func(id catalog.PatientKey) bool { return id == old })
		}
	}
	return nil
}

// A pair asks to give the studies of from to the patient to.
type pair struct{ from, to catalog.PatientKey }

// pairs matches each prior identifier with the surviving one of its issuer. If no issuer is on
// both sides, the first prior identifier goes to ours. unmatched are those that are left alone.
func (j *job) pairs(ctx context.Context, s subject, ours catalog.PatientKey) (pairs []pair, unmatched []catalog.PatientKey, err error) {
	for _, old := range s.prior {
		ids := ofIssuer(s.IDs, old.Issuer)
		if len(ids) == 0 {
			unmatched = append(unmatched, old)
			continue
		}
		to, err := j.namedAs(ctx, ids)
		if err != nil {
			return nil, nil, err
		}
		pairs = append(pairs, pair{old, to})
	}
	if len(pairs) > 0 {
		return pairs, unmatched, nil
	}
	if ids := ofIssuer(s.IDs, ours.Issuer); len(ids) > 0 {
		ours, err = j.namedAs(ctx, ids)
	} else {
		ours = s.IDs[0]
	}
	return []pair{{unmatched[0], ours}}, unmatched[1:], err
}

// namedAs returns the identifier that Resolve chooses, before merges are applied to it.
func (j *job) namedAs(ctx context.Context, ids []catalog.PatientKey) (catalog.PatientKey, error) {
	key, _, err := Resolve(ctx, j.cfg.Catalog.Reader, ids)
	if slices.Contains(ids, key) {
		return key, err
	}
	for i := 0; i < len(ids) && err == nil; i++ {
		var survivor catalog.PatientKey
		if survivor, err = j.cfg.Catalog.Survivor(ctx, ids[i]); survivor == key {
			return ids[i], err
		}
	}
	return ids[0], err
}

// merge applies one PID with its MRG. If a merge is not made, the PID is not applied either.
func (j *job) merge(ctx context.Context, act action, s subject) error {
	key, ok, err := j.resolve(ctx, s.Patient)
	if !ok {
		return err
	}
	pairs, unmatched, err := j.pairs(ctx, s, key)
	if err != nil {
		return err
	}
	for _, p := range pairs {
		j.name(p.from)
		if ok, err := j.admit(ctx, act, p, s.Patient); !ok {
			return err
		}
	}
	if !j.vouched {
		if ok, err := j.admitUpdate(ctx, key, s.Patient); !ok {
			return err
		}
	}
	// The record comes first. Otherwise Run could enforce older values on the merged studies.
	r, err := j.store(ctx, key, s.Patient)
	if err != nil {
		return err
	}
	for _, p := range pairs {
		if err := j.mergePair(ctx, p, s.Patient); err != nil {
			return err
		}
	}
	for _, old := range unmatched {
		j.say("%s was left alone, because the PID segment has no ID of its issuer.", label(old))
	}
	return j.spread(ctx, r, s.Patient)
}

func (j *job) mergeID(p pair) [16]byte {
	return deriveID("merge", j.messageID(), p.from.Issuer, p.from.ID)
}

// admit reports whether a merge may be made. If not, it says why, and asks quality control where
// the message contradicts what is known.
func (j *job) admit(ctx context.Context, act action, p pair, pid Patient) (bool, error) {
	made, err := j.cfg.Catalog.Correction(ctx, j.mergeID(p))
	switch {
	case err != nil && catalog.PlaceholderID(p.from.ID):
		why := fmt.Sprintf("A message merges %s into %s, but many people get that placeholder for an ID. Nothing was merged. "+
			"Give the patient their study with osteon study move.", label(p.from), label(p.to))
		return false, j.doubt(ctx, identity.OtherPatient, why, p.to)
	case err == nil && made.Undone():
		j.effect.Corrections = append(j.effect.Corrections, made.Number)
		j.say("The merge of %s into %s was undone, and stays undone.", label(p.from), label(made.To))
		return false, nil
	case err == nil || p.from == p.to:
		return true, nil
	case !errors.Is(err, catalog.ErrNotFound):
		return false, err
	}
	from, err := j.chain(ctx, p.from)
	if err != nil {
		return false, err
	}
	to, err := j.chain(ctx, p.to)
	if err != nil {
		return false, err
	}
	now := pair{from[len(from)-1], to[len(to)-1]}
	switch {
	case slices.Contains(to, p.from):
		why := fmt.Sprintf("A message merges %s into %s, but the opposite merge is in force. Nothing was merged. "+
			"If the message is right, undo that merge and replay the message.", label(p.from), label(p.to))
		return false, j.doubt(ctx, identity.ReversedMerge, why, p.from, p.to)
	case now.from == now.to:
		return true, nil
	case now.from != p.from:
		// The reason names only the doubt's patients, because the erasure of another would not remove it.
		why := fmt.Sprintf("A message merges an ID into %s, but that ID was merged into %s before. Nothing was merged.",
			label(now.to), label(now.from))
		return false, j.doubt(ctx, identity.TwoPatients, why, now.from, now.to)
	case act != changeID:
		return j.admitMerge(ctx, now, pid)
	}
	studies, err1 := j.cfg.Catalog.PatientStudies(ctx, now.to)
	reason, err2 := j.apart(ctx, now, pid)
	if err := errors.Join(err1, err2); err != nil {
		return false, err
	} else if len(studies) == 0 || reason == "" {
		return j.admitMerge(ctx, now, pid)
	}
	why := fmt.Sprintf("A message changes the ID %s to %s, which has studies of another person. %s The ID was not changed.",
		label(p.from), label(now.to), reason)
	return false, j.doubt(ctx, identity.IDTaken, why, p.from, now.to)
}

// chain returns a patient, followed by each patient that it was merged into in turn.
func (j *job) chain(ctx context.Context, key catalog.PatientKey) ([]catalog.PatientKey, error) {
	chain := []catalog.PatientKey{key}
	for after := uint64(0); ; {
		list, err := j.cfg.Catalog.PatientCorrections(ctx, chain[len(chain)-1])
		i := slices.IndexFunc(list, func(c *catalog.CorrectionRecord) bool { return c.Kind == catalog.MergePatient && c.Number > after })
		if err != nil || i < 0 {
			return chain, err
		}
		chain, after = append(chain, list[i].To), list[i].Number
	}
}

// mergePair makes a merge that admit has allowed, unless it is in force already.
func (j *job) mergePair(ctx context.Context, p pair, pid Patient) (err error) {
	made, err := j.cfg.Catalog.Correction(ctx, j.mergeID(p))
	if errors.Is(err, catalog.ErrNotFound) {
		made, err = j.makeMerge(ctx, p, pid)
	}
	if err != nil || made == nil {
		return err
	}
	j.name(made.To)
	j.effect.Corrections = append(j.effect.Corrections, made.Number)
	j.did("Merged %s into %s.", label(p.from), label(made.To))
	studies, err := j.cfg.Catalog.PatientStudies(ctx, made.To)
	j.nameStudies(studies)
	return err
}

// makeMerge returns nil if there is nothing to merge.
func (j *job) makeMerge(ctx context.Context, p pair, pid Patient) (*catalog.CorrectionRecord, error) {
	if p.from == p.to {
		j.say("%s is both the prior and the surviving ID, so nothing was merged.", label(p.from))
		return nil, nil
	}
	from, err := j.cfg.Catalog.Survivor(ctx, p.from)
	if err != nil {
		return nil, err
	}
	to, err := j.cfg.Catalog.Survivor(ctx, p.to)
	if err != nil {
		return nil, err
	}
	if from == to {
		j.did("%s is merged into %s already.", label(p.from), label(to))
		return nil, nil
	}
	c := catalog.Correction{ID: j.mergeID(p), Kind: catalog.MergePatient, Patient: p.from, To: to, Why: j.source()}
	claims, err := j.cfg.Catalog.Claims(ctx, to)
	if slices.ContainsFunc(claims, func(c catalog.Claim) bool { return c.Doubt.Kind == 0 }) {
		_, c.PatientAttributes, err = j.cfg.Catalog.Patient(ctx, to)
	} else if err == nil {
		c.KeepOwn = true
		c.PatientAttributes, err = j.describeSurvivor(ctx, p.from, to, pid)
	}
	if err != nil {
		return nil, err
	}
	return j.cfg.Curate.CorrectAhead(ctx, j.Who, c)
}

// describeSurvivor returns what a merge sets in the studies of from, if the survivor has none. A
// merge ends the effect of from's corrections, so their values are carried over.
func (j *job) describeSurvivor(ctx context.Context, from, to catalog.PatientKey, pid Patient) ([]byte, error) {
	set := &dicom.Dataset{}
	set.SetStrings(dicom.SpecificCharacterSet, "ISO_IR 192")
	corrections, err := j.cfg.Catalog.PatientCorrections(ctx, from)
	if err != nil {
		return nil, err
	}
	for _, c := range corrections {
		edits, err := decodeSet(c.PatientAttributes)
		if err != nil {
			return nil, err
		}
		for _, element := range edits.Elements {
			set.Set(element)
		}
	}
	pid.Describe(set, to)
	if from.Issuer != to.Issuer {
		setText(set, dicom.IssuerOfPatientID, to.Issuer)
		if set.Get(dicom.IssuerOfPatientIDQualifiersSequence) == nil {
			set.Set(dicom.Element{Tag: dicom.IssuerOfPatientIDQualifiersSequence, VR: dicom.SQ})
		}
	}
	return set.Encode(nil, dicom.ExplicitVRLittleEndian)
}
