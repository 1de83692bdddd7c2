package curate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/parse"
	"osteon/dicomsvc/status"
	"osteon/dicomsvc/transform"
	"osteon/raft/catalog"
)

// A Decision asks for a correction. The service fills in omitted fields that it can look up.
type Decision struct {
	catalog.Correction
	// Values are attributes by keyword, in UTF-8: what a correction sets, or what is said of a new patient. An empty value empties one.
	Values map[string]string
	// New allows a patient or study to move to that is not there yet.
	New bool
	// Instance narrows a MoveSeries or a CorrectSeries to the image with this SOP Instance UID.
	Instance string
	// Alike makes a MoveStudy also move the other studies under its ID that have the same description, as
	// far as the principal may curate them. They are undone together.
	Alike bool

	others []string // those studies

	// The answer to a Resend makes the corrections in with too, and may move the study.
	with     []catalog.Correction
	move     *Decision
	warnings []string
	isPlain  bool // the person and the pixel description stay the same, and the instances agree
}

// Correct applies a correction throughout the ring and returns once the local catalog has it. The
// principal needs access.Curate. Errors: ErrDenied, ErrNotFound, ErrMalformed for invalid values,
// ErrConflict if another decision contradicts it, and those of the ring.
func (s *Service) Correct(ctx context.Context, p catalog.Principal, d Decision) (record *catalog.CorrectionRecord, err error) {
	record, _, err = s.ApplyCorrection(ctx, p, d)
	return record, err
}

// ApplyCorrection is Correct that also names the patients whom the correction affected.
func (s *Service) ApplyCorrection(ctx context.Context, p catalog.Principal, d Decision) (record *catalog.CorrectionRecord, effect CorrectionEffect, err error) {
	c, err := s.cfg.Guard.Begin(p, access.Curate)
	c.Study, c.Outcome = d.Study, d.Kind.String()
	s.noteCorrection(ctx, &c, &d.Correction)
	defer func() { c.End(ctx, err) }()
	if err != nil {
		return nil, effect, err
	}
	if effect, err = s.prepareCorrection(ctx, c.Who, &d); err != nil {
		return nil, effect, err
	}
	if d.Image {
		err = imageMover{s}.moveCopy(ctx, c.Who, d.Correction)
	} else {
		err = mover{s}.decide(ctx, &c, &d)
	}
	if err == nil {
		err = askAboutReferrers(ctx, &s.cfg, effect)
	}
	if err != nil {
		return nil, effect, err
	}
	describer{service: s}.updateNow(ctx, d.Study)
	record, err = s.catalog.Correction(ctx, d.ID)
	return record, effect, err
}

// prepareCorrection catches up with the ring, completes d and gives it an ID.
func (s *Service) prepareCorrection(ctx context.Context, who catalog.Principal, d *Decision) (CorrectionEffect, error) {
	if err := s.cfg.Ring.PrepareDecision(ctx, who, d.Study); err != nil {
		return CorrectionEffect{}, err
	}
	if err := s.fetchCorrected(ctx, who, &d.Correction); err != nil {
		return CorrectionEffect{}, err
	}
	if err := s.requireCorrection(ctx, s.cfg.Finder.Reach(who, access.Curate), &d.Correction); err != nil {
		return CorrectionEffect{}, err
	}
	if err := cmp.Or(s.guardErasures(ctx, &d.Correction), s.screenPatients(ctx, &d.Correction)); err != nil {
		return CorrectionEffect{}, err
	}
	if err := s.complete(ctx, d); err != nil {
		return CorrectionEffect{}, err
	}
	clear(d.ID[:])
	if _, err := io.ReadFull(s.cfg.Rand, d.ID[:sharedIDBytes]); err != nil {
		return CorrectionEffect{}, err
	}
	if err := (mover{s}).addAlike(ctx, who, d); err != nil {
		return CorrectionEffect{}, err
	}
	if d.move != nil {
		d.move.warnings = d.warnings
		return s.prepareCorrection(ctx, who, d.move)
	}
	effect, err := s.correctionEffect(ctx, d)
	if err == nil {
		effect.Consequences, err = s.consequences(ctx, d, effect)
	}
	if err == nil {
		err = findReferrers(ctx, &s.cfg, who, d, &effect)
	}
	if err == nil {
		err = s.countUncopied(ctx, who, d.Kind, &effect)
	}
	return effect, err
}

