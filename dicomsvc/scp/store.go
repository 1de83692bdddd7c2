package scp

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/dicom"
	"osteon/dicomsvc/dimse"
	"osteon/dicomsvc/dul"
	"osteon/dicomsvc/ingest"
	"osteon/dicomsvc/internal/voucher"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/status"
)

// Echo answers C-ECHO (PS3.7 §9.1.5).
func (s *Server) Echo(ctx context.Context, r *dimse.EchoRequest) uint16 {
	if r != nil && r.Session != nil {
		s.cfg.Archive.Guard().Audit(ctx, access.Record{Who: callerOf(r.Session).principal, Action: access.Observe, Operation: "C-ECHO"}, nil)
	}
	return dimse.StatusSuccess
}

// Store answers C-STORE (PS3.4 §B.2): success follows the archive's durable acknowledgement. Statuses: those
// of dicomsvc.DIMSEStatus, B000 for a version that is kept but not served, and 0122 for a SOP class that is
// not stored.
func (s *Server) Store(ctx context.Context, r *dimse.StoreRequest) dimse.StoreResponse {
	if !isStorage(r.SOPClass) {
		return dimse.StoreResponse{Status: dimse.StatusClassNotSupported, ErrorComment: "this SOP class is not stored",
			OffendingElements: []dicom.Tag{affectedClass}}
	}
	from := callerOf(r.Session)
	var moveID uint16
	if strings.EqualFold(r.MoveOriginator, s.cfg.AETitle) {
		moveID = r.MoveOriginatorMessageID
	}
	result, err := s.cfg.Archive.Put(ctx, ingest.PutRequest{
		Principal: from.principal, SOPClassUID: r.SOPClass, SOPInstanceUID: r.SOPInstance,
		TransferSyntaxUID: r.Syntax, Body: r.Data, CallingAE: from.title, Issuer: cmp.Or(from.issuer, s.cfg.Issuer), Vouched: from.vouches,
		MoveID: moveID, LastStudy: *cmp.Or(from.lastStudy.Load(), new("")),
	})
	if err != nil {
		s.cfg.Log.Warn("object refused", "session", r.Session.ID, "err", err)
		return refused(r, result, err)
	}
	from.lastStudy.Store(new(result.StudyInstanceUID))
	response := dimse.StoreResponse{Status: dimse.StatusSuccess}
	if result.Outcome.Warns() || result.Comment == voucher.KeptApart {
		response.Status, response.ErrorComment = dimse.StatusCoerced, printable(result.Comment)
	}
	return response
}

// agreeOnVouchers accepts the offer of a rescue that reads a backup of this ring, or of its former ring.
func (s *Server) agreeOnVouchers(r *dul.Request, answer *dul.Acceptance) bool {
	named := func(e dul.ExtendedNegotiation) bool { return e.SOPClass == voucher.Class }
	i := slices.IndexFunc(r.User.Extended, named)
	if i < 0 || r.CallingAE != voucher.Title || !s.cfg.Archive.TakesVouchers(r.User.Extended[i].Info) {
		return false
	}
	answer.Extended = append(slices.DeleteFunc(answer.Extended, named), dul.ExtendedNegotiation{SOPClass: voucher.Class, Info: []byte(voucher.Accepted)})
	return true
}

// refused names the element at fault where one is.
func refused(r *dimse.StoreRequest, result ingest.PutResult, err error) dimse.StoreResponse {
	response := dimse.StoreResponse{Status: status.DIMSE(err), ErrorComment: comment(err),
		Advice: dimse.Advice{Do: status.Remedy(err)}}
	var attribute *dicom.AttributeError
	var parse *dicom.ParseError
	var rule ingest.RuleRefusal
	switch {
	case errors.As(err, &rule):
		response.ErrorComment, response.Advice.Do = printable(rule.Error()), "if the archive should keep such objects, remove the rule with osteon rule remove"
	case errors.Is(err, status.ErrMismatch) && result.SOPInstanceUID != r.SOPInstance:
		response.OffendingElements = []dicom.Tag{dicom.SOPInstanceUID}
		response.ErrorComment = "SOP Instance UID differs from the command's"
	case errors.Is(err, status.ErrMismatch):
		response.OffendingElements = []dicom.Tag{dicom.SOPClassUID}
		response.ErrorComment = "SOP Class UID differs from the command's"
	case errors.As(err, &attribute):
		response.OffendingElements = []dicom.Tag{attribute.Tag}
	case errors.As(err, &parse) && parse.Tag != 0:
		response.OffendingElements = []dicom.Tag{parse.Tag}
	}
	response.Advice.Why = why(err, response.ErrorComment)
	return response
}

