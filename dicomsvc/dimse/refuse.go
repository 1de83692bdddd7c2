package dimse

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"

	"osteon/dicomsvc/dul"
	"osteon/dicomsvc/refusal"
)

// What is refused here or fails is noted for this node's admin: the code that the peer was sent, the standard's
// words for it, why, and what to do.

// peer is who is at the other end, as far as it is known.
type peer struct{ host, calling, called string }

var panicAdvice = Advice{"an internal error in Osteon: the node's log has the details", "send the log to Osteon's maintainers; an object that causes this three times is refused from then on"}

func (p peer) event(what, code, words string, advice Advice) refusal.Event {
	return refusal.Event{What: what, Calling: p.calling, Called: p.called, From: p.host, Code: code, Words: words, Why: advice.Why, Do: advice.Do}
}

func (p peer) noteRejection(s *Server, rej *dul.Rejection, advice Advice) {
	if advice.Why == "" {
		advice.Why = rej.Words()
	}
	if advice.Do == "" {
		advice.Do = "try again later"
		if !rej.Transient() {
			advice.Do = "correct the titles at the peer, or register the AE with osteon ae add"
		}
	}
	s.cfg.Refusals.Note(p.event("association", rej.Code(), rej.Words(), advice))
}

// noteDropped notes a connection that ended before an association. One that the peer just closes is a health
// check of some kind and no refusal.
func (p peer) noteDropped(s *Server, conn net.Conn, err error) {
	var abort *dul.AbortError
	secured, overTLS := conn.(*tls.Conn)
	switch {
	case overTLS && !secured.ConnectionState().HandshakeComplete && !errors.Is(err, dul.ErrARTIM) && !errors.Is(err, io.ErrUnexpectedEOF) && !errors.As(err, &abort):
		s.cfg.Refusals.Note(p.event("TLS", "", "the TLS handshake failed", tlsAdvice(err)))
	case errors.Is(err, dul.ErrARTIM):
		s.cfg.Refusals.Note(p.event("association", "", "closed when the ARTIM timer expired",
			Advice{"no complete association request came within 30 s", "check that the caller speaks DICOM, and that no firewall drops its connections"}))
	case errors.As(err, &abort) && !abort.Remote && abort.Cause != nil && !errors.Is(err, dul.ErrClosed):
		s.cfg.Refusals.Note(p.event("association", abort.Code(), abort.Words(),
			Advice{"the caller did not send an association request: " + abort.Cause.Error(), "check that the caller uses the right port: this one expects DICOM without TLS"}))
	}
}

// tlsAdvice explains a handshake that failed.
func tlsAdvice(err error) Advice {
	var plain tls.RecordHeaderError
	var told tls.AlertError
	var operation *net.OpError
	why := err
	for next := errors.Unwrap(why); next != nil; next = errors.Unwrap(why) {
		why = next
	}
	switch {
	case errors.As(err, &plain):
		return Advice{"the caller did not use TLS", "turn TLS on at the peer, or point it at the port for plain DICOM"}
	case errors.As(err, &told), errors.As(err, &operation) && operation.Op == "remote error":
		return Advice{"the peer refused: " + why.Error(), "configure the peer to trust this node's certificate, and see its log"}
	}
	return Advice{why.Error(), "configure the peer for TLS 1.3, or 1.2 with ECDHE and AES-GCM; record its certificate with osteon ae set --certificate or its CA with osteon ca add; old machines need dimse.tls.legacy"}
}

func (s *Server) noteEvicted(host string) {
	s.cfg.Refusals.Note(peer{host: host}.event("connection", "", "closed without an answer",
		Advice{"the caller sent no association request while other connections were waiting", "find the program at that address that keeps idle connections open"}))
}

func (s *Server) noteHeldBack(host string) {
	s.cfg.Refusals.Note(peer{host: host}.event("connection", "", "closed without an answer",
		Advice{fmt.Sprintf("this address opens too many unsuccessful connections each second (the limit is %d)", s.cfg.MaxFruitless),
			"identify the caller; if it is legitimate, register it with osteon ae add"}))
}

// noteBroken notes an association that did not end with a release.
func (s *Session) noteBroken(err error) {
	var abort *dul.AbortError
	code, words, advice := "", "connection lost", Advice{"the connection was lost during the association", "check the peer and the network"}
	switch {
	case errors.Is(err, ErrPanic):
		code, words, advice = "0/0", (&dul.AbortError{}).Words(), panicAdvice
	case s.draining.Load() && errors.Is(err, dul.ErrClosed):
		code, words = "0/0", (&dul.AbortError{}).Words()
		advice = Advice{"this node is shutting down", "use another node of the ring"}
	case errors.As(err, &abort):
		code, words, advice = abort.Code(), abort.Words(), abortAdvice(abort)
	case errors.Is(err, ErrCommand), errors.Is(err, errMisuse):
		code, words = "0/0", (&dul.AbortError{}).Words()
		advice = Advice{"the peer sent a malformed or unexpected command", "report this to the vendor of the peer's software"}
	}
	s.server.cfg.Refusals.Note(s.peer.event("association", code, words, advice))
}

