package dicomsvc

import (
	"context"
	"time"
)

// gather waits until the catalog here shows what other nodes have acknowledged of a study, of any where study is empty: clients store at one node and
// read at the next. It reports whether there may be more to see than before. Nodes that hang hold it up for gatherMax at most. It is for reads; see informed.
func (a *Archive) gather(ctx context.Context, p Principal, study string) bool {
	return isClient(p) && a.gatherAll(ctx, study, true)
}

func isClient(p Principal) bool { return p.Kind != PrincipalSystem && p.Kind != PrincipalNode }

// gatherAll is gather, whoever asks; hurried is that of Config.Gather.
func (a *Archive) gatherAll(ctx context.Context, study string, hurried bool) bool {
	if a.cfg.Gather == nil {
		return false
	}
	before := a.catalog.Applied()
	ctx, cancel := context.WithTimeout(ctx, gatherMax)
	defer cancel()
	a.cfg.Gather(ctx, study, hurried)
	return a.catalog.Applied() != before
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

// Applied waits until the ring has applied what this node had acknowledged of a study at the call, of any where study is empty, or until ctx ends. It
// returns the index of the log up to which the catalog here is then.
func (a *Archive) Applied(ctx context.Context, study string) uint64 {
	if last := a.pending.lastOffered(a.cfg.Now(), study); last != nil {
		select {
		case <-last:
		case <-ctx.Done():
		}
	}
	return a.catalog.Applied()
}
