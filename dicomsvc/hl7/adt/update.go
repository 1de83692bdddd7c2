package adt

import (
	"cmp"
	"context"
	"slices"

	"osteon/dicomsvc/dicom"
	"osteon/raft/catalog"
)

// update applies the PID of an admission, a registration or an update.
func (j *job) update(ctx context.Context, p Patient) error {
	key, ok, err := j.resolve(ctx, p)
	if !ok {
		return err
	}
	if !slices.Contains(p.IDs, key) {
		j.say("%s was merged into %s.", label(p.IDs[0]), label(key))
	}
	if ok, err := j.admitUpdate(ctx, key, p); err != nil {
		return err
	} else if !ok {
		return j.noteRetired(ctx, key, p)
	}
	before, err := Current(ctx, j.cfg.Catalog.Reader, key)
	if err != nil {
		return err
	}
	r, err := j.store(ctx, key, p)
	if err == nil {
		r, err = j.awaitAlias(ctx, r, traitsIn(before.Values), p)
	}
	if err != nil {
		return err
	}
	return j.spread(ctx, r, p)
}

// noteRetired keeps an update that does not fit the survivor of a merge, but fits the merged patient whom
// it names. The merge may be wrong, and the update then counts after the unmerge.
func (j *job) noteRetired(ctx context.Context, survivor catalog.PatientKey, p Patient) error {
	named, err := j.named(ctx, survivor, p)
	if named == survivor || err != nil {
		return err
	}
	was, err := Retired(ctx, j.cfg.Catalog.Reader, named)
	if rule := j.cfg.Identity.Rule(); err == nil && rule.Knows(was) && rule.Same(was, completed(traitsIn(p.Values), was)) {
		_, err = j.state(ctx, named, p, j.origin())
	}
	return err
}

// awaitAlias corrects a patient whom a message has just identified, even without a study. Images that
// still come under the former alias are then known to be theirs.
func (j *job) awaitAlias(ctx context.Context, r *record, former catalog.Traits, p Patient) (*record, error) {
	rule := j.cfg.Identity.Rule()
	if former.Name == "" || !rule.IsProvisional(former) || rule.IsProvisional(traitsIn(p.Values)) {
		return r, nil
	}
	set, err := dicom.ItemWith(dicom.SpecificCharacterSet, "ISO_IR 192", dicom.PatientName, former.Name,
		dicom.PatientBirthDate, former.BirthDate, dicom.PatientSex, former.Sex).Encode(nil, dicom.ExplicitVRLittleEndian)
	studies, failed := j.cfg.Catalog.PatientStudies(ctx, r.patient())
	if err = cmp.Or(err, failed); err != nil || len(studies) > 0 {
		return r, err
	}
	return j.enforce(ctx, j.Who, r, []catalog.PatientStudy{{PatientAttributes: set}})
}

// store takes the values of a PID into a patient's record, and returns the record.
func (j *job) store(ctx context.Context, key catalog.PatientKey, p Patient) (*record, error) {
	if err := j.startWatch(ctx); err != nil {
		return nil, err
	}
	if stated := traitsIn(p.Values); !j.cfg.Identity.Rule().IsProvisional(stated) {
		if _, err := j.cfg.Identity.Identified(ctx, key); err != nil { // or else its studies are asked about
			return nil, err
		}
	}
	from := j.origin()
	named, err := j.named(ctx, key, p)
	if err != nil {
		return nil, err
	}
	if named == key {
		return j.state(ctx, key, p, from)
	}
	retired, err := table.Load(ctx, j.cfg.Catalog.Reader, keyOf(named))
	if err != nil {
		return nil, err
	}
	// A message that was applied before the merge must not reach the survivor in a second run.
	if isNew := retired.state(p.Values, from); !isNew && !j.Replayed {
		p.Values = nil
	}
	via := from
	via.Via = &named
	r, err := j.state(ctx, key, p, via)
	if err != nil {
		return nil, err
	}
	// This record counts after an unmerge. It comes last, because it marks the message as applied.
	_, err = j.state(ctx, named, p, from)
	return r, err
}

