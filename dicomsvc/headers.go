package dicomsvc

import (
	"context"
	"iter"

	"osteon/dicomsvc/dicom"
)

// Headers yields the headers of the served versions that sel names, in the order of Instances. Sealed
// instances come from their packs' manifests, one read a series. Of others that were not stored here lately
// the chunks of the journal with the header are read, headersAtOnce at a time; never the pixels behind.
func (a *Archive) Headers(ctx context.Context, p Principal, sel Selection) iter.Seq2[*Described, error] {
	return headers(ctx, a, p, sel, dicom.Limits{})
}

// LeanHeaders is Archive.Headers with all but the shortest per-frame functional groups left in the
// object; see dicom.Dataset.Items. Its memory does not grow with the number of frames, and neither
// does its time once the header is cached.
func LeanHeaders(ctx context.Context, a *Archive, p Principal, sel Selection) iter.Seq2[*Described, error] {
	return headers(ctx, a, p, sel, leanLimits)
}

func headers(ctx context.Context, a *Archive, p Principal, sel Selection, lim dicom.Limits) iter.Seq2[*Described, error] {
	return func(yield func(*Described, error) bool) {
		var next []*Instance
		pass := func() bool {
			a.fetchHeaders(ctx, next)
			for _, in := range next {
				header, err := servedHeader(ctx, a, in, lim)
				if err != nil {
					yield(nil, err)
					return false
				}
				if !yield(&Described{Instance: in, Header: header}, nil) {
					return false
				}
			}
			next = next[:0]
			return true
		}
		for in, err := range a.Instances(ctx, p, sel) {
			if err != nil {
				if pass() {
					yield(nil, err)
				}
				return
			}
			if next = append(next, in); len(next) == headersAtOnce && !pass() {
				return
			}
		}
		pass()
	}
}
