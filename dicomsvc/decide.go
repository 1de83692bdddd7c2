package dicomsvc

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math/big"
	"slices"
	"strings"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/parse"
	"osteon/raft/catalog"
)

// Decision asks for a correction. What it leaves out and the archive knows is filled in.
type Decision struct {
	catalog.Correction
	// Values are attributes by keyword, in UTF-8: what a correction sets, or what is said of a new patient. An empty value empties one.
	Values map[string]string
	// New allows a patient or study to move to that is not there yet.
	New bool
}

// Correct puts a correction into force at every node; it has been applied here when Correct returns. The principal needs ActionAdmin. Errors:
// ErrDenied, ErrNotFound, ErrMalformed for values that cannot be, ErrConflict when another decision stands in its way, and those of the ring.
func (a *Archive) Correct(ctx context.Context, p Principal, d Decision) (record *catalog.CorrectionRecord, err error) {
	record, _, err = ApplyCorrection(ctx, a, p, d)
	return record, err
}

// ApplyCorrection is Archive.Correct that also names the patients whom the correction affected.
func ApplyCorrection(ctx context.Context, a *Archive, p Principal, d Decision) (record *catalog.CorrectionRecord, effect CorrectionEffect, err error) {
	c := access{act: ActionAdmin, study: d.Study, outcome: d.Kind.String(), began: a.cfg.Now()}
	defer func() { a.record(ctx, &c, err) }()
	if c.who, err = a.permit(p, ActionAdmin); err != nil {
		return nil, effect, err
	}
	if effect, err = prepareCorrection(ctx, a, c.who, &d); err != nil {
		return nil, effect, err
	}
	if err := a.decide(ctx, c.who, catalog.Correct{Correction: d.Correction}); err != nil {
		return nil, effect, err
	}
	record, err = a.catalog.Correction(ctx, d.ID)
	return record, effect, err
}

// prepareCorrection catches up with the ring, completes d and gives it an ID.
func prepareCorrection(ctx context.Context, a *Archive, who Principal, d *Decision) (CorrectionEffect, error) {
	if err := a.informed(ctx, who, d.Study); err != nil {
		return CorrectionEffect{}, err
	}
	if err := a.complete(ctx, d); err != nil {
		return CorrectionEffect{}, err
	}
	if _, err := io.ReadFull(a.cfg.Rand, d.ID[:]); err != nil {
		return CorrectionEffect{}, err
	}
	return correctionEffect(ctx, a, d)
}

// UndoCorrection ends the correction of that number. Errors are those of Correct.
func (a *Archive) UndoCorrection(ctx context.Context, p Principal, number uint64, why string) (record *catalog.CorrectionRecord, err error) {
	c := access{act: ActionAdmin, outcome: "undo", began: a.cfg.Now()}
	defer func() { a.record(ctx, &c, err) }()
	if c.who, err = a.permit(p, ActionAdmin); err != nil {
		return nil, err
	}
	if err := a.informed(ctx, c.who, ""); err != nil {
		return nil, err
	}
	list, err := a.catalog.Corrections(ctx)
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(list, func(r *catalog.CorrectionRecord) bool { return r.Number == number })
	if i < 0 {
		return nil, fmt.Errorf("correction %d: %w", number, ErrNotFound)
	}
	c.study = list[i].Study
	if err := a.decide(ctx, c.who, catalog.UndoCorrection{ID: list[i].ID, Why: why}); err != nil {
		return nil, err
	}
	return a.catalog.Correction(ctx, list[i].ID)
}

// Corrections returns all corrections in the order in which they were decided, undone ones included. ErrDenied without ActionAdmin.
func (a *Archive) Corrections(ctx context.Context, p Principal) ([]*catalog.CorrectionRecord, error) {
	if err := a.Authorize(ctx, p, ActionAdmin); err != nil {
		return nil, err
	}
	_ = a.fresh(ctx) // without a quorum what is known here has to do
	return a.catalog.Corrections(ctx)
}

// decide proposes a decision of a person and returns once it is applied here.
func (a *Archive) decide(ctx context.Context, who Principal, command catalog.Command) error {
	results, index, err := a.catalog.Do(ctx, who, command)
	if err != nil {
		return err
	}
	if err := a.catalog.WaitApplied(ctx, index); err != nil {
		return err
	}
	return decisionError(results[0].Err())
}

func decisionError(err error) error {
	switch {
	case errors.Is(err, catalog.ErrNotFound):
		return fmt.Errorf("%w: %w", ErrNotFound, err)
	case errors.Is(err, catalog.ErrRaced), errors.Is(err, catalog.ErrInvalid):
		return fmt.Errorf("%w: %w", ErrConflict, err)
	}
	return err
}