// UndoCorrection ends the correction of that number. Errors are those of Correct, with ErrConflict if
// the undo would change nothing.
func (s *Service) UndoCorrection(ctx context.Context, p catalog.Principal, number uint64, why string) (record *catalog.CorrectionRecord, err error) {
	c, err := s.cfg.Guard.Begin(p, access.Curate)
	c.Outcome = "undo"
	defer func() { c.End(ctx, err) }()
	if err != nil {
		return nil, err
	}
	if err := s.cfg.Ring.PrepareDecision(ctx, c.Who, ""); err != nil {
		return nil, err
	}
	made, err := numbered(number, catalog.CorrectionsIn(ctx, s.catalog.Reader, onlyNumber(number)))
	if err != nil {
		return nil, err
	}
	c.Study = made.Study
	together, err := mover{s}.madeWith(ctx, made)
	if len(together) > 1 && err == nil {
		err = mover{s}.checkServed(c.Who, together)
	}
	var undo []catalog.Command
	for i := 0; i < len(together) && err == nil; i++ {
		s.noteCorrection(ctx, &c, &together[i].Correction)
		err, undo = s.checkUndo(ctx, c.Who, &together[i].Correction), append(undo, catalog.UndoCorrection{ID: together[i].ID, Why: why})
	}
	if err == nil {
		err = refuseIdleUndo(ctx, s, together, nil)
	}
	if err != nil {
		return nil, err
	}
	for part := range slices.Chunk(append(undo, undoNotes(s.catalog, made)...), decidedAtOnce) {
		if err := s.decide(ctx, c.Who, part...); err != nil {
			return nil, err
		}
	}
	describer{service: s}.updateNow(ctx, made.Study)
	s.undone.call(ctx, made)
	return s.catalog.Correction(ctx, made.ID)
}

// AfterUndo sets a function that UndoCorrection and UndoSelected call with the survivor of an undone
// merge, and with the patient of an undone correction. The change feed tells only of their studies.
// f may also get a patient whose undo was refused.
func (s *Service) AfterUndo(f func(context.Context, catalog.PatientKey)) { s.undone.Store(&f) }

// checkUndo returns access.ErrBeyondLimit or status.ErrConflict if p may not undo a correction now.
func (s *Service) checkUndo(ctx context.Context, p catalog.Principal, c *catalog.Correction) error {
	reach := s.cfg.Finder.Reach(p, access.Curate)
	if err := s.requireCorrection(ctx, reach, c); err != nil {
		return err
	}
	return cmp.Or(s.requireUncopied(ctx, p, reach, c.Patient), s.guardErasures(ctx, c))
}

// Corrections returns all corrections in the order in which they were decided, undone ones included. ErrDenied without access.Curate.
func (s *Service) Corrections(ctx context.Context, p catalog.Principal) ([]*catalog.CorrectionRecord, error) {
	return s.History(ctx, p, Selection{})
}

// decide proposes a decision of a person and returns once it is applied here. Only the first command
// may be one that the catalog can refuse.
func (s *Service) decide(ctx context.Context, who catalog.Principal, commands ...catalog.Command) error {
	results, index, err := s.catalog.Do(ctx, who, commands...)
	if err != nil {
		return err
	}
	if err := s.catalog.WaitApplied(ctx, index); err != nil {
		return err
	}
	return decisionError(results[0].Err())
}

func decisionError(err error) error {
	switch {
	case errors.Is(err, catalog.ErrNotFound):
		return fmt.Errorf("%w: %w", status.ErrNotFound, err)
	case errors.Is(err, catalog.ErrRaced), errors.Is(err, catalog.ErrInvalid):
		return fmt.Errorf("%w: %w", status.ErrConflict, err)
	}
	return err
}

// complete fills in what a decision leaves to the archive.
func (s *Service) complete(ctx context.Context, d *Decision) (err error) {
	if (d.Kind == catalog.CorrectPatient || d.Kind == catalog.MergePatient) && catalog.PlaceholderID(d.Patient.ID) {
		return fmt.Errorf("%w: studies without a Patient ID, or with a placeholder for one, belong to different people; give each study its patient with osteon study move", status.ErrMalformed)
	}
	d.To = catalog.PatientKey{ID: parse.Trim(d.To.ID), Issuer: parse.Trim(d.To.Issuer)}
	if d.Values, err = cleanValues(d.Values, s.cfg.Now()); err != nil {
		return err
	}
	if d.Image = false; d.Instance != "" && d.Kind != catalog.CorrectSeries {
		if err := (imageMover{s}).complete(ctx, d); err != nil {
			return err
		}
	}
	switch d.Kind {
	case catalog.CorrectPatient:
		d.PatientAttributes, err = valuesOf(catalog.LevelPatient, d.Values)
	case catalog.CorrectStudy:
		d.Attributes, err = valuesOf(catalog.LevelStudy, d.Values)
	case catalog.CorrectSeries:
		d.Attributes, err = seriesValues(ctx, s, d)
	case catalog.MergePatient:
		var from []byte
		if _, from, err = s.catalog.Patient(ctx, d.Patient); err == nil {
			err = s.describePatient(ctx, d, from)
		}
	case catalog.MoveStudy:
		var own []byte
		if own, err = (mover{s}).ownDescription(ctx, d); err == nil {
			err = s.describePatient(ctx, d, own)
		}
	case catalog.MoveSeries:
		err = s.describeStudy(ctx, d)
	}
	return decisionError(err)
}

