package dicomsvc

import "context"

// Copied is [offsite.Copier.Status].
func (a *Archive) Copied() (CopyStatus, bool) { return a.copier.Status() }

// CopyAnew is [offsite.Copier.Reset].
func (a *Archive) CopyAnew(ctx context.Context) error { return a.copier.Reset(ctx) }

// CopyRemains is [offsite.Copier.Remains].
func (a *Archive) CopyRemains(ctx context.Context, studies [][32]byte) ([]CopyRemains, error) {
	return a.copier.Remains(ctx, studies)
}
