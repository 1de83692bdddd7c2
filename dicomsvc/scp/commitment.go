package scp

import (
	"context"
	"errors"
	"slices"

	"osteon/dicomsvc/commitment"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/dul"
	"osteon/dicomsvc/status"
)

// commitment answers a Storage Commitment request (N-ACTION, PS3.4 §J.3.2) once it is as safe as an instance that was
// acknowledged. The result follows as an N-EVENT-REPORT: here if the association is still open, and either
// serves nothing else or the AE has no address; else on one that the ring opens.
// Statuses: 0112, 0115, 0123, 0124 and 0213 of PS3.7 Annex C.
func (s *Server) commitment(ctx context.Context, r *dimse.NRequest) dimse.NResponse {
	refuse := func(status uint16, comment string, tags ...dicom.Tag) dimse.NResponse {
		return dimse.NResponse{Status: status, ErrorComment: comment, OffendingElements: tags}
	}
	switch {
	case r.Field == dimse.NEventRQ:
		return s.commitmentReport(ctx, r)
	case r.Field != dimse.NActionRQ:
		return refuse(dimse.StatusUnrecognized, "Storage Commitment must be requested with N-ACTION")
	case r.SOPInstance != dimse.StorageCommitmentModel:
		return refuse(dimse.StatusNoSuchInstance, "not the Storage Commitment Push Model instance")
	case r.ActionType != dimse.CommitmentRequestAction:
		return refuse(dimse.StatusNoSuchAction, "the Action Type ID must be 1")
	}
	asked, err := dimse.ParseCommitmentRequest(r.Dataset)
	if err != nil {
		return refuse(dimse.StatusInvalidArgument, printable(err.Error()), dicom.TransactionUID, dicom.ReferencedSOPSequence)
	}
	from := callerOf(r.Session)
	answered, err := s.cfg.Archive.Commitment().Accept(ctx, commitment.Request{
		Principal: from.principal, CallingAE: from.title, CalledAE: r.Session.Request().CalledAE, CommitmentRequest: *asked,
	})
	switch {
	case errors.Is(err, status.ErrDenied):
		return refuse(dimse.StatusNotAuthorized, comment(err))
	case errors.Is(err, status.ErrLimit):
		return refuse(dimse.StatusResourceLimitation, "too many instances in one request; split it")
	case err != nil:
		s.cfg.Log.Warn("commitment request refused", "session", r.Session.ID, "err", err)
		response := refuse(dimse.StatusResourceLimitation, comment(err))
		response.Advice = dimse.Advice{Why: comment(err), Do: status.Remedy(err)}
		return response
	}
	return dimse.NResponse{Sent: func() {
		if onlyCommitment(r.Session.Contexts()) || !s.cfg.Archive.Commitment().CanCall(from.title) {
			answered(r.Session.ReportCommitment)
		} else {
			answered(nil)
		}
	}}
}

// onlyCommitment reports whether an association is for Storage Commitment alone: a peer that also stores on it may not look for
// a request of ours among its responses.
func onlyCommitment(contexts []dul.Context) bool {
	return !slices.ContainsFunc(contexts, func(c dul.Context) bool {
		return c.AbstractSyntax != dimse.StorageCommitmentClass && c.AbstractSyntax != dimse.VerificationClass
	})
}

// commitmentReport takes the report of an AE that the ring has asked to take charge of instances (N-EVENT-REPORT, PS3.4 §J.3.3).
func (s *Server) commitmentReport(ctx context.Context, r *dimse.NRequest) dimse.NResponse {
	result, err := dimse.ParseCommitmentResult(r.Dataset)
	if err != nil {
		return dimse.NResponse{Status: dimse.StatusInvalidArgument, ErrorComment: printable(err.Error())}
	}
	err = s.cfg.Archive.Deliverer().TakeCommitment(ctx, callerOf(r.Session).title, result)
	if errors.Is(err, status.ErrDenied) {
		s.cfg.Log.Warn("commitment report refused", "session", r.Session.ID, "err", err)
		return dimse.NResponse{Status: dimse.StatusNotAuthorized, ErrorComment: comment(err), Advice: dimse.Advice{
			Why: comment(err), Do: "if this is the AE that was asked, configure it to call with its registered title",
		}}
	}
	if err != nil {
		s.cfg.Log.Warn("commitment report not recorded, the AE has to send it again", "session", r.Session.ID, "err", err)
		return dimse.NResponse{Status: dimse.StatusProcessingFailure, ErrorComment: comment(err)}
	}
	return dimse.NResponse{}
}
