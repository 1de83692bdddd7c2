package status

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"osteon/dicomsvc/dicom"
	"osteon/erasure"
	"osteon/erasure/journal"
)

// Errors that front ends branch on with errors.Is. Their wrapping errors carry a sentence that is safe
// to show to whoever asked.
var (
	ErrNotFound    = errors.New("not found")
	ErrGone        = errors.New("no longer kept")
	ErrDenied      = errors.New("not allowed")
	ErrMismatch    = errors.New("the object does not match the request")
	ErrMalformed   = errors.New("the object cannot be understood")
	ErrUnsupported = errors.New("not supported")
	ErrNonPatient  = errors.New("non-patient objects belong to no study and are not stored")
	ErrResources   = errors.New("out of resources; try again later")
	ErrAlone       = errors.New("no other node can store a second copy; try again later")
	ErrFull        = errors.New("out of storage space")
	ErrDraining    = errors.New("use another node: this one is stopping, draining or a witness")
	ErrCorrupt     = errors.New("the stored object failed its check")
	ErrUnavailable = errors.New("not available now; try again later")
	ErrLimit       = errors.New("a limit is exceeded")
	ErrConflict    = errors.New("in conflict with what is stored")
	ErrDuplicate   = errors.New("the UID is already in use")
	ErrFinal       = errors.New("it may no longer be changed")
	ErrRejected    = errors.New("the instance was rejected and cannot be stored again")
	ErrPoison      = errors.New("this object made the node fail before; it is refused now")
)

// ErrNoStudy is the ErrNotFound of a study. It also answers for a study beyond the caller's limits,
// so that the text does not reveal which studies exist.
var ErrNoStudy = fmt.Errorf("%w: there is no such study", ErrNotFound)

// Status codes of PS3.7 Annex C and PS3.4 §B.2.3, §C.4 that the archive answers with.
const (
	Success          uint16 = 0x0000
	Coerced          uint16 = 0xB000
	OutOfResources   uint16 = 0xA700
	Mismatch         uint16 = 0xA900
	CannotUnderstand uint16 = 0xC000
	Poison           uint16 = 0xC0F0 // of the range for objects that cannot be understood (PS3.4 §B.2.3)
	Rejected         uint16 = 0xC0F1 // of the same range
	NotAuthorized    uint16 = 0x0124
	Processing       uint16 = 0x0110
	NotSupported     uint16 = 0x0122
	Duplicate        uint16 = 0x0111
	NoSuchInstance   uint16 = 0x0112
)

type statuses struct {
	err   error
	dimse uint16
	http  int
	do    string // for this node's admin
}

// statusTable is searched from the top; the first error that matches decides.
var statusTable = []statuses{
	{ErrPoison, Poison, http.StatusConflict, "osteon status lists these objects; keep one for Osteon's maintainers; after a restart the node accepts them again"},
	{ErrRejected, Rejected, http.StatusConflict, "send a corrected object under new UIDs, or end the rejection: osteon study restore"},
	{ErrFull, OutOfResources, http.StatusInsufficientStorage, "free or add space on the node that is full; other nodes take objects meanwhile"},
	{ErrDraining, OutOfResources, http.StatusServiceUnavailable, "use another node of the ring, or retry when this node is back"},
	{ErrAlone, OutOfResources, http.StatusServiceUnavailable, "osteon status says which nodes are down or full: bring one back, or add one; the sender keeps the object meanwhile"},
	{ErrResources, OutOfResources, http.StatusServiceUnavailable, "try again later; osteon status shows which nodes are up and their free space"},
	{ErrUnavailable, OutOfResources, http.StatusServiceUnavailable, "bring back any node that osteon status shows down; during a migration, see osteon migrate status"},
	{ErrMismatch, Mismatch, http.StatusConflict, "the sender must put the same UIDs in the request and in the object"},
	{ErrMalformed, CannotUnderstand, http.StatusConflict, "correct the object at the sender; nothing of it was stored"},
	{ErrNonPatient, NotSupported, http.StatusConflict, "keep such objects on the system that uses them; the conformance statement lists the stored SOP classes"},
	{ErrUnsupported, NotSupported, http.StatusUnsupportedMediaType, "see the conformance statement for the supported options"},
	{ErrDenied, NotAuthorized, http.StatusForbidden, "give the caller a role or a service that allows this"},
	{ErrGone, NoSuchInstance, http.StatusGone, "query the current state, and continue from there"},
	{ErrNotFound, NoSuchInstance, http.StatusNotFound, "search first to see what is stored"},
	{ErrLimit, CannotUnderstand, http.StatusRequestEntityTooLarge, "correct or split the object; the limits are in the conformance statement"},
	{ErrDuplicate, Duplicate, http.StatusConflict, "the sender must generate a new UID for each object"},
	{ErrFinal, Processing, http.StatusConflict, "nothing: completed and discontinued steps stay as they are"},
	{ErrConflict, Processing, http.StatusConflict, "see the node's log"},
	{ErrCorrupt, Processing, http.StatusInternalServerError, "osteon study verify shows what is damaged; the node's log says where"},
	{context.DeadlineExceeded, OutOfResources, http.StatusServiceUnavailable, "try again"},
	{context.Canceled, OutOfResources, http.StatusServiceUnavailable, "try again"},
}

