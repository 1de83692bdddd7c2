package scp

import (
	"context"
	"errors"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/status"
	"osteon/dicomsvc/workflow"
)

// errorFinal is the Error ID that comes with status 0110H for a performed procedure step that may no longer be updated
// (PS3.4 Table F.7.2-2).
const errorFinal = 0xA710

// performedStep answers the services of Modality Performed Procedure Steps: N-CREATE and N-SET (PS3.4 §F.7), N-GET (§F.8).
// Success means that the message is as durable as a stored instance. Statuses: 0000; 0106 and 0120 with the element at
// fault; 0110 with Error ID A710 for a step that is final; 0111; 0112; 0124; 0213 for want of resources.
func (s *Server) performedStep(ctx context.Context, r *dimse.NRequest) dimse.NResponse {
	who, a := callerOf(r.Session).principal, s.cfg.Archive
	set := r.Dataset
	if set == nil {
		set = new(dicom.Dataset)
	}
	response := dimse.NResponse{SOPInstance: r.SOPInstance}
	var err error
	switch retrieve := r.Context.AbstractSyntax == dimse.ModalityPerformedStepRetrieve; {
	case r.Field == dimse.NCreateRQ && !retrieve:
		if response.SOPInstance == "" {
			if response.SOPInstance, err = a.NewUID(); err != nil {
				break
			}
		}
		if !dicom.UsableUID(response.SOPInstance) {
			return dimse.NResponse{Status: dimse.StatusInvalidInstance, ErrorComment: "the SOP Instance UID is not a UID"}
		}
		err = a.CreatePerformed(ctx, who, response.SOPInstance, set)
	case r.Field == dimse.NSetRQ && !retrieve:
		err = a.SetPerformed(ctx, who, r.SOPInstance, set)
	case r.Field == dimse.NGetRQ && retrieve:
		var step *workflow.PerformedStep
		if step, err = a.Performed(ctx, who, r.SOPInstance); err == nil {
			response.Dataset = chosen(step.Attributes, r.AttributeIDs)
		}
	default:
		return dimse.NResponse{Status: dimse.StatusUnrecognized, ErrorComment: "the SOP class does not have this operation"}
	}
	if err != nil {
		s.cfg.Log.Warn("performed procedure step refused", "session", r.Session.ID, "err", err)
		return refusedN(err)
	}
	return response
}

// chosen returns the attributes asked for, all where none are named (PS3.7 §10.1.2).
func chosen(set *dicom.Dataset, tags []dicom.Tag) *dicom.Dataset {
	if len(tags) == 0 {
		return set
	}
	out := new(dicom.Dataset)
	for _, tag := range append(tags, dicom.SpecificCharacterSet) {
		if el := set.Get(tag); el != nil {
			out.Set(*el)
		}
	}
	return out
}

// refusedN is the response of an N- service that was not done (PS3.7 Annex C).
func refusedN(err error) dimse.NResponse {
	response := dimse.NResponse{Status: status.DIMSE(err), ErrorComment: comment(err), Advice: dimse.Advice{Do: status.Remedy(err)}}
	var fault *workflow.AttributeFault
	var workitem workflow.WorkitemStatus
	switch {
	case errors.As(err, &workitem):
		response.Status, response.ErrorComment = uint16(workitem), printable(workitem.Error())
	case errors.As(err, &fault):
		response.Status, response.ErrorComment = dimse.StatusAttributeValue, printable(fault.Error())
		if fault.Missing {
			response.Status = dimse.StatusMissingAttribute
		}
		response.OffendingElements = []dicom.Tag{fault.Tag}
	case errors.Is(err, status.ErrFinal):
		response.ErrorID = errorFinal
	case response.Status == status.OutOfResources:
		response.Status = dimse.StatusResourceLimitation
	case response.Status == status.CannotUnderstand:
		response.Status = dimse.StatusProcessingFailure
	}
	return response
}
