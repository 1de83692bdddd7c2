package curate

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// A rule or a device's resend derives a correction from an object. This file ends or replaces such a
// correction when its study shows other objects.

const lapsedWhy = "the study shows other objects now"

var errChanged = fmt.Errorf("%w: the corrections of the study have changed meanwhile", status.ErrConflict)

// A Deriver returns the correction that the rule of made gives for an object with its received header, or
// nil. isKnown is false if that rule was removed.
type Deriver func(ctx context.Context, made *catalog.CorrectionRecord, in catalog.Shown, header *dicom.Dataset) (now *catalog.Correction, isKnown bool, err error)

// DeriveWith makes the service ask f.
func DeriveWith(s *Service, f Deriver) { s.deriver.Store(&f) }

// A lineage is an automatic correction, and the last one that has replaced it. Their IDs begin alike.
type lineage struct {
	first, last *catalog.CorrectionRecord
	left        []*catalog.CorrectionRecord // replaced, but a failure has left them in force
}

// lineagesOf returns the lineages of a study that no person has undone, the oldest first.
func lineagesOf(ctx context.Context, r *catalog.Reader, study string) (list []lineage, _ error) {
	all, err := catalog.CorrectionsNaming(ctx, r, catalog.PatientKey{}, study)
	for _, c := range all {
		if !c.IsAutomatic() || c.Study != study || c.Kind >= catalog.MoveSeries {
			continue
		}
		if i := slices.IndexFunc(list, func(l lineage) bool { return l.first.IsRenewedBy(c) }); i >= 0 {
			if !list[i].last.Undone() {
				list[i].left = append(list[i].left, list[i].last)
			}
			list[i].last = c
		} else {
			list = append(list, lineage{first: c, last: c})
		}
	}
	return slices.DeleteFunc(list, func(l lineage) bool { return l.last.Undone() && l.last.UndoneWhy != lapsedWhy }), err
}

// derive brings the automatic corrections of a study in line with its shown objects. The commands of
// catalog.Redescribe are still to be proposed.
func (r *reading) derive(ctx context.Context, commands []catalog.Command) error {
	list, err := lineagesOf(ctx, r.catalog.Reader, r.study)
	if len(list) == 0 || err != nil {
		return err
	}
	claim, err := r.catalog.Claim(ctx, r.study)
	if err != nil {
		return err
	}
	var firsts []catalog.Shown // of each series
	for in, err := range r.catalog.Served(ctx, r.study, "") {
		if err != nil {
			return err
		} else if len(firsts) == 0 || firsts[len(firsts)-1].Instance.SeriesInstanceUID != in.Instance.SeriesInstanceUID {
			firsts = append(firsts, in)
		}
	}
	slices.SortStableFunc(firsts, func(a, b catalog.Shown) int { return a.Instance.ReceivedAt.Compare(b.Instance.ReceivedAt) })
	renewed := map[string]bool{} // the later corrections of the same kind must stay on top of a new one
	for _, l := range list {
		for _, old := range l.left {
			if err := r.replace(ctx, lineage{last: old}, nil); err != nil && !refusesOne(err) {
				return err
			}
		}
		sources := slices.DeleteFunc(slices.Clone(firsts), func(in catalog.Shown) bool {
			return l.first.Series == "" && in.Instance.StudyInstanceUID != r.study || l.first.Series != "" && in.Instance.SeriesInstanceUID != l.first.Series
		})
		if len(sources) == 0 || l.first.Kind == catalog.MoveStudy && claim.Moved() {
			continue
		}
		var was, now *catalog.Correction
		if !l.last.Undone() {
			was = &l.last.Correction
		}
		if strings.HasPrefix(l.first.Why, catalog.RuleReason) {
			now, err = r.ruledNow(ctx, l, was, sources, commands)
		} else {
			now, err = r.resentNow(ctx, l.first, was)
		}
		was, err1 := r.undecided(ctx, was)
		now, err2 := r.undecided(ctx, now)
		if err := cmp.Or(err, err1, err2); err != nil {
			return err
		}
		kind := l.first.Kind.String() + l.first.Series
		if was == nil && now == nil || was != nil && now != nil && setsTheSame(was, now) && !renewed[kind] {
			continue
		}
		if err = r.replace(ctx, l, now); errors.Is(err, errChanged) || err != nil && !refusesOne(err) && !status.IsNotFound(err) {
			return err
		}
		renewed[kind] = renewed[kind] || now != nil && err == nil
	}
	return nil
}

