package cluster

import (
	"context"
	"errors"
	"fmt"

	"golang.org/x/sync/errgroup"

	"osteon/dicomsvc/status"
	"osteon/raft/catalog"
)

// Gather waits until the local catalog has the instances of a study that other nodes have
// acknowledged, because clients store at one node and read at the next. An empty study means all
// studies. Gather reports whether the catalog advanced. A node that hangs delays it by gatherMax
// at most. Only clients wait; the archive's own reads do not.
func (v *View) Gather(ctx context.Context, p catalog.Principal, study string) bool {
	if !isClient(p) {
		return false
	}
	before := v.cfg.Catalog.Applied()
	v.gatherAll(ctx, study, true)
	return v.cfg.Catalog.Applied() != before
}

// GatherWhole is Gather for a retrieval, whose client assumes that it gets the whole study. It also
// waits for an election, and for instances whose receiver died just after acknowledging them.
func (v *View) GatherWhole(ctx context.Context, p catalog.Principal, study string) bool {
	before := v.cfg.Catalog.Applied()
	v.gatherWhole(ctx, p, study)
	return isClient(p) && v.cfg.Catalog.Applied() != before
}

// errBehind refuses a request about a study.
var errBehind = fmt.Errorf("%w: the catalog lags, so this node lacks images of the study", status.ErrUnavailable)

// AwaitWhole is GatherWhole with an error that wraps status.ErrUnavailable if this node would pass
// off a part of one of the studies as the whole. Without studies, any study may be meant.
func (v *View) AwaitWhole(ctx context.Context, p catalog.Principal, studies ...string) error {
	if !isClient(p) {
		return nil
	}
	if len(studies) == 0 {
		studies = []string{""}
	}
	checks, checking := errgroup.WithContext(ctx)
	checks.SetLimit(gatheredAtOnce)
	for _, study := range studies {
		checks.Go(func() error {
			if isLate := v.gatherWhole(checking, p, study); v.staysBehind(checking, study, isLate) {
				return errBehind
			}
			return nil
		})
	}
	return checks.Wait()
}

func (v *View) staysBehind(ctx context.Context, study string, isLate bool) bool {
	return v.cfg.StaysBehind != nil && v.cfg.StaysBehind(ctx, study, isLate)
}

// gatherWhole reports whether it ran out of time.
func (v *View) gatherWhole(ctx context.Context, p catalog.Principal, study string) (isLate bool) {
	if !isClient(p) {
		return false
	}
	all, isLate := v.gatherAll(ctx, study, true)
	if !all && study != "" && v.cfg.GatherHeld != nil {
		v.cfg.GatherHeld(ctx, study)
	}
	return isLate
}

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
	if study == "" || !isClient(p) {
		return nil
	}
	_, isLate := v.gatherAll(ctx, study, false)
	if _, err := v.cfg.Catalog.Study(ctx, study); err != nil && v.staysBehind(ctx, study, isLate) {
		return errBehind
	}
	return nil
}

// IsGrowing reports whether a study has unsealed instances. If so, other nodes may have
// acknowledged more.
func (v *View) IsGrowing(ctx context.Context, study string) bool {
	s, err := v.cfg.Catalog.Study(ctx, study)
	return err == nil && s.Unsealed > 0
}

// isClient reports whether p is a caller from outside the ring.
func isClient(p catalog.Principal) bool {
	return p.Kind != catalog.PrincipalSystem && p.Kind != catalog.PrincipalNode
}

// gatherAll is Config.Gather within gatherMax. It is late if this node or a live one is slow. A
// hurried caller is a reader, whose answer must say if a node was left out.
func (v *View) gatherAll(ctx context.Context, study string, hurried bool) (all, isLate bool) {
	if v.cfg.Gather == nil {
		return true, false
	}
	ctx, cancel := context.WithTimeout(ctx, gatherMax)
	defer cancel()
	all = v.cfg.Gather(ctx, study, hurried)
	if isLate = ctx.Err() != nil; hurried && (isLate || !all) && !errors.Is(ctx.Err(), context.Canceled) {
		NoteUnheard(ctx)
	}
	return all, isLate
}

// GatherAll is Gather for a caller that will change the study. It also waits for silent nodes, up
// to gatherMax, and reports whether all nodes answered.
func (v *View) GatherAll(ctx context.Context, study string) (all bool) {
	all, _ = v.gatherAll(ctx, study, false)
	return all
}
