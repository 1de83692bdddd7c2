package scp

import (
	"context"
	"slices"

	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/workflow"
)

// The actions of Unified Procedure Steps (PS3.4 Tables CC.2.1-1, CC.2.2-1 and CC.2.3-1).
const (
	actionChangeState   = 1
	actionRequestCancel = 2
	actionSubscribe     = 3
	actionUnsubscribe   = 4
	actionSuspend       = 5
)

// statusNoEvents is what a subscription is answered: events are sent over UPS-RS alone.
const statusNoEvents = 0xC315

// workitem answers the N- services of Unified Procedure Steps (PS3.4 §CC.2): each operation on the presentation context of a
// SOP class that has it. The instances are all of UPS Push, whatever the context. Statuses: 0000, B304, B306; those of
// dicomsvc.WorkitemStatus; 0106 and 0120 with the element at fault; 0111; 0124; 0213 for want of resources.
func (s *Server) workitem(ctx context.Context, r *dimse.NRequest) dimse.NResponse {
	push, pull, watch := dimse.UnifiedStepPush, dimse.UnifiedStepPull, dimse.UnifiedStepWatch
	from, a, class := callerOf(r.Session), s.cfg.Archive, r.Context.AbstractSyntax
	who, set := from.principal, r.Dataset
	if set == nil {
		set = new(dicom.Dataset)
	}
	response := dimse.NResponse{SOPInstance: r.SOPInstance}
	var remark workflow.WorkitemStatus
	var err error
	switch is := func(field, action uint16, classes ...string) bool {
		return r.Field == field && r.ActionType == action && slices.Contains(classes, class)
	}; {
	case is(dimse.NCreateRQ, 0, push):
		response.SOPInstance, err = a.CreateWorkitem(ctx, who, r.SOPInstance, set)
	case is(dimse.NSetRQ, 0, pull):
		err = a.UpdateWorkitem(ctx, who, r.SOPInstance, set.String(dicom.TransactionUID), set)
	case is(dimse.NGetRQ, 0, push, pull, watch):
		var found *dicom.Dataset
		if found, err = a.Workitem(ctx, who, r.SOPInstance); err == nil {
			response.Dataset = chosen(found, r.AttributeIDs)
		}
	case is(dimse.NActionRQ, actionChangeState, pull):
		remark, err = a.ChangeWorkitemState(ctx, who, r.SOPInstance, set.String(dicom.TransactionUID), set.String(dicom.ProcedureStepState))
	case is(dimse.NActionRQ, actionRequestCancel, push, watch):
		remark, err = a.CancelWorkitem(ctx, who, r.SOPInstance, from.title, set)
	case is(dimse.NActionRQ, actionSubscribe, watch):
		return dimse.NResponse{Status: statusNoEvents, ErrorComment: "events are available only over UPS-RS"}
	case is(dimse.NActionRQ, actionUnsubscribe, watch):
		err = a.UnsubscribeWorkitems(ctx, who, set.String(dicom.ReceivingAE), r.SOPInstance)
	case is(dimse.NActionRQ, actionSuspend, watch):
		err = a.SuspendWorkitems(ctx, who, set.String(dicom.ReceivingAE))
	case r.Field == dimse.NActionRQ:
		return dimse.NResponse{Status: dimse.StatusNoSuchAction, ErrorComment: "the SOP class does not have this action"}
	default:
		return dimse.NResponse{Status: dimse.StatusUnrecognized, ErrorComment: "the SOP class does not have this operation"}
	}
	if err != nil {
		s.cfg.Log.Warn("workitem refused", "session", r.Session.ID, "err", err)
		return refusedN(err)
	}
	response.Status = uint16(remark)
	return response
}