func setsTheSame(a, b *catalog.Correction) bool {
	return a.To == b.To && bytes.Equal(a.PatientAttributes, b.PatientAttributes) && bytes.Equal(a.Attributes, b.Attributes)
}

// ruledNow returns what the rule makes of the first source to which it applies. A move never just ends,
// because the study would go back to an ID that the rule has repaired. Without its rule, it takes the shown
// description. Another correction of a removed rule ends with the received values that it has replaced.
func (r *reading) ruledNow(ctx context.Context, l lineage, was *catalog.Correction, sources []catalog.Shown, commands []catalog.Command) (*catalog.Correction, error) {
	isMove := l.first.Kind == catalog.MoveStudy
	isOutdated, err := catalog.Outdates(ctx, r.catalog.Reader, commands, l.last)
	if isMove && !isOutdated || err != nil {
		return was, err
	}
	derive := r.deriver.Load()
	isKnown := derive != nil
	for i := 0; i < len(sources) && isKnown; i++ {
		var now *catalog.Correction
		header, err := r.header(ctx, sources[i].Located)
		if err == nil {
			now, isKnown, err = (*derive)(ctx, l.first, sources[i], header)
		}
		if now != nil || err != nil {
			return now, err
		}
	}
	if i := slices.IndexFunc(sources, func(in catalog.Shown) bool { return !in.Whose.Stray }); isMove && was != nil && i >= 0 {
		shown, err := r.values(ctx, sources[i].Located)
		if err != nil {
			return nil, err
		}
		return moveTo(was.To, shown.PatientAttributes)
	}
	if isMove || !isKnown && !isOutdated {
		return was, nil
	}
	return nil, nil
}

// resentNow returns the correction that a resend has made, if the study shows one of the resent instances.
func (r *reading) resentNow(ctx context.Context, made *catalog.CorrectionRecord, was *catalog.Correction) (*catalog.Correction, error) {
	answer, err := catalog.CorrectionsSharing(ctx, r.catalog.Reader, made.ID[:sharedIDBytes])
	if answer = slices.DeleteFunc(answer, func(c *catalog.CorrectionRecord) bool { return c.Kind != catalog.ServeVersion }); len(answer) == 0 {
		return was, err // a ring that was refilled has no choices between versions
	}
	for _, c := range answer {
		in, err := r.catalog.Shown(ctx, c.Version)
		if err == nil {
			in, err = r.catalog.ServedAs(ctx, in.SOPInstanceUID)
		}
		if err != nil && !status.IsNotFound(err) {
			return nil, err
		}
		if !c.Undone() && in.StudyInstanceUID == r.study && (made.Series == "" || made.Series == in.Instance.SeriesInstanceUID) {
			return &made.Correction, nil
		}
	}
	return nil, err
}

// undecided returns c without the attributes that a person has set. c may be nil. Its edits for single
// objects stay, because the catalog applies those of people last.
func (r *reading) undecided(ctx context.Context, c *catalog.Correction) (*catalog.Correction, error) {
	if c == nil || c.Kind == catalog.MoveStudy {
		return c, nil
	}
	set, err := dicom.Decode(c.Attributes, dicom.ExplicitVRLittleEndian, dicom.Limits{})
	if err != nil {
		return nil, err
	}
	set.Elements = slices.DeleteFunc(set.Elements, func(el dicom.Element) bool {
		isDecided, failed := catalog.HasDecided(ctx, r.catalog.Reader, r.study, c.Series, []dicom.Tag{el.Tag})
		err = cmp.Or(err, failed)
		return isDecided && el.Tag != dicom.SpecificCharacterSet && el.Tag != dicom.EditsTag
	})
	rest := *c
	if err == nil {
		rest.Attributes, err = set.Encode(nil, dicom.ExplicitVRLittleEndian)
	}
	return &rest, err
}

