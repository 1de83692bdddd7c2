package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"osteon/dicomsvc/backlog"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/ingest"
	"osteon/dicomsvc/status"
	"osteon/dicomsvc/wrap"
	"osteon/raft/catalog"
)

// An object is a DICOM file whose header has been read.
type object struct {
	header *dicom.Dataset
	syntax string
	// data is the data set, and the header ends in it at pixelsAt.
	data     *spool
	pixelsAt int64
	spools   []*spool
}

// newSpool returns a spool that is closed with the object.
func (o *object) newSpool(cfg *Config, source io.Reader) *spool {
	s := &spool{cfg: cfg, source: source}
	o.spools = append(o.spools, s)
	return s
}

func (o *object) close() {
	for _, s := range o.spools {
		s.close()
	}
}

// dicom imports a DICOM file. Only its header is held; the pixels flow through.
func (r *run) dicom(ctx context.Context, u upload, result *Result) error {
	_, syntax, body, err := dicom.ReadPart10(u.rest(0))
	if err != nil {
		return damaged(err)
	}
	o := &object{syntax: syntax}
	defer o.close()
	o.data = o.newSpool(&r.cfg, body)
	o.data.onFault = r.noteFault
	scanner := dicom.NewScanner(o.data.reader(), syntax, dicom.LeanLimits)
	o.header, err = scanner.Header()
	if r.preview && o.data.err == io.EOF && u.size+u.passed < u.Size {
		if err != nil {
			o.header = scanner.Partial()
		}
		if err = nil; !o.header.Has(dicom.SeriesInstanceUID) {
			return errPartial
		}
	}
	if err != nil {
		return damaged(err)
	}
	o.pixelsAt = scanner.Offset()
	result.describe(o.header)
	if r.subjectsOnly {
		return r.inspect(ctx, patientOf(o.header), result)
	}
	if r.isOutside && isRejectionNote(o.header) {
		result.Outcome, result.Reason = Skipped, foreignNote
		return nil
	}
	if dicom.NonPatient(o.header.String(dicom.SOPClassUID)) {
		result.Outcome, result.Reason = Skipped, status.ErrNonPatient.Error()
		return nil
	}
	facts, err := dicom.ExtractFacts(o.header)
	if err != nil {
		return damaged(err)
	}
	if r.studies != nil && !r.studies[result.Study] {
		result.Outcome, result.Reason = Skipped, LeftWaiting
		return nil
	}
	held, err := r.lookUp(ctx, facts.StudyInstanceUID, facts.SOPInstanceUID)
	if err != nil {
		return err
	}
	if r.target != nil {
		result.Warning, err = r.checkPatient(ctx, o.header, held)
	} else {
		err = r.checkOutsideID(ctx, patientOf(o.header), held, result)
	}
	if err != nil {
		return err
	}
	if !r.preview && r.isOwnCopy(ctx, o, held) {
		result.Outcome = Duplicate
		return nil
	}
	filing, err := r.precedentFor(ctx, o.header, held)
	switch {
	case err != nil:
		return fmt.Errorf("compare with the stored study: %w", err)
	case r.preview && filing != nil && filing.as != nil: // somebody has decided that the study is this person's
		result.Outcome = held.outcome()
		return nil
	case r.preview:
		result.Outcome = held.outcome()
		return r.warnOfTakenUID(ctx, held, patientOf(o.header).ID, result)
	case filing != nil:
	case r.target != nil:
		t := r.target.filing(catalog.RuleOf(r.cfg.Catalog), result.traits())
		filing = &precedent{issuer: t.key.Issuer, as: t, at: r.cfg.Now()}
	default:
		filing = &precedent{issuer: r.cfg.Issuer}
	}
	put := ingest.PutRequest{TransferSyntaxUID: syntax, Body: o.data.rest(0), Issuer: filing.issuer, ClaimedUID: facts.SOPInstanceUID}
	if filing.as != nil {
		if put.Body, err = r.coerce(o, filing.as, filing.at); err != nil {
			return fmt.Errorf("change the patient: %w", err)
		}
		put.TransferSyntaxUID = o.syntax
	}
	return r.put(ctx, put, result)
}

func damaged(err error) error {
	return fmt.Errorf("the DICOM file is damaged or incomplete (%w); get a new copy", err)
}

// document wraps a document as a DICOM object and stores it.
func (r *run) document(ctx context.Context, u upload, result *Result) error {
	if r.target == nil {
		return fmt.Errorf("%w; name one, and import the file again", wrap.ErrTarget)
	}
	if err := u.whole(); err != nil {
		return err
	}
	select {
	case r.wrapping <- struct{}{}:
		defer func() { <-r.wrapping }()
	case <-ctx.Done():
		return ctx.Err()
	}
	t := r.target.filing(catalog.RuleOf(r.cfg.Catalog), catalog.Traits{})
	target := wrap.Target{Patient: t.patient, Study: t.study, Order: t.order, Date: r.cfg.Now()}
	if t.study != nil { // a corrected birth date beside the images' name would describe nobody
		target.Patient = dicom.ItemWith(dicom.PatientID, t.key.ID, dicom.IssuerOfPatientID, t.key.Issuer)
	}
	o, err := wrap.New(target, u.Name, u.spool, u.size)
	if err != nil {
		return err
	}
	result.describe(o.Header)
	return storePages(o, result, func(page *wrap.Object, result *Result) error {
		return r.storePage(ctx, page, result)
	})
}

func (r *run) put(ctx context.Context, req ingest.PutRequest, result *Result) error {
	req.Principal = r.who
	if r.check != nil {
		req.Body = Checked(req.Body, r.check)
	}
	stored, err := r.cfg.Put(ctx, req)
	if err != nil && r.check != nil {
		err = cmp.Or(r.check(), err) // ingest takes a failed read for a damaged file
	}
	switch {
	case errors.Is(err, status.ErrMalformed):
		return fmt.Errorf("%w; the file may be damaged, so get a new copy", err)
	case err != nil:
		return err
	case stored.Outcome.Warns():
		result.Outcome, result.Reason = Kept, stored.Comment
	case stored.Outcome == ingest.OutcomeIdentical:
		result.Outcome = Duplicate
	default:
		result.Outcome = Stored
	}
	return nil
}

// holding is what the archive has of an object. A field is nil if it has nothing.
type holding struct {
	study    *catalog.Study
	instance *catalog.Instance // the served version
	versions []catalog.Located // the served one first
}

func (h holding) outcome() Outcome {
	if h.instance != nil {
		return Duplicate
	}
	return Fresh
}

func (r *run) lookUp(ctx context.Context, study, instance string) (h holding, err error) {
	reader, done, err := r.cfg.Backlog.ReaderOf(ctx, backlog.Subject{Studies: []string{study}, Instances: []string{instance}, Outline: true})
	if err != nil {
		return h, err
	}
	defer done()
	switch found, err := reader.Study(ctx, study); {
	case err == nil && found.Instances > 0:
		h.study = found
	case err != nil && !status.IsNotFound(err):
		return h, err
	}
	versions, err := reader.Locate(ctx, instance)
	if err != nil && !status.IsNotFound(err) {
		return h, err
	}
	for i := range versions {
		if versions[i].Served {
			h.instance, h.versions = &versions[i].Instance, slices.Insert(h.versions, 0, versions[i])
		} else if versions[i].State != catalog.VersionLimbo {
			h.versions = append(h.versions, versions[i])
		}
	}
	return h, nil
}
