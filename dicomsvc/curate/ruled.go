package curate

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"slices"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// A Ruled is a correction that a rule for a device asks for.
type Ruled struct {
	// Correction is a MoveStudy with the study's new description, a CorrectStudy or a CorrectSeries.
	catalog.Correction
	// Rule is the rule's name, and Stamp tells it from earlier rules of that name.
	Rule, Stamp string
	// Sender is the device. Only the device that began a study changes the study and its patient.
	Sender string
}

// FirstID returns the ID of the correction that ApplyRuled makes.
func (r Ruled) FirstID() (id [16]byte) {
	sum := sha256.Sum256([]byte(catalog.StableText("%q %q %d %q %q", r.Rule, r.Stamp, r.Kind, r.Study, r.Series)))
	copy(id[:sharedIDBytes], sum[:])
	return id
}

// ApplyRuled makes a correction, unless the rule has made it before. An undo therefore lasts. It
// returns status.ErrConflict or status.ErrMalformed if a person must decide instead.
func ApplyRuled(ctx context.Context, s *Service, r Ruled) (err error) {
	d := &Decision{Correction: r.Correction}
	d.ID, d.Why = r.FirstID(), catalog.RuleReason+r.Rule
	if _, err := s.catalog.Correction(ctx, d.ID); !status.IsNotFound(err) {
		return err
	}
	if r.Kind != catalog.CorrectSeries {
		if first, err := catalog.FirstArrival(ctx, s.catalog.Reader, r.Study); first.CallingAE != r.Sender || err != nil {
			return err
		}
	}
	if r.Kind == catalog.MoveStudy {
		if claim, err := s.catalog.Claim(ctx, r.Study); claim.Moved() || err != nil { // a person has decided
			return err
		}
		if err := (mover{s}).requireSamePerson(ctx, d); err != nil {
			return err
		}
	}
	c, err := s.cfg.Guard.Begin(s.cfg.Ring.AsSystem(), access.Curate)
	c.Study, c.Outcome = d.Study, d.Kind.String()
	s.noteCorrection(ctx, &c, &d.Correction)
	defer func() { c.End(ctx, err) }()
	if err = cmp.Or(err, s.guardErasures(ctx, &d.Correction)); err != nil {
		return err
	}
	return mover{s}.decide(ctx, &c, d)
}

// requireSamePerson refuses to move a study to an ID unless all who have that ID are the study's person.
// A study that changes its ID gets the name under which the archive knows that person.
func (m mover) requireSamePerson(ctx context.Context, d *Decision) error {
	if catalog.PlaceholderID(d.To.ID) {
		return fmt.Errorf("%w: the study would have no Patient ID, or a placeholder; give it its patient with osteon study move", status.ErrConflict)
	}
	to, err := m.catalog.Survivor(ctx, d.To)
	if err != nil {
		return err
	} else if !m.catalog.Reached(catalog.EditionRedescribe) { // an older catalog refuses a merged patient
		d.To = to
	}
	if err := m.screenPatients(ctx, &catalog.Correction{To: to}); err != nil {
		return err
	}
	claims, err := m.catalog.Claims(ctx, to)
	var known catalog.Traits
	if err == nil && m.cfg.Identities != nil {
		known, err = m.cfg.Identities.Traits(ctx, to)
	}
	if err != nil {
		return err
	}
	isOwn := func(c catalog.Claim) bool { return c.Doubt.Study == d.Study }
	keepsID := slices.ContainsFunc(claims, isOwn)
	claims = slices.DeleteFunc(claims, isOwn)
	if i := slices.IndexFunc(claims, accepted); i >= 0 {
		known = claims[i].Filed
	} else if known.Name == "" && len(claims) > 0 {
		known = claims[0].Own
	} else if known.Name == "" {
		return nil
	}
	own := catalog.TraitsOf(d.PatientAttributes)
	if !catalog.RuleOf(m.catalog).Same(own, known) {
		return fmt.Errorf("%w: the patient who has that ID may be another person; decide with osteon study move", status.ErrConflict)
	}
	if own == known || known.Name == "" || keepsID {
		return nil
	}
	set, err := dicom.Decode(d.PatientAttributes, dicom.ExplicitVRLittleEndian, dicom.Limits{})
	if err != nil {
		return err
	}
	set.SetStrings(dicom.SpecificCharacterSet, "ISO_IR 192") // as are all attributes in the catalog
	set.SetStrings(dicom.PatientName, known.Name)
	set.SetStrings(dicom.PatientBirthDate, cmp.Or(known.BirthDate, own.BirthDate))
	set.SetStrings(dicom.PatientSex, cmp.Or(known.Sex, own.Sex))
	d.PatientAttributes, err = set.Encode(nil, dicom.ExplicitVRLittleEndian)
	return err
}