// describePatient fills in the attributes of the patient To: what is known of him, or for a new one from with the values given.
func (s *Service) describePatient(ctx context.Context, d *Decision, from []byte) error {
	if d.To.ID == "" {
		return fmt.Errorf("%w: a patient needs an ID", status.ErrMalformed)
	}
	if want := transform.WrongValue(dicom.LO, d.To.ID); want != "" || strings.Contains(d.To.ID, `\`) {
		return fmt.Errorf("%w: PatientID: enter %s", status.ErrMalformed, cmp.Or(want, "one value, without a backslash"))
	}
	if want := transform.WrongValue(dicom.LO, d.To.Issuer); want != "" || strings.Contains(d.To.Issuer, `\`) {
		return fmt.Errorf("%w: IssuerOfPatientID: enter %s", status.ErrMalformed, cmp.Or(want, "one value, without a backslash"))
	}
	if len(d.PatientAttributes) > 0 {
		return nil
	}
	if now, err := s.catalog.Survivor(ctx, d.To); err == nil && now != d.To && (!d.New || from == nil && len(d.Values) == 0) {
		return fmt.Errorf("%w: the target ID was merged into another patient; choose that patient, or undo the merge first", status.ErrNotFound)
	}
	_, known, err := s.catalog.Patient(ctx, d.To)
	if err == nil || status.IsNotFound(err) && (!d.New || d.Kind != catalog.MergePatient && len(d.Values) == 0) {
		known, err = s.acceptedPatient(ctx, d.To)
	}
	switch {
	case err == nil && d.New && d.Kind == catalog.MergePatient:
		return fmt.Errorf("%w: the receiving ID is not new: a patient has it already; leave out --new if both are the same person", status.ErrConflict)
	case err == nil && len(d.Values) > 0:
		return fmt.Errorf("%w: the target patient already exists; leave out the attributes, and change them separately with osteon patient correct", status.ErrConflict)
	case err == nil:
		d.PatientAttributes = known
		return nil
	case !status.IsNotFound(err):
		return err
	case !d.New:
		return fmt.Errorf("%w: no patient has the target ID; check the ID, or add --new to create the patient", status.ErrNotFound)
	case from == nil && d.Values["PatientName"] == "":
		return fmt.Errorf("%w: a new patient needs a PatientName", status.ErrMalformed)
	}
	set, err := dicom.Decode(from, dicom.ExplicitVRLittleEndian, dicom.Limits{})
	if err != nil {
		return err
	}
	for _, tag := range []dicom.Tag{dicom.PatientID, dicom.IssuerOfPatientID} {
		set.Remove(tag)
	}
	if err := setValues(set, catalog.LevelPatient, d.Values); err != nil {
		return err
	}
	d.PatientAttributes, err = set.Encode(nil, dicom.ExplicitVRLittleEndian)
	return err
}

// describeStudy fills in what is said of the study ToUID when that is new: what is said of the one that is moved, unless another patient is
// named.
func (s *Service) describeStudy(ctx context.Context, d *Decision) error {
	if d.ToUID != "" {
		to, err := s.catalog.Study(ctx, d.ToUID)
		if err == nil && to.Instances > 0 {
			return nil
		}
		if err != nil && !status.IsNotFound(err) {
			return err
		}
	}
	if !d.New {
		return fmt.Errorf("%w: no study has the target UID; check the UID, or add --new to create the study", status.ErrNotFound)
	}
	if d.ToUID != "" && !dicom.ValidUID(d.ToUID) {
		return fmt.Errorf("%w: StudyInstanceUID of the new study: give a valid UID, or leave it out to generate one", status.ErrMalformed)
	}
	from, err := s.catalog.Study(ctx, d.Study)
	if err != nil {
		return err
	}
	if d.ToUID == "" {
		if d.ToUID, err = dicom.NewUID(s.cfg.Rand); err != nil {
			return err
		}
	}
	if d.Attributes, err = movedValues(ctx, s, d, from); err != nil {
		return err
	}
	if d.To.ID != "" && d.To != from.PatientKey { // the number stands for the first patient's exam
		set, err := dicom.Decode(d.Attributes, dicom.ExplicitVRLittleEndian, dicom.Limits{})
		if err != nil {
			return err
		}
		set.SetStrings(dicom.AccessionNumber)
		if d.Attributes, err = set.Encode(nil, dicom.ExplicitVRLittleEndian); err != nil {
			return err
		}
	}
	if d.To.ID != "" {
		return s.describePatient(ctx, d, nil)
	}
	d.To, d.PatientAttributes = from.PatientKey, from.PatientAttributes
	return nil
}

// Patient returns a patient's number of studies and stored attributes, in Explicit VR Little
// Endian. The principal needs access.Curate for all those studies. Errors: ErrDenied, ErrNotFound.
func (s *Service) Patient(ctx context.Context, p catalog.Principal, key catalog.PatientKey) (studies int, attributes []byte, err error) {
	if err := s.cfg.Guard.Authorize(ctx, p, access.Curate); err != nil {
		return 0, nil, err
	}
	studies, attributes, err = s.catalog.Patient(ctx, key)
	if reach := s.cfg.Finder.Reach(p, access.Curate); err == nil && !reach.All() {
		var beyond int
		if studies, beyond, err = s.countStudies(ctx, reach, key); err != nil || studies == 0 {
			return 0, nil, cmp.Or(err, status.ErrNotFound)
		}
		if beyond > 0 { // the attributes are merged from all the patient's studies
			return 0, nil, access.ErrBeyondLimit
		}
	}
	return studies, attributes, decisionError(err)
}