// complete fills in what a decision leaves to the archive.
func (a *Archive) complete(ctx context.Context, d *Decision) (err error) {
	if (d.Kind == catalog.CorrectPatient || d.Kind == catalog.MergePatient) && d.Patient.ID == "" {
		return fmt.Errorf("%w: studies without a Patient ID belong to different people; give each study its patient with osteon study move", ErrMalformed)
	}
	d.To = catalog.PatientKey{ID: parse.Trim(d.To.ID), Issuer: parse.Trim(d.To.Issuer)}
	if d.Values, err = cleanValues(d.Values, a.cfg.Now()); err != nil {
		return err
	}
	switch d.Kind {
	case catalog.CorrectPatient:
		d.PatientAttributes, err = valuesOf(catalog.LevelPatient, d.Values)
	case catalog.CorrectStudy:
		d.Attributes, err = valuesOf(catalog.LevelStudy, d.Values)
	case catalog.CorrectSeries:
		d.Attributes, err = valuesOf(catalog.LevelSeries, d.Values)
	case catalog.MergePatient:
		var from []byte
		if _, from, err = a.catalog.Patient(ctx, d.Patient); err == nil {
			err = a.describePatient(ctx, d, from)
		}
	case catalog.MoveStudy:
		err = a.describePatient(ctx, d, nil)
	case catalog.MoveSeries:
		err = a.describeStudy(ctx, d)
	}
	return decisionError(err)
}

// describePatient fills in the attributes of the patient To: what is known of him, or for a new one from with the values given.
func (a *Archive) describePatient(ctx context.Context, d *Decision, from []byte) error {
	if d.To.ID == "" {
		return fmt.Errorf("%w: a patient needs an ID", ErrMalformed)
	}
	if want := wrongValue(dicom.LO, d.To.ID); want != "" || strings.Contains(d.To.ID, `\`) {
		return fmt.Errorf("%w: PatientID: want %s", ErrMalformed, cmp.Or(want, "one value, without a backslash"))
	}
	if want := wrongValue(dicom.LO, d.To.Issuer); want != "" || strings.Contains(d.To.Issuer, `\`) {
		return fmt.Errorf("%w: IssuerOfPatientID: want %s", ErrMalformed, cmp.Or(want, "one value, without a backslash"))
	}
	if len(d.PatientAttributes) > 0 {
		return nil
	}
	_, known, err := a.catalog.Patient(ctx, d.To)
	switch {
	case err == nil && d.New && d.Kind == catalog.MergePatient:
		return fmt.Errorf("%w: the receiving ID is not new: a patient has it already; leave out --new if both are the same person", ErrConflict)
	case err == nil && len(d.Values) > 0:
		return fmt.Errorf("%w: the other patient is there already; correct what is known of him by itself", ErrConflict)
	case err == nil:
		d.PatientAttributes = known
		return nil
	case !isNotFound(err):
		return err
	case !d.New:
		return fmt.Errorf("%w: nobody has the other patient ID; say that the patient is new if that is meant", ErrNotFound)
	case from == nil && d.Values["PatientName"] == "":
		return fmt.Errorf("%w: a new patient needs a PatientName", ErrMalformed)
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
func (a *Archive) describeStudy(ctx context.Context, d *Decision) error {
	if d.ToUID != "" {
		to, err := a.catalog.Study(ctx, d.ToUID)
		if err == nil && to.Instances > 0 {
			return nil
		}
		if err != nil && !isNotFound(err) {
			return err
		}
	}
	if !d.New {
		return fmt.Errorf("%w: there is no study of the other UID; say that the study is new if that is meant", ErrNotFound)
	}
	if d.ToUID != "" && !dicom.ValidUID(d.ToUID) {
		return fmt.Errorf("%w: StudyInstanceUID of the new study: want a UID, or none to have one made", ErrMalformed)
	}
	from, err := a.catalog.Study(ctx, d.Study)
	if err != nil {
		return err
	}
	if d.ToUID == "" {
		if d.ToUID, err = a.newUID(); err != nil {
			return err
		}
	}
	d.Attributes = from.StudyAttributes
	if d.To.ID != "" {
		return a.describePatient(ctx, d, nil)
	}
	d.To, d.PatientAttributes = from.PatientKey, from.PatientAttributes
	return nil
}

// newUID draws a UID (PS3.5 §B.2).
func (a *Archive) newUID() (string, error) {
	var b [16]byte
	if _, err := io.ReadFull(a.cfg.Rand, b[:]); err != nil {
		return "", err
	}
	b[6], b[8] = b[6]&0x0F|0x40, b[8]&0x3F|0x80 // a random UUID
	return "2.25." + new(big.Int).SetBytes(b[:]).String(), nil
}

// Patient returns how many studies a patient has, and the attributes that their objects give him, in Explicit VR Little Endian. Errors:
// ErrDenied without ActionAdmin, ErrNotFound.
func (a *Archive) Patient(ctx context.Context, p Principal, key catalog.PatientKey) (studies int, attributes []byte, err error) {
	if err := a.Authorize(ctx, p, ActionAdmin); err != nil {
		return 0, nil, err
	}
	studies, attributes, err = a.catalog.Patient(ctx, key)
	return studies, attributes, decisionError(err)
}
