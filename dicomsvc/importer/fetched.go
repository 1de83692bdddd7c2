package importer

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"time"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/exchange"
	"osteon/dicomsvc/ingest"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// An Identity is a patient's ID, name, birth date and sex.
type Identity struct {
	catalog.PatientKey
	catalog.Traits
}

// A Choice says under which patient the files of another archive's study are stored.
type Choice struct {
	// Listed is the person under whom that archive lists the study.
	Listed Identity `json:"listed"`
	// As is written into the files. They keep their own traits if it has none.
	As Identity `json:"as"`
}

// choose returns the identity that a file gets. It refuses the file of another person, which the
// change would disguise.
func (c Choice) choose(rule catalog.Rule, named Identity) (Identity, error) {
	isRenumbered := c.As.ID != "" && rule.Same(named.Traits, c.Listed.Traits) && named.BirthDate == c.Listed.BirthDate
	if rule.Conflict(named.Traits, c.Listed.Traits) || named.ID != c.Listed.ID && !isRenumbered {
		return named, exchange.ErrOtherPatient
	}
	return Identity{c.As.PatientKey, cmp.Or(c.As.Traits, named.Traits)}, nil
}

// PutAs stores a data set under the chosen patient. If it names that patient otherwise, PutAs changes
// the header as an import does. Errors: exchange.ErrOtherPatient, and those of Config.Put.
func (s *Service) PutAs(ctx context.Context, req ingest.PutRequest, c Choice) (ingest.PutResult, error) {
	o := new(object)
	defer o.close()
	req, err := s.rewrite(o, req, s.cfg.Now(), func(named Identity) (Identity, error) {
		return c.choose(catalog.RuleOf(s.cfg.Catalog), named)
	})
	if err != nil {
		return ingest.PutResult{}, err
	}
	return s.cfg.Put(ctx, req)
}

// rewrite gives a request the patient whom choose returns. The new body reads from o.
func (s *Service) rewrite(o *object, req ingest.PutRequest, at time.Time,
	choose func(named Identity) (Identity, error)) (none ingest.PutRequest, err error) {
	o.data = o.newSpool(&s.cfg, req.Body)
	scanner := dicom.NewScanner(o.data.reader(), req.TransferSyntaxUID, dicom.LeanLimits)
	if o.header, err = scanner.Header(); err != nil {
		if o.data.err != nil && o.data.err != io.EOF {
			return none, o.data.err
		}
		return none, fmt.Errorf("%w: %w", status.ErrMalformed, err)
	}
	o.syntax, o.pixelsAt = scanner.TransferSyntax(), scanner.Offset()
	dicom.NameCharset(o.header, s.cfg.Guard.Directory().Sender(req.Principal).CharacterSet)

	to, err := choose(identityOf(o.header, req.Issuer))
	if err != nil {
		return none, err
	}
	r := &run{Service: s}
	if req.Body, err = r.coerce(o, to.target(), at); err != nil {
		return none, fmt.Errorf("change the patient: %w", err)
	}
	req.Issuer, req.TransferSyntaxUID = to.Issuer, o.syntax
	return req, nil
}

func (id Identity) target() *Target {
	patient := dicom.ItemWith(dicom.PatientID, id.ID, dicom.PatientName, id.Name,
		dicom.PatientBirthDate, id.BirthDate, dicom.PatientSex, id.Sex)
	if id.Issuer != "" {
		patient.SetStrings(dicom.IssuerOfPatientID, id.Issuer)
	}
	return &Target{Subject: subjectOf(patient), key: id.PatientKey, patient: patient}
}
