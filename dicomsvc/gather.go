package dicomsvc

import (
	"context"
	"time"
)

// gather waits until the catalog here shows what other nodes have acknowledged of a study, of any where study is empty: clients store at one node and
// read at the next. It reports whether there may be more to see than before. Nodes that hang hold it up for gatherMax at most. It is for reads; see informed.
func (a *Archive) gather(ctx context.Context, p Principal, study string) bool {
	if !isClient(p) {
		return false
	}
	before := a.catalog.Applied()
	a.gatherAll(ctx, study, true)
	return a.catalog.Applied() != before
}

// gatherWhole is gather for a retrieval, whose client takes what comes for the whole study. So it also waits for what a node has acknowledged that died a
// moment later, and for an election.
func (a *Archive) gatherWhole(ctx context.Context, p Principal, study string) bool {
	if !isClient(p) {
		return false
	}
	before := a.catalog.Applied()
	if !a.gatherAll(ctx, study, true) && study != "" && a.cfg.GatherHeld != nil {
		a.cfg.GatherHeld(ctx, study)
	}
	return a.catalog.Applied() != before
}

func isClient(p Principal) bool { return p.Kind != PrincipalSystem && p.Kind != PrincipalNode }

// gatherAll is Config.Gather within gatherMax.
func (a *Archive) gatherAll(ctx context.Context, study string, hurried bool) (all bool) {
	if a.cfg.Gather == nil {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, gatherMax)
	defer cancel()
	return a.cfg.Gather(ctx, study, hurried)
}

// abreast waits until this node has applied what the ring has decided by now, through an election too.
func (a *Archive) abreast(ctx context.Context) error {
	for {
		err := a.fresh(ctx)
		if err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return err
		case <-time.After(performedLook):
		}
	}
}

// informed waits until this node knows all earlier decisions, and what other nodes have acknowledged of a study unless it is empty: who is about to decide may
// have seen that at another node. ErrUnavailable while the ring cannot decide.
func (a *Archive) informed(ctx context.Context, p Principal, study string) error {
	waiting, cancel := context.WithTimeout(ctx, decideTimeout)
	defer cancel()
	if err := a.abreast(waiting); err != nil {
		return undecided(err)
	}
	if study != "" && isClient(p) {
		a.gatherAll(ctx, study, false)
	}
	return nil
}

// grows reports whether a study is known here and has instances that are not sealed yet: more of them may have been acknowledged elsewhere.
func (a *Archive) grows(ctx context.Context, study string) bool {
	s, err := a.catalog.Study(ctx, study)
	return err == nil && s.Unsealed > 0
}