// why is the reason for this node's admin: the comment, without the offset, which would make each a reason of
// its own.
func why(err error, comment string) string {
	if element, what := status.Fault(err); element != "" {
		return status.Kind(err) + ": " + element + ": " + what
	}
	return comment
}

// Notify answers the N- services (PS3.7 §10.1).
func (s *Server) Notify(ctx context.Context, r *dimse.NRequest) dimse.NResponse {
	if serve := normalized[r.Context.AbstractSyntax]; serve != nil {
		c := callerOf(r.Session)
		r.Dataset = c.withCharset(r.Dataset)
		response := serve(s, ctx, r)
		if response.Dataset != nil && c.charset != "" {
			out := response.Dataset.Clone()
			out.ToUTF8()
			response.Dataset = c.inCharset(out, c.charset)
		}
		return response
	}
	return dimse.NResponse{Status: dimse.StatusClassNotSupported, ErrorComment: "this N- service is not offered"}
}

// normalized are the SOP classes of which N- services are served, by the abstract syntax of their presentation context.
var normalized = map[string]func(*Server, context.Context, *dimse.NRequest) dimse.NResponse{
	dimse.StorageCommitmentClass:        (*Server).commitment,
	dimse.ModalityPerformedStep:         (*Server).performedStep,
	dimse.ModalityPerformedStepRetrieve: (*Server).performedStep,
	dimse.UnifiedStepPush:               (*Server).workitem,
	dimse.UnifiedStepPull:               (*Server).workitem,
	dimse.UnifiedStepWatch:              (*Server).workitem,
}

// affectedClass is (0000,0002), Affected SOP Class UID, of a command (PS3.7 §E.1).
const affectedClass dicom.Tag = 0x0000_0002

// kinds are the errors whose own words a peer is told; what they wrap may speak of this node's inside.
var kinds = []error{
	status.ErrBrokeOff, ingest.ErrFetchEnded, ingest.ErrFetchRuns, query.ErrTooBroad,
	status.ErrPoison, status.ErrRejected, status.ErrFull, status.ErrDraining, status.ErrAlone, status.ErrResources, status.ErrUnavailable, status.ErrMismatch,
	status.ErrNonPatient, status.ErrUnsupported, status.ErrDenied, status.ErrNotFound, status.ErrLimit, status.ErrConflict,
	status.ErrCorrupt, status.ErrDuplicate, status.ErrFinal, status.ErrMalformed,
}

// comment turns an error into an Error Comment.
func comment(err error) string {
	var identifier *identifierError
	var attribute *dicom.AttributeError
	var parse *dicom.ParseError
	switch {
	case errors.As(err, &identifier):
		return printable(identifier.text)
	case errors.As(err, &attribute):
		return printable(attribute.Error())
	case errors.As(err, &parse):
		return printable(fmt.Sprintf("%v %s at offset %d", parse.Tag, parse.What, parse.Offset))
	}
	for _, kind := range kinds {
		if errors.Is(err, kind) {
			return printable(kind.Error())
		}
	}
	return "processing failure; tell the administrator of this archive"
}

// printable fits text into an Error Comment.
func printable(text string) string {
	text = strings.Map(func(r rune) rune {
		if r < ' ' || r > '~' || r == '\\' {
			return ' '
		}
		return r
	}, text)
	return text[:min(len(text), commentMax)]
}