// origin says when and by which message a value was stated.
func (j *job) origin() value {
	return value{Stated: j.At.UTC(), Since: j.At.UTC(), Message: j.messageID(), Source: j.source()}
}

func (j *job) state(ctx context.Context, key catalog.PatientKey, p Patient, from value) (*record, error) {
	return j.change(ctx, keyOf(key), func(r *record) bool {
		r.Issuer, r.ID = key.Issuer, key.ID
		return r.state(p.Values, from)
	})
}

// spread corrects the studies that differ from a record, and links the identifiers of the PID.
func (j *job) spread(ctx context.Context, r *record, p Patient) error {
	key := r.patient()
	studies, err := j.cfg.Catalog.PatientStudies(ctx, key)
	if err == nil && !j.vouched {
		var asked bool
		if studies, asked, err = j.correctable(ctx, key, studies); asked {
			j.say("A study of %s describes another person. Quality control asks about it.", label(key))
		}
	}
	if err != nil {
		return err
	}
	if r, err = j.enforce(ctx, j.Who, r, studies); err != nil {
		return err
	}
	if err := j.describeUpdate(ctx, key, p, r, studies); err != nil {
		return err
	}
	if p.vagueBirth {
		j.say("PID-7 is not a full birth date, and was left out.")
	}
	if p.strangeSex {
		j.say("PID-8 is not a code of HL7 table 0001, and was left out.")
	}
	return j.linkRepeats(ctx, key, p)
}

// describeUpdate adds to the effect what became of the message's values in r.
func (j *job) describeUpdate(ctx context.Context, key catalog.PatientKey, p Patient, r *record, studies []catalog.PatientStudy) error {
	var corrected, undone, outdated bool
	for tag, text := range p.Values {
		v, stated := r.Values[tag.Keyword()]
		outdated = outdated || !stated || v.Text != text
		if v.Message != j.messageID() || len(v.Correction) != len(catalog.Correction{}.ID) {
			continue
		}
		c, err := j.cfg.Catalog.Correction(ctx, [16]byte(v.Correction))
		if err != nil {
			return err
		}
		corrected, undone = corrected || !c.Undone(), undone || c.Undone()
		if !slices.Contains(j.effect.Corrections, c.Number) {
			j.effect.Corrections = append(j.effect.Corrections, c.Number)
		}
	}
	slices.Sort(j.effect.Corrections)
	switch {
	case corrected:
		j.did("Corrected the studies of %s.", label(key))
		j.nameStudies(studies)
	case undone:
		j.say("The correction of %s was undone, and stays undone.", label(key))
	case outdated:
		j.say("Newer values for %s were kept.", label(key))
	case len(studies) == 0:
		j.did("Noted %s for studies that come later.", label(key))
	default:
		j.did("No study of %s changed.", label(key))
	}
	return nil
}

func (j *job) nameStudies(studies []catalog.PatientStudy) {
	for _, study := range studies {
		if len(j.effect.Studies) < studiesNamedMax && !slices.Contains(j.effect.Studies, study.StudyInstanceUID) {
			j.effect.Studies = append(j.effect.Studies, study.StudyInstanceUID)
		}
	}
}

// forget applies an A29. It removes what ADT said of the patient. Studies, corrections, merges and
// links stay.
func (j *job) forget(ctx context.Context, p Patient) error {
	key, ok, err := j.resolve(ctx, p)
	if !ok {
		return err
	}
	if !slices.Contains(p.IDs, key) { // registries delete the old record after a merge
		key = p.IDs[0]
		j.name(key)
	}
	_, err = j.change(ctx, keyOf(key), func(r *record) bool { return r.forget(j.At.UTC()) })
	if err == nil {
		j.did("Removed the ADT data of %s. Studies and their corrections stay.", label(key))
	}
	return err
}
