package scp

import (
	"context"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dimse"
)

// worklists are the SOP classes whose C-FIND asks for planned work.
var worklists = []string{dimse.ModalityWorklistFind, dimse.UnifiedStepPull, dimse.UnifiedStepWatch, dimse.UnifiedStepQuery}

// findWork answers a C-FIND of the Modality Worklist (PS3.4 §K.4.1) or of Unified Procedure Steps (§CC.2.8): one pending response for each step
// that matches, with the attributes asked for; a sequence asked for without keys, or with an empty item, comes whole. Statuses: FF00; 0000; A900 with
// the element at fault; A700; 0124; C000; FE00 after a C-CANCEL.
func (s *Server) findWork(ctx context.Context, c *caller, r *dimse.FindRequest, yield func(*dicom.Dataset, uint16) error) dimse.Result {
	id, err := tidied(r.Identifier)
	if err != nil {
		return failure(err)
	}
	id = c.withCharset(id)
	keys, err := keysOf(id)
	if err != nil {
		return failure(err)
	}
	how, err := c.agreed[r.SOPClass].matching(id)
	if err != nil {
		return failure(err)
	}
	find := s.cfg.Archive.Workitems
	if r.SOPClass == dimse.ModalityWorklistFind {
		find = s.cfg.Archive.Worklist
	}
	standing := s.cfg.Archive.Ring().Standing()
	for item, err := range find(ctx, c.principal, keys, how) {
		if err != nil {
			if ctx.Err() == nil {
				s.cfg.Log.Warn("worklist query failed", "session", r.Session.ID, "err", err)
			}
			return failure(err)
		}
		out := new(dicom.Dataset)
		out.Set(dicom.Element{Tag: dicom.SpecificCharacterSet, VR: dicom.CS, Value: []byte("ISO_IR 192")})
		fill(out, id, item)
		if issuer := item.String(dicom.IssuerOfPatientID); issuer != "" && id.Get(dicom.PatientID) != nil {
			out.SetStrings(dicom.IssuerOfPatientID, issuer) // also unasked, because the ID alone names nobody
		}
		if err := yield(c.inCharset(out, id.Charset()), dimse.StatusPending); err != nil {
			return dimse.Result{Status: dimse.StatusCancel}
		}
	}
	return s.complete(standing)
}
