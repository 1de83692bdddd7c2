package catalog

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"slices"
	"strings"

	"osteon/dicomsvc/dicom"
)

// EditionEdits is the edition that brought dicom.EditsTag, the rules for devices, and the routes that
// send a part of a study.
const EditionEdits = 7

// withEdits is overlaid for the corrections of a series, whose edits for single objects add up.
func withEdits(set, next []byte) []byte {
	first, hasFirst := findAttribute(set, dicom.EditsTag)
	second, hasSecond := findAttribute(next, dicom.EditsTag)
	if set = overlaid(set, next); !hasFirst || !hasSecond {
		return set
	}
	both := dicom.Dataset{Elements: []dicom.Element{{Tag: dicom.EditsTag, VR: dicom.OB, Value: slices.Concat(first.value, second.value)}}}
	encoded, _ := both.Encode(nil, dicom.ExplicitVRLittleEndian) // bytes always fit the VR OB
	return overlaid(set, encoded)
}

// ownSet returns the attributes of a record's version as its served file has them. An attribute that
// is copied from one that the catalog lacks is left out.
func (r *record) ownSet() []byte {
	own := r.version.Instance.Attributes
	if r.edited != nil {
		return r.edited
	} else if r.series == nil || r.study == nil {
		return own
	}
	each, ok := findAttribute(r.series.set, dicom.EditsTag)
	if !ok {
		return own
	}
	uid, _ := r.version.computed(dicom.SOPInstanceUID)
	edits, err1 := dicom.DecodeEdits(each.value, uid)
	all, err2 := dicom.Decode(overlaid(overlaid(overlaid(r.study.patientSet, r.study.studySet), r.series.set), own), dicom.ExplicitVRLittleEndian, dicom.Limits{})
	d, err3 := dicom.Decode(own, dicom.ExplicitVRLittleEndian, dicom.Limits{})
	if firstError(err1, err2, err3) != nil {
		return own // a retrieval reports the damage
	}
	all.SetStrings(dicom.SpecificCharacterSet, "ISO_IR 192")
	for _, e := range edits {
		to, from := e.Tags()
		if dicom.IndexedLevel(to) != int(LevelImage) || e.Apply(all, nil) != nil {
			continue
		}
		if d.Remove(to); all.Get(to) != nil && dicom.IndexedLevel(from) != 0 {
			d.Set(*all.Get(to))
		}
	}
	r.edited, _ = d.Encode([]byte{}, dicom.ExplicitVRLittleEndian) // it was decoded from this syntax
	return r.edited
}

// These begin the reasons of the corrections that a device's rule, or its resend, causes.
const (
	RuleReason   = "device rule "
	ResendReason = "sent again by "
)

// IsAutomatic reports whether a correction only changes what a device has said. Nobody has checked it,
// so the checks of identity treat the study as if it had come that way. Edition 7 brought both kinds.
func (r *CorrectionRecord) IsAutomatic() bool {
	return r.By.Kind == PrincipalSystem && (strings.HasPrefix(r.Why, RuleReason) || strings.HasPrefix(r.Why, ResendReason))
}

// SharedIDBytes is how many bytes begin the IDs of corrections that belong together. The rest counts them.
const SharedIDBytes = 14

// IsRenewedBy reports whether next takes the place of an automatic correction.
func (r *CorrectionRecord) IsRenewedBy(next *CorrectionRecord) bool {
	return bytes.HasPrefix(next.ID[:], r.ID[:SharedIDBytes]) && next.Kind == r.Kind && next.Series == r.Series
}

// followsObjects reports whether r is automatic, and the edition lets such corrections follow the shown objects.
func (s *state) followsObjects(r *CorrectionRecord) (bool, error) {
	if !r.IsAutomatic() {
		return false, nil
	}
	return s.reached(EditionRedescribe)
}

// checkAutomaticMove refuses to take a study from the patient to whom a person has given it. The move may
// name a patient who was merged, as the study's objects may. The study then returns with an unmerge.
func (s *state) checkAutomaticMove(study *studyRow, r *CorrectionRecord) (Result, error) {
	claim, err1 := s.rulings().claim(study)
	to, err2 := s.rulings().living(r.To)
	if err := firstError(err1, err2); err != nil {
		return Result{}, s.fault(err)
	}
	if claim.Moved() && to != claim.Patient {
		return refuse(CodeRaced, "a person has given the study to another patient"), nil
	}
	return Result{}, nil
}

// underPeople puts the automatic corrections of a series first if a rule has renewed one. The edits of
// people then stay on top of it.
func underPeople(list []*CorrectionRecord) []*CorrectionRecord {
	if slices.ContainsFunc(list, func(r *CorrectionRecord) bool {
		return r.IsAutomatic() && strings.HasPrefix(r.Why, RuleReason) && binary.BigEndian.Uint16(r.ID[SharedIDBytes:]) > 0
	}) {
		slices.SortStableFunc(list, func(a, b *CorrectionRecord) int { return cmp.Compare(bit(b.IsAutomatic()), bit(a.IsAutomatic())) })
	}
	return list
}

// ruledSet returns the attributes that rules for devices have given to a study, or to one of its series.
func (c rulings) ruledSet(target []byte) (set []byte, err error) {
	list, err := c.of(target)
	for _, r := range list {
		if r.IsAutomatic() && strings.HasPrefix(r.Why, RuleReason) {
			set = overlaid(set, r.Attributes)
		}
	}
	return set, err
}

// HasRuled reports whether a rule in force has set one of some attributes of a study or, if a series is
// given, of that series.
func HasRuled(ctx context.Context, r *Reader, study, series string, tags []dicom.Tag) (has bool, err error) {
	err = r.read(ctx, func(v *view) error {
		set, err := v.rulings().ruledSet(targetOf(study, series))
		has = hasAny(set, tags)
		return err
	})
	return has, err
}

// HasDecided reports whether a person's correction in force has set one of some attributes of a study or,
// if a series is given, of that series.
func HasDecided(ctx context.Context, r *Reader, study, series string, tags []dicom.Tag) (has bool, err error) {
	err = r.read(ctx, func(v *view) error {
		list, err := v.rulings().of(targetOf(study, series))
		has = slices.ContainsFunc(list, func(c *CorrectionRecord) bool { return !c.IsAutomatic() && hasAny(c.Attributes, tags) })
		return err
	})
	return has, err
}

func targetOf(study, series string) []byte {
	if series != "" {
		return appendSeriesTarget(nil, seriesName{study, series})
	}
	return appendStudyTarget(nil, study)
}

func hasAny(set []byte, tags []dicom.Tag) bool {
	return slices.ContainsFunc(tags, func(tag dicom.Tag) bool {
		_, ok := findAttribute(set, tag)
		return ok
	})
}
