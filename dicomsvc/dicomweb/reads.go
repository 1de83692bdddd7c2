package dicomweb

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"iter"

	"osteon/dicomsvc/access"
	"osteon/dicomsvc/query"
	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/status"
)

// This file serves the answers that hold only some of the instances that their path names. Their
// handlers choose among the candidates, and then have the audit log count what they chose.

var errChosenChanged = fmt.Errorf("%w: the study changed while an image was chosen; ask again", status.ErrUnavailable)

// revisions is a set of instances. Their UIDs would not do, because two originals can share one.
type revisions map[[sha256.Size]byte]bool

// candidates yields headers that the audit log does not count. Before a handler sends anything of
// them, it must call countAllBut or countOnly.
func (r *request) candidates(from archive, sel query.Selection) iter.Seq2[*retrieve.Described, error] {
	return func(yield func(*retrieve.Described, error) bool) {
		for found, err := range from.Headers(access.CountedLater(r.Context()), r.who, sel) {
			// ErrIncomplete is on record already, and a new listing would repeat the fetch.
			r.uncounted = !errors.Is(err, query.ErrIncomplete)
			if !yield(found, err) {
				return
			}
		}
	}
}

// recordUnsent puts a refused request on record under the study of its candidates. The error status
// then gives that record access.OutcomeNotSent.
func (r *request) recordUnsent(from archive) {
	if r.uncounted {
		for range from.Instances(r.Context(), r.who, r.selection()) {
			break // a listing that fails leaves its own record
		}
	}
}

// countAllBut takes some instances out of the request's further listings, and records the read of
// all others.
func (r *request) countAllBut(from archive, omitted revisions) *problem {
	r.uncounted = false
	if len(omitted) > 0 {
		r.filter = func(in *retrieve.Instance) bool { return !omitted[in.Revision()] }
	}
	for _, err := range from.Instances(r.Context(), r.who, r.selection()) {
		if err != nil {
			return failure(err)
		}
	}
	return nil
}

// countOnly records the read of one instance. It fails if that instance was corrected or replaced
// since it was chosen, because the record could then name another patient.
func (r *request) countOnly(from archive, chosen *retrieve.Instance) *problem {
	r.uncounted = false
	sel, revision := r.selection(), chosen.Revision()
	sel.Filter = func(in *retrieve.Instance) bool { return in.Revision() == revision }
	for in, err := range from.Instances(r.Context(), r.who, sel) {
		if err != nil {
			return failure(err)
		}
		if sel.Filter(in) { // a Source of another program may ignore the filter
			return nil
		}
	}
	return failure(errChosenChanged)
}
