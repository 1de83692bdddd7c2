package dicomsvc

import "osteon/dicomsvc/status"

func DIMSEStatus(err error) uint16 { return status.DIMSE(err) }

var ErrAlone = status.ErrAlone
var ErrConflict = status.ErrConflict
var ErrCorrupt = status.ErrCorrupt
var ErrDenied = status.ErrDenied
var ErrDraining = status.ErrDraining
var ErrDuplicate = status.ErrDuplicate
var ErrFinal = status.ErrFinal
var ErrFull = status.ErrFull
var ErrGone = status.ErrGone
var ErrLimit = status.ErrLimit
var ErrMalformed = status.ErrMalformed
var ErrMismatch = status.ErrMismatch
var ErrNonPatient = status.ErrNonPatient
var ErrNotFound = status.ErrNotFound
var ErrPoison = status.ErrPoison
var ErrRejected = status.ErrRejected
var ErrResources = status.ErrResources
var ErrUnavailable = status.ErrUnavailable
var ErrUnsupported = status.ErrUnsupported

func Fault(err error) (string, string) { return status.Fault(err) }
func HTTPStatus(err error) int         { return status.HTTP(err) }
func Kind(err error) string            { return status.Kind(err) }
func Remedy(err error) string          { return status.Remedy(err) }

const StatusCannotUnderstand = status.CannotUnderstand
const StatusCoerced = status.Coerced
const StatusDuplicate = status.Duplicate
const StatusMismatch = status.Mismatch
const StatusNoSuchInstance = status.NoSuchInstance
const StatusNotAuthorized = status.NotAuthorized
const StatusNotSupported = status.NotSupported
const StatusOutOfResources = status.OutOfResources
const StatusPoison = status.Poison
const StatusProcessing = status.Processing
const StatusRejected = status.Rejected
const StatusSuccess = status.Success

var storeError = status.FromStore
var undecided = status.Undecided
var isNotFound = status.IsNotFound
var readError = status.FromRead
