package status

import (
	"slices"
	"strings"

	"osteon/raft/catalog"
)

// silentKinds are the kinds whose text adds nothing to the sentence that follows it. That sentence
// must therefore make sense alone.
var silentKinds = []error{
	ErrNotFound, ErrMalformed, ErrConflict, ErrUnavailable,
	catalog.ErrNotFound, catalog.ErrInvalid, catalog.ErrRaced, catalog.ErrHeld, catalog.ErrShown,
	catalog.ErrFrozen, catalog.ErrLimited, catalog.ErrUnsigned,
}

// Message returns the text of err for a person. It leaves out the prefixes that
// fmt.Errorf("%w: ...", kind) prints for the general kinds, and for the caller's own moreKinds.
// It follows the chain of wrapped errors, so the same words in a quoted value stay.
func Message(err error, moreKinds ...error) string {
	text := err.Error()
	for _, inner := range wrapped(err) {
		if slices.Contains(silentKinds, inner) || slices.Contains(moreKinds, inner) {
			text = strings.TrimPrefix(text, inner.Error()+": ")
		} else if inner != nil {
			text = strings.Replace(text, inner.Error(), Message(inner, moreKinds...), 1)
		}
	}
	return text
}

func wrapped(err error) []error {
	switch e := err.(type) {
	case interface{ Unwrap() error }:
		return []error{e.Unwrap()}
	case interface{ Unwrap() []error }:
		return e.Unwrap()
	}
	return nil
}
