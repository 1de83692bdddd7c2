package cluster

import (
	"context"
	"fmt"

	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// Gather waits until the local catalog has the instances of a study that other nodes have
// acknowledged, because clients store at one node and read at the next. An empty study means all
// studies. Gather reports whether the catalog advanced. A node that hangs delays it by gatherMax
// at most. Only clients wait; the archive's own reads do not.
func (v *View) Gather(ctx context.Context, p catalog.Principal, study string) bool {
	if !IsClient(p) {
		return false
	}
	before := v.cfg.Catalog.Applied()
	v.gatherAll(ctx, study, true)
	return v.cfg.Catalog.Applied() != before
}

// errBehind refuses a decision about a study.
var errBehind = fmt.Errorf("%w: the catalog lags, so this node lacks images of the study", status.ErrUnavailable)

// PrepareDecision waits until the local catalog has all earlier decisions and, unless study is
// empty, the instances of the study that other nodes have acknowledged. The person who decides may
// have seen them at another node. The error wraps status.ErrUnavailable if there is no quorum, or
// if the study has yet to reach the catalog.
func (v *View) PrepareDecision(ctx context.Context, p catalog.Principal, study string) error {
	waiting, cancel := context.WithTimeout(ctx, DecideTimeout)
	defer cancel()
	if err := v.AwaitCatchUp(waiting); err != nil {
		return status.Undecided(err)
	}
	if study == "" || !IsClient(p) {
		return nil
	}
	if v.gatherAll(ctx, study, false) {
		return nil
	}
	if _, err := v.cfg.Catalog.Study(ctx, study); err != nil {
		if h := v.Hear(ctx, study, true); h.Lacks || h.IsSlow {
			return errBehind
		}
	}
	return nil
}

// IsGrowing reports whether a study has unsealed instances. If so, other nodes may have
// acknowledged more.
func (v *View) IsGrowing(ctx context.Context, study string) bool {
	s, err := v.cfg.Catalog.Study(ctx, study)
	return err == nil && s.Unsealed > 0
}

// IsClient reports whether p is a caller from outside the ring.
func IsClient(p catalog.Principal) bool {
	return p.Kind != catalog.PrincipalSystem && p.Kind != catalog.PrincipalNode
}

// gatherAll is Config.Gather within gatherMax. It reports whether all nodes answered in time.
func (v *View) gatherAll(ctx context.Context, study string, hurried bool) (all bool) {
	if v.cfg.Gather == nil {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, gatherMax)
	defer cancel()
	return v.cfg.Gather(ctx, study, hurried) && ctx.Err() == nil
}

// GatherAll is Gather for a caller that will change the study. It also waits for silent nodes, up
// to gatherMax, and reports whether all nodes answered.
func (v *View) GatherAll(ctx context.Context, study string) (all bool) {
	return v.gatherAll(ctx, study, false)
}
