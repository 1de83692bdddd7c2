package dicomsvc

import (
	"context"
	"iter"

	"osteon/dicomsvc/dicom"
)

// Headers yields the headers of the served versions that sel names, in the order of Instances. Sealed
// instances come from their packs' manifests, one read a series. Of others that were not stored here lately
// the chunks of the journal with the header are read, a few at a time; never the pixels behind.
func (a *Archive) Headers(ctx context.Context, p Principal, sel Selection) iter.Seq2[*Described, error] {
	return a.source.Headers(ctx, a.Instances(ctx, p, sel), dicom.Limits{})
}

// LeanHeaders is Archive.Headers with all but the shortest per-frame functional groups left in the
// object; see dicom.Dataset.Items. Its memory does not grow with the number of frames, and neither
// does its time once the header is cached.
func LeanHeaders(ctx context.Context, a *Archive, p Principal, sel Selection) iter.Seq2[*Described, error] {
	return a.source.Headers(ctx, a.Instances(ctx, p, sel), leanLimits)
}
