package status

import (
	"cmp"
	"errors"
	"net/http"

	"osteon/raft/catalog"
)

// causes is searched from the top. Clients branch on these codes, so a code never changes.
var causes = []struct {
	kind error
	code string
}{
	{catalog.ErrUnsigned, "needs-approval"},
	{catalog.ErrHeld, "on-hold"},
	{catalog.ErrShown, "not-rejected"},
	{catalog.ErrFrozen, "frozen"},
	{catalog.ErrLimited, "daily-limit"},
	{catalog.ErrEdition, "not-finalized"},
	{ErrRejected, "rejected"},
	{ErrFull, "full"},
	{ErrDraining, "draining"},
	{ErrAlone, "no-second-copy"},
	{ErrUnavailable, "unavailable"},
	{ErrMalformed, "invalid"},
	{ErrLimit, "too-large"},
	{ErrDuplicate, "duplicate"},
	{ErrCorrupt, "corrupt"},
}

var generalCauses = map[int]string{
	http.StatusBadRequest:                   "invalid",
	http.StatusUnauthorized:                 "unauthenticated",
	http.StatusForbidden:                    "denied",
	http.StatusNotFound:                     "not-found",
	http.StatusMethodNotAllowed:             "unsupported",
	http.StatusNotAcceptable:                "unsupported",
	http.StatusConflict:                     "conflict",
	http.StatusGone:                         "gone",
	http.StatusRequestEntityTooLarge:        "too-large",
	http.StatusRequestURITooLong:            "too-large",
	http.StatusUnsupportedMediaType:         "unsupported",
	http.StatusRequestedRangeNotSatisfiable: "invalid",
	http.StatusTooManyRequests:              "too-many",
	http.StatusServiceUnavailable:           "unavailable",
	http.StatusInsufficientStorage:          "full",
}

// Cause returns the code by which programs tell the failures of HTTP requests apart. If err is nil
// or has no code of its own, the status of the answer decides.
func Cause(err error, httpStatus int) string {
	for _, c := range causes {
		if errors.Is(err, c.kind) {
			return c.code
		}
	}
	return cmp.Or(generalCauses[httpStatus], "failed")
}