func abortAdvice(abort *dul.AbortError) Advice {
	switch {
	case abort.Remote:
		return Advice{"the peer aborted", "see the peer's log"}
	case errors.Is(abort.Cause, dul.ErrIdle):
		return Advice{"the association was idle for too long", "configure the peer to release idle associations"}
	case errors.Is(abort.Cause, dul.ErrStalled):
		return Advice{"the peer transferred less than 1 KiB/s during a PDU", "check whether the peer hangs or the network is overloaded"}
	case abort.Cause == nil || errors.Is(abort.Cause, dul.ErrClosed):
		return Advice{"this node aborted the association", "see the node's log"}
	}
	return Advice{"the peer broke the protocol: " + abort.Cause.Error(), "report this to the vendor of the peer's software"}
}

// note notes an operation that was refused or failed.
func (s *Session) note(what string, status uint16, comment string, advice Advice) {
	if IsPending(status) || status == StatusCancel || IsSuccess(status) && advice.Why == "" {
		return
	}
	meaning, remedy := Meaning(status)
	if advice.Why == "" {
		advice.Why = first(comment, meaning)
	}
	if advice.Do == "" {
		advice.Do = remedy
	}
	s.server.cfg.Refusals.Note(s.peer.event(what, fmt.Sprintf("%04X", status), meaning, advice))
}

func operationName(field uint16) string {
	switch field &^ responseBit {
	case CStoreRQ:
		return "C-STORE"
	case CFindRQ:
		return "C-FIND"
	case CMoveRQ:
		return "C-MOVE"
	case CGetRQ:
		return "C-GET"
	case CEchoRQ:
		return "C-ECHO"
	case NEventRQ:
		return "N-EVENT-REPORT"
	case NGetRQ:
		return "N-GET"
	case NSetRQ:
		return "N-SET"
	case NActionRQ:
		return "N-ACTION"
	case NCreateRQ:
		return "N-CREATE"
	case NDeleteRQ:
		return "N-DELETE"
	}
	return "unknown command"
}

// meanings are the standard's words for a status (PS3.7 Annex C, PS3.4 §B.2.3 and §C.4) and what helps.
var meanings = map[uint16][2]string{
	StatusProcessingFailure:  {"processing failure", "see the node's log"},
	StatusDuplicateInstance:  {"duplicate SOP instance", "see the node's log"},
	StatusNoSuchInstance:     {"no such SOP instance", "search first to see what is stored"},
	StatusInvalidInstance:    {"invalid SOP instance", "correct the SOP Instance UID at the sender: digits and dots, at most 64 characters"},
	StatusInvalidArgument:    {"invalid argument value", "correct the data set at the sender"},
	StatusClassNotSupported:  {"SOP class not supported", "use a SOP class of the conformance statement, in a presentation context of its own"},
	StatusNotAuthorized:      {"refused: not authorized", "allow the service for this AE: osteon ae set with --allow and all its services"},
	StatusDuplicateInvoke:    {"duplicate invocation", "report this to the peer's vendor: concurrent operations need different message IDs"},
	StatusUnrecognized:       {"unrecognized operation", "report this to the vendor of the peer's software"},
	StatusResourceLimitation: {"resource limitation", "configure the peer to run fewer operations at once, or to open another association"},
	StatusOutOfResources:     {"refused: out of resources", "try again later or at another node; osteon status shows the cause"},
	StatusNoMatches:          {"refused: out of resources, unable to calculate number of matches", "try again later or at another node"},
	StatusSubOperations:      {"refused: out of resources, unable to perform sub-operations", "check that the destination accepts the objects; the node's log says why each failed"},
	StatusUnknownDestination: {"refused: move destination unknown", "register the destination with its address: osteon ae add TITLE --address HOST:PORT"},
	StatusMismatch:           {"data set or identifier does not match SOP class", "correct the offending element at the sender"},
	StatusCoerced:            {"warning: sub-operations complete, one or more failures", "see the failed instances in the response, and the node's log"},
}

// Meaning returns the standard's words for a status of failure and what to do about it.
func Meaning(status uint16) (words, remedy string) {
	if m, ok := meanings[status]; ok {
		return m[0], m[1]
	}
	switch status >> 12 {
	case 0xA:
		return "failure", "see the node's log"
	case 0xC:
		return "error: cannot understand", "check the object at the sender; it cannot be read as it is"
	}
	return "failure", "see the node's log"
}
