package dicomsvc

import (
	"context"
	"iter"
)

// LeanHeaders is the method of that name as a function.
func LeanHeaders(ctx context.Context, a *Archive, p Principal, sel Selection) iter.Seq2[*Described, error] {
	return a.LeanHeaders(ctx, p, sel)
}