// moveTo returns a move to a patient, who gets a description.
func moveTo(to catalog.PatientKey, description []byte) (*catalog.Correction, error) {
	set, err := dicom.Decode(description, dicom.ExplicitVRLittleEndian, dicom.Limits{})
	if err != nil {
		return nil, err
	}
	set.SetStrings(dicom.PatientID, to.ID)
	if set.Remove(dicom.IssuerOfPatientID); to.Issuer != "" {
		set.SetStrings(dicom.IssuerOfPatientID, to.Issuer)
	}
	description, err = set.Encode(nil, dicom.ExplicitVRLittleEndian)
	return &catalog.Correction{Kind: catalog.MoveStudy, To: to, PatientAttributes: description}, err
}

// replace makes now unless that is nil, and then ends the last correction of a lineage. It returns
// errChanged if somebody else has decided since l was read.
func (r *reading) replace(ctx context.Context, l lineage, now *catalog.Correction) error {
	if now == nil {
		return r.propose(ctx, l.last, catalog.UndoCorrection{ID: l.last.ID, Why: lapsedWhy})
	}
	d := Decision{Correction: *now}
	if d.Study = r.study; d.Kind == catalog.MoveStudy {
		err := mover{r.Service}.requireSamePerson(ctx, &d)
		if errors.Is(err, status.ErrConflict) && !l.last.Undone() { // the study stays, with the shown description
			if now, err = moveTo(l.last.To, now.PatientAttributes); err == nil {
				d.Correction = *now
			}
		}
		if err != nil {
			return err
		}
	}
	// The ID is chosen before the check. Two callers that pass the check therefore have the same ID.
	related, err := catalog.CorrectionsSharing(ctx, r.catalog.Reader, l.last.ID[:sharedIDBytes])
	if err = cmp.Or(err, r.requireUnchanged(ctx, l)); err != nil {
		return err
	}
	d.ID, d.Study, d.Why = related[len(related)-1].ID, r.study, l.last.Why
	binary.BigEndian.PutUint16(d.ID[sharedIDBytes:], binary.BigEndian.Uint16(d.ID[sharedIDBytes:])+1)
	if err := r.propose(ctx, l.last, catalog.Correct{Correction: d.Correction}); err != nil {
		if _, absent := r.catalog.Correction(ctx, d.ID); absent == nil {
			return errChanged
		}
		return err
	} else if l.last.Undone() {
		return nil
	}
	return r.replace(ctx, l, nil)
}

// requireUnchanged returns errChanged if a lineage has changed.
func (r *reading) requireUnchanged(ctx context.Context, l lineage) error {
	list, err := lineagesOf(ctx, r.catalog.Reader, r.study)
	if err != nil || slices.ContainsFunc(list, func(now lineage) bool { return now.last.ID == l.last.ID && now.last.Undone() == l.last.Undone() }) {
		return err
	}
	return errChanged
}

// propose proposes a command about an automatic correction, and records that in the audit log.
func (r *reading) propose(ctx context.Context, about *catalog.CorrectionRecord, command catalog.Command) (err error) {
	c, err := r.cfg.Guard.Begin(r.cfg.Ring.AsSystem(), access.Curate)
	c.Study, c.Outcome = r.study, about.Kind.String()
	r.noteCorrection(ctx, &c, &about.Correction)
	defer func() { c.End(ctx, err) }()
	if err != nil {
		return err
	}
	soon, cancel := context.WithTimeout(ctx, backfillPatience)
	defer cancel()
	return r.decide(soon, c.Who, command)
}
