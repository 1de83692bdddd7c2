package ingest

import (
	"bytes"
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"errors"
	"fmt"
	"strings"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/internal/voucher"
	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// This file gives a rescued instance the arrival that it had in its former ring.

// unknownIssuer begins the placeholder of a study that is kept apart.
const unknownIssuer = "UNKNOWN-"

// TakesVouchers reports whether a rescue that makes this offer reads a backup with this ring's MAC key.
func (s *Service) TakesVouchers(offer []byte) bool {
	return s.cfg.Vault != nil && hmac.Equal(offer, voucher.Offer(s.cfg.Vault.MACKey()))
}

// readVoucher returns nil for a request without a voucher.
func (s *Service) readVoucher(req PutRequest) (*voucher.Voucher, error) {
	if !req.Vouched {
		return nil, nil
	}
	if s.cfg.Vault == nil {
		return nil, fmt.Errorf("%w: %w", status.ErrDenied, voucher.ErrInvalid)
	}
	v, err := voucher.Read(req.Body, s.cfg.Vault.MACKey())
	if err != nil {
		return nil, fmt.Errorf("%w: %w", status.ErrDenied, err)
	}
	return v, nil
}

// charsets are tried on an object whose sender is no longer registered as it was.
var charsets = []string{
	"ISO_IR 192", "ISO_IR 100", "ISO_IR 101", "ISO_IR 144", "ISO_IR 148", "ISO_IR 126", "ISO_IR 127", "ISO_IR 138", "ISO_IR 109",
	"ISO_IR 110", "ISO_IR 166", "ISO_IR 203", "ISO_IR 13", "GB18030", `\ISO 2022 IR 87`, `ISO 2022 IR 13\ISO 2022 IR 87`,
	`\ISO 2022 IR 87\ISO 2022 IR 159`, `\ISO 2022 IR 149`, `\ISO 2022 IR 58`,
}

// charsetOf returns the character set for a header that names none. v may be nil.
func (s *Service) charsetOf(header *dicom.Dataset, sender *catalog.AE, v *voucher.Voucher) string {
	if v == nil {
		return sender.CharacterSet
	}
	first, _ := s.cfg.Guard.Directory().Lookup(v.CallingAE)
	registered := cmp.Or(first.CharacterSet, sender.CharacterSet)
	name := header.Get(dicom.PatientName)
	if v.Name == 0 || name == nil {
		return registered
	}
	for _, charset := range append([]string{registered, ""}, charsets...) {
		var trial dicom.Dataset
		dicom.NameCharset(&trial, charset)
		trial.Set(*name)
		if voucher.NameSum(trial.String(dicom.PatientName)) == v.Name {
			return charset
		}
	}
	return registered
}

// beginsStudy reports whether the catalog lacks the study of a rescued instance. The store then waits
// for the catalog, so that no later instance overtakes this one, and redeem can compare the next study.
func (s *Service) beginsStudy(ctx context.Context, in *catalog.Instance) bool {
	_, err := s.cfg.Catalog.Study(ctx, in.StudyInstanceUID)
	return err != nil
}

// redeem gives in the arrival that v describes. named is the issuer that the object itself names. If no
// issuer is recorded and the sender's would join two patients, in is kept apart under a placeholder.
func (s *Service) redeem(ctx context.Context, req PutRequest, v *voucher.Voucher, named string, in *catalog.Instance) (apart bool, _ error) {
	if !bytes.Equal(v.Digest, in.Digest[:]) {
		return false, fmt.Errorf("%w: the voucher is for another object", status.ErrDenied)
	}
	in.ReceivedAt, in.ReceivedBy, in.CallingAE, in.PatientKey.Issuer = v.At, v.Node, v.CallingAE, cmp.Or(named, v.Issuer)
	if !v.IssuerUnknown || named != "" {
		return false, nil
	}
	study, _, err := s.cfg.Catalog.StudyAsStored(ctx, in.StudyInstanceUID)
	if err == nil && study.PatientKey.ID == in.PatientKey.ID && !catalog.RuleOf(s.cfg.Catalog).Conflict(catalog.TraitsOf(study.PatientAttributes), catalog.TraitsOf(in.PatientAttributes)) {
		in.PatientKey = study.PatientKey
		return strings.HasPrefix(in.PatientKey.Issuer, unknownIssuer), nil
	}
	fits := false
	if err == nil || status.IsNotFound(err) {
		in.PatientKey.Issuer = s.sendersIssuer(req, v)
		fits, err = s.fitsPatient(ctx, in)
	}
	if err != nil {
		return false, fmt.Errorf("%w: look the patient up: %w", status.ErrResources, err)
	}
	if fits {
		return false, nil
	}
	in.PatientKey.Issuer = fmt.Sprintf("%s%.4X", unknownIssuer, sha256.Sum256(append(v.Node[:], v.CallingAE...)))
	return true, nil
}

// sendersIssuer returns the issuer that is registered for the first sender, or else for the rescue.
// This node's default counts only for what arrived at its own site.
func (s *Service) sendersIssuer(req PutRequest, v *voucher.Voucher) string {
	first, _ := s.cfg.Guard.Directory().Lookup(v.CallingAE)
	for _, n := range s.cfg.Ring.Nodes() {
		if n.ID == s.cfg.Ring.Self() && n.Site == v.Site {
			return cmp.Or(first.Issuer, req.Issuer)
		}
	}
	return cmp.Or(first.Issuer, s.cfg.Guard.Directory().Sender(req.Principal).Issuer)
}

// fitsPatient reports whether nobody else has the ID of in, or more than the ID connects the two: their
// traits agree, or they came the same way and do not contradict each other.
func (s *Service) fitsPatient(ctx context.Context, in *catalog.Instance) (bool, error) {
	survivor, err1 := s.cfg.Catalog.Survivor(ctx, in.PatientKey)
	claims, err2 := s.cfg.Catalog.Claims(ctx, survivor)
	traits, alone := catalog.TraitsOf(in.PatientAttributes), true
	agree := func(t catalog.Traits) bool {
		return t.BirthDate != "" && traits.BirthDate != "" && catalog.RuleOf(s.cfg.Catalog).Same(traits, t)
	}
	for _, c := range claims {
		if agree(c.Own) || agree(c.Filed) {
			return true, nil
		}
		if c.Named != in.PatientKey && !catalog.RuleOf(s.cfg.Catalog).Conflict(traits, c.Filed) {
			continue
		}
		alone = false
		origins, err := s.cfg.Catalog.Origins(ctx, c.Doubt.Study)
		if err != nil {
			return false, err
		}
		for o := range origins {
			if o.CallingAE == in.CallingAE && o.ReceivedBy == in.ReceivedBy && !catalog.RuleOf(s.cfg.Catalog).Conflict(traits, c.Own) {
				return true, nil
			}
		}
	}
	return alone, errors.Join(err1, err2)
}
