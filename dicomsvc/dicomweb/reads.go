package dicomweb

import (
	"crypto/sha256"
	"fmt"

	"osteon/dicomsvc/retrieve"
	"osteon/dicomsvc/status"
)

// This file serves the answers that hold only some of the instances that their path names. Their
// handlers choose under access.CountedLater, and then have the audit log count what they chose.

var errChosenChanged = fmt.Errorf("%w: the study changed while an image was chosen; ask again", status.ErrUnavailable)

// revisions is a set of instances. Their UIDs would not do, because two originals can share one.
type revisions map[[sha256.Size]byte]bool

// countAllBut takes some instances out of the request's further listings, and records the read of
// all others.
func (r *request) countAllBut(from archive, omitted revisions) *problem {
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
