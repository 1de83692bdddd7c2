package scp

import (
	"context"

	"osteon/dicomsvc"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/internal/handover"
)

// This file answers another ring that copies studies from this one.

// hiddenPerAnswer keeps the UIDs in one answer to about 16 KiB.
const hiddenPerAnswer = 250

// describeRing answers the question about handover.WholeRing.
func (s *Server) describeRing(ctx context.Context, c *caller, yield func(*dicom.Dataset, uint16) error) dimse.Result {
	standing := s.cfg.Archive.Ring().Standing()
	d, err := dicomsvc.GiverOf(s.cfg.Archive).Whole(ctx, c.principal)
	if err != nil {
		return failure(err)
	}
	for rest, more := d.HiddenStudies, true; more; more = len(rest) > 0 {
		n := min(len(rest), hiddenPerAnswer)
		d.HiddenStudies, rest = rest[:n], rest[n:]
		answer := dicom.ItemWith(dicom.QueryRetrieveLevel, "STUDY", dicom.StudyInstanceUID, handover.WholeRing)
		if err := d.Into(answer); err != nil {
			return failure(err)
		}
		if yield(answer, dimse.StatusPending) != nil {
			return dimse.Result{Status: dimse.StatusCancel}
		}
	}
	return s.complete(standing)
}

// addDossier completes the answer about a study.
func (s *Server) addDossier(ctx context.Context, c *caller, study string, answer *dicom.Dataset) error {
	d, err := dicomsvc.GiverOf(s.cfg.Archive).Dossier(ctx, c.principal, study)
	if err != nil {
		return err
	}
	return d.Into(answer)
}