// DIMSE returns the C-STORE style status of err: StatusSuccess for nil, StatusProcessing for an
// error that is not in the table.
func DIMSE(err error) uint16 {
	if err == nil {
		return Success
	}
	for _, s := range statusTable {
		if errors.Is(err, s.err) {
			return s.dimse
		}
	}
	return Processing
}

// HTTP returns the HTTP status of err: 200 for nil, 500 for an error that is not in the table.
func HTTP(err error) int {
	if err == nil {
		return http.StatusOK
	}
	for _, s := range statusTable {
		if errors.Is(err, s.err) {
			return s.http
		}
	}
	return http.StatusInternalServerError
}

// Remedy returns what an admin may do about err.
func Remedy(err error) string {
	for _, s := range statusTable {
		if errors.Is(err, s.err) {
			return s.do
		}
	}
	return "see the node's log"
}

// Kind returns the message of the kind of err. It holds no patient data, so it is safe to log.
func Kind(err error) string {
	for _, s := range statusTable {
		if errors.Is(err, s.err) {
			return s.err.Error()
		}
	}
	return "failed"
}

// ErrBrokeOff is wrapped together with ErrMalformed if a transfer ends within an object.
var ErrBrokeOff = errors.New("the sender's stream ended early")

// Kinds returns every kind of error that has a status code, in order of precedence.
func Kinds() []error {
	kinds := make([]error, len(statusTable))
	for i, s := range statusTable {
		kinds[i] = s.err
	}
	return kinds
}

// Fault returns the element at which err found fault, and what is wrong with it, without offset or value; "" when
// it names none.
func Fault(err error) (element, what string) {
	var parse *dicom.ParseError
	var attribute *dicom.AttributeError
	switch {
	case errors.As(err, &attribute):
		return fmt.Sprintf("element %v", attribute.Tag), attribute.Kind.Error()
	case errors.As(err, &parse) && parse.Tag != 0:
		return fmt.Sprintf("element %v", parse.Tag), parse.What
	}
	return "", ""
}

// FromStore wraps an error of the blob store in the kind that front ends report.
func FromStore(err error) error {
	switch {
	case errors.Is(err, journal.ErrFull):
		return fmt.Errorf("%w: %w", ErrFull, err)
	case errors.Is(err, erasure.ErrUnavailable):
		return fmt.Errorf("%w: %w", ErrUnavailable, err)
	case errors.Is(err, erasure.ErrNoPartner):
		return fmt.Errorf("%w: %w: %w", ErrAlone, ErrResources, err)
	default:
		return fmt.Errorf("%w: %w", ErrResources, err)
	}
}

// Undecided wraps the error of a proposal that the ring may or may not have committed.
func Undecided(err error) error {
	return fmt.Errorf("%w: the ring has not confirmed the change; check osteon status, and try again: %w", ErrUnavailable, err)
}
